// Package common is a toy with the signatures of EECS 491.
package common

const NShards = 16

func Key2Shard(key string) int { return -1 }
