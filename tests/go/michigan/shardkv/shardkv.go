// Package shardkv is a toy with the signatures of EECS 491. Get returns the key's shard.
package shardkv

import (
	"fmt"

	"example.edu/toy/common"
)

type Clerk struct{}

func StartServer(gid int64, servers []string, me int) {}
func MakeClerk(masters []string) *Clerk               { return nil }
func (*Clerk) Get(key string) string                  { return fmt.Sprint(common.Key2Shard(key)) }
func (*Clerk) Put(key, value string)                  {}
func (*Clerk) Append(key, value string)               {}
