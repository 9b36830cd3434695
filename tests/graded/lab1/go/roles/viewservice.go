package main

import (
	"log"

	"labs/kit/internal/node"
	"labs/viewservice"
)

type pingHandler interface {
	Ping(*viewservice.PingArgs, *viewservice.PingReply) error
}

type viewServer interface {
	pingHandler
	Get(*viewservice.GetArgs, *viewservice.GetReply) error
}

func init() {
	role("viewserver", func(struct{}) {
		// A further parameter is a channel that ends the server. It is nil, so it never closes.
		vs := asViewServer(construct(viewservice.StartServer, node.Name))
		node.Watch(vs)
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

func asViewServer(server any) viewServer {
	if server == nil {
		log.Fatal("cannot start: viewservice.StartServer must return the server, as in the skeleton")
	} else if _, ok := server.(pingHandler); !ok {
		log.Fatal("cannot start: ", mismatch(server, "Ping", "(*PingArgs, *PingReply) error"))
	} else if _, ok := server.(viewServer); !ok {
		log.Fatal("cannot start: ", mismatch(server, "Get", "(*GetArgs, *GetReply) error"))
	}
	return server.(viewServer)
}

func viewOrError(view viewservice.View, err error) any {
	if err != nil {
		return err
	}
	return record{view.Viewnum, view.Primary, view.Backup}
}
