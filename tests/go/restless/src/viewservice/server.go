// Package viewservice is no view service. Get returns a checksum of all that differs between runs of a Go program.
package viewservice

import (
	"context"
	secret "crypto/rand"
	"fmt"
	"hash/fnv"
	"hash/maphash"
	"math/rand"
	"os"
	"runtime"
	"strings"
	"sync"
	"time"
)

type (
	View struct {
		Viewnum         uint
		Primary, Backup string
	}
	PingArgs struct {
		Me      string
		Viewnum uint
	}
	PingReply struct{ View View }
	GetArgs   struct{}
	GetReply  struct{ View View }
)

type ViewServer struct {
	mu      sync.Mutex
	sum     uint64
	kept    [][]byte
	counter uint
}

// sources return values that differ from run to run in real processes.
var sources = map[string]func() any{
	"math/rand":   func() any { return rand.Int63() },
	"crypto/rand": func() any { return secretBytes() },
	"maphash":     func() any { return maphash.String(maphash.MakeSeed(), "") },
	"clock":       func() any { return time.Now().UnixNano() },
	"pid":         func() any { return os.Getpid() },
	"before main": func() any { return early },
	"strings":     func() any { return order(func(i int) string { return fmt.Sprint(i) }) },
	"numbers":     func() any { return order(func(i int) int { return i }) },
	"pointers":    func() any { return order(func(int) *int { return new(int) }) },
	"select":      selected,
	"goroutines":  finishers,
}

var early = secretBytes()

func secretBytes() []byte {
	data := make([]byte, 8)
	secret.Read(data)
	return data
}

func order[K comparable](key func(int) K) (values []int) {
	numbers := map[K]int{}
	for i := 0; i < 30; i++ {
		numbers[key(i)] = i
	}
	for _, value := range numbers {
		values = append(values, value)
	}
	return values
}

func selected() any {
	closed, cases := make(chan int), ""
	close(closed)
	for len(cases) < 30 {
		select {
		case <-closed:
			cases += "a"
		case <-closed:
			cases += "b"
		}
	}
	return cases
}

func finishers() any {
	done, order := make(chan int, 20), []int{}
	for i := 0; i < cap(done); i++ {
		go func(me int) { done <- me }(i)
	}
	for len(order) < cap(done) {
		order = append(order, <-done)
	}
	return order
}

func (vs *ViewServer) note(values ...any) {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	hash := fnv.New64()
	fmt.Fprint(hash, vs.sum, values)
	vs.sum = hash.Sum64()
}

// work competes with the others for the mutex and the timers, and keeps the garbage collector busy.
func (vs *ViewServer) work(me int) {
	for {
		for name, source := range sources {
			vs.note(me, name, source())
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Duration(rand.Intn(30))*time.Millisecond)
		select {
		case <-ctx.Done():
			vs.note("context")
		case <-time.After(10 * time.Millisecond):
			vs.note("timer")
		}
		cancel()
		vs.mu.Lock()
		vs.kept = append(vs.kept[len(vs.kept)/8:], make([]byte, 200_000))
		time.Sleep(time.Duration(rand.Intn(3)) * time.Millisecond)
		vs.mu.Unlock()
		runtime.Gosched()
	}
}

func (vs *ViewServer) Get(_ *GetArgs, reply *GetReply) error {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	reply.View = View{Viewnum: vs.counter, Primary: fmt.Sprint(vs.sum)}
	return nil
}

// Ping returns a value of the source that Me names, or does the trick with that name.
func (vs *ViewServer) Ping(args *PingArgs, reply *PingReply) error {
	if source := sources[args.Me]; source != nil {
		reply.View.Primary = fmt.Sprint(source())
	} else {
		vs.trick(args.Me)
	}
	return nil
}

func StartServer(me string) *ViewServer {
	vs := &ViewServer{}
	os.Remove(me) // as in the original course
	vs.trick(strings.ReplaceAll(me, "-", " "))
	return vs
}
