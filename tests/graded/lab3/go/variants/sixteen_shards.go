package main

// In EECS 491, Config has an array of 16 shards. Solutions rely on this number, so the tests adapt to it.
//
//lab:if shardmaster \bShards\s+\[[\w.]
//lab:if shardmaster,common \bShards\s+\[16\]|\bNShards\s*=\s*16\b
//lab:sets shards 16

func init() { defaultShards = 16 }
