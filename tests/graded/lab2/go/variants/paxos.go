package main

// In the skeleton of 2014, Status returns whether the instance is decided, and there is no Fate.
//
//lab:if paxos \) Status\(\w{1,80} int\) \((\w{1,80} )?bool,

import "labs/paxos"

func init() {
	role("paxos", func(args struct{ Peers []string }) {
		px := construct(paxos.Make, args.Peers, indexIn(args.Peers)).(*paxos.Paxos)
		servePeer(px, func(seq int) any {
			isDecided, value := px.Status(seq)
			if seq < px.Min() {
				return record{"Forgotten"}
			} else if !isDecided {
				return record{"Pending"}
			}
			return decided(seq, value)
		})
	})
}
