// Package paxosrsm is a replicated state machine: all replicas apply the same operations in the same order. See the
// first half of part B of the assignment of lab 2.
//
// The invariant: a replica proposes only in the first instance that it has not applied, and only once there. Two things
// follow from it:
//
//   - The log has no holes. If any replica has heard of an instance, all earlier ones are decided.
//   - If a decided batch has this replica's number, it holds the operations at the front of this replica's queue. Any
//     other decision means that these operations are not in the log yet. So operations need no IDs.
//
// A replica learns a decision that it has missed by proposing in that instance: Paxos returns the decided value.
//
// A replica that has restarted stays empty, and its Submit never returns (rule B6).
package paxosrsm

import (
	"fmt"
	"sync"
	"time"

	"labs/kit"
	"labs/paxos"
)

const (
	batchSize    = 1 << 20                // the number of bytes at which a batch is full
	idleInterval = 250 * time.Millisecond // between two questions of an idle replica
	patience     = 4                      // so many intervals are given to another replica to finish its instance
)

// A batch is the value of one instance. It may be empty.
type batch struct {
	Proposer int
	Ops      []any
}

// A request is an operation whose Submit is waiting.
type request struct {
	op     any
	size   int
	result chan any
}

// PaxosRSM is one replica.
type PaxosRSM struct {
	px       *paxos.Paxos
	me       int
	replicas int
	apply    func(op any) any
	wake     chan struct{} // signals that the queue has grown
	asked    int           // the replica that got the last question; only run uses it

	mu    sync.Mutex
	queue []request // in the order of submission
}

// Make starts the replica peers[me] with its Paxos peer, and returns at once.
//
// apply executes an operation and returns its result. The replica calls it once for each operation of the log, in
// order, and never twice at the same time. It must not change the operation, which Paxos may still send to others.
func Make(peers []string, me int, apply func(op any) any) *PaxosRSM {
	kit.RegisterType(batch{})
	rsm := &PaxosRSM{
		px:       paxos.Make(peers, me),
		me:       me,
		replicas: len(peers),
		apply:    apply,
		wake:     make(chan struct{}, 1),
		asked:    me,
	}
	if !kit.Restarted() {
		go rsm.run()
	}
	return rsm
}

// Submit adds op to the log, once. It waits until this replica has applied op, and returns the result.
//
// Many goroutines may call it at the same time.
func (rsm *PaxosRSM) Submit(op any) any {
	// The printed length is close enough to the length in a message, and works for every type.
	req := request{op: op, size: len(fmt.Sprint(op)), result: make(chan any, 1)}
	rsm.mu.Lock()
	rsm.queue = append(rsm.queue, req)
	rsm.mu.Unlock()
	select {
	case rsm.wake <- struct{}{}:
	default: // a signal is waiting already
	}
	return <-req.result
}

// run applies one instance after another, forever.
func (rsm *PaxosRSM) run() {
	for seq := 0; ; seq++ {
		decided := rsm.agree(seq)
		for _, op := range decided.Ops {
			result := rsm.apply(op)
			if decided.Proposer == rsm.me {
				rsm.dequeue().result <- result
			}
		}
		rsm.px.Done(seq)
	}
}

// agree waits for the decision of the instance seq. It proposes there if operations are waiting, or if the decision
// may never come otherwise.
func (rsm *PaxosRSM) agree(seq int) batch {
	settled := rsm.px.Settled(seq)
	idle := time.NewTicker(idleInterval)
	defer idle.Stop()
	for stalled := 0; ; {
		if next := rsm.nextBatch(); len(next.Ops) > 0 || rsm.px.Max() > seq || stalled >= patience {
			rsm.px.Start(seq, next) // Paxos ignores all but the first Start
		}
		select {
		case <-settled:
			_, value := rsm.px.Status(seq) // it is not forgotten, because this replica is not done with it
			return value.(batch)
		case <-rsm.wake:
		case <-idle.C:
			rsm.gossip()
			if rsm.px.Max() == seq {
				stalled++ // another replica has begun this instance, and may have died
			}
		}
	}
}

// gossip asks the next replica how far the log goes (rule B4).
func (rsm *PaxosRSM) gossip() {
	if rsm.asked = (rsm.asked + 1) % rsm.replicas; rsm.asked != rsm.me {
		go rsm.px.Gossip(rsm.asked)
	}
}

// nextBatch returns the operations at the front of the queue. They stay there until they are applied.
func (rsm *PaxosRSM) nextBatch() batch {
	rsm.mu.Lock()
	defer rsm.mu.Unlock()
	next, size := batch{Proposer: rsm.me}, 0
	for _, req := range rsm.queue {
		next.Ops = append(next.Ops, req.op)
		if size += req.size; size >= batchSize {
			break
		}
	}
	return next
}

func (rsm *PaxosRSM) dequeue() request {
	rsm.mu.Lock()
	defer rsm.mu.Unlock()
	first := rsm.queue[0]
	rsm.queue[0] = request{} // or the slice's array would keep the operation in memory
	rsm.queue = rsm.queue[1:]
	return first
}
