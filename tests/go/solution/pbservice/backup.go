package pbservice

import (
	"log"
	"time"

	"labs/kit"
	"labs/viewservice"
)

// Forward executes an operation of the primary, if this server is its backup and has all the data.
func (pb *PBServer) Forward(args *ForwardArgs, reply *ForwardReply) error {
	pb.mu.Lock()
	defer pb.mu.Unlock()
	if pb.view.Backup == pb.me && pb.isReadyFor(args.Viewnum) {
		pb.store.apply(args.Op) // the duplicate table makes a late copy harmless
		reply.OK = true
	}
	return nil
}

// fetchData copies all data from the primary of view. It gives up when the view changes.
func (pb *PBServer) fetchData(view viewservice.View) {
	data := newStore()
	for pb.isIn(view) {
		var part FetchReply
		args := FetchArgs{Viewnum: view.Viewnum, Skip: len(data.values)}
		if !kit.CallWithin(callTimeout, view.Primary, "PBServer.Fetch", &args, &part) || !part.OK {
			time.Sleep(retryPause)
			continue
		}
		data.add(part)
		if part.Last {
			pb.install(view, data)
			return
		}
	}
}

// install makes the fetched data this server's own, unless the view has changed meanwhile.
func (pb *PBServer) install(view viewservice.View, data *store) {
	pb.mu.Lock()
	defer pb.mu.Unlock()
	if pb.view == view {
		log.Printf("has all the data of view %d", view.Viewnum)
		pb.store, pb.ready = data, view.Viewnum
		go pb.ping() // until the view service knows this, the primary cannot be replaced
	}
}

func (pb *PBServer) isIn(view viewservice.View) bool {
	pb.mu.Lock()
	defer pb.mu.Unlock()
	return pb.view == view
}
