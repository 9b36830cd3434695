package shardkv

import (
	"math/rand"
	"strings"
	"time"

	"labs/kvpaxos"
	"labs/paxosrsm"
	"labs/shardmaster"
)

// A Clerk is a client. It does one operation at a time, and tries until it has an answer (rules B10 and B12).
type Clerk struct {
	sm     *shardmaster.Clerk
	id     int64                       // differs from that of every other clerk
	seq    int64                       // the number of its newest request
	config shardmaster.Config          // the newest that it has seen
	groups map[string]*paxosrsm.Client // by the names of the servers, because a group may return with other ones
}

// MakeClerk returns a clerk that finds the groups through these masters.
func MakeClerk(masters []string) *Clerk {
	return &Clerk{sm: shardmaster.MakeClerk(masters), id: rand.Int63(), groups: map[string]*paxosrsm.Client{}}
}

// Get returns the value of a key, or "" if it was never written.
func (ck *Clerk) Get(key string) string {
	return ck.execute(kvpaxos.Get, key, "")
}

// Put sets the value of a key.
func (ck *Clerk) Put(key, value string) {
	ck.execute(kvpaxos.Put, key, value)
}

// Append adds value to the end of the key's value.
func (ck *Clerk) Append(key, value string) {
	ck.execute(kvpaxos.Append, key, value)
}

func (ck *Clerk) execute(kind kvpaxos.Kind, key, value string) string {
	ck.seq++
	op := kvpaxos.Op{Client: ck.id, Seq: ck.seq, Kind: kind, Key: key, Value: value}
	for {
		if reply := ck.try(op); reply.OK {
			return reply.Value
		}
		// Only one master is asked, and only once: the group may be back before the masters are (rule B10).
		if config, ok := ck.sm.Peek(shardmaster.Newest); ok && config.Num > ck.config.Num {
			ck.config = config
		} else {
			time.Sleep(paxosrsm.RetryPause)
		}
	}
}

// try sends op to one server of the group that should have its shard.
func (ck *Clerk) try(op kvpaxos.Op) (reply ExecuteReply) {
	if ck.config.Num == 0 {
		return reply
	}
	group := ck.group(ck.config.Shards[key2shard(op.Key, len(ck.config.Shards))])
	if group.Try("ShardKV.Execute", &op, &reply) && !reply.OK {
		group.Skip() // this server may be behind the rest of its group
	}
	return reply
}

// group returns the client for a group. It outlives the configuration, and so remembers which server has answered.
func (ck *Clerk) group(gid int64) *paxosrsm.Client {
	servers := ck.config.Groups[gid]
	names := strings.Join(servers, " ")
	if ck.groups[names] == nil {
		ck.groups[names] = paxosrsm.NewClient(servers)
	}
	return ck.groups[names]
}
