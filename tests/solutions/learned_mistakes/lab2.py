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


STOPS_AT_OWN_DONE = Edit(
    PAXOS,
    "await self._call(peer, Decided(seq, value, self._done), needed=lambda: seq >= self.min())",
    "tries, me = iter([True]), self.peers.index(self.host.name)\n"
    "await self._call(peer, Decided(seq, value, self._done), lambda: next(tries, seq > self._done[me]))",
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
        "an acceptor votes in a forgotten instance, and only announcements are answered with Done values",
        "Rule A12: a proposer that has not forgotten the instance gets a second value decided.",
        (
            before(
                PAXOS,
                "return None if instance is None or self._restarted else instance.acceptor",
                "instance = instance or Instance()",
            ),
            Edit(
                PAXOS,
                "self._merge_done(reply.done)",
                "if isinstance(reply, Learned):\n    self._merge_done(reply.done)",
            ),
        ),
        ("test_no_vote_in_a_forgotten_instance",),
    ),
    mistake(
        "a proposer stops announcing at its own Done value",
        "Rule A9: a peer that was cut off never learns the decision.",
        (STOPS_AT_OWN_DONE,),
        ("test_not_forgotten_too_early",),
    ),
    mistake(
        "a peer votes again after its second restart",
        "Rule B6: a second value is decided.",
        (Edit(PAXOS, "self._restarted = host.lives > 0", "self._restarted = host.lives % 2 == 1"),),
        ("test_peer_that_lost_its_memory", "test_promise_of_a_former_life", "test_number_of_a_former_life"),
    ),
    mistake(
        "a proposer looks for a majority only after a reply of another peer",
        "Rule A8: the only peer of a group never decides.",
        (
            Edit(
                PAXOS,
                "if len(votes) > len(self.peers) // 2:",
                "if len(votes) > max(1, len(self.peers) // 2):",
            ),
        ),
        ("test_own_vote",),
    ),
    mistake(
        "all no-ops are equal",
        "Rule B4: a replica takes the no-op of another for its own, and so pauses at each one that it has missed.",
        (
            Edit(
                RSM,
                "entry = Entry(self.host.name, self.host.lives, self._submitted, op)",
                'entry = Entry(self.host.name, self.host.lives, self._submitted, op) if op else Entry("", 0, 0, None)',
            ),
        ),
        ("test_lagging_replica_catches_up",),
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
        "an idle replica needs another replica to ask",
        "Rule B10: the only server of a service crashes.",
        (Edit(RSM, "if self.paxos.others:", "if True:"),),
        ("kvpaxos::test_lone_server",),
    ),
]

MISTAKES = {"lab2-textbook": TEXTBOOK, "lab2_leader_of_batches": LEADER_OF_BATCHES}
