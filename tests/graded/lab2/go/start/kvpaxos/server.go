package kvpaxos

import (
	"labs/kit"
	"labs/paxosrsm"
)

// An Op is an operation in the log.
type Op struct {
	// Add its fields. Their names must begin with a capital letter, or they are not sent.
}

// KVPaxos is one server.
type KVPaxos struct {
	rsm *paxosrsm.PaxosRSM
	// Add the state of your server.
}

// StartServer starts the server servers[me], and returns at once.
func StartServer(servers []string, me int) *KVPaxos {
	kit.RegisterType(Op{})
	kv := &KVPaxos{}
	kv.rsm = paxosrsm.Make(servers, me, kv.apply)
	kit.Register(kv)
	return kv
}

// apply executes an Op from the log. Its result is the result of kv.rsm.Submit.
func (kv *KVPaxos) apply(op any) any {
	panic("KVPaxos.apply is still to be written: kvpaxos/server.go")
}

// Get answers a clerk's Get.
func (kv *KVPaxos) Get(args *GetArgs, reply *GetReply) error {
	panic("KVPaxos.Get is still to be written: kvpaxos/server.go")
}

// PutAppend answers a clerk's Put or Append.
func (kv *KVPaxos) PutAppend(args *PutAppendArgs, reply *PutAppendReply) error {
	panic("KVPaxos.PutAppend is still to be written: kvpaxos/server.go")
}
