package main

import (
	"labs/kit/internal/node"
	"labs/viewservice"
)

type viewServer interface {
	Ping(*viewservice.PingArgs, *viewservice.PingReply) error
	Get(*viewservice.GetArgs, *viewservice.GetReply) error
}

func init() {
	role("viewserver", func(struct{}) {
		// A further parameter is a channel that ends the server. It is nil, so it never closes.
		vs := construct(viewservice.StartServer, node.Name).(viewServer)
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
