// Package lockstep makes this process a server in the simulation. Each file of the solution imports it.
//
// In one step, the process reads an event and the time, runs until all goroutines are blocked, and reports what they
// have sent and when its next timer is due. The harness waits meanwhile, so real time plays no part. The other end is
// labs/simulation/go_process.py.
package lockstep

import (
	"bufio"
	crypto "crypto/rand"
	"encoding/binary"
	"io"
	"math/rand"
	"os"
	"runtime"
	"sync"
	"syscall"

	"labs/kit/internal/wire"
)

// Each frame begins with a header: two zeros, 'L', its kind, a number, and the length of its body. With the fake clock,
// the runtime puts such a header before all that the program prints. So one pipe carries both, in order.
const headerSize = 16

// The kinds of frames from the harness.
const (
	message    = 'M' // a step at the time `number`, in which a request or a response arrives
	timer      = 'T' // a step in which only the clock moves
	links      = 'K' // the names of the servers that a dial reaches from now on
	goroutines = 'G' // asks for the stacks of all goroutines
	heap       = 'H' // asks for the size of the heap
	state      = 'V' // asks for the variables of the solution. `number` is the time at which the run began.
	findLoop   = 'W' // if a goroutine is busy in the next step, report its loop
)

// The kinds of frames to the harness.
const (
	idle    = 'I' // the step is over, and the next timer is due at the time `number`
	busy    = 'B' // the same, but a goroutine is only pausing in a loop
	serves  = 'S'
	calls   = 'C' // `number` identifies the call
	givesUp = 'U' // the time for this call is over
	noDial  = 'D' // a dial has failed. The body is the name of the server.
	replies = 'R'
	locks   = 'L' // asks how late a Lock comes
	exits   = 'X' // the program calls os.Exit(number). The body is the goroutine's stack.
	refuses = 'F' // it does what no seed can repeat. The body says what, and then has the stack.
	loops   = 'O' // a goroutine is in a busy loop. The body is its stack.
	piece   = 'Z' // a piece of the variables. An answer follows the last one.
	answer  = 'A' // the answer to a question, in both directions
)

var (
	// The garbage collector can interrupt a goroutine anywhere, so even one thread needs a mutex.
	mu       sync.LabMutex // guards all variables of this package, except the numbers and flags that each hook reads
	in       *bufio.Reader
	out      int
	unsent   []byte
	received [headerSize]byte
	stacks   [headerSize + 3<<20]byte // enough for some thousand goroutines
)

func init() {
	dieWithHarness()
	input, _ := syscall.Dup(0)
	in = bufio.NewReaderSize(os.NewFile(uintptr(input), "harness"), 1<<16)
	out, _ = syscall.Dup(1)
	os.Stdin, _ = os.Open(os.DevNull)
	rand.Seed(int64(runtime.LabRand()))
	crypto.Reader = seeded{}
	runtime.LabBefore = before
	// The first step has no event, but it needs the links.
	if kind, _ := readHeader(); kind == findLoop {
		search.isOn = true
		readHeader()
	}
	setLinks(readBody())
	go drive()
}

type seeded struct{}

func (seeded) Read(data []byte) (int, error) {
	for i := range data {
		data[i] = byte(runtime.LabRand())
	}
	return len(data), nil
}

func drive() {
	var ballast [20 << 10]byte // With it, this stack is large from the start, and answerWithStacks never grows it.
	for {
		next := runtime.LabWait()
		mu.Lock()
		if pausing > 0 {
			add(busy, next, nil)
		} else {
			add(idle, next, nil)
			idleGoroutines = runtime.NumGoroutine()
		}
		newlyBlocked = runtime.NumGoroutine() - idleGoroutines
		flush()
		beginStep()
		mu.Unlock()
		runtime.KeepAlive(&ballast)
	}
}

// beginStep answers the questions of the harness until the next event comes.
func beginStep() {
	search = loopSearch{}
	for {
		kind, now := readHeader()
		if kind == goroutines {
			answerWithStacks()
			continue
		}
		if hasReader && kind == state {
			answerWithVariables(now)
			continue
		}
		if kind == findLoop {
			search.isOn = true
			continue
		}
		runtime.LabAdvance(now)
		work, hasLocked, runtime.LabPrints = 0, false, 0
		switch kind {
		case links:
			setLinks(readBody())
		case heap:
			add(answer, heapSize(), nil)
			flush()
		case message:
			deliver(readBody())
			return
		case timer:
			return
		}
	}
}

// answerWithStacks allocates nothing. Otherwise a look in the debugger would change the rest of the run: the addresses
// of later objects, and the moment of the next garbage collection.
func answerWithStacks() {
	size := runtime.Stack(stacks[headerSize:], true)
	appendHeader(stacks[:0], answer, 0, size)
	write(stacks[:headerSize+size])
}

// heapSize returns the bytes of all objects that are in use.
func heapSize() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // the first collection leaves the content of each sync.Pool
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func report(kind byte, number int64, body []byte) {
	mu.Lock()
	defer mu.Unlock()
	add(kind, number, body)
}

func add(kind byte, number int64, body []byte) {
	unsent = append(appendHeader(unsent, kind, number, len(body)), body...)
}

func appendHeader(to []byte, kind byte, number int64, length int) []byte {
	to = binary.BigEndian.AppendUint64(append(to, 0, 0, 'L', kind), uint64(number))
	return binary.BigEndian.AppendUint32(to, uint32(length))
}

var small [1 << 14]byte

func flush() {
	write(unsent)
	unsent = small[:0] // a buffer that has grown would count as the solution's memory
}

func write(data []byte) {
	for len(data) > 0 {
		n, err := syscall.Write(out, data)
		if err == nil {
			data = data[n:]
		} else if err != syscall.EINTR {
			syscall.Exit(0) // the harness has ended
		}
	}
}

func readHeader() (kind byte, number int64) {
	if _, err := io.ReadFull(in, received[:]); err != nil {
		syscall.Exit(0)
	}
	return received[3], int64(binary.BigEndian.Uint64(received[4:]))
}

func readBody() []any {
	body, err := wire.ReadFrame(in)
	if err != nil {
		panic(err)
	}
	return body
}
