// Package viewservice is no view service. It has variables of all kinds, and a Ping runs the action that Me names.
package viewservice

import (
	"container/list"
	"errors"
	"net"
	"net/rpc"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

type (
	View struct {
		Viewnum         uint
		Primary, Backup string
	}
	PingArgs struct {
		Me      string
		Viewnum uint
	}
	PingReply struct{ View View }
	GetArgs   struct{}
	GetReply  struct{ View View }
)

type Op struct{ key string }

func (Op) String() string { panic("the reader has called a method") }

type Err string

type link struct{ left, right *link }

// A Peer is registered before the server that contains it, as a Paxos peer is.
type Peer struct{ ballot int }

func (*Peer) Get(*GetArgs, *GetReply) error { return nil }

type ViewServer struct {
	mu       sync.Mutex
	rw       sync.RWMutex
	listener net.Listener
	rpcs     *rpc.Server
	callback func()
	peer     *Peer
	id       int64
	view     View
	log      map[int]any
	seen     map[string]struct{}
	missing  map[string]int
	byOp     map[*Op]int
	byView   map[View]bool
	queue    chan int
	lastPing time.Time
	never    time.Time
	timeout  time.Duration
	shared   sync.Map
	count    atomic.Int64
	isDead   atomic.Bool
	latest   atomic.Value
	waiting  *list.List
	self     *ViewServer
	ring     *link
	text     string
	numbers  []int
	tables   []map[int]int
}

func StartServer(me string) *ViewServer {
	vs := &ViewServer{peer: &Peer{7}, id: 1<<62 + 1, rpcs: rpc.NewServer(), timeout: 1500 * time.Millisecond}
	vs.rpcs.Register(vs.peer)
	vs.rpcs.Register(vs)
	vs.log = map[int]any{10: Op{"a"}, 9: &Op{"a"}, -1: nil, 100: Err("OK"), 2: 5, 3: int64(5), 4: (*Op)(nil),
		5: []byte("\xff\n"), 6: errors.New("lost"), 7: vs.rpcs}
	vs.seen = map[string]struct{}{"b": {}, "a": {}}
	vs.byOp = map[*Op]int{{"a"}: 1, {"a"}: 2}
	vs.byView = map[View]bool{{10, "a", ""}: true, {9, "b", ""}: false}
	vs.queue = make(chan int, 5)
	vs.shared.Store("key", 1)
	vs.latest.Store(Op{"b"})
	vs.waiting = list.New()
	vs.waiting.PushBack("first")
	vs.self, vs.ring = vs, &link{}
	vs.ring.left = vs.ring
	return vs
}

func (vs *ViewServer) Get(*GetArgs, *GetReply) error { return nil }

func (vs *ViewServer) Ping(args *PingArgs, _ *PingReply) error {
	actions[args.Me](vs, int(args.Viewnum))
	return nil
}

var actions = map[string]func(*ViewServer, int){
	"change": func(vs *ViewServer, _ int) {
		vs.mu.Lock()
		vs.rw.RLock()
		vs.view.Primary = "p"
		delete(vs.log, 2)
		for op := range vs.byOp {
			op.key = "changed"
		}
		vs.queue <- 1
		vs.lastPing = time.Now()
		vs.count.Add(3)
		vs.isDead.Store(true)
		vs.numbers = append(vs.numbers, 4)
	},
	"text": func(vs *ViewServer, middle int) {
		vs.text = strings.Repeat("€", 500) + string(rune(middle)) + strings.Repeat("€", 500)
	},
	"grow": func(vs *ViewServer, size int) {
		vs.numbers, vs.tables = make([]int, size), make([]map[int]int, 100)
		table := map[int]int{}
		for i := range vs.numbers {
			table[i] = i
		}
		for i := range vs.tables {
			vs.tables[i] = table
		}
	},
	"tangle": func(vs *ViewServer, _ int) {
		for i := 0; i < 1000; i++ {
			vs.ring = &link{vs.ring, vs.ring}
		}
	},
	"branch": (*ViewServer).branch,
	"jump":   (*ViewServer).jump,
	"panic":  (*ViewServer).crash,
	"loop":   (*ViewServer).loop,
}
