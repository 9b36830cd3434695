package node

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"labs/kit/internal/wire"
)

// ErrNoReply means that a request or its reply was lost. The request may have been executed.
var ErrNoReply = errors.New("network: no reply")

const lostPrefix = "network: "

// SoundsLost reports whether an error begins like that of a lost message, apart from spaces. If a handler returns such
// an error, the server puts a space before it. So the tests and the caller can see that nothing was lost.
func SoundsLost(err error) bool {
	return strings.HasPrefix(strings.TrimLeft(err.Error(), " "), lostPrefix)
}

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

// Imaginary reports whether a test has only made up this server. Calls to it succeed unsent, with the result nil.
var Imaginary = func(server string) bool { return false }

// Call runs a method on a server. The parameters and the result are plain values. It gives up when ctx ends.
func Call(ctx context.Context, server, method string, params ...any) (any, error) {
	if Imaginary(server) {
		return nil, nil
	}
	return Net.Call(ctx, server, method, params)
}

func (sockets) Call(ctx context.Context, server, method string, params []any) (any, error) {
	c := use(server)
	if c == nil {
		return nil, ErrNoReply
	}
	defer c.users.Done()
	defer noteCall(server, method)()
	return c.ask(ctx, method, params)
}

// Reach checks that there is a link to this server, and that something listens at its end. If not, it fails like a Unix
// socket without a file. The number is not wrapped, because call() of the original course prints any other error.
func Reach(network, server string) error {
	if Imaginary(server) || Net.Reach(server) {
		return nil
	}
	return &net.OpError{Op: "dial", Net: network, Addr: &net.UnixAddr{Name: server, Net: network}, Err: syscall.ENOENT}
}

func (sockets) Reach(server string) bool {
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

func (c *connection) ask(ctx context.Context, method string, params []any) (any, error) {
	responses := make(chan []any, 1)
	mu.Lock()
	id := c.nextID
	c.nextID++
	c.calls[id] = responses
	mu.Unlock()
	defer c.take(id)

	frame, err := EncodeRequest(id, method, params...)
	if err != nil {
		return nil, err
	}
	for out := c.out; ; {
		select {
		case out <- frame:
			out, frame = nil, nil // a nil channel is never ready, so the request is sent once
		case got := <-responses:
			return ResultOf(got)
		case <-ctx.Done():
			return nil, ErrNoReply
		case <-c.ctx.Done():
			if len(responses) == 0 {
				return nil, ErrNoReply
			}
		}
	}
}

// EncodeRequest returns the bytes of a request.
func EncodeRequest(id uint32, method string, params ...any) ([]byte, error) {
	return wire.Encode(request, int64(id), method, params)
}

// ResultOf returns the result in a response, or its error: a Refusal or ErrNoReply.
func ResultOf(frame []any) (any, error) {
	if frame[2] == nil {
		return frame[3], nil
	}
	if text := fmt.Sprint(frame[2]); !strings.HasPrefix(text, lostPrefix) {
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
	ReadResponses(socket, func(id uint32, frame []any) {
		if responses := c.take(id); responses != nil {
			responses <- frame
		}
	})
}

// ReadResponses passes each response to deliver, until reading fails.
func ReadResponses(socket io.Reader, deliver func(id uint32, frame []any)) error {
	in := bufio.NewReader(socket)
	for {
		frame, err := wire.ReadFrame(in)
		if err != nil {
			return err
		} else if len(frame) != 4 || frame[0] != response {
			return errors.New("the server sent a frame that is not a response")
		}
		id, _ := frame[1].(int64)
		deliver(uint32(id), frame)
	}
}
