"""Mistakes from which the tests of lab 2 have learned."""

from functools import partial

from labs.testing import Edit, Mistake

PAXOS = "paxos/paxos.py"
RSM = "paxosrsm/rsm.py"
SERVER = "kvpaxos/server.py"
mistake = partial(Mistake, "")


def before(file, line, new):
    """Return an edit that inserts code before a line."""
    return Edit(file, line, f"{new}\n{line}")


def timeout_counts(request, reply):
    """Return the edits with which the textbook's proposer takes a timeout of this request for a yes."""
    timed_out = f"isinstance(request, {request}) and self.host.now() - began > 0.9 * TIMEOUT"
    return (
        before(PAXOS, "try:", "began = self.host.now()"),
        before(PAXOS, "await self.host.sleep(PAUSE)", f"if {timed_out}:\n    return {reply}"),
    )


def one_queue_for_all_ballots(request):
    """Return the edits with which the leader of batches empties and reuses its queue for replies to this request."""
    return (
        before(PAXOS, "self.peers = list(peers)", "self._queues = {}"),
        before(
            PAXOS,
            "replies.put_nowait(self._vote(request))",
            f"if isinstance(request, {request}):\n    replies = self._queues.setdefault(request.seq, replies)\n"
            "while not replies.empty():\n    replies.get_nowait()",
        ),
        Edit(PAXOS, "replies.put_nowait(None)", "if not self._is_open(seq):\n    replies.put_nowait(None)"),
        before(PAXOS, "del self._proposals[seq]", "self._queues.pop(seq, None)"),
    )


TEXTBOOK = [
    mistake(
        "Status raises Max",
        "Rule A11: Max counts an instance in which nobody has proposed.",
        (Edit(PAXOS, "instance = self._instances.get(seq)", "instance = self._instance(seq)"),),
        ("test_max",),
    ),
    mistake(
        "a Prepare that times out counts as a promise",
        "Rule A8: the proposer misses a decided value, and gets a second one decided.",
        timeout_counts("Prepare", 'Promise(NO_BALLOT, b"", self._done)'),
        ("test_silence_is_no_vote",),
    ),
    mistake(
        "an Accept that times out counts as a vote",
        "Rule A8: the proposer reports a decision that no other peer has accepted.",
        timeout_counts("Accept", "Accepted(self._done)"),
        ("test_silence_is_no_vote",),
    ),
    mistake(
        "Status returns the accepted value of a decided instance",
        "Rule A2: a late Accept changes the decision at a peer that has got only the announcement.",
        (
            before(PAXOS, "instance.decision = value", "instance.acceptor.value = value"),
            Edit(PAXOS, "return Fate.DECIDED, instance.decision", "return Fate.DECIDED, instance.acceptor.value"),
        ),
        ("test_late_accepts",),
    ),
    mistake(
        "a second Start runs a second proposer with the same ballot",
        "Rule A1: one ballot gets two values, and both can be decided.",
        (
            Edit(PAXOS, "instance.proposing = True", ""),
            before(PAXOS, "longest_pause = PAUSE", "ballot, count = NO_BALLOT, len(self.peers)"),
            Edit(
                PAXOS,
                "if await self._try_ballot(seq, self._next_ballot(), value):",
                "ballot = (max(ballot, self._highest_ballot) // count + 1) * count + self.peers.index(self.host.name)\n"
                "if await self._try_ballot(seq, ballot, value):",
            ),
        ),
        ("test_proposers_die",),
    ),
    mistake(
        "a reply counts only for the Done value of its sender",
        "Rule A14: Min never grows at a peer that hears of another only through a third.",
        (
            Edit(
                PAXOS,
                "self._merge_done(reply.done)",
                "self._merge_done(tuple(seq if name == peer else -1 for name, seq in zip(self.peers, reply.done)))",
            ),
        ),
        ("test_done_goes_both_ways",),
    ),
    mistake(
        "a late Get lowers its client's number",
        "Rule B8: a late copy of the client's next Append is executed again.",
        (before(SERVER, 'return self.values.get(op.key, "")  # rule B12', "self.newest[op.client] = op.number"),),
        ("test_two_servers_propose_one_operation",),
    ),
    mistake(
        "only decided instances are freed",
        "Rule A6: a peer keeps an accepted value forever if it forgets the instance before it learns the decision.",
        (
            Edit(
                PAXOS,
                "self._instances = {seq: instance for seq, instance in self._instances.items() if seq >= self.min()}",
                "for seq, instance in list(self._instances.items()):\n"
                "    if seq < self.min() and instance.decision is not None:\n        del self._instances[seq]",
            ),
        ),
        ("test_forgetting_with_gaps",),
    ),
    mistake(
        "a late announcement is stored",
        "Rule A12: the value of a forgotten instance is in memory again.",
        (
            before(
                PAXOS,
                "if instance is not None and instance.decision is None:",
                "instance = self._instances.setdefault(seq, Instance())",
            ),
        ),
        ("test_late_messages_are_forgotten",),
    ),
]

LEADER_OF_BATCHES = [
    mistake(
        "Done raises Max",
        "Rule A11: Max counts an instance in which nobody has proposed.",
        (before(PAXOS, "dones[self.me] = seq", "self._max = max(self._max, seq)"),),
        ("test_max",),
    ),
    mistake(
        "an announcement does not raise Max",
        "Rule A11: Max is lower than an instance that the peer reports as decided.",
        (Edit(PAXOS, "self._max = max(self._max, seq)\nself._decided[seq] = value", "self._decided[seq] = value"),),
        ("test_max",),
    ),
    mistake(
        "a late promise counts for the next ballot",
        "Rule A8: a ballot goes on without a majority of promises, and decides a second value.",
        one_queue_for_all_ballots("Prepare"),
        ("test_late_promise",),
    ),
    mistake(
        "a late vote counts for the next ballot",
        "Rule A8: the proposer reports a value that only a minority has accepted.",
        one_queue_for_all_ballots("Accept"),
        ("test_late_vote",),
    ),
    mistake(
        "a proposer gives up after a refusal",
        "Rule A5: if its rival has died, the instance is never decided.",
        (Edit(PAXOS, "await self.host.sleep(self.host.random.uniform(0, longest))", "break"),),
        ("test_proposers_die",),
    ),
    mistake(
        "calls between peers have no timeout",
        "Rule A13: a proposer waits forever for replies that were lost silently.",
        (Edit(PAXOS, "CALL_TIMEOUT: Final = 1.0", 'CALL_TIMEOUT: Final = float("inf")'),),
        ("test_peer_that_hears_no_answer",),
    ),
    mistake(
        "a late Prepare lowers its sender's Done value",
        "Rule A12: Min falls.",
        (
            before(
                PAXOS,
                "seq, ballot = request.chosen",
                "sender = request.ballot % len(self.peers)\nself.dones[sender] = request.dones[sender]\n"
                "self._min = min(self.dones) + 1",
            ),
        ),
        ("test_done_never_goes_back",),
    ),
    mistake(
        "the instance with the number Min is freed",
        "Rule A12: a decision is lost although a peer still needs it.",
        (
            Edit(
                PAXOS,
                "for seq in [seq for seq in instances if seq < lowest]:",
                "for seq in [seq for seq in instances if seq <= lowest]:",
            ),
        ),
        ("test_not_forgotten_too_early",),
    ),
    mistake(
        "a restarted peer accepts nothing, but promises",
        "Rule B6: its promise lacks the value that it had accepted, so a second value is decided.",
        (Edit(PAXOS, "if self.host.lives:", "if self.host.lives and isinstance(request, Accept):"),),
        ("test_promise_of_a_former_life",),
    ),
    mistake(
        "a restarted replica skips forgotten instances",
        "Rule B6: its list lacks the first operations.",
        (
            Edit(
                RSM,
                "if self.host.lives:\n    return\nbefore = self.next",
                "before = self.next = max(self.next, self.paxos.min())",
            ),
            Edit(RSM, "self.paxos.done(EVERYTHING)  # the others need not keep anything for this replica", ""),
            Edit(RSM, "if batch.origin == self.me:", "if batch.origin == self.me and self._futures:"),
        ),
        ("test_lost_memory",),
    ),
    mistake(
        "an older Put is executed again",
        "Rule B8: a late copy of a Put replaces the newer value of its client.",
        (
            before(
                SERVER,
                "if op.number > self.newest.get(op.client, 0):",
                'if op.kind == "put" and op.number < self.newest.get(op.client, 0):\n'
                "    self.values[op.key] = op.value",
            ),
        ),
        ("test_two_servers_propose_one_operation",),
    ),
    mistake(
        "the pause after a failed call keeps doubling",
        "Rules A15 and B9: a server continues long after its partition has ended.",
        (Edit(PAXOS, "return min(2 * pause, LONG_PAUSE)", "return 2 * pause"),),
        ("kvpaxos::test_heal_is_noticed",),
    ),
    mistake(
        "an idle replica asks without a pause",
        "Rule B4: idle replicas keep the network and each other busy.",
        (Edit(RSM, "IDLE_PAUSE: Final = 0.05", "IDLE_PAUSE: Final = 0.0"),),
        ("test_rest",),
    ),
    mistake(
        "the leader proposes after Max",
        "Rule B2: nobody finishes an instance in which all living replicas have refused the Accept.",
        (
            Edit(
                RSM,
                "self.paxos.start(seq, encode(Entry(self.me, list(self._to_propose.values()))))",
                "self.paxos.start(self.paxos.max() + 1, encode(Entry(self.me, list(self._to_propose.values()))))",
            ),
        ),
        ("test_holes_are_filled",),
    ),
]

MISTAKES = {"lab2-textbook": TEXTBOOK, "lab2_leader_of_batches": LEADER_OF_BATCHES}
