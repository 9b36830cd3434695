package shardmaster

import (
	"log"
	"sync"

	"labs/kit"
	"labs/paxosrsm"
)

// ShardMaster is one master. The kit answers the message Min (rule A8) by asking its Paxos peer.
type ShardMaster struct {
	rsm *paxosrsm.PaxosRSM

	mu       sync.Mutex
	configs  []Config        // by number
	executed map[int64]int64 // the duplicate table: the Seq of each client's newest change
}

// StartServer starts the master servers[me], and returns at once. shards is the number of shards.
func StartServer(servers []string, me int, shards int) *ShardMaster {
	kit.RegisterType(ChangeArgs{})
	kit.RegisterType(QueryArgs{})
	sm := &ShardMaster{configs: []Config{{Shards: make([]int64, shards)}}, executed: map[int64]int64{}}
	sm.rsm = paxosrsm.Make(servers, me, sm.apply)
	kit.Register(sm)
	return sm
}

// Change answers a clerk's Join, Leave or Move.
func (sm *ShardMaster) Change(args *ChangeArgs, reply *ChangeReply) error {
	sm.rsm.Submit(*args)
	return nil
}

// Query answers a clerk's Query.
func (sm *ShardMaster) Query(args *QueryArgs, reply *QueryReply) error {
	if reply.Config = sm.lookUp(args.Num); reply.Config.Num != args.Num {
		reply.Config = sm.rsm.Submit(*args).(Config) // this master may have missed a change (rule A5)
	}
	return nil
}

// Peek is a Query that never uses the log. So its newest configuration may be out of date.
func (sm *ShardMaster) Peek(args *QueryArgs, reply *QueryReply) error {
	reply.Config = sm.lookUp(args.Num)
	return nil
}

func (sm *ShardMaster) apply(op any) any {
	if query, ok := op.(QueryArgs); ok {
		return sm.lookUp(query.Num)
	}
	sm.applyChange(op.(ChangeArgs))
	return nil
}

// lookUp returns the configuration num if this master has it, and otherwise its newest one.
func (sm *ShardMaster) lookUp(num int) Config {
	sm.mu.Lock()
	defer sm.mu.Unlock()
	if num < 0 || num >= len(sm.configs) {
		num = len(sm.configs) - 1
	}
	return sm.configs[num]
}

func (sm *ShardMaster) applyChange(change ChangeArgs) {
	sm.mu.Lock()
	defer sm.mu.Unlock()
	if change.Seq <= sm.executed[change.Client] {
		return
	}
	sm.executed[change.Client] = change.Seq // even if it changes nothing now, because a late copy might
	if next, changed := sm.configs[len(sm.configs)-1].after(change); changed {
		sm.configs = append(sm.configs, next)
		log.Printf("configuration %d: %v", next.Num, next.Shards)
	}
}
