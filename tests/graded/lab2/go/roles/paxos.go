package main

import "labs/paxos"

func init() {
	role("paxos", func(args struct{ Peers []string }) {
		// The original course has a third parameter, which is nil for a peer without a service on top.
		px := construct(paxos.Make, args.Peers, indexIn(args.Peers)).(*paxos.Paxos)
		servePeer(px, func(seq int) any {
			fate, value := px.Status(seq)
			if fate == paxos.Forgotten {
				return record{"Forgotten"}
			} else if fate != paxos.Decided {
				return record{"Pending"}
			}
			return decided(seq, value)
		})
	})
}
