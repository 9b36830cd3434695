// Package pbservice is the primary/backup key/value service. See part B of the assignment of lab 1.
//
// The invariant: a backup that reports the current view in its Pings has every operation that the primary has answered.
// Three rules keep it true:
//
//   - The primary executes one operation at a time, and only after its backup has executed it. It repeats the operation
//     until the backup confirms it or the view changes. So the two differ by at most this one operation.
//   - A backup starts each view empty, and fetches the data from the primary. It confirms nothing before it has all of
//     it. So the data does not change while it is copied.
//   - A backup confirms only operations of its own view. So a primary that was replaced can answer nothing, not even a
//     Get.
package pbservice

import "time"

const (
	callTimeout = 900 * time.Millisecond // with retryPause, a retry comes at least once a second (rule B6)
	retryPause  = 30 * time.Millisecond
)

// Kind is the kind of an operation.
type Kind string

const (
	Get    Kind = "Get"
	Put    Kind = "Put"
	Append Kind = "Append"
)

// An Op is a request of a clerk. A retry has the same Client and Seq.
type Op struct {
	Client int64
	Seq    int64 // counts the requests of this client from 1
	Kind   Kind
	Key    string
	Value  string
}

// ExecuteReply answers an Op.
type ExecuteReply struct {
	OK    bool   // false if this server cannot act as the primary
	Value string // the result of a Get
}

// ForwardArgs asks the backup to execute an operation.
type ForwardArgs struct {
	Viewnum uint
	Op      Op
}

// ForwardReply answers a Forward.
type ForwardReply struct {
	OK bool // false if this server is not the backup of that view, or does not have the data yet
}

// FetchArgs asks the primary for the next part of its data.
type FetchArgs struct {
	Viewnum uint
	Skip    int // the backup has this many keys already, in sorted order
}

// FetchReply has a part of the data.
type FetchReply struct {
	OK       bool // false if this server is not the primary of that view
	Values   map[string]string
	Last     bool
	Executed map[int64]int64 // the duplicate table, in the last part
}
