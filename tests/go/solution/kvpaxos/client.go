package kvpaxos

import (
	"math/rand"

	"labs/paxosrsm"
)

// A Clerk is a client. It does one operation at a time, and asks one server after the other until it has an answer.
type Clerk struct {
	servers *paxosrsm.Client
	id      int64 // differs from that of every other clerk
	seq     int64 // the number of its newest request
}

// MakeClerk returns a clerk that can call these servers.
func MakeClerk(servers []string) *Clerk {
	return &Clerk{servers: paxosrsm.NewClient(servers), id: rand.Int63()}
}

// Get returns the value of a key, or "" if it was never written.
func (ck *Clerk) Get(key string) string {
	return ck.execute(Get, key, "")
}

// Put sets the value of a key.
func (ck *Clerk) Put(key, value string) {
	ck.execute(Put, key, value)
}

// Append adds value to the end of the key's value.
func (ck *Clerk) Append(key, value string) {
	ck.execute(Append, key, value)
}

func (ck *Clerk) execute(kind Kind, key, value string) string {
	ck.seq++
	var reply ExecuteReply
	ck.servers.Call("KVPaxos.Execute", &Op{Client: ck.id, Seq: ck.seq, Kind: kind, Key: key, Value: value}, &reply)
	return reply.Value
}
