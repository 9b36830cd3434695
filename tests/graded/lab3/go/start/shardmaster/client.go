package shardmaster

// A Clerk is a client of the masters. It does one operation at a time, and tries until it has an answer (rule A12).
type Clerk struct {
	servers []string
}

// MakeClerk returns a clerk that can call these masters.
func MakeClerk(servers []string) *Clerk {
	return &Clerk{servers: servers}
}

// Query returns the configuration num, or the newest if num is -1 or too high.
func (ck *Clerk) Query(num int) Config {
	// One try looks like this: ok := kit.Call(server, "ShardMaster.Query", &args, &reply)
	panic("Clerk.Query is still to be written: shardmaster/client.go")
}

// Join adds a group with these servers.
func (ck *Clerk) Join(gid int64, servers []string) {
	panic("Clerk.Join is still to be written: shardmaster/client.go")
}

// Leave removes a group.
func (ck *Clerk) Leave(gid int64) {
	panic("Clerk.Leave is still to be written: shardmaster/client.go")
}

// Move gives a shard to a group.
func (ck *Clerk) Move(shard int, gid int64) {
	panic("Clerk.Move is still to be written: shardmaster/client.go")
}
