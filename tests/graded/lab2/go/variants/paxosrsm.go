package main

// In EECS 491, the service makes the Paxos peer, and calls AddOp for one operation at a time. AddOp returns no result.
//
//lab:if paxosrsm ^func MakeRSM\(
//lab:if paxosrsm \) AddOp\(
//lab:if paxos ^func Make\(
//lab:unless paxosrsm ^func Make\(
//lab:edition eecs491

import (
	"encoding/gob"
	"fmt"
	"sync"
	"sync/atomic"

	"labs/kit/internal/node"
	"labs/paxos"
	"labs/paxosrsm"
)

// An Op has an ID, because AddOp recognizes its operation by comparing values.
type Op struct {
	ID, Text string
}

func init() {
	role("rsm", func(args struct{ Peers []string }) {
		gob.Register(Op{})
		var mu sync.Mutex // guards list and places
		var list []string
		places := map[string]int{}
		apply := func(value any) {
			mu.Lock()
			defer mu.Unlock()
			op := value.(Op)
			places[op.ID] = len(list)
			list = append(list, op.Text)
		}
		equals := func(a, b any) bool { return a == b }
		me := indexIn(args.Peers)
		px := construct(paxos.Make, args.Peers, me)
		rsm := construct(paxosrsm.MakeRSM, me, px, apply, equals).(*paxosrsm.PaxosRSM)
		node.Watch(rsm)

		var submitted atomic.Int64
		handle("Submit", func(text string) any {
			op := Op{fmt.Sprintf("%s.%d.%d", node.Name, node.Lives, submitted.Add(1)), text}
			alone(func() { rsm.AddOp(op) })
			mu.Lock()
			defer mu.Unlock()
			if place, isApplied := places[op.ID]; isApplied {
				return record{"Place", place}
			}
			return fmt.Errorf("AddOp returned before it had applied its operation %.40q", text)
		})
		handle("GetApplied", func() record {
			mu.Lock()
			defer mu.Unlock()
			return record{"Applied", list}
		})
		serveInstances("Paxos")
	})
}
