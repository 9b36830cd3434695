// Package pbservice has a clerk, and a server that consists of two independent objects.
package pbservice

import "net/rpc"

type Clerk struct{ gets int }

func MakeClerk(viewserver, me string) *Clerk { return &Clerk{} }

func (ck *Clerk) Get(key string) string {
	ck.gets++
	return ""
}

type (
	Front struct{ requests int }
	Store struct{ keys int }
)

func (*Front) Get(*int, *int) error { return nil }
func (*Store) Get(*int, *int) error { return nil }

func StartServer(viewserver, me string) {
	if me != "unfinished" {
		rpc.Register(&Store{2})
		rpc.Register(&Front{1})
	}
}
