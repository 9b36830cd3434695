package node

// When a test is stuck, it sends SIGUSR1. The server then writes down its open calls and its goroutines, and goes on.
// common/snapshot.py defines the format.

import (
	"encoding/json"
	"os"
	"os/signal"
	"path"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"
)

const mostStackBytes = 4 << 20 // enough for some thousand goroutines

type openCall struct {
	To      string  `json:"to"`
	Request string  `json:"request"`
	Seconds float64 `json:"seconds"`
	began   time.Time
}

type task struct {
	Name      string  `json:"name"`
	Places    [][]any `json:"places"` // file, line and function in the solution's own code, the innermost last
	IsHandler bool    `json:"is_handler"`
	Activity  string  `json:"activity"`
}

var openCalls = map[*openCall]bool{} // guarded by mu

// noteCall makes a call appear in snapshots, until forget is called.
func noteCall(server, method string) (forget func()) {
	call := &openCall{To: server, Request: method, began: time.Now()}
	mu.Lock()
	defer mu.Unlock()
	openCalls[call] = true
	return func() {
		mu.Lock()
		defer mu.Unlock()
		delete(openCalls, call)
	}
}

func offerSnapshots() error {
	asked := make(chan os.Signal, 1)
	signal.Notify(asked, syscall.SIGUSR1)
	go func() {
		for range asked {
			text, _ := json.Marshal(map[string]any{"calls": calls(), "tasks": tasks()})
			publish(".snapshot", text) // if this fails, the test reports that the server does not react
		}
	}()
	return os.WriteFile(filepath.Join(folder, ".offers-snapshots"), nil, 0o666)
}

func calls() []openCall {
	mu.Lock()
	defer mu.Unlock()
	found := []openCall{}
	for call := range openCalls {
		call.Seconds = time.Since(call.began).Seconds()
		found = append(found, *call)
	}
	return found
}

// tasks returns the goroutines that are in the solution's own code.
func tasks() []task {
	stacks, found := make([]byte, mostStackBytes), []task{}
	for _, stack := range strings.Split(string(stacks[:runtime.Stack(stacks, true)]), "\n\n") {
		if t := taskOf(stack); len(t.Places) > 0 {
			found = append(found, t)
		}
	}
	return found
}

// taskOf reads the stack of one goroutine. It has two lines for each function, the innermost first:
//
//	goroutine 7 [chan receive]:
//	labs/paxos.(*Paxos).propose(0xc000012345)
//		paxos/paxos.go:52 +0x1d
func taskOf(stack string) (t task) {
	stack, _, _ = strings.Cut(stack, "\ncreated by ")
	lines, callee := strings.Split(stack, "\n"), ""
	for i := 2; i < len(lines); i++ {
		file, rest, isPlace := strings.Cut(strings.TrimSpace(lines[i]), ".go:")
		if !isPlace {
			continue
		}
		// The build gives the files of the solution and the kit relative paths. Those of Go itself are absolute.
		if !path.IsAbs(file) && !strings.HasPrefix(file, "kit/") {
			number, _, _ := strings.Cut(rest, " ")
			line, _ := strconv.Atoi(number)
			t.Name = functionOf(lines[i-1])
			t.Places = append([][]any{{file + ".go", line, t.Name}}, t.Places...)
		} else if len(t.Places) == 0 {
			callee = lines[i-1]
		}
	}
	t.IsHandler = strings.Contains(stack, "node.Dispatcher.run(")
	t.Activity = activityOf(lines[0] + callee)
	return t
}

// functionOf turns "labs/paxos.(*Paxos).propose(0xc000012345)" into "propose".
func functionOf(line string) string {
	if arguments := strings.LastIndex(line, "("); arguments >= 0 {
		line = line[:arguments]
	}
	_, name, _ := strings.Cut(path.Base(line), ".")
	if _, method, found := strings.Cut(name, ")."); found {
		return method
	}
	return name
}

// activityOf takes the state of a goroutine, and the function that the solution has called. The state is not enough:
// Go 1.19 has the same one for a mutex and a WaitGroup.
func activityOf(stateAndCallee string) string {
	for _, each := range [][2]string{
		{"[runn", "is running"},
		{"Mutex).", "waits for a mutex"},
		{"sync.(*WaitGroup).", "waits for a WaitGroup"},
		{"sync.(*Cond).", "waits for a Cond"},
		{".Call", "waits for a reply"},
		{".Accept(", "listens"},
		{"[chan send", "waits to send on a channel"},
		{"[chan receive", "waits to receive from a channel"},
		{"[select", "waits in a select"},
		{"[sleep", "sleeps"},
	} {
		if strings.Contains(stateAndCallee, each[0]) {
			return each[1]
		}
	}
	return "waits"
}
