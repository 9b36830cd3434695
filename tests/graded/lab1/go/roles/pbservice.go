package main

import (
	"labs/kit/internal/node"
	"labs/pbservice"
)

// clerkName returns the second argument of MakeClerk in the original course. Its tests leave it empty, too.
var clerkName = func() string { return "" }

func init() {
	role("pbserver", func(args struct{ Viewserver string }) {
		construct(pbservice.StartServer, args.Viewserver, node.Name)
	})
	role("clerk", func(args struct{ Viewserver string }) {
		serveClerk(construct(pbservice.MakeClerk, args.Viewserver, clerkName()).(*pbservice.Clerk))
	})
}
