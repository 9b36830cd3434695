// Package kvpaxos is the key/value service on Paxos. See the second half of part B of the assignment of lab 2.
//
// The invariant: a server's data is the result of a prefix of the log, and a request is answered only from its own
// place in that log. This includes Gets, because a server cannot know whether its data is the newest. A retry may put
// a request into the log again. The duplicate table is part of the replicated data, so all servers skip the same copies.
package kvpaxos

// Kind is the kind of an operation.
type Kind string

const (
	Get    Kind = "Get"
	Put    Kind = "Put"
	Append Kind = "Append"
)

// An Op is a request of a clerk, and an operation in the log. A retry has the same Client and Seq.
type Op struct {
	Client int64
	Seq    int64 // counts the requests of this client from 1
	Kind   Kind
	Key    string
	Value  string
}

// ExecuteReply answers an Op.
type ExecuteReply struct {
	Value string // the result of a Get
}
