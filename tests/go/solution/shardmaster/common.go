// Package shardmaster decides which group serves which shard. See part A of the assignment of lab 3.
//
// The invariant: each master's list of configurations is a prefix of one common list. Changes go through the log, and
// the next configuration depends only on the change and on the configuration before it. A configuration never changes
// once it is in the list. So a master may hand out any that it has, but needs the log to say which one is the newest.
package shardmaster

const (
	// Nobody is the group number that means "no group". Groups are numbered from 1.
	Nobody = 0
	// Newest asks for the newest configuration.
	Newest = -1
)

// A Config has the group of each shard, and the servers of each group.
//
// Configuration 0 has no groups, and all its shards belong to Nobody. A copy of a Config shares its slice and its map.
type Config struct {
	Num    int
	Shards []int64            // its length is the number of shards
	Groups map[int64][]string // Go visits the keys of a map in random order (rule A6)
}

// Kind is the kind of a change.
type Kind string

const (
	Join  Kind = "Join"
	Leave Kind = "Leave"
	Move  Kind = "Move"
)

// ChangeArgs asks for a change, and is an operation in the log. A retry has the same Client and Seq.
type ChangeArgs struct {
	Client  int64
	Seq     int64 // counts the changes of this client from 1
	Kind    Kind
	GID     int64
	Servers []string // for a Join
	Shard   int      // for a Move
}

// ChangeReply answers a Join, Leave or Move.
type ChangeReply struct{}

// QueryArgs asks for a configuration. It can be an operation in the log, too.
type QueryArgs struct {
	Num int
}

// QueryReply has the configuration.
type QueryReply struct {
	Config Config
}
