// Package shardmaster decides which group serves which shard. See part A of the assignment of lab 3.
//
// The tests use Config: keep its fields. They do not use the messages below it. Change those as you like.
package shardmaster

// Nobody is the group number that means "no group". Groups are numbered from 1.
const Nobody = 0

// A Config has the group of each shard, and the servers of each group.
//
// Configuration 0 has no groups, and all its shards belong to Nobody. A copy of a Config shares its slice and its map.
type Config struct {
	Num    int
	Shards []int64            // its length is the number of shards
	Groups map[int64][]string // Go visits the keys of a map in random order (rule A6)
}

// JoinArgs asks to add a group.
type JoinArgs struct {
	GID     int64
	Servers []string
}

// LeaveArgs asks to remove a group.
type LeaveArgs struct {
	GID int64
}

// MoveArgs asks to give a shard to a group.
type MoveArgs struct {
	Shard int
	GID   int64
}

// ChangeReply answers a Join, Leave or Move.
type ChangeReply struct{}

// QueryArgs asks for a configuration.
type QueryArgs struct {
	Num int
}

// QueryReply has the configuration.
type QueryReply struct {
	Config Config
}
