package shardkv

import "labs/shardmaster"

// A Clerk is a client. It does one operation at a time, and tries until it has an answer.
type Clerk struct {
	sm *shardmaster.Clerk
}

// MakeClerk returns a clerk that finds the groups through these masters.
func MakeClerk(masters []string) *Clerk {
	return &Clerk{sm: shardmaster.MakeClerk(masters)}
}

// Get returns the value of a key, or "" if it was never written.
func (ck *Clerk) Get(key string) string {
	// One try looks like this: ok := kit.Call(server, "ShardKV.Get", &args, &reply)
	panic("Clerk.Get is still to be written: shardkv/client.go")
}

// PutAppend executes a Put or an Append, exactly once.
func (ck *Clerk) PutAppend(key, value, op string) {
	panic("Clerk.PutAppend is still to be written: shardkv/client.go")
}

// Put sets the value of a key.
func (ck *Clerk) Put(key, value string) {
	ck.PutAppend(key, value, "Put")
}

// Append adds value to the end of the key's value.
func (ck *Clerk) Append(key, value string) {
	ck.PutAppend(key, value, "Append")
}
