package shardmaster

import (
	"labs/kit"
	"labs/paxosrsm"
)

// An Op is an operation in the log.
type Op struct {
	// Add its fields. Their names must begin with a capital letter, or they are not sent.
}

// ShardMaster is one master. The kit answers the message Min (rule A8) by asking its Paxos peer.
type ShardMaster struct {
	rsm     *paxosrsm.PaxosRSM
	configs []Config // by number
	// Add any other state of your master.
}

// StartServer starts the master servers[me], and returns at once. shards is the number of shards.
func StartServer(servers []string, me int, shards int) *ShardMaster {
	kit.RegisterType(Op{})
	sm := &ShardMaster{configs: []Config{{Shards: make([]int64, shards)}}}
	sm.rsm = paxosrsm.Make(servers, me, sm.apply)
	kit.Register(sm)
	return sm
}

// apply executes an Op from the log. Its result is the result of sm.rsm.Submit.
func (sm *ShardMaster) apply(op any) any {
	panic("ShardMaster.apply is still to be written: shardmaster/server.go")
}

// Query answers a clerk's Query.
func (sm *ShardMaster) Query(args *QueryArgs, reply *QueryReply) error {
	panic("ShardMaster.Query is still to be written: shardmaster/server.go")
}

// Join answers a clerk's Join.
func (sm *ShardMaster) Join(args *JoinArgs, reply *ChangeReply) error {
	panic("ShardMaster.Join is still to be written: shardmaster/server.go")
}

// Leave answers a clerk's Leave.
func (sm *ShardMaster) Leave(args *LeaveArgs, reply *ChangeReply) error {
	panic("ShardMaster.Leave is still to be written: shardmaster/server.go")
}

// Move answers a clerk's Move.
func (sm *ShardMaster) Move(args *MoveArgs, reply *ChangeReply) error {
	panic("ShardMaster.Move is still to be written: shardmaster/server.go")
}
