package paxos

// Decide tells this peer that Value was decided in the instance Seq.
func (px *Paxos) Decide(args *Args, reply *Reply) error {
	px.mu.Lock()
	defer px.mu.Unlock()
	reply.Done = px.exchangeDone(args.Done)
	px.learn(args.Seq, args.Value)
	return nil
}

// learn records a decision. The caller holds mu.
func (px *Paxos) learn(seq int, value any) {
	px.hearOf(seq)
	if inst := px.open(seq); inst != nil && !inst.decided {
		inst.decided, inst.value = true, value
		close(inst.settled)
	}
}

// announce records a decision, and makes sure that every other peer learns it (rule A9).
func (px *Paxos) announce(seq int, value any) {
	px.mu.Lock()
	defer px.mu.Unlock()
	px.learn(seq, value)
	for peer := range px.peers {
		if peer != px.me {
			go px.tellOrQueue(peer, seq)
		}
	}
}

// tellOrQueue sends a decision once. If that fails, the decision joins the peer's backlog. One goroutine works through
// the backlog, so a dead peer gets few calls however many decisions it has missed.
func (px *Paxos) tellOrQueue(peer, seq int) {
	if px.tell(peer, seq) {
		return
	}
	px.mu.Lock()
	defer px.mu.Unlock()
	px.backlog[peer] = append(px.backlog[peer], seq)
	if len(px.backlog[peer]) == 1 {
		go px.sendBacklog(peer, seq)
	}
}

// sendBacklog sends a peer's backlog until it is empty. seq is its first entry.
func (px *Paxos) sendBacklog(peer, seq int) {
	var retry backoff
	retry.pause()
	for more := true; more; {
		if px.tell(peer, seq) {
			seq, more = px.advanceBacklog(peer)
			retry = backoff{}
		} else {
			retry.pause()
		}
	}
}

// advanceBacklog removes the first entry of a peer's backlog, and returns the next one if there is one.
func (px *Paxos) advanceBacklog(peer int) (seq int, ok bool) {
	px.mu.Lock()
	defer px.mu.Unlock()
	if px.backlog[peer] = px.backlog[peer][1:]; len(px.backlog[peer]) == 0 {
		return 0, false
	}
	return px.backlog[peer][0], true
}

// tell sends a decision to a peer. It returns false if the peer may still need it.
func (px *Paxos) tell(peer, seq int) bool {
	fate, value := px.Status(seq)
	if fate == Forgotten {
		return true
	}
	_, ok := px.call(peer, "Paxos.Decide", Args{Seq: seq, Value: value})
	return ok
}

// Gossip exchanges Max and the Done values with another peer. Idle peers send nothing by themselves (rule A7), so an
// application calls Gossip if they should notice missed instances and free memory without new agreements.
func (px *Paxos) Gossip(peer int) {
	if reply, ok := px.call(peer, "Paxos.Exchange", Args{Seq: px.Max()}); ok {
		px.mu.Lock()
		defer px.mu.Unlock()
		px.hearOf(reply.Max)
	}
}

// Exchange answers the Gossip of a peer whose Max is Seq.
func (px *Paxos) Exchange(args *Args, reply *Reply) error {
	px.mu.Lock()
	defer px.mu.Unlock()
	px.hearOf(args.Seq)
	reply.Max, reply.Done = px.max, px.exchangeDone(args.Done)
	return nil
}
