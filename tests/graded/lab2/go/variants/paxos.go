package main

// In the skeleton of 2014, Status returns whether the instance is decided, and there is no Fate.
//
//lab:if paxos \) Status\(\w{1,80} int\) \((\w{1,80} )?bool,
//lab:unless paxos ^type PaxosImpl struct

import (
	"labs/kit/internal/node"
	"labs/paxos"
)

func init() {
	role("paxos", func(args struct{ Peers []string }) {
		px := construct(paxos.Make, args.Peers, indexIn(args.Peers)).(*paxos.Paxos)
		node.Watch(px)
		handle("Start", func(seq int, value string) record { px.Start(seq, value); return done })
		handle("Status", func(seq int) record { return status(px, seq) })
		handle("DoneUpTo", func(seq int) record { px.Done(seq); return done })
		handle("Max", func() record { return record{"Number", px.Max()} })
		handle("Min", func() record { return record{"Number", px.Min()} })
	})
}

func status(px *paxos.Paxos, seq int) record {
	if isDecided, value := px.Status(seq); isDecided {
		return record{"Decided", value}
	} else if seq < px.Min() {
		return record{"Forgotten"}
	}
	return record{"Pending"}
}
