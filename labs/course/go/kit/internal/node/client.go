package node

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"labs/kit/internal/wire"
)

// ErrNoReply means that a request or its reply was lost. The request may have been executed.
var ErrNoReply = errors.New("network: no reply")

// Refusal is the error that the other server has sent instead of a reply.
type Refusal string

func (r Refusal) Error() string { return string(r) }

// A connection carries many calls at the same time. Their replies may come in any order.
type connection struct {
	link   os.FileInfo   // the link file when the connection was made
	out    chan []byte   // requests on their way to the socket
	ready  chan struct{} // closed when the socket is connected
	ctx    context.Context
	end    context.CancelFunc
	users  sync.WaitGroup        // the calls in progress
	calls  map[uint32]chan []any // where their responses go
	nextID uint32
}

var (
	mu          sync.Mutex // guards connections, and the calls and nextID of each
	connections = map[string]*connection{}
)

// Call sends the plain value args to a method of a server, and stores the result in reply, unless that is nil. It gives
// up when ctx ends.
func Call(ctx context.Context, server, method string, args, reply any) error {
	c := use(server)
	if c == nil {
		return ErrNoReply
	}
	defer c.users.Done()
	result, err := c.ask(ctx, method, args)
	if err != nil || reply == nil {
		return err
	}
	return wire.Fill(reply, result)
}

// Reachable reports whether there is a link to this server, and something listens at its end.
func Reachable(server string) bool {
	c := use(server)
	if c == nil {
		return false
	}
	defer c.users.Done()
	select {
	case <-c.ready:
		return true
	case <-c.ctx.Done():
		return false
	}
}

// use returns the connection to which the link leads now, or nil if there is no link. The tests cut and redirect links
// at any time, so each call must look at the file. The caller must call users.Done.
func use(server string) *connection {
	mu.Lock()
	defer mu.Unlock()
	path := filepath.Join(folder, server)
	link, err := os.Stat(path)
	if err != nil || link.IsDir() {
		return nil
	}
	c := connections[server]
	if c == nil || c.ctx.Err() != nil || !os.SameFile(c.link, link) || !c.link.ModTime().Equal(link.ModTime()) {
		if c != nil {
			go c.retire()
		}
		c = &connection{link: link, out: make(chan []byte), ready: make(chan struct{}), calls: map[uint32]chan []any{}}
		c.ctx, c.end = context.WithCancel(context.Background())
		connections[server] = c
		go c.send(path)
	}
	c.users.Add(1)
	return c
}

// retire ends the connection as soon as its calls are done.
func (c *connection) retire() {
	c.users.Wait()
	c.end()
}

func (c *connection) ask(ctx context.Context, method string, args any) (any, error) {
	responses := make(chan []any, 1)
	mu.Lock()
	id := c.nextID
	c.nextID++
	c.calls[id] = responses
	mu.Unlock()
	defer c.take(id)

	frame, err := wire.Encode(request, int64(id), method, []any{args})
	if err != nil {
		return nil, err
	}
	for out := c.out; ; {
		select {
		case out <- frame:
			out, frame = nil, nil // a nil channel is never ready, so the request is sent once
		case got := <-responses:
			return resultOf(got)
		case <-ctx.Done():
			return nil, ErrNoReply
		case <-c.ctx.Done():
			if len(responses) == 0 {
				return nil, ErrNoReply
			}
		}
	}
}

func resultOf(frame []any) (any, error) {
	if frame[2] == nil {
		return frame[3], nil
	}
	if text := fmt.Sprint(frame[2]); !strings.HasPrefix(text, "network: ") {
		return nil, Refusal(text)
	}
	return nil, ErrNoReply
}

// take removes a call, and returns the channel for its response. It returns nil if the call has given up.
func (c *connection) take(id uint32) chan []any {
	mu.Lock()
	defer mu.Unlock()
	responses := c.calls[id]
	delete(c.calls, id)
	return responses
}

// send connects, and writes the requests. A paused server blocks only this goroutine, so calls can still time out.
func (c *connection) send(link string) {
	defer c.end()
	text, _ := os.ReadFile(link)
	host, port, found := strings.Cut(strings.TrimSpace(string(text)), " ")
	if !found { // the link was cut a moment ago
		return
	}
	socket, err := new(net.Dialer).DialContext(c.ctx, "tcp", net.JoinHostPort(host, port))
	if err != nil {
		return
	}
	close(c.ready)
	go c.receive(socket)
	go func() {
		<-c.ctx.Done()
		socket.Close()
	}()
	for err == nil {
		select {
		case frame := <-c.out:
			_, err = socket.Write(frame)
		case <-c.ctx.Done():
			return
		}
	}
}

func (c *connection) receive(socket net.Conn) {
	defer c.end()
	in := bufio.NewReader(socket)
	for {
		frame, err := wire.ReadFrame(in)
		if err != nil || len(frame) != 4 || frame[0] != response {
			return
		}
		id, _ := frame[1].(int64)
		if responses := c.take(uint32(id)); responses != nil {
			responses <- frame
		}
	}
}
