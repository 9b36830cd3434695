package main

import (
	"labs/kit/internal/node"
	"labs/viewservice"
)

func init() {
	role("viewserver", func(struct{}) {
		vs := viewservice.StartServer(node.Name)
		handle("Ping", func(me string, viewnum uint) any {
			var reply viewservice.PingReply
			err := vs.Ping(&viewservice.PingArgs{Me: me, Viewnum: viewnum}, &reply)
			return viewOrError(reply.View, err)
		})
		handle("GetView", func() any {
			var reply viewservice.GetReply
			err := vs.Get(&viewservice.GetArgs{}, &reply)
			return viewOrError(reply.View, err)
		})
	})
}

func viewOrError(view viewservice.View, err error) any {
	if err != nil {
		return err
	}
	return record{view.Viewnum, view.Primary, view.Backup}
}
