package main

// The groups of EECS 491 do not know the masters, and have no GetShards.
//
//lab:if shardkv ^func StartServer\(\w+ int64, \w+ \[\]string, \w+ int\)

import (
	"errors"
	"time"

	"labs/shardkv"
)

func init() {
	role("shardkv", func(args struct {
		GID     int64
		Servers []string
	}) {
		shardkv.StartServer(args.GID, args.Servers, indexIn(args.Servers))
		handle("GetShards", func() any { return errors.New("the skeleton of EECS 491 has no GetShards") })
		serveInstances("Paxos")
	})
	role("clerk", func(args struct{ Masters []string }) {
		// Since 2025, MakeClerk queries the masters. If they do not answer, the clerk starts, and its operations wait.
		type Clerk struct{ *shardkv.Clerk }
		var ck Clerk
		made := make(chan struct{})
		clerkBusy.Lock()
		go func() {
			defer clerkBusy.Unlock()
			ck.Clerk = shardkv.MakeClerk(args.Masters)
			close(made)
		}()
		select {
		case <-made:
		case <-time.After(time.Second):
		}
		serveClerk(&ck)
	})
}
