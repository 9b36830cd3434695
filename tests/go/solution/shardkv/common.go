// Package shardkv is the sharded key/value service. See part B of the assignment of lab 3.
//
// The invariant: at most one group serves a shard, and that group has all writes to it, with their duplicate table.
// A group's state changes only through its log, and a move takes these steps:
//
//  1. The old group applies the configuration. It stops serving the shard, and freezes the data.
//  2. The new group applies the same configuration. The shard is now arriving there.
//  3. The old group sends the data in parts, and the new group logs each. After the last one, it serves the shard.
//  4. The old group hears that the last part is in that log, and deletes its copy.
//
// Every server of a group takes these steps by itself, so any of them may die. Each step names its configuration, so a
// second or late copy has no effect.
//
// A group applies the next configuration only when no shard is arriving. It does not wait for shards that are leaving.
// So a group waits only for groups in earlier configurations, and no two groups can wait for each other.
package shardkv

import "labs/kvpaxos"

// key2shard returns the shard of a key (rule B13). shards is the number of shards. The tests compute the same.
func key2shard(key string, shards int) int {
	if key == "" {
		return 0
	}
	return int(key[0]) % shards
}

// ExecuteReply answers a clerk's kvpaxos.Op.
type ExecuteReply struct {
	OK    bool   // false means "wrong group": the request was not executed here
	Value string // the result of a Get
}

// A Move identifies one move of a shard.
type Move struct {
	Shard int
	Num   int // the configuration that gave the shard to its new group
}

// A Part is some of the data of a shard.
type Part struct {
	Index int
	Last  bool
	Data  kvpaxos.Store
}

// TransferArgs gives a part to the new group, and is an operation in that group's log.
type TransferArgs struct {
	Move Move
	Part *Part // nil only asks how far the move is
}

// TransferReply says how far a move is in the log of the new group. If both flags are false, it has not begun there.
type TransferReply struct {
	Complete bool // the sender may delete its copy
	Arriving bool // the group waits for the part with the index Next
	Next     int
}

// ShardInfo is the state of one shard on this server. The tests need exactly this type, with the "=".
type ShardInfo = struct {
	State string // "serving", "arriving", "leaving" or "gone"; see Shard in common/protocol.py
	Since int    // the configuration that led to this state
	Keys  int    // how many keys this server holds in the shard
}
