// Package paxosrsm is a replicated state machine: all replicas apply the same operations in the same order. See the
// first half of part B of the assignment of lab 2.
//
// The tests call Make and Submit. Keep their names and types. Their operations are strings. Your services may use
// several types of operation in one log, and tell them apart with a type switch:
//
//	kit.RegisterType(Deposit{})
//	kit.RegisterType(AddInterest{})
//	rsm := paxosrsm.Make(peers, me, func(op any) any {
//		switch op := op.(type) {
//		case Deposit:
//			balance += op.Amount
//		case AddInterest:
//			balance += balance * op.Percent / 100
//		}
//		return balance
//	})
//	newBalance := rsm.Submit(Deposit{Amount: 10}).(int)
package paxosrsm

import (
	"sync"

	"labs/paxos"
)

// PaxosRSM is one replica.
type PaxosRSM struct {
	mu    sync.Mutex
	px    *paxos.Paxos
	apply func(op any) any
	// Add how far this replica has applied the log.
}

// Make starts the replica peers[me] with its Paxos peer, and returns at once.
//
// apply executes an operation and returns its result. The replica calls it once for each operation of the log, in
// order, and never twice at the same time.
func Make(peers []string, me int, apply func(op any) any) *PaxosRSM {
	// If you wrap operations in a struct of your own, call kit.RegisterType for it. If replicas send each other
	// messages of their own, call kit.Register for their handlers.
	return &PaxosRSM{px: paxos.Make(peers, me), apply: apply}
}

// Submit adds op to the log, once. It waits until this replica has applied op, and returns the result.
//
// Many goroutines may call it at the same time.
func (rsm *PaxosRSM) Submit(op any) any {
	panic("PaxosRSM.Submit is still to be written: paxosrsm/rsm.go")
}
