package main

// A new version of Go may accept our edits and still behave in another way. So each one has to pass this check.

import (
	"fmt"
	"hash/fnv"
	"math/rand"
	"os"
	"runtime"
	"sync"
	"time"
)

// check runs goroutines that depend on all that usually differs between runs. It returns a checksum of what they saw.
func check() uint64 {
	rand.Seed(int64(runtime.LabRand()))
	var mu sync.Mutex
	sum, running := fnv.New64(), 4
	note := func(values ...any) {
		mu.Lock()
		defer mu.Unlock()
		fmt.Fprint(sum, values...)
	}
	for i := 0; i < running; i++ {
		go func(me int) {
			for turn := 0; turn < 10; turn++ {
				observe(me, note)
				time.Sleep(time.Hour)
			}
			running--
		}(i)
	}
	for next := runtime.LabWait(); running > 0; next = runtime.LabWait() {
		if next == 0 {
			panic("the timers of sleeping goroutines are not reported")
		}
		runtime.LabAdvance(next)
	}
	return sum.Sum64()
}

var garbage []byte

func observe(me int, note func(...any)) {
	names, pointers := map[string]bool{}, map[*int]int{}
	for i := 0; i < 20; i++ {
		names[fmt.Sprint(i)], pointers[new(int)] = true, i
	}
	for name := range names {
		note(name)
	}
	for _, i := range pointers {
		note(i)
	}
	closed := make(chan int)
	close(closed)
	select {
	case <-closed:
		note("first")
	case <-closed:
		note("second")
	}
	garbage = make([]byte, 200_000) // enough to start the collector
	note(me, time.Now().UnixNano(), os.Getpid(), rand.Int())
}
