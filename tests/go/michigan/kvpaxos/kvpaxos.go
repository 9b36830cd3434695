// Package kvpaxos is a toy with the signatures of EECS 491.
package kvpaxos

type Clerk struct{}

func StartServer(servers []string, me int) {}
func MakeClerk(servers []string) *Clerk    { return nil }
func (*Clerk) Get(key string) string       { return "" }
func (*Clerk) Put(key, value string)       {}
func (*Clerk) Append(key, value string)    {}
