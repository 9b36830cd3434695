package paxos

// Prepare asks this peer to promise Ballot in the instance Seq, and to report what it has accepted there.
func (px *Paxos) Prepare(args *Args, reply *Reply) error {
	px.mu.Lock()
	defer px.mu.Unlock()
	if inst := px.vote(args, reply); inst != nil {
		reply.Accepted, reply.Value = inst.accepted, inst.value
	}
	return nil
}

// Accept asks this peer to accept Value under Ballot in the instance Seq.
func (px *Paxos) Accept(args *Args, reply *Reply) error {
	px.mu.Lock()
	defer px.mu.Unlock()
	px.hearOf(args.Seq)
	if inst := px.vote(args, reply); inst != nil {
		inst.accepted, inst.value = args.Ballot, args.Value
	}
	return nil
}

// vote promises the ballot and returns the instance, or refuses and returns nil. The caller holds mu.
func (px *Paxos) vote(args *Args, reply *Reply) *instance {
	reply.Done = px.exchangeDone(args.Done)
	inst := px.open(args.Seq)
	switch {
	case inst == nil:
		return nil // the Done values in the reply make the proposer forget the instance, too
	case inst.decided:
		reply.Decided, reply.Value = true, inst.value
		return nil
	case px.restarted || args.Ballot < inst.promised: // an equal ballot is granted again: its reply may have been lost
		reply.Promised = inst.promised
		return nil
	}
	inst.promised = args.Ballot
	reply.Granted, reply.Promised = true, inst.promised
	return inst
}
