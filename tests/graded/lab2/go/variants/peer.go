package main

// This file has no condition. It has what the role paxos and its variant share.

import "fmt"

// valueOf returns the value that is proposed for a string of the tests.
var valueOf = func(text string) any { return text }

type peer interface {
	Start(seq int, value any)
	Done(seq int)
	Max() int
	Min() int
}

func servePeer(px peer, status func(seq int) any) {
	handle("Start", func(seq int, value string) record { px.Start(seq, valueOf(value)); return done })
	handle("Status", status)
	handle("DoneUpTo", func(seq int) record { px.Done(seq); return done })
	handle("Max", func() record { return record{"Number", px.Max()} })
	handle("Min", func() record { return record{"Number", px.Min()} })
}

// decided returns the reply to Status for an instance with this value.
func decided(seq int, value any) any {
	if text, isString := value.(string); isString && value == valueOf(text) {
		return record{"Decided", text}
	} else if text := fmt.Sprint(value); value == valueOf(text) {
		return record{"Decided", text}
	}
	return fmt.Errorf("Status(%d) returned Decided with a value of type %T, which nobody proposed", seq, value)
}
