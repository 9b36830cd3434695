// Package shardkv is the sharded key/value service. See part B of the assignment of lab 3.
//
// The tests do not use the messages in this file. Change them as you like, and add those between groups.
package shardkv

// key2shard returns the shard of a key (rule B13). shards is the number of shards. The tests compute the same.
func key2shard(key string, shards int) int {
	if key == "" {
		return 0
	}
	return int(key[0]) % shards
}

// Err tells a clerk whether a server has executed its request.
type Err string

const (
	OK            Err = "OK"
	ErrWrongGroup Err = "ErrWrongGroup" // this group does not serve the shard of the key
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
