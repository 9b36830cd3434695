package viewservice

import (
	"errors"

	"labs/kit"
)

const timeout = DeadPings * PingInterval

// A Clerk calls the view service. The servers and clerks of part B use it.
type Clerk struct {
	me     string
	server string
}

// MakeClerk returns a clerk for the view server with the name server. Only Ping uses me, the caller's own name.
func MakeClerk(me, server string) *Clerk {
	return &Clerk{me: me, server: server}
}

// Ping sends one Ping, and returns the current view. The reply may be slow, so the next Ping must not wait for it.
func (ck *Clerk) Ping(viewnum uint) (View, error) {
	var reply PingReply
	if !kit.CallWithin(timeout, ck.server, "ViewServer.Ping", &PingArgs{Me: ck.me, Viewnum: viewnum}, &reply) {
		return View{}, errors.New("the view service did not answer")
	}
	return reply.View, nil
}

// Get asks once for the current view. The second result is false if no reply came.
func (ck *Clerk) Get() (View, bool) {
	var reply GetReply
	ok := kit.CallWithin(timeout, ck.server, "ViewServer.Get", &GetArgs{}, &reply)
	return reply.View, ok
}
