// Package net takes the place of the standard package in a submission. An address is the name of a server.
//
// The kit accepts all connections itself, and the tests cause the faults. So the loop in which a server of the original
// course accepts connections, and drops some of them, just waits.
package net

import (
	"net"
	"sync"
	"syscall"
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
	UnixConn     = net.UnixConn
	UnixListener = net.UnixListener
)

var ErrClosed = net.ErrClosed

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
	return nil, ErrClosed
}

func (l *listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *listener) Addr() Addr { return &l.address }

// A Link is the result of Dial. It is only good for rpc.NewClient: it has no Read and Write of its own.
type Link struct {
	Conn
	Server   string
	Deadline time.Time
}

// Dial fails like a Unix socket without a file if the server cannot be reached.
func Dial(network, address string) (Conn, error) {
	if !node.Reachable(address) {
		return nil, &OpError{Op: "dial", Net: network, Addr: &UnixAddr{Name: address, Net: network}, Err: syscall.ENOENT}
	}
	return &Link{Server: address}, nil
}

// DialTimeout is Dial, which does not wait for the other server.
func DialTimeout(network, address string, _ time.Duration) (Conn, error) {
	return Dial(network, address)
}

func (l *Link) SetDeadline(t time.Time) error     { l.Deadline = t; return nil }
func (l *Link) SetReadDeadline(t time.Time) error { return l.SetDeadline(t) }
func (l *Link) SetWriteDeadline(time.Time) error  { return nil }
func (l *Link) Close() error                      { return nil }
