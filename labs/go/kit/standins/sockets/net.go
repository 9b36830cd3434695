// Package net takes the place of the standard package in a submission. An address is the name of a server.
//
// The kit accepts all connections itself, and the tests cause the faults. So the loop in which a server of the original
// course accepts connections, and drops some of them, just waits.
package net

import (
	"context"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"labs/kit/internal/node"
)

type (
	Addr         = net.Addr
	Conn         = net.Conn
	Error        = net.Error
	Listener     = net.Listener
	OpError      = net.OpError
	TCPConn      = net.TCPConn
	UnixAddr     = net.UnixAddr
	UnixListener = net.UnixListener
)

var (
	ErrClosed       = net.ErrClosed
	JoinHostPort    = net.JoinHostPort
	Pipe            = net.Pipe
	ResolveUnixAddr = net.ResolveUnixAddr
	SplitHostPort   = net.SplitHostPort
)

type listener struct {
	address UnixAddr
	closed  chan struct{}
	once    sync.Once
}

// Listen returns a listener that never gets a connection.
func Listen(network, address string) (Listener, error) {
	return &listener{address: UnixAddr{Name: address, Net: network}, closed: make(chan struct{})}, nil
}

func (l *listener) Accept() (Conn, error) {
	<-l.closed
	return nil, opError("accept", l.Addr(), ErrClosed)
}

func (l *listener) Close() error {
	err := opError("close", l.Addr(), ErrClosed)
	l.once.Do(func() { close(l.closed); err = nil })
	return err
}

func (l *listener) Addr() Addr { return &l.address }

func opError(op string, address Addr, err error) error {
	return &OpError{Op: op, Net: address.Network(), Addr: address, Err: err}
}

// A UnixConn is the result of Dial: one end of a pipe, with the addresses and errors of a socket. At the other end, the
// kit reads the requests of an rpc.Client and sends them over the link. So deadlines, Close and wrappers work as usual.
type UnixConn struct {
	Conn
	noSocket
	remote UnixAddr
	closed atomic.Bool
}

// noSocket adds the methods that a pipe lacks, such as File. They return an error.
type noSocket struct{ net.UnixConn }

// Dial fails like a Unix socket without a file if the server cannot be reached.
func Dial(network, address string) (Conn, error) {
	if err := node.Reach(network, address); err != nil {
		return nil, err
	}
	near, far := net.Pipe()
	go node.ServeConnection(far, func(method string, params []any) (any, error) {
		return node.Call(context.Background(), address, method, params...)
	})
	return &UnixConn{Conn: near, remote: UnixAddr{Name: address, Net: network}}, nil
}

// DialTimeout is Dial, which does not wait for the other server.
func DialTimeout(network, address string, _ time.Duration) (Conn, error) {
	return Dial(network, address)
}

func DialUnix(network string, _, remote *UnixAddr) (*UnixConn, error) {
	conn, err := Dial(network, remote.Name)
	unix, _ := conn.(*UnixConn)
	return unix, err
}

// A Dialer ignores its options.
type Dialer net.Dialer

func (*Dialer) Dial(network, address string) (Conn, error) { return Dial(network, address) }

func (*Dialer) DialContext(ctx context.Context, network, address string) (Conn, error) {
	if err := ctx.Err(); err != nil {
		return nil, opError("dial", &UnixAddr{Name: address, Net: network}, err)
	}
	return Dial(network, address)
}

func (c *UnixConn) LocalAddr() Addr  { return &UnixAddr{Name: "@", Net: c.remote.Net} }
func (c *UnixConn) RemoteAddr() Addr { return &c.remote }

func (c *UnixConn) Read(data []byte) (int, error) {
	n, err := c.Conn.Read(data)
	return n, c.socketError("read", err)
}

func (c *UnixConn) Write(data []byte) (int, error) {
	n, err := c.Conn.Write(data)
	return n, c.socketError("write", err)
}

func (c *UnixConn) Close() error {
	if c.closed.Swap(true) {
		return opError("close", &c.remote, ErrClosed)
	}
	c.SetDeadline(time.Time{}) // its timers would keep the pipe in memory
	return c.Conn.Close()
}

func (c *UnixConn) socketError(op string, err error) error {
	if err == io.ErrClosedPipe {
		return opError(op, &c.remote, ErrClosed)
	} else if os.IsTimeout(err) {
		return opError(op, &c.remote, os.ErrDeadlineExceeded)
	}
	return err
}
