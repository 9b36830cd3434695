// Each probe prints one line. test_kit.py builds this file with real.go and with kit.go, and compares the lines.
package main

import (
	"bytes"
	"context"
	"crypto"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"math/big"
	"net"
	"net/rpc"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const address = "store"

type Op struct{ Key, Value string }
type private struct{ N int }
type Guarded struct{ Locks []sync.Mutex }

type State struct {
	Seq   int
	View  uint
	Name  string
	Data  []byte
	Log   []Op
	Last  Op
	Table map[string]Op
	Value any
	Older *State
}

type Store struct{}

var arrived = make(chan string, 1)

func (*Store) Echo(args State, reply *State) error { *reply = args; return nil }
func (*Store) Refuse(text string, _ *State) error  { return errors.New(text) }
func (*Store) Note(text string, _ *int) error      { arrived <- text; return nil }
func (*Store) Hang(int, *int) error                { select {} }
func (*Store) Private(int, *private) error         { return nil }

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func connect() net.Conn { return must(net.Dial("unix", address)) }
func dial() *rpc.Client { return must(rpc.Dial("unix", address)) }

func call(method string, args, reply any) error {
	c := dial()
	defer c.Close()
	return c.Call("Store."+method, args, reply)
}

func show(name string, results ...any) { fmt.Printf("%s: %+v\n", name, results) }

// kind describes an error without its text, which may differ.
func kind(err error) string {
	return fmt.Sprintf("%T timeout=%v closed=%v", err, os.IsTimeout(err), errors.Is(err, net.ErrClosed))
}

func echo(name string, args any, reply State) {
	err := call("Echo", args, &reply)
	show(name, kind(err), reply)
}

func main() {
	time.AfterFunc(time.Minute, func() { panic("a probe hangs") })
	gob.Register(Op{})
	gob.Register(Guarded{})
	rpc.Register(&Store{})
	serve()
	values()
	services()
	clients("Dial", dial)
	clients("NewClient", func() *rpc.Client { return rpc.NewClient(struct{ io.ReadWriteCloser }{connect()}) })
	connections()
	habits()
	show("hashes", crypto.MD5.Available(), crypto.SHA1.Available(), crypto.SHA256.Available(), crypto.SHA512.Available())
	show("end")
}

func values() {
	echo("used reply", State{Log: []Op{{Key: "k"}}}, State{Seq: 4, Log: []Op{{"a", "b"}, {"c", "d"}}})
	echo("complex numbers", State{Value: []complex64{2 + 3i}}, State{})
	echo("signed view", struct{ View int }{2}, State{})
	echo("unsigned sequence number", struct{ Seq uint }{2}, State{})
	echo("zero of the wrong type", struct{ Seq string }{}, State{})
	echo("bytes for a string", struct{ Name []byte }{[]byte("x")}, State{})
	echo("no common field", private{}, State{})
	echo("no common inner field", struct{ Last private }{}, State{})
	for _, args := range []any{nil, Guarded{}, State{Value: Guarded{}}, State{Value: private{}}, []*Op{nil}} {
		show("unsendable", call("Echo", args, nil))
	}
	var history *State
	for i := 0; i < 1000; i++ {
		history = &State{Older: history}
	}
	show("long history", call("Echo", history, &State{}))
}

func services() {
	for _, method := range []string{"Store.Private", "Store.Missing", "Shop.Echo", "Echo"} {
		show(method, dial().Call(method, 0, nil))
	}
	server := rpc.NewServer()
	for _, receiver := range []any{Store{}, &Op{}, &private{}, &struct{}{}, &Store{}, &Store{}} {
		show("Register", server.Register(receiver))
	}
	near, far := net.Pipe()
	go server.ServeConn(far)
	show("pipe", rpc.NewClient(near).Call("Store.Refuse", "busy", nil))
}

func clients(name string, open func() *rpc.Client) {
	c := open()
	for _, text := range []string{"not primary", "network: down", " network: down"} {
		show(name+", refusal", c.Call("Store.Refuse", text, nil) == rpc.ServerError(text))
	}
	data, reply := []byte{1}, State{}
	started := c.Go("Store.Echo", State{Data: data}, &reply, nil)
	data[0]++
	<-started.Done
	show(name+", reused buffer", reply.Data)

	started = c.Go("Store.Hang", 0, nil, nil)
	c.Go("Store.Note", "sent before Close", nil, nil)
	show(name+", Close", c.Close(), c.Close(), <-arrived, (<-started.Done).Error != nil, c.Call("Store.Hang", 0, nil))

	c = open()
	show(name+", wrong reply", kind(c.Call("Store.Echo", State{}, new(int))), c.Call("Store.Hang", 0, nil) != nil)
}

func connections() {
	for _, interrupt := range []func(net.Conn) error{
		net.Conn.Close,
		func(conn net.Conn) error { return conn.SetReadDeadline(time.Now()) },
	} {
		conn := connect()
		c := rpc.NewClient(conn)
		started := c.Go("Store.Hang", 0, nil, nil)
		show("interrupted", interrupt(conn), kind((<-started.Done).Error), c.Call("Store.Hang", 0, nil), kind(c.Close()))
	}
	conn := connect().(*net.UnixConn)
	conn.SetWriteDeadline(time.Now().Add(-time.Second))
	show("too late to write", conn.RemoteAddr(), kind(rpc.NewClient(conn).Call("Store.Hang", 0, nil)))
}

type Ballot struct{ Round, Peer int }
type Entry struct{ Op *Op }
type Level int
type Extras struct {
	*Ballot
	Seen   map[Ballot]struct{}
	Shards [3]map[string]string
	Groups map[int64][]string
	Sent   time.Time
	Wait   time.Duration
	ID     big.Int
	Level  Level
	Err    error
	Done   chan bool
}

func (l Level) GobEncode() ([]byte, error)   { return []byte{byte(l)}, nil }
func (l *Level) GobDecode(data []byte) error { *l = Level(data[0]) + 100; return nil }

func (*Store) Extras(args *Extras, reply *Extras) error { *reply = *args; return nil }
func (*Store) Half(_ int, reply *State) error           { reply.Seq = 9; return io.EOF }
func (*Store) Unsendable(_ int, reply *State) error     { reply.Value = Ballot{}; return nil }
func (*Store) Nothing(struct{}, *struct{}) error        { return nil }
func (*Store) Any(args any, reply *any) error           { *reply = args; return nil }

// An impatient connection counts its writes, and sets a deadline with each.
type impatient struct {
	net.Conn
	writes atomic.Int32
}

func (c *impatient) Write(data []byte) (int, error) {
	c.writes.Add(1)
	defer c.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
	return c.Conn.Write(data)
}

func extras(args, reply Extras) *Extras { return must(&reply, call("Extras", &args, &reply)) }

// habits probes things that solutions often do.
func habits() {
	got := extras(Extras{Ballot: &Ballot{1, 2}, Seen: map[Ballot]struct{}{{}: {}}, Done: make(chan bool)}, Extras{})
	show("embedded pointer, set and channel", *got.Ballot, got.Seen, got.Done)
	got = extras(Extras{Groups: map[int64][]string{1 << 60: {}}}, Extras{Groups: map[int64][]string{1: {"a"}}})
	show("configuration", got.Groups, got.Groups[1<<60] == nil, got.Shards[0] == nil)
	now := time.Now()
	got = extras(Extras{Sent: now, Wait: -time.Hour, Level: 1}, Extras{})
	show("own encodings", got.Sent.Equal(now), got.Sent == now, got.Wait, got.Level)
	got = extras(Extras{}, Extras{ID: *big.NewInt(5), Sent: now, Level: 3})
	show("zeros with own encodings", &got.ID, got.Sent.IsZero(), got.Level)
	show("error in a field", call("Extras", &Extras{Err: io.EOF}, nil))
	var reply State
	show("reply and error", kind(call("Half", 0, &reply)), reply.Seq)
	show("error without a text", kind(call("Refuse", "", &reply)))
	c := dial()
	show("unsendable reply", kind(c.Call("Store.Unsendable", 0, &reply)))
	show("reply is no pointer", call("Echo", State{}, reply))
	show("empty structs", call("Nothing", struct{}{}, &struct{}{}), call("Nothing", Op{}, nil))
	gob.Register(&Entry{})
	args, target := &State{Value: Entry{&Op{}}}, &reply
	show("pointers to pointers", call("Echo", &args, &target), *reply.Value.(*Entry).Op)
	var boxed, result any = Op{Key: "k"}, nil
	show("pointer to an interface", call("Any", &boxed, &result), result, kind(call("Echo", &boxed, &reply)))
	var buffer bytes.Buffer
	var op Op
	gob.NewEncoder(&buffer).Encode(Op{"k", "v"})
	call("Echo", State{Name: buffer.String()}, &reply)
	show("gob in a string", gob.NewDecoder(bytes.NewBufferString(reply.Name)).Decode(&op), op)
	conn := &impatient{Conn: must((&net.Dialer{Timeout: time.Minute}).DialContext(context.Background(), "unix", address))}
	show("wrapper with a deadline", kind(rpc.NewClient(conn).Call("Store.Hang", 0, nil)), conn.writes.Load())
	_, err := rpc.Dial("unix", "nobody")
	show("missing server", kind(err), errors.Is(err, os.ErrNotExist))

	c, done, sum := rpc.NewClient(connect()), make(chan *rpc.Call, 50), 0
	for i := 0; i < cap(done); i++ {
		go c.Go("Store.Echo", State{Seq: i}, &State{}, done)
	}
	for i := 0; i < cap(done); i++ {
		sum += (<-done).Reply.(*State).Seq
	}
	show("shared client", sum)
}
