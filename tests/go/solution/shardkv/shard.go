package shardkv

import (
	"sort"

	"labs/kvpaxos"
)

// partSize is the number of bytes at which a part is full.
const partSize = 1 << 20

// A state says what a group does with a shard's store.
type state int

const (
	absent   state = iota // there is no store, because the shard is not this group's
	arriving              // the store is being filled
	serving               // operations are executed
	parked                // the last group has left, and this one keeps the store for the next that joins (rule B7)
)

// A shard is a group's state of one shard. All servers of the group have the same at the same place in the log.
type shard struct {
	state    state
	since    int // the configuration that led to this state
	store    *kvpaxos.Store
	used     bool // whether any group has had this shard, so that there is data to wait for
	nextPart int  // while it is arriving
	received int  // the Num of the newest move to this group that is complete

	// The shard can be arriving again while an earlier copy is still on its way out. So that copy is kept apart.
	outgoing *handover
}

// A handover is the frozen data of a shard that has left. It never changes, so it may be read without the mutex.
type handover struct {
	move    Move
	gid     int64    // the new group
	servers []string // its servers
	parts   []Part
	keys    int
}

// gain gives the shard to this group in the configuration num.
func (s *shard) gain(num int) {
	switch {
	case s.state == parked:
		s.state = serving
	case s.used:
		s.state, s.store, s.nextPart = arriving, kvpaxos.NewStore(), 0
	default:
		s.state, s.store = serving, kvpaxos.NewStore()
	}
	s.since = num
}

// freeze turns the store into a handover for the group gid.
func (s *shard) freeze(move Move, gid int64, servers []string) {
	s.outgoing = &handover{move: move, gid: gid, servers: servers, parts: split(s.store), keys: len(s.store.Values)}
	s.state, s.since, s.store = absent, move.Num, nil
}

// progress returns how far the move of the configuration num is.
func (s *shard) progress(num int) TransferReply {
	switch {
	case s.received >= num: // a later move has brought the data, so all earlier ones must be complete, too
		return TransferReply{Complete: true}
	case s.state == arriving && s.since == num:
		return TransferReply{Arriving: true, Next: s.nextPart}
	}
	return TransferReply{}
}

// wants reports whether the group is waiting for this part.
func (r TransferReply) wants(part *Part) bool {
	return r.Arriving && part != nil && part.Index == r.Next
}

// receive copies the next part into the store. After the last part, the shard is served.
func (s *shard) receive(part *Part) {
	for key, value := range part.Data.Values {
		s.store.Values[key] = value
	}
	for client, seq := range part.Data.Executed {
		s.store.Executed[client] = seq
	}
	s.nextPart++
	if part.Last {
		s.state, s.received = serving, s.since
		s.outgoing = nil // the shard has come back, so the copy that left has arrived
	}
}

func (s *shard) info() ShardInfo {
	info := ShardInfo{State: "gone", Since: s.since}
	switch {
	case s.state == serving:
		info.State, info.Keys = "serving", len(s.store.Values)
	case s.state == arriving:
		info.State, info.Keys = "arriving", len(s.store.Values)
	case s.state == parked:
		info.State, info.Keys = "leaving", len(s.store.Values)
	case s.outgoing != nil:
		info.State, info.Keys = "leaving", s.outgoing.keys
	}
	return info
}

// split divides a store into parts. The keys are sorted, because the new group may get each part from another server.
func split(store *kvpaxos.Store) []Part {
	keys := make([]string, 0, len(store.Values))
	for key := range store.Values {
		keys = append(keys, key)
	}
	sort.Strings(keys)

	var parts []Part
	values, size := map[string]string{}, 0
	for _, key := range keys {
		if size >= partSize {
			parts = append(parts, Part{Index: len(parts), Data: kvpaxos.Store{Values: values}})
			values, size = map[string]string{}, 0
		}
		values[key] = store.Values[key]
		size += len(key) + len(values[key])
	}
	last := kvpaxos.Store{Values: values, Executed: store.Executed}
	return append(parts, Part{Index: len(parts), Last: true, Data: last})
}
