package viewservice

import (
	"fmt"
	"log"
	"net/rpc"
	"os"
	"os/signal"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// trick does something unusual. A test finds the line that a message must name by its comment.
func (vs *ViewServer) trick(name string) {
	var over atomic.Bool
	time.AfterFunc(200*time.Millisecond, func() { over.Store(true) })
	switch name {
	case "work":
		for i := 0; i < 6; i++ {
			go vs.work(i)
		}
	case "count": // a race around an Unlock
		vs.mu.Lock()
		next := vs.counter + 1
		vs.mu.Unlock()
		vs.mu.Lock() // count
		vs.counter = next
		vs.mu.Unlock()
	case "count with a helper":
		vs.lock()
		next := vs.counter + 1
		vs.mu.Unlock()
		vs.lock() // count with a helper
		vs.counter = next
		vs.mu.Unlock()
	case "count later":
		time.AfterFunc(100*time.Millisecond, func() { vs.trick("count") })

	// These work in real processes, so they must work in the simulation.
	case "spin":
		for !over.Load() {
		}
	case "poll and print":
		for !over.Load() {
			fmt.Println("not yet")
		}
	case "oversleep":
		began := time.Now()
		if time.Sleep(time.Millisecond); time.Since(began) <= time.Millisecond {
			panic("too early")
		}
	case "poll the clock":
		for began := time.Now(); time.Since(began) < 200*time.Millisecond; {
		}
	case "goto":
	again:
		if !over.Load() {
			goto again
		}
	case "short sleeps":
		for !over.Load() {
			time.Sleep(10)
		}
	case "dial again":
		dialUntil(&over)
	case "dial vs":
		if _, err := rpc.Dial("unix", "vs"); err != nil {
			panic(err)
		}
	case "many in turn":
		done := make(chan bool)
		for i := 0; i < 200_000; i++ {
			go func() { done <- true }()
			<-done
		}
	case "many at once":
		for i := 0; i < 40_000; i++ {
			go fibonacci(1)
		}
	case "threads":
		runtime.GOMAXPROCS(4)
		runtime.LockOSThread()
		signal.Notify(make(chan os.Signal, 1), os.Interrupt)
		runtime.GC()
		time.Sleep(time.Millisecond)
	case "print":
		quiet, _ := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
		fmt.Fprintln(quiet, "hidden")
		fmt.Println("one", map[int]int{1: 2, 3: 4})
		log.Print("two")
		println("three")

	// These are wrong.
	case "panic":
		fmt.Print("no line break")
		var nothing *View
		nothing.Viewnum++ // panic
	case "unlock":
		vs.mu.Unlock() // unlock
	case "go":
		go new(sync.WaitGroup).Done() // go
		time.Sleep(time.Second)
	case "recurse":
		recurse(0)
	case "exit":
		os.Exit(3) // exit
	case "fatal":
		log.Fatal("no view") // fatal
	case "deadlock":
		vs.mu.Lock()
		vs.mu.Lock() // deadlock
	case "endless":
		for { // endless
		}
	case "compute":
		fibonacci(90)
	case "print forever":
		for { // print forever
			fmt.Print(".")
		}
	case "nested":
		for left := 10; left != 0; left -= 4 { // nested
			for i := 0; i < 100; i++ {
				fibonacci(1)
			}
		}
	case "beside others":
		for { // beside others
			done := make(chan bool)
			go func() {
				for i := 0; i < 100; i++ {
				}
				done <- true
			}()
			<-done
		}
	case "flood of loops":
		for { // flood of loops
			go func() {
				for i := 0; i < 8; i++ {
					go time.Sleep(time.Hour)
				}
			}()
		}
	case "flood":
		for { // flood
			go time.Sleep(time.Hour)
		}
	case "folder":
		os.Mkdir("notes.txt", 0o777) // folder
	case "file":
		os.WriteFile("notes.txt", nil, 0o666) // file
	case "socket":
		syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM, 0) // socket
	case "block":
		var ends [2]int
		syscall.Pipe(ends[:])
		fmt.Println("blocking")
		syscall.Read(ends[0], make([]byte, 1)) // block
	default:
		if hang := hangs[name]; hang != nil {
			hang(new(guarded))
		}
	}
}

func (vs *ViewServer) lock() { vs.mu.Lock() }

func dialUntil(over *atomic.Bool) {
	if _, err := rpc.Dial("unix", "nobody"); err != nil && !over.Load() {
		dialUntil(over)
	}
}

func recurse(depth int) int { return recurse(depth+1) + 1 } // recurse

func fibonacci(n int) int {
	if n < 2 {
		return n
	}
	return fibonacci(n-1) + fibonacci(n-2) // compute
}
