package shardmaster

import (
	"math/rand"

	"labs/paxosrsm"
)

// A Clerk is a client of the masters. It does one operation at a time, and tries until it has an answer (rule A12).
type Clerk struct {
	masters *paxosrsm.Client
	id      int64 // differs from that of every other clerk
	seq     int64 // the number of its newest change
}

// MakeClerk returns a clerk that can call these masters.
func MakeClerk(servers []string) *Clerk {
	return &Clerk{masters: paxosrsm.NewClient(servers), id: rand.Int63()}
}

// Query returns the configuration num, or the newest if num is Newest or too high.
func (ck *Clerk) Query(num int) Config {
	var reply QueryReply
	ck.masters.Call("ShardMaster.Query", &QueryArgs{Num: num}, &reply)
	return reply.Config
}

// Peek is a cheap Query for callers that ask again and again. It tries only one master, and returns false if no reply
// came. If that master does not have the configuration num, the result is the newest one that it has.
func (ck *Clerk) Peek(num int) (Config, bool) {
	var reply QueryReply
	ok := ck.masters.Try("ShardMaster.Peek", &QueryArgs{Num: num}, &reply)
	if ok && reply.Config.Num != num {
		ck.masters.Skip() // this master may be cut off from the others
	}
	return reply.Config, ok
}

// Join adds a group with these servers.
func (ck *Clerk) Join(gid int64, servers []string) {
	ck.change(ChangeArgs{Kind: Join, GID: gid, Servers: servers})
}

// Leave removes a group.
func (ck *Clerk) Leave(gid int64) {
	ck.change(ChangeArgs{Kind: Leave, GID: gid})
}

// Move gives a shard to a group.
func (ck *Clerk) Move(shard int, gid int64) {
	ck.change(ChangeArgs{Kind: Move, GID: gid, Shard: shard})
}

func (ck *Clerk) change(args ChangeArgs) {
	ck.seq++
	args.Client, args.Seq = ck.id, ck.seq
	ck.masters.Call("ShardMaster.Change", &args, &ChangeReply{})
}
