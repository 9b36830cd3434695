package main

import "labs/kvpaxos"

func init() {
	role("kvpaxos", func(args struct{ Servers []string }) {
		kvpaxos.StartServer(args.Servers, indexIn(args.Servers))
		serveInstances("Paxos")
	})
	role("clerk", func(args struct{ Servers []string }) {
		serveClerk(kvpaxos.MakeClerk(args.Servers))
	})
}
