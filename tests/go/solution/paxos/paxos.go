// Package paxos lets peers agree on one value for each instance. See part A of the assignment of lab 2.
//
// The invariant: once a majority has accepted a value under some ballot, every higher ballot proposes the same value.
// A proposer first collects promises from a majority. Any two majorities share a peer, so one of the promises reports
// that value, and the proposer adopts it. The promises also keep lower ballots from getting a majority afterwards.
//
// This depends on peers that remember their votes. So a peer that has restarted neither votes nor proposes.
//
// There is no leader: each instance runs both phases, independently of all others. Values are shared with the caller,
// and must not be changed.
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

// An instance is this peer's state of one agreement. Ballots begin at 1, so 0 means none.
type instance struct {
	promised  int // the highest ballot that this peer has promised or accepted
	accepted  int // the highest ballot that it has accepted
	value     any // the value of that ballot, or the decision
	decided   bool
	proposing bool          // whether this peer has started its proposer
	settled   chan struct{} // closed when the instance is decided or forgotten
}

// Paxos is one peer. All its methods may run at the same time, and only Gossip waits for another peer.
type Paxos struct {
	peers     []string // the names of all peers, in the same order everywhere
	me        int      // this peer's index in peers
	restarted bool

	mu        sync.Mutex // guards the rest and all instances, and is never held during a call
	instances map[int]*instance
	max, min  int
	done      []int   // for each peer, the highest argument of its Done that is known here
	backlog   [][]int // for each peer, the decisions that it has not confirmed at the first try
}

// Make starts the peer peers[me], and returns at once.
func Make(peers []string, me int) *Paxos {
	px := &Paxos{
		peers:     peers,
		me:        me,
		restarted: kit.Restarted(),
		instances: map[int]*instance{},
		max:       -1,
		done:      make([]int, len(peers)),
		backlog:   make([][]int, len(peers)),
	}
	for peer := range px.done {
		px.done[peer] = -1
	}
	kit.Register(px)
	return px
}

// Start proposes a value for the instance seq, and returns before the peers have agreed. Only the first Start for an
// instance counts. The value may have any type that kit.RegisterType knows.
func (px *Paxos) Start(seq int, value any) {
	px.mu.Lock()
	defer px.mu.Unlock()
	px.hearOf(seq)
	if inst := px.open(seq); inst != nil && !inst.decided && !inst.proposing && !px.restarted {
		inst.proposing = true
		p := &proposer{px: px, seq: seq, settled: inst.settled, highest: inst.promised}
		go p.run(value)
	}
}

// Status returns what this peer knows about the instance seq. The value is nil unless the fate is Decided.
func (px *Paxos) Status(seq int) (Fate, any) {
	px.mu.Lock()
	defer px.mu.Unlock()
	if seq < px.min {
		return Forgotten, nil
	}
	if inst := px.instances[seq]; inst != nil && inst.decided {
		return Decided, inst.value
	}
	return Pending, nil
}

// Settled returns a channel that is closed when the instance seq is no longer Pending.
func (px *Paxos) Settled(seq int) <-chan struct{} {
	px.mu.Lock()
	defer px.mu.Unlock()
	if inst := px.open(seq); inst != nil {
		return inst.settled
	}
	closed := make(chan struct{})
	close(closed)
	return closed
}

// Done notes that the application on this peer no longer needs the instances up to and including seq.
func (px *Paxos) Done(seq int) {
	px.mu.Lock()
	defer px.mu.Unlock()
	if seq > px.done[px.me] {
		px.done[px.me] = seq
		px.forget()
	}
}

// Max returns the highest instance that this peer has heard of, or -1.
func (px *Paxos) Max() int {
	px.mu.Lock()
	defer px.mu.Unlock()
	return px.max
}

// Min returns one more than the highest instance that all peers are done with.
func (px *Paxos) Min() int {
	px.mu.Lock()
	defer px.mu.Unlock()
	return px.min
}

// The callers of the following methods hold mu.

// open returns the instance seq, and creates it if necessary. It returns nil if the instance is forgotten.
func (px *Paxos) open(seq int) *instance {
	if seq >= px.min && px.instances[seq] == nil {
		px.instances[seq] = &instance{settled: make(chan struct{})}
	}
	return px.instances[seq]
}

func (px *Paxos) hearOf(seq int) {
	if seq > px.max {
		px.max = seq
	}
}

// exchangeDone takes in the Done values of a message, and returns a copy of all known ones for the next message.
func (px *Paxos) exchangeDone(received []int) []int {
	for peer, seq := range received {
		if seq > px.done[peer] {
			px.done[peer] = seq
		}
	}
	px.forget()
	return append([]int(nil), px.done...)
}

// forget deletes the instances that all peers are done with.
func (px *Paxos) forget() {
	lowest := px.done[0]
	for _, seq := range px.done {
		if seq < lowest {
			lowest = seq
		}
	}
	if lowest < px.min {
		return
	}
	px.min = lowest + 1
	for seq, inst := range px.instances {
		if seq < px.min {
			delete(px.instances, seq)
			if !inst.decided {
				close(inst.settled)
			}
		}
	}
}
