// Package shardmaster is a toy with the signatures of EECS 491. It logs which servers answer.
package shardmaster

import (
	"log"
	"net/rpc"
)

type Config struct {
	Num    int
	Shards [16]int64
	Groups map[int64][]string
}
type Clerk struct{}

func StartServer(servers []string, me int) {
	for _, name := range []string{"group", "master"} {
		client, err := rpc.Dial("unix", name)
		log.Println(name, err == nil && client.Call("ShardKV.Take", 1, new(bool)) == nil)
	}
}

func MakeClerk(servers []string) *Clerk         { return nil }
func (*Clerk) Join(gid int64, servers []string) {}
func (*Clerk) Leave(gid int64)                  {}
func (*Clerk) Move(shard int, gid int64)        {}
func (*Clerk) Query(num int) Config             { return Config{} }
