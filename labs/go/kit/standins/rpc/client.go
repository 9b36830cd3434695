package rpc

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync"

	"labs/kit/internal/node"
	"labs/kit/standins/sockets"
)

// ServerError is an error that a handler has returned.
type ServerError string

func (e ServerError) Error() string { return string(e) }

// ErrShutdown is the error of a call on a client that was closed, or whose connection has failed.
var ErrShutdown = errors.New("connection is shut down")

// A Client calls one server. Making one is cheap, because the kit keeps the real connection open.
type Client struct {
	server  string             // set by Dial, whose calls skip the pipe of a net.Conn
	conn    io.ReadWriteCloser // set by NewClient
	writing sync.Mutex

	mu      sync.Mutex       // guards the rest
	waiting map[uint32]*Call // nil once the client is shut down
	lastID  uint32
	closed  bool
}

// A Call is a call that runs in the background.
type Call struct {
	ServiceMethod string
	Args, Reply   any
	Error         error
	Done          chan *Call
}

// Dial returns a client for the server with this name, or a *net.OpError.
func Dial(network, address string) (*Client, error) {
	if err := node.Reach(network, address); err != nil {
		return nil, err
	}
	return &Client{server: address, waiting: map[uint32]*Call{}}, nil
}

// NewClient returns a client for a result of net.Dial, or for anything that wraps one.
func NewClient(conn io.ReadWriteCloser) *Client {
	c := &Client{conn: conn, waiting: map[uint32]*Call{}}
	go func() {
		err := node.ReadResponses(conn, func(id uint32, frame []any) {
			result, err := node.ResultOf(frame)
			c.finish(id, result, err)
		})
		if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		c.shutDown(err)
	}()
	return c
}

// Close makes the calls of this client fail. Their requests still arrive.
func (c *Client) Close() error {
	c.mu.Lock()
	again := c.closed
	c.closed = true
	c.mu.Unlock()
	if again {
		return ErrShutdown
	} else if c.conn != nil {
		return c.conn.Close()
	}
	c.shutDown(&net.OpError{Op: "read", Net: "unix", Addr: &net.UnixAddr{Name: c.server}, Err: net.ErrClosed})
	return nil
}

// Call waits for the reply. As in net/rpc, there is no timeout, unless the connection has a deadline.
func (c *Client) Call(method string, args, reply any) error {
	return (<-c.Go(method, args, reply, make(chan *Call, 1)).Done).Error
}

// Go starts a call, and sends it to done when it is over.
func (c *Client) Go(method string, args, reply any, done chan *Call) *Call {
	if done == nil {
		done = make(chan *Call, 10)
	}
	call := &Call{ServiceMethod: method, Args: args, Reply: reply, Done: done}
	if id, isOpen := c.add(call); !isOpen {
		call.end(ErrShutdown)
	} else if err := c.send(id, method, args); err != nil {
		c.finish(id, nil, err)
	}
	return call
}

func (c *Client) add(call *Call) (id uint32, isOpen bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.waiting == nil {
		return 0, false
	}
	c.lastID++
	c.waiting[c.lastID] = call
	return c.lastID, true
}

func (c *Client) send(id uint32, method string, args any) error {
	plain, err := flatten(args)
	if err != nil {
		return err
	} else if !strings.Contains(method, ".") { // such names belong to the messages of the tests
		return ServerError("rpc: service/method request ill-formed: " + method)
	}
	if c.conn == nil {
		go func() {
			result, err := node.Call(context.Background(), c.server, method, plain)
			c.finish(id, result, err)
		}()
		return nil
	}
	frame, err := node.EncodeRequest(id, method, plain)
	if err == nil {
		c.writing.Lock()
		defer c.writing.Unlock()
		_, err = c.conn.Write(frame)
	}
	return err
}

// finish stores the result of a call and ends it, unless the call has failed already.
func (c *Client) finish(id uint32, result any, err error) {
	c.mu.Lock()
	call := c.waiting[id]
	delete(c.waiting, id)
	c.mu.Unlock()
	if call == nil {
		return
	}
	if text, refused := err.(node.Refusal); refused {
		err = errorOf(text)
	} else if err == nil && call.Reply != nil && !(result == nil && node.Imaginary(c.server)) {
		if err = rules.Fill(call.Reply, result); err != nil {
			c.shutDown(err)
			err = errors.New("reading body " + err.Error())
		}
	}
	call.end(err)
}

// errorOf returns the kind of error that net/rpc has in place of this refusal.
func errorOf(text node.Refusal) error {
	switch {
	case text == "": // net/rpc takes an error without a text for success
		return nil
	case strings.HasPrefix(string(text), node.BadReply):
		return errors.New(string(text))
	case node.SoundsLost(text):
		return ServerError(text[1:]) // the server has added a space
	}
	return ServerError(text)
}

func (c *Client) shutDown(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, call := range c.waiting {
		call.end(err)
	}
	c.waiting = nil
}

func (call *Call) end(err error) {
	call.Error = err
	select {
	case call.Done <- call:
	default: // net/rpc would drop the call, but solutions that were written with the kit may wait for it
		go func() { call.Done <- call }()
	}
}
