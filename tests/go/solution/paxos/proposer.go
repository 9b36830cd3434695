package paxos

import "time"

// A proposer tries one ballot after another in one instance. Each peer has at most one for each instance.
type proposer struct {
	px      *Paxos
	seq     int
	settled <-chan struct{}
	highest int // the highest ballot that it has used or heard of
}

// A phase is a request for votes: its name for other peers, and its handler for this peer (rule A4).
type phase struct {
	method string
	local  func(*Args, *Reply) error
	args   Args
}

// run proposes until the instance is decided or forgotten.
func (p *proposer) run(value any) {
	var retry backoff
	for !isClosed(p.settled) {
		p.try(p.nextBallot(), value)
		if !isClosed(p.settled) {
			retry.pause()
		}
	}
}

// nextBallot returns a ballot that is higher than all known ones, and that no other peer uses in this instance.
func (p *proposer) nextBallot() int {
	n := len(p.px.peers)
	rank := (p.px.me + p.seq%n) % n // the ranks rotate, so that the same peer does not win every tie
	p.highest = (p.highest/n+1)*n + rank
	return p.highest
}

// try runs both phases of one ballot.
func (p *proposer) try(ballot int, value any) {
	promises, ok := p.collect(phase{"Paxos.Prepare", p.px.Prepare, Args{Seq: p.seq, Ballot: ballot}})
	if !ok {
		return
	}
	value = safeValue(promises, value)
	if _, ok := p.collect(phase{"Paxos.Accept", p.px.Accept, Args{Seq: p.seq, Ballot: ballot, Value: value}}); ok {
		p.px.announce(p.seq, value)
	}
}

// safeValue returns the value with the highest accepted ballot among the promises, or own if there is none (rule A3).
func safeValue(promises []Reply, own any) any {
	value, highest := own, 0
	for _, promise := range promises {
		if promise.Accepted > highest {
			value, highest = promise.Value, promise.Accepted
		}
	}
	return value
}

// collect asks all peers at once, and returns the votes of the first majority. It returns false if the ballot has
// failed, or is no longer needed.
func (p *proposer) collect(ph phase) (votes []Reply, ok bool) {
	replies := make(chan Reply, len(p.px.peers)) // new for each phase, so that no late reply counts for another one
	over := make(chan struct{})
	defer close(over)
	for peer := range p.px.peers {
		go p.ask(peer, ph, replies, over)
	}
	deadline := time.NewTimer(timeout)
	defer deadline.Stop()

	for len(votes) <= len(p.px.peers)/2 {
		select {
		case reply := <-replies:
			switch {
			case reply.Granted:
				votes = append(votes, reply)
			case reply.Decided:
				p.px.announce(p.seq, reply.Value) // the peer that decided may have died before it told everybody
				return nil, false
			case reply.Promised > p.highest:
				p.highest = reply.Promised
				return nil, false
			}
		case <-p.settled:
			return nil, false
		case <-deadline.C:
			return nil, false
		}
	}
	return votes, true
}

// ask repeats the request to one peer until it replies or the phase is over. So a lost message does not cost a ballot.
func (p *proposer) ask(peer int, ph phase, replies chan<- Reply, over <-chan struct{}) {
	if peer == p.px.me {
		var reply Reply
		ph.local(&ph.args, &reply)
		replies <- reply
		return
	}
	var retry backoff
	for {
		if reply, ok := p.px.call(peer, ph.method, ph.args); ok {
			replies <- reply
			return
		}
		if retry.pause(); isClosed(over) {
			return
		}
	}
}

func isClosed(channel <-chan struct{}) bool {
	select {
	case <-channel:
		return true
	default:
		return false
	}
}
