// Package rpc takes the place of net/rpc in a submission. It sends each call over the links of the labs.
package rpc

import (
	"context"
	"errors"
	"io"

	"labs/kit/internal/node"
	"labs/kit/internal/wire"
	"labs/kit/standins/sockets"
)

// ServerError is an error that a handler has returned.
type ServerError = node.Refusal

// ErrShutdown is the error of a call on a client that was closed.
var ErrShutdown = errors.New("connection is shut down")

// A Server offers methods. A process is one server of the labs, so all its Servers share their methods.
type Server struct{}

var (
	DefaultServer = NewServer()
	Register      = DefaultServer.Register
	RegisterName  = DefaultServer.RegisterName
	ServeConn     = DefaultServer.ServeConn
	Accept        = DefaultServer.Accept
)

func NewServer() *Server { return &Server{} }

func (*Server) Register(receiver any) error                  { return node.Register("", receiver) }
func (*Server) RegisterName(name string, receiver any) error { return node.Register(name, receiver) }

// ServeConn is never needed, because a listener gets no connections.
func (*Server) ServeConn(io.ReadWriteCloser) {}

// Accept waits until the listener is closed.
func (*Server) Accept(listener net.Listener) { listener.Accept() }

// A Client calls one server. Making one is cheap, because the kit keeps the real connection open.
type Client struct {
	link  *net.Link
	ctx   context.Context
	close context.CancelFunc
}

// Dial returns a client for the server with this name, or a *net.OpError.
func Dial(network, address string) (*Client, error) {
	link, err := net.Dial(network, address)
	if err != nil {
		return nil, err
	}
	return NewClient(link), nil
}

// NewClient returns a client for a result of net.Dial.
func NewClient(link io.ReadWriteCloser) *Client {
	ctx, cancel := context.WithCancel(context.Background())
	return &Client{link.(*net.Link), ctx, cancel}
}

// Close makes the calls of this client fail.
func (c *Client) Close() error {
	c.close()
	return nil
}

// Call waits for the reply. As in net/rpc, there is no timeout, unless the connection has a deadline.
func (c *Client) Call(method string, args, reply any) error {
	return (<-c.Go(method, args, reply, nil).Done).Error
}

func (c *Client) send(method string, plain, reply any) error {
	ctx := c.ctx
	if ctx.Err() != nil {
		return ErrShutdown
	}
	if !c.link.Deadline.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, c.link.Deadline)
		defer cancel()
	}
	return node.Call(ctx, c.link.Server, method, plain, reply)
}

// A Call is a call that runs in the background.
type Call struct {
	ServiceMethod string
	Args, Reply   any
	Error         error
	Done          chan *Call
}

// Go starts a call, and sends it to done when it is over.
func (c *Client) Go(method string, args, reply any, done chan *Call) *Call {
	if done == nil {
		done = make(chan *Call, 1)
	}
	call := &Call{ServiceMethod: method, Args: args, Reply: reply, Done: done}
	plain, err := wire.Flatten(args) // now, because the caller may change args afterwards
	go func() {
		if call.Error = err; err == nil {
			call.Error = c.send(method, plain, reply)
		}
		done <- call
	}()
	return call
}
