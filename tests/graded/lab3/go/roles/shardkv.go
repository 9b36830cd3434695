package main

import (
	"errors"

	"labs/shardkv"
)

func init() {
	role("shardkv", func(args struct {
		GID              int64
		Masters, Servers []string
	}) {
		kv := shardkv.StartServer(args.GID, args.Masters, args.Servers, indexIn(args.Servers))
		handle("GetShards", func() any { return getShards(kv) })
		serveInstances("Paxos")
	})
	role("clerk", func(args struct{ Masters []string }) {
		serveClerk(shardkv.MakeClerk(args.Masters))
	})
}

// A shardReporter has the method GetShards of the skeleton. The original course has none.
type shardReporter interface {
	GetShards() (int, []struct {
		State       string
		Since, Keys int
	})
}

func getShards(kv any) any {
	reporter, ok := kv.(shardReporter)
	if !ok {
		return mismatch(kv, "GetShards", "() (int, []ShardInfo), as in the Go skeleton")
	}
	num, infos := reporter.GetShards()
	if num < 0 {
		return errors.New("ShardKV.GetShards is still to be written: shardkv/server.go")
	}
	shards := record{}
	for shard, info := range infos {
		shards = append(shards, record{shard, info.State, info.Since, info.Keys})
	}
	return record{"Shards", num, shards}
}
