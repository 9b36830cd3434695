package paxosrsm

import (
	"time"

	"labs/kit"
)

// RetryPause is the pause of a client between two tries.
const RetryPause = 30 * time.Millisecond

const (
	firstTimeout   = time.Second
	timeoutStep    = 250 * time.Millisecond
	longestTimeout = 3 * time.Second
)

// A Client calls the servers of a replicated service. It stays with one server for as long as that server answers.
// Only one goroutine may use it.
type Client struct {
	servers []string
	current int
	timeout time.Duration
}

// NewClient returns a client that begins with the first of these servers.
func NewClient(servers []string) *Client {
	return &Client{servers: servers, timeout: firstTimeout}
}

// Call sends a request to one server after another, until one replies. So several servers may execute it.
func (c *Client) Call(method string, args, reply any) {
	for !c.Try(method, args, reply) {
		time.Sleep(RetryPause)
	}
}

// Try sends a request to the current server. If no reply comes, it moves on to the next server and returns false.
func (c *Client) Try(method string, args, reply any) bool {
	if len(c.servers) == 0 {
		return false
	}
	began := time.Now()
	if kit.CallWithin(c.timeout, c.servers[c.current], method, args, reply) {
		c.timeout = firstTimeout
		return true
	}
	if time.Since(began) >= c.timeout && c.timeout < longestTimeout {
		c.timeout += timeoutStep // on a slow network, a fixed timeout could be too short for every try
	}
	c.Skip()
	return false
}

// Skip moves on to the next server, because the reply of the current one was of no use.
func (c *Client) Skip() {
	c.current = (c.current + 1) % len(c.servers)
}
