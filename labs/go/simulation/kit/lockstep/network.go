package lockstep

import (
	"context"
	"log"
	"os"
	"strconv"

	"labs/kit/internal/node"
	"labs/kit/internal/wire"
)

var (
	reachable map[string]bool
	waiting   = map[int64]chan []any{} // where the response to each call goes
	lastCall  int64
)

// network carries the calls of this server through the harness.
type network struct{}

func init() { node.Net = network{} }

func (network) Open(string) (err error) {
	log.SetFlags(0) // the harness adds the time to each line
	log.SetPrefix("")
	node.Lives, err = strconv.Atoi(os.Getenv("LAB_LIVES"))
	return err
}

func (network) Serve() error {
	report(serves, 0, nil)
	select {}
}

func (network) Reach(server string) bool {
	mu.Lock()
	found := reachable[server]
	if !found {
		unsent = append(appendHeader(unsent, noDial, 0, len(server)), server...) // as in add, but without a copy
	}
	mu.Unlock()
	if !found {
		spend(costOfFailedDial)
	}
	return found
}

func (network) Call(ctx context.Context, server, method string, params []any) (any, error) {
	request, err := wire.Encode(server, method, params)
	if err != nil {
		return nil, err
	}
	responses := make(chan []any, 1)
	mu.Lock()
	lastCall++
	id := lastCall
	waiting[id] = responses
	add(calls, id, request)
	mu.Unlock()
	select {
	case response := <-responses:
		return node.ResultOf(response)
	case <-ctx.Done():
		mu.Lock()
		defer mu.Unlock()
		delete(waiting, id)
		add(givesUp, id, nil)
		return nil, node.ErrNoReply
	}
}

// Write sends a response.
func (network) Write(frame []byte) (int, error) {
	report(replies, 0, frame)
	return len(frame), nil
}

func deliver(frame []any) {
	if node.IsRequest(frame) {
		go node.Answer(network{}, frame)
	} else if id := frame[1].(int64); waiting[id] != nil {
		waiting[id] <- frame
		delete(waiting, id)
	}
}

func setLinks(names []any) {
	reachable = map[string]bool{}
	for _, name := range names {
		reachable[name.(string)] = true
	}
}
