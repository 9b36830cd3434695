package kvpaxos

import (
	"labs/kit"
	"labs/paxosrsm"
)

// KVPaxos is one server.
type KVPaxos struct {
	rsm   *paxosrsm.PaxosRSM
	store *Store // needs no mutex, because only apply uses it
}

// StartServer starts the server servers[me], and returns at once.
func StartServer(servers []string, me int) *KVPaxos {
	kit.RegisterType(Op{})
	kv := &KVPaxos{store: NewStore()}
	kv.rsm = paxosrsm.Make(servers, me, kv.apply)
	kit.Register(kv)
	return kv
}

// Execute answers a clerk. In a minority, it waits until the server can reach a majority again.
func (kv *KVPaxos) Execute(op *Op, reply *ExecuteReply) error {
	reply.Value = kv.rsm.Submit(*op).(string)
	return nil
}

func (kv *KVPaxos) apply(op any) any {
	return kv.store.Apply(op.(Op))
}
