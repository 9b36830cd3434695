package main

import (
	"labs/kit/internal/node"
	"labs/pbservice"
)

func init() {
	role("pbserver", func(args struct{ Viewserver string }) {
		pbservice.StartServer(args.Viewserver, node.Name)
	})
	role("clerk", func(args struct{ Viewserver string }) {
		// The original course has a second parameter, the clerk's name. Its tests leave it empty, too.
		serveClerk(construct(pbservice.MakeClerk, args.Viewserver).(*pbservice.Clerk))
	})
}
