package shardkv

import (
	"fmt"
	"log"
	"sync"

	"labs/kit"
	"labs/kvpaxos"
	"labs/paxosrsm"
	"labs/shardmaster"
)

// ShardKV is one server of a group.
type ShardKV struct {
	gid int64
	me  int // this server's index in its group
	rsm *paxosrsm.PaxosRSM

	receiving sync.Mutex // held while a part is on its way into the log

	mu      sync.Mutex // guards the rest, and is never held during a call or a Submit
	arrived *sync.Cond // signalled when a part of a shard has arrived
	config  shardmaster.Config
	shards  []shard // empty before the first configuration
}

// A drop is an operation in the log. It deletes the old group's copy of a shard.
type drop struct {
	Move Move
}

// StartServer starts the server servers[me] of the group gid, and returns at once.
func StartServer(gid int64, masters []string, servers []string, me int) *ShardKV {
	for _, op := range []any{kvpaxos.Op{}, shardmaster.Config{}, TransferArgs{}, drop{}} {
		kit.RegisterType(op)
	}
	kv := &ShardKV{gid: gid, me: me}
	kv.arrived = sync.NewCond(&kv.mu)
	kv.mu.Lock() // apply must not begin before kv.rsm is set
	defer kv.mu.Unlock()
	kv.rsm = paxosrsm.Make(servers, me, kv.apply)
	kit.Register(kv)
	go kv.followMasters(shardmaster.MakeClerk(masters))
	return kv
}

// Execute answers a clerk.
func (kv *ShardKV) Execute(op *kvpaxos.Op, reply *ExecuteReply) error {
	kv.mu.Lock()
	store := kv.servingStore(op.Key)
	kv.mu.Unlock()
	if store != nil { // this only keeps hopeless requests out of the log; the check that counts is in applyOp
		*reply = kv.rsm.Submit(*op).(ExecuteReply)
	}
	return nil
}

// Transfer takes a part of a shard from its old group. The reply reports only what is in this group's log, so a
// majority has it (rule B6).
func (kv *ShardKV) Transfer(args *TransferArgs, reply *TransferReply) error {
	// A slow group gets the same part again and again. If each copy went into the log, it would become ever slower.
	kv.receiving.Lock()
	defer kv.receiving.Unlock()
	kv.mu.Lock()
	*reply = kv.progress(args.Move)
	kv.mu.Unlock()
	if reply.wants(args.Part) {
		*reply = kv.rsm.Submit(*args).(TransferReply)
	}
	return nil
}

// GetShards returns the number of this server's configuration, and each shard in order (rule B9). It asks nobody.
func (kv *ShardKV) GetShards() (int, []ShardInfo) {
	kv.mu.Lock()
	defer kv.mu.Unlock()
	infos := make([]ShardInfo, len(kv.shards))
	for i := range kv.shards {
		infos[i] = kv.shards[i].info()
	}
	return kv.config.Num, infos
}

// apply executes an operation from the log. Its result is the result of kv.rsm.Submit.
func (kv *ShardKV) apply(op any) any {
	kv.mu.Lock()
	defer kv.mu.Unlock()
	switch op := op.(type) {
	case kvpaxos.Op:
		return kv.applyOp(op)
	case TransferArgs:
		return kv.applyTransfer(op)
	case shardmaster.Config:
		kv.applyConfig(op)
	case drop:
		kv.applyDrop(op.Move)
	default:
		panic(fmt.Sprintf("the log contains an unknown operation of type %T", op))
	}
	return nil
}

// The callers of the following methods hold mu.

func (kv *ShardKV) applyOp(op kvpaxos.Op) ExecuteReply {
	store := kv.servingStore(op.Key)
	if store == nil {
		return ExecuteReply{}
	}
	return ExecuteReply{OK: true, Value: store.Apply(op)}
}

func (kv *ShardKV) applyTransfer(args TransferArgs) TransferReply {
	if kv.progress(args.Move).wants(args.Part) {
		kv.shards[args.Move.Shard].receive(args.Part)
		kv.arrived.Broadcast()
	}
	return kv.progress(args.Move)
}

// applyConfig enters the next configuration. No shard is arriving then, because followMasters has waited for that.
func (kv *ShardKV) applyConfig(next shardmaster.Config) {
	if next.Num != kv.config.Num+1 {
		return // another server of the group has proposed it, too
	}
	if kv.shards == nil {
		kv.shards = make([]shard, len(next.Shards))
	}
	kv.config = next
	for i, gid := range next.Shards {
		kv.assign(Move{Shard: i, Num: next.Num}, gid)
	}
	log.Printf("configuration %d: %v", next.Num, next.Shards)
}

// assign notes that a shard belongs to the group gid in the new configuration, and begins its move if there is one.
func (kv *ShardKV) assign(move Move, gid int64) {
	s := &kv.shards[move.Shard]
	switch gid {
	case shardmaster.Nobody:
		if s.state == serving {
			s.state, s.since = parked, move.Num
		}
		return
	case kv.gid:
		if s.state != serving {
			s.gain(move.Num)
		}
	default:
		if s.state != absent {
			s.freeze(move, gid, kv.config.Groups[gid])
			go kv.handOver(s.outgoing)
		}
	}
	s.used = true
}

func (kv *ShardKV) applyDrop(move Move) {
	if s := &kv.shards[move.Shard]; s.outgoing != nil && s.outgoing.move == move {
		s.outgoing = nil
	}
}

// servingStore returns the store of a key's shard, or nil if the group does not serve that shard.
func (kv *ShardKV) servingStore(key string) *kvpaxos.Store {
	if len(kv.shards) == 0 {
		return nil
	}
	if s := &kv.shards[key2shard(key, len(kv.shards))]; s.state == serving {
		return s.store
	}
	return nil
}

func (kv *ShardKV) progress(move Move) TransferReply {
	if len(kv.shards) == 0 {
		return TransferReply{}
	}
	return kv.shards[move.Shard].progress(move.Num)
}

func (kv *ShardKV) isAnyArriving() bool {
	for i := range kv.shards {
		if kv.shards[i].state == arriving {
			return true
		}
	}
	return false
}
