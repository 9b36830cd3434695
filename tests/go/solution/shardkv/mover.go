package shardkv

import (
	"time"

	"labs/kit"
	"labs/shardmaster"
)

const (
	pollInterval    = 100 * time.Millisecond // between two questions to the masters
	headStart       = 100 * time.Millisecond // of each server over the next one in its group, when a shard leaves
	shortestPause   = 20 * time.Millisecond
	longestPause    = 300 * time.Millisecond
	transferTimeout = kit.CallTimeout // long enough to send a part and to agree on it
)

// followMasters puts one configuration after another into the log, forever (rule B3).
func (kv *ShardKV) followMasters(masters *shardmaster.Clerk) {
	for {
		next := kv.awaitArrivals() + 1
		if config, ok := masters.Peek(next); ok && config.Num == next {
			kv.rsm.Submit(config)
		} else {
			time.Sleep(pollInterval)
		}
	}
}

// awaitArrivals waits until the group has all shards of its configuration, and returns the number of that configuration.
func (kv *ShardKV) awaitArrivals() int {
	kv.mu.Lock()
	defer kv.mu.Unlock()
	for kv.isAnyArriving() {
		kv.arrived.Wait()
	}
	return kv.config.Num
}

// handOver sends a shard to its new group, and then has it deleted here. It stops early if another server of this group
// has done that. Each handover has its own goroutine, so a group that does not answer delays no other (rule B15).
func (kv *ShardKV) handOver(h *handover) {
	time.Sleep(time.Duration(kv.me) * headStart) // usually the first server is done before the others begin
	for pause := shortestPause; kv.isPending(h); {
		if h.sendToAny(h.servers) || h.sendToAny(kv.laterOwner(h)) {
			kv.rsm.Submit(drop{Move: h.move})
			return
		}
		time.Sleep(pause)
		if pause *= 2; pause > longestPause {
			pause = longestPause
		}
	}
}

func (kv *ShardKV) isPending(h *handover) bool {
	kv.mu.Lock()
	defer kv.mu.Unlock()
	return kv.shards[h.move.Shard].outgoing == h
}

// laterOwner returns the servers of the shard's current group, if the shard has moved on to a third one. The group that
// got h may have passed it on and been switched off, with all its replies lost. Then only a later owner can confirm h.
func (kv *ShardKV) laterOwner(h *handover) []string {
	kv.mu.Lock()
	defer kv.mu.Unlock()
	gid := kv.config.Shards[h.move.Shard]
	if gid == h.gid || gid == kv.gid {
		return nil
	}
	return kv.config.Groups[gid]
}

// sendToAny tries each of the servers once, until one reports that the move is complete.
func (h *handover) sendToAny(servers []string) bool {
	for _, server := range servers {
		if h.sendTo(server) {
			return true
		}
	}
	return false
}

// sendTo sends a server the parts that it asks for, and reports whether the move is complete. The first request has no
// data, because the server may not be ready for it, or may have it already.
func (h *handover) sendTo(server string) bool {
	args := TransferArgs{Move: h.move}
	for {
		var reply TransferReply
		if !kit.CallWithin(transferTimeout, server, "ShardKV.Transfer", &args, &reply) {
			return false
		}
		if !reply.Arriving {
			return reply.Complete
		}
		args.Part = &h.parts[reply.Next]
	}
}
