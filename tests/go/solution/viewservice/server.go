package viewservice

import (
	"log"
	"sync"
	"time"

	"labs/kit"
)

// A server is what the service knows about a server that is alive.
type server struct {
	name        string
	viewnum     uint // the number in its newest Ping
	lastPing    time.Time
	restartedIn uint // the view in which it last restarted as primary or backup
}

// ViewServer is the view service.
type ViewServer struct {
	mu           sync.Mutex
	view         View
	acknowledged bool      // whether the primary has sent a Ping with the number of view
	alive        []*server // in the order of their first Pings
}

// StartServer starts the view service under the name me, and returns at once.
func StartServer(me string) *ViewServer {
	vs := &ViewServer{acknowledged: true} // view 0 has no primary to wait for
	kit.Register(vs)
	go func() {
		for range time.Tick(PingInterval / 2) {
			vs.tick()
		}
	}()
	return vs
}

// Ping notes that a server is alive, and replies with the current view.
func (vs *ViewServer) Ping(args *PingArgs, reply *PingReply) error {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	restarted := vs.notePing(args.Me, args.Viewnum)
	if args.Me == vs.view.Primary && args.Viewnum == vs.view.Viewnum {
		vs.acknowledged = true
	}
	// A restart needs a new view even if the roles stay the same. It tells a lone primary that it had data before, and
	// it tells a primary that its backup needs the data again.
	if restarted && vs.acknowledged && (args.Me == vs.view.Primary || args.Me == vs.view.Backup) {
		vs.find(args.Me).restartedIn = vs.view.Viewnum
	}
	vs.advance(vs.hasRestarted(vs.view.Primary) || vs.hasRestarted(vs.view.Backup))
	reply.View = vs.view
	return nil
}

// hasRestarted reports whether a server has restarted since the current view was acknowledged.
func (vs *ViewServer) hasRestarted(name string) bool {
	s := vs.find(name)
	return s != nil && s.restartedIn == vs.view.Viewnum
}

// Get replies with the current view.
func (vs *ViewServer) Get(args *GetArgs, reply *GetReply) error {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	reply.View = vs.view
	return nil
}

// tick forgets the servers that have died, and replaces them.
func (vs *ViewServer) tick() {
	vs.mu.Lock()
	defer vs.mu.Unlock()
	var alive []*server
	for _, s := range vs.alive {
		if time.Since(s.lastPing) < DeadPings*PingInterval {
			alive = append(alive, s)
		}
	}
	vs.alive = alive
	vs.advance(false)
}

// notePing records a Ping, and reports whether it is the first one after a start.
func (vs *ViewServer) notePing(name string, viewnum uint) (restarted bool) {
	s := vs.find(name)
	restarted = viewnum == 0 && (s == nil || s.viewnum != 0)
	if s == nil {
		s = &server{name: name}
		vs.alive = append(vs.alive, s)
	}
	s.viewnum, s.lastPing = viewnum, time.Now()
	return restarted
}

// advance begins the next view if the roles must change, or if force is set.
func (vs *ViewServer) advance(force bool) {
	primary, ok := vs.nextPrimary()
	if !vs.acknowledged || !ok {
		return
	}
	backup := vs.nextBackup(primary)
	if force || primary != vs.view.Primary || backup != vs.view.Backup {
		vs.view = View{Viewnum: vs.view.Viewnum + 1, Primary: primary, Backup: backup}
		vs.acknowledged = false
		log.Printf("view %d: primary %q, backup %q", vs.view.Viewnum, primary, backup)
	}
}

// nextPrimary returns the server that should be primary. It returns false if the service must wait for one.
func (vs *ViewServer) nextPrimary() (string, bool) {
	primary, backup := vs.find(vs.view.Primary), vs.find(vs.view.Backup)
	switch {
	case vs.view.Viewnum == 0 && len(vs.alive) > 0:
		return vs.alive[0].name, true
	case primary != nil && (primary.viewnum != 0 || vs.view.Backup == ""):
		// A lone primary keeps its role even after a restart, because no other server has the data either (rule A4).
		return primary.name, true
	case backup != nil && backup.viewnum == vs.view.Viewnum:
		return backup.name, true
	}
	return "", false
}

// nextBackup returns the server that should be the backup of primary, or "" if there is none.
func (vs *ViewServer) nextBackup(primary string) string {
	if vs.find(primary).viewnum == 0 {
		return "" // this primary has no data to give to a backup
	}
	if vs.view.Backup != primary && vs.find(vs.view.Backup) != nil {
		return vs.view.Backup
	}
	for _, s := range vs.alive {
		if s.name != primary {
			return s.name
		}
	}
	return ""
}

// find returns the server with this name, or nil if it is dead.
func (vs *ViewServer) find(name string) *server {
	for _, s := range vs.alive {
		if s.name == name {
			return s
		}
	}
	return nil
}
