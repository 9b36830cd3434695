package pbservice

import (
	"log"
	"sync"
	"time"

	"labs/kit"
	"labs/viewservice"
)

// PBServer is a server that may be primary, backup or idle.
type PBServer struct {
	me string
	vs *viewservice.Clerk

	// turn lets the primary work on one operation at a time. Only Execute locks it, so that Pings and the backup's
	// requests go on while an operation waits.
	turn sync.Mutex

	mu           sync.Mutex // guards the rest, and is never held during a call
	view         viewservice.View
	ready        uint // the number for Pings: the newest view for which this server has the data that it needs
	acknowledged uint // the highest number in a Ping that was answered
	fetches      int  // how many parts of the data this server has given to backups
	store        *store
}

// StartServer starts the server me, and returns at once. vshost is the name of the view server.
func StartServer(vshost, me string) *PBServer {
	pb := &PBServer{me: me, vs: viewservice.MakeClerk(me, vshost), store: newStore()}
	kit.Register(pb)
	go func() {
		for ticker := time.NewTicker(viewservice.PingInterval); ; <-ticker.C {
			go pb.ping() // a slow reply must not delay the next Ping
		}
	}()
	return pb
}

// ping sends one Ping, and acts on a new view.
func (pb *PBServer) ping() {
	pb.mu.Lock()
	viewnum := pb.ready
	pb.mu.Unlock()

	view, err := pb.vs.Ping(viewnum)
	if err != nil {
		return
	}

	pb.mu.Lock()
	defer pb.mu.Unlock()
	if viewnum > pb.acknowledged {
		pb.acknowledged = viewnum
	}
	if view.Viewnum > pb.view.Viewnum { // a late reply has an older view
		pb.enter(view)
	}
}

// enter takes this server's role in a new view. The caller holds mu.
func (pb *PBServer) enter(view viewservice.View) {
	log.Printf("view %d: primary %q, backup %q", view.Viewnum, view.Primary, view.Backup)
	pb.view = view
	switch pb.me {
	case view.Primary:
		// A primary that lacks the data of the view before has restarted. It must never acknowledge this view.
		if pb.ready == view.Viewnum-1 {
			pb.ready = view.Viewnum
			go pb.ping() // clerks wait for the acknowledgement
		}
	case view.Backup:
		pb.store, pb.ready = newStore(), view.Viewnum-1 // rule B11
		go pb.fetchData(view)
	default:
		pb.store, pb.ready = newStore(), view.Viewnum
	}
}

// isReadyFor reports whether viewnum is the current view, and this server has the data for it. The caller holds mu.
func (pb *PBServer) isReadyFor(viewnum uint) bool {
	return pb.view.Viewnum == viewnum && pb.ready == viewnum
}
