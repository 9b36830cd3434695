package main

//lab:needs Make

import (
	"sync"

	"labs/kit/internal/node"
	"labs/paxosrsm"
)

func init() {
	role("rsm", func(args struct{ Peers []string }) {
		// The state machine of the tests is a list of strings.
		var mu sync.Mutex
		var list []string
		rsm := paxosrsm.Make(args.Peers, indexIn(args.Peers), func(op any) any {
			mu.Lock()
			defer mu.Unlock()
			list = append(list, op.(string))
			return len(list) - 1
		})
		node.Watch(rsm)
		handle("Submit", func(op string) record { return record{"Place", rsm.Submit(op)} })
		handle("GetApplied", func() record {
			mu.Lock()
			defer mu.Unlock()
			return record{"Applied", list}
		})
		serveInstances("Paxos")
	})
}
