package shardkv

import (
	"sync"
	"time"

	"labs/kit"
	"labs/paxosrsm"
	"labs/shardmaster"
)

// An Op is an operation in the group's log.
type Op struct {
	// Add its fields. Their names must begin with a capital letter, or they are not sent.
}

// ShardKV is one server of a group. Its handlers, tick, apply and GetShards run at the same time.
type ShardKV struct {
	mu  sync.Mutex
	gid int64
	sm  *shardmaster.Clerk
	rsm *paxosrsm.PaxosRSM
	// Add the state of your server.
}

// StartServer starts the server servers[me] of the group gid, and returns at once.
func StartServer(gid int64, masters []string, servers []string, me int) *ShardKV {
	kit.RegisterType(Op{})
	kv := &ShardKV{gid: gid, sm: shardmaster.MakeClerk(masters)}
	kv.rsm = paxosrsm.Make(servers, me, kv.apply)
	kit.Register(kv)
	go func() {
		for range time.Tick(100 * time.Millisecond) {
			kv.tick()
		}
	}()
	return kv
}

// tick runs ten times a second. It asks the masters for the next configuration (rule B3).
func (kv *ShardKV) tick() {
	panic("ShardKV.tick is still to be written: shardkv/server.go")
}

// apply executes an Op from the log. Its result is the result of kv.rsm.Submit.
func (kv *ShardKV) apply(op any) any {
	panic("ShardKV.apply is still to be written: shardkv/server.go")
}

// Get answers a clerk's Get.
func (kv *ShardKV) Get(args *GetArgs, reply *GetReply) error {
	panic("ShardKV.Get is still to be written: shardkv/server.go")
}

// PutAppend answers a clerk's Put or Append.
func (kv *ShardKV) PutAppend(args *PutAppendArgs, reply *PutAppendReply) error {
	panic("ShardKV.PutAppend is still to be written: shardkv/server.go")
}

// ShardInfo is the state of one shard on this server. The tests need exactly this type, with the "=".
type ShardInfo = struct {
	State string // "serving", "arriving", "leaving" or "gone"; see Shard in common/protocol.py
	Since int    // the configuration that led to this state
	Keys  int    // how many keys this server holds in the shard
}

// GetShards returns the number of this server's configuration, and each shard in order. It asks nobody.
func (kv *ShardKV) GetShards() (int, []ShardInfo) {
	return -1, nil // -1 tells the tests that this is still to be written; most of them work without it
}
