package kvpaxos

// A Clerk is a client. It does one operation at a time, and asks one server after the other until it has an answer.
type Clerk struct {
	servers []string
}

// MakeClerk returns a clerk that can call these servers.
func MakeClerk(servers []string) *Clerk {
	return &Clerk{servers: servers}
}

// Get returns the value of a key, or "" if it was never written.
func (ck *Clerk) Get(key string) string {
	// One try looks like this: ok := kit.Call(server, "KVPaxos.Get", &args, &reply)
	panic("Clerk.Get is still to be written: kvpaxos/client.go")
}

// PutAppend executes a Put or an Append, exactly once.
func (ck *Clerk) PutAppend(key, value, op string) {
	panic("Clerk.PutAppend is still to be written: kvpaxos/client.go")
}

// Put sets the value of a key.
func (ck *Clerk) Put(key, value string) {
	ck.PutAppend(key, value, "Put")
}

// Append adds value to the end of the key's value.
func (ck *Clerk) Append(key, value string) {
	ck.PutAppend(key, value, "Append")
}
