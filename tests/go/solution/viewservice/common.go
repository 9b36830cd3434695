// Package viewservice decides which server is primary and which is backup. See part A of the assignment of lab 1.
//
// The invariant: the primary of a view was primary or backup of the view before, and had all its data. The service
// cannot see the data, so it relies on the number in each server's newest Ping. In view n:
//
//   - Ping(n) means that the server has the data of view n. From the primary, it also acknowledges the view.
//   - Ping(0) means that the server has just started, and has nothing.
//   - Any other number means that the server does not know view n yet, or is a backup that waits for the data.
//
// A view ends only after its primary has acknowledged it. So the primary is never more than one view behind.
package viewservice

import "time"

const (
	// PingInterval is the time between two Pings of a server.
	PingInterval = 100 * time.Millisecond
	// DeadPings is the number of intervals without a Ping after which a server is dead.
	DeadPings = 5
)

// A View names the primary and the backup. An empty name means that there is none. View 0 has neither.
type View struct {
	Viewnum uint
	Primary string
	Backup  string
}

// PingArgs reports that a server is alive (rule A1).
type PingArgs struct {
	Me      string
	Viewnum uint // the newest view that the server knows, or 0 after a start
}

// PingReply has the current view.
type PingReply struct {
	View View
}

// GetArgs asks for the current view. The assignment calls this message GetView.
type GetArgs struct{}

// GetReply has the current view.
type GetReply struct {
	View View
}
