// Package kvpaxos has the signatures of MIT's skeleton of 2014.
package kvpaxos

type (
	KVPaxos struct{}
	Clerk   struct{}
)

func StartServer(servers []string, me int) *KVPaxos { return &KVPaxos{} }
func MakeClerk(servers []string) *Clerk             { return &Clerk{} }

func (*Clerk) Get(key string) string            { return key }
func (*Clerk) Put(key, value string)            {}
func (*Clerk) PutHash(key, value string) string { return "" }
