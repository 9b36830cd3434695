package node

// When a test is stuck, it sends SIGUSR1. The server then writes down its open calls and its goroutines, and goes on.
// labs/processes/stack_snapshots.py reads them.

import (
	"encoding/json"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"syscall"
	"time"
)

const mostStackBytes = 3 << 20 // enough for some thousand goroutines

type openCall struct {
	To      string  `json:"to"`
	Request string  `json:"request"`
	Seconds float64 `json:"seconds"`
	began   time.Time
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
			text, _ := json.Marshal(map[string]any{"calls": calls(), "stacks": stacks()})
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

func stacks() string {
	text := make([]byte, mostStackBytes)
	return string(text[:runtime.Stack(text, true)])
}
