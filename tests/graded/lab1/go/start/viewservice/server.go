package viewservice

import (
	"sync"
	"time"

	"labs/kit"
)

// ViewServer is the view service. Its handlers and tick run at the same time.
type ViewServer struct {
	mu sync.Mutex
	// Add the current view, and what you know about each server.
}

// StartServer starts the view service under the name me, and returns at once.
func StartServer(me string) *ViewServer {
	vs := &ViewServer{}
	kit.Register(vs)
	go func() {
		for range time.Tick(PingInterval / 2) {
			vs.tick()
		}
	}()
	return vs
}

// Ping notes that a server is alive, and replies with the current view.
func (vs *ViewServer) Ping(args *PingArgs, reply *PingReply) error {
	panic("ViewServer.Ping is still to be written: viewservice/server.go")
}

// Get replies with the current view.
func (vs *ViewServer) Get(args *GetArgs, reply *GetReply) error {
	panic("ViewServer.Get is still to be written: viewservice/server.go")
}

// tick runs twice in each interval.
func (vs *ViewServer) tick() {
	// Look for dead servers, and change the view if the rules call for it.
}
