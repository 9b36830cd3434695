// Package paxos lets peers agree on one value for each instance. See part A of the assignment of lab 2.
//
// The tests call Make, Start, Status, Done, Max and Min. Keep their names and types. None of them waits for other peers.
package paxos

import (
	"sync"

	"labs/kit"
)

// Fate is what a peer knows about an instance.
type Fate int

const (
	Pending   Fate = iota // this peer knows of no decision
	Decided               // the value will never change
	Forgotten             // the instance is below Min
)

// Paxos is one peer. All its methods may run at the same time.
type Paxos struct {
	mu        sync.Mutex
	peers     []string // the names of all peers, in the same order everywhere
	me        int      // this peer's index in peers
	restarted bool     // if so, it has lost its promises and must never vote again
	// Add the state of each instance, and what you know about each peer's Done.
}

// Make starts the peer peers[me], and returns at once.
func Make(peers []string, me int) *Paxos {
	px := &Paxos{peers: peers, me: me, restarted: kit.Restarted()}
	kit.Register(px) // this also lets the tests of lab 3 find Min
	return px
}

// Start proposes a value for the instance seq, and returns before the peers have agreed.
//
// The value may have any type that kit.RegisterType knows. Two values need not be comparable with ==.
func (px *Paxos) Start(seq int, value any) {
	panic("Paxos.Start is still to be written: paxos/paxos.go")
}

// Status returns what this peer knows about the instance seq. The value is nil unless the fate is Decided.
func (px *Paxos) Status(seq int) (Fate, any) {
	panic("Paxos.Status is still to be written: paxos/paxos.go")
}

// Done notes that the application on this peer no longer needs the instances up to and including seq.
func (px *Paxos) Done(seq int) {
	panic("Paxos.Done is still to be written: paxos/paxos.go")
}

// Max returns the highest instance that this peer has heard of, or -1.
func (px *Paxos) Max() int {
	panic("Paxos.Max is still to be written: paxos/paxos.go")
}

// Min returns one more than the highest instance that all peers are done with.
func (px *Paxos) Min() int {
	panic("Paxos.Min is still to be written: paxos/paxos.go")
}

// Add the messages between peers, and a handler for each. For example, a peer reaches
//
//	func (px *Paxos) Prepare(args *PrepareArgs, reply *PrepareReply) error
//
// with kit.Call(px.peers[i], "Paxos.Prepare", &args, &reply).
