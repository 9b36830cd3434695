// Package kvpaxos is the key/value service on Paxos. See the second half of part B of the assignment of lab 2.
//
// The tests do not use the messages in this file. Change them as you like.
package kvpaxos

// Err tells a clerk whether a server has executed its request.
type Err string

const (
	OK Err = "OK"
)

// GetArgs asks for the value of a key.
type GetArgs struct {
	Key string
}

// GetReply has the value, which is empty for a key that was never written.
type GetReply struct {
	Err   Err
	Value string
}

// PutAppendArgs asks to change the value of a key.
type PutAppendArgs struct {
	Key   string
	Value string
	Op    string // "Put" or "Append"
}

// PutAppendReply answers a Put or an Append.
type PutAppendReply struct {
	Err Err
}
