package main

import (
	"fmt"

	"labs/kit/internal/node"
	"labs/paxos"
)

// valueOf returns the value that is proposed for a string of the tests.
var valueOf = func(text string) any { return text }

func init() {
	role("paxos", func(args struct{ Peers []string }) {
		// The original course has a third parameter, which is nil for a peer without a service on top.
		px := construct(paxos.Make, args.Peers, indexIn(args.Peers)).(*paxos.Paxos)
		node.Watch(px)
		handle("Start", func(seq int, value string) record { px.Start(seq, valueOf(value)); return done })
		handle("Status", func(seq int) any { return status(px, seq) })
		handle("DoneUpTo", func(seq int) record { px.Done(seq); return done })
		handle("Max", func() record { return record{"Number", px.Max()} })
		handle("Min", func() record { return record{"Number", px.Min()} })
	})
}

func status(px *paxos.Paxos, seq int) any {
	fate, value := px.Status(seq)
	if fate == paxos.Forgotten {
		return record{"Forgotten"}
	} else if fate != paxos.Decided {
		return record{"Pending"}
	} else if text, isString := value.(string); isString && value == valueOf(text) {
		return record{"Decided", text}
	} else if text := fmt.Sprint(value); value == valueOf(text) {
		return record{"Decided", text}
	}
	return fmt.Errorf("Status(%d) returned Decided with a value of type %T, which nobody proposed", seq, value)
}
