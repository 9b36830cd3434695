// Package paxos has the signatures of MIT's skeleton of 2014. It decides each value at once.
package paxos

import "net/rpc"

type Paxos struct {
	values map[int]interface{}
	min    int
}

func Make(peers []string, me int, rpcs *rpc.Server) *Paxos {
	return &Paxos{values: map[int]interface{}{}}
}

func (px *Paxos) Start(seq int, v interface{}) { px.values[seq] = v }
func (px *Paxos) Done(seq int)                 { px.min = seq + 1 }
func (px *Paxos) Max() int                     { return -1 }
func (px *Paxos) Min() int                     { return px.min }

func (px *Paxos) Status(seq int) (bool, interface{}) {
	return seq >= px.min && px.values[seq] != nil, px.values[seq]
}
