package pbservice

import (
	"math/rand"
	"time"

	"labs/kit"
	"labs/viewservice"
)

// A Clerk is a client. It does one operation at a time, and tries until it has an answer (rule B6).
type Clerk struct {
	vs      *viewservice.Clerk
	id      int64  // differs from that of every other clerk
	seq     int64  // the number of its newest request
	primary string // the last one that the view service has named
}

// MakeClerk returns a clerk that finds the primary through the view server vshost.
func MakeClerk(vshost string) *Clerk {
	return &Clerk{vs: viewservice.MakeClerk("", vshost), id: rand.Int63()}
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
	op := Op{Client: ck.id, Seq: ck.seq, Kind: kind, Key: key, Value: value}
	if ck.primary == "" {
		ck.findPrimary()
	}
	for {
		var reply ExecuteReply
		if ck.primary != "" && kit.CallWithin(callTimeout, ck.primary, "PBServer.Execute", &op, &reply) && reply.OK {
			return reply.Value
		}
		time.Sleep(retryPause)
		ck.findPrimary()
	}
}

// findPrimary asks the view service once. Without a reply, the old primary is still the best guess.
func (ck *Clerk) findPrimary() {
	if view, ok := ck.vs.Get(); ok {
		ck.primary = view.Primary
	}
}
