package paxos

import (
	"math/rand"
	"time"

	"labs/kit"
)

const (
	timeout       = time.Second // for a call, and for a whole phase
	shortestPause = 10 * time.Millisecond
	longestPause  = 400 * time.Millisecond
)

// Args is a request from one peer to another. Each handler says which fields it uses.
type Args struct {
	Seq    int
	Ballot int
	Value  any
	Done   []int // the Done values that the sender knows (rule A14)
}

// Reply answers a request.
type Reply struct {
	Granted  bool // the peer has promised or accepted the ballot
	Promised int  // the highest ballot that the peer has promised
	Accepted int  // in a promise, the ballot under which the peer has accepted Value, or 0
	Decided  bool // Value is the decision, so there is no need for a vote
	Value    any
	Max      int // only in the reply to Exchange
	Done     []int
}

// call sends one request to another peer, with the Done values in both directions. It returns false if no reply came.
func (px *Paxos) call(peer int, method string, args Args) (Reply, bool) {
	px.mu.Lock()
	args.Done = px.exchangeDone(nil)
	px.mu.Unlock()

	var reply Reply
	if !kit.CallWithin(timeout, px.peers[peer], method, &args, &reply) {
		return Reply{}, false
	}

	px.mu.Lock()
	defer px.mu.Unlock()
	px.exchangeDone(reply.Done)
	return reply, true
}

// A backoff makes the pauses between tries. They are random and grow, so that rivals get out of each other's way even
// on a slow network. The zero value begins with a short pause.
type backoff struct {
	limit time.Duration
}

func (b *backoff) pause() {
	if b.limit = 2*b.limit + shortestPause; b.limit > longestPause {
		b.limit = longestPause
	}
	time.Sleep(shortestPause + time.Duration(rand.Int63n(int64(b.limit))))
}
