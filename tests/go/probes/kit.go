package main

import (
	"sync"
	"time"

	"labs/kit"
	"labs/kit/internal/node"
)

func serve() {
	node.Open(address, "network")
	go node.Serve()
	for node.Reach("unix", address) != nil {
		time.Sleep(time.Millisecond)
	}
	checkLenience()
}

type lenient struct{}
type guarded struct {
	View uint
	Lock *sync.Mutex
}
type KitOnly struct{ N int }

func (lenient) Echo(args guarded, reply *guarded) error { *reply = args; return nil }

// checkLenience panics if the kit's own functions have become as strict as net/rpc, or do not mix with the stand-ins.
func checkLenience() {
	kit.Register(lenient{})
	kit.Register(struct{}{})
	kit.RegisterType(KitOnly{})
	var reply struct{ View int }
	kit.Call(address, "lenient.Echo", guarded{}, &reply)
	kit.Call(address, "lenient.Echo", struct{ View int }{3}, &reply)
	if reply.View != 3 || kit.Call(address, "Store.Refuse", "network: down", &reply) {
		panic("kit.Call has changed")
	}
	if err := call("Echo", State{Value: KitOnly{}}, &State{}); err != nil {
		panic(err)
	}
}
