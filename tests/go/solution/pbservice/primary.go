package pbservice

import (
	"time"

	"labs/kit"
)

// Execute answers a clerk, if this server is the primary.
func (pb *PBServer) Execute(op *Op, reply *ExecuteReply) error {
	pb.turn.Lock()
	defer pb.turn.Unlock()
	pb.mu.Lock()
	defer pb.mu.Unlock()
	// The backup may have executed op although no reply came, so giving up would let the two servers differ. It is safe
	// only after a change of the view, because the backup then starts empty.
	for pb.view.Primary == pb.me && pb.acknowledged == pb.view.Viewnum {
		if pb.view.Backup == "" || pb.forward(*op) {
			*reply = ExecuteReply{OK: true, Value: pb.store.apply(*op)}
			break
		}
	}
	return nil
}

// forward reports whether the backup of the current view has executed op. It pauses if the backup does not confirm it.
// The caller holds mu, and forward releases it while it waits.
func (pb *PBServer) forward(op Op) bool {
	view, fetches := pb.view, pb.fetches
	pb.mu.Unlock()
	var reply ForwardReply
	args := ForwardArgs{Viewnum: view.Viewnum, Op: op}
	confirmed := kit.CallWithin(callTimeout, view.Backup, "PBServer.Forward", &args, &reply) && reply.OK
	if !confirmed {
		time.Sleep(retryPause)
	}
	pb.mu.Lock()
	// A Fetch in the meantime makes the confirmation worthless. The backup may have confirmed op, restarted, and
	// fetched the data without op, all before its reply arrived here.
	return confirmed && pb.view == view && pb.fetches == fetches
}

// Fetch gives a part of the data to the backup.
func (pb *PBServer) Fetch(args *FetchArgs, reply *FetchReply) error {
	pb.mu.Lock()
	defer pb.mu.Unlock()
	if pb.view.Primary == pb.me && pb.isReadyFor(args.Viewnum) {
		pb.fetches++
		*reply = pb.store.part(args.Skip)
	}
	return nil
}
