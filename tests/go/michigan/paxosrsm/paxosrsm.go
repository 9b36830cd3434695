// Package paxosrsm is a toy with the signatures of EECS 491. It skips an operation that equals the last one.
package paxosrsm

type PaxosRSM struct {
	apply func(any)
	last  any
}

func MakeRSM(me int, px any, apply func(any)) *PaxosRSM { return &PaxosRSM{apply: apply} }

func (rsm *PaxosRSM) AddOp(op any) {
	if op != rsm.last {
		rsm.apply(op)
	}
	rsm.last = op
}
