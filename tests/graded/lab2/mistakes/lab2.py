"""Mistakes in lab 2, and the graded tests that have to notice them."""

from labs.testing import Edit, Mistake

CORE = "paxos/core.py"
PAXOS = "paxos/paxos.py"
PEER = "paxos/server.py"
RSM = "paxosrsm/rsm.py"
CLIENTS = "paxosrsm/clients.py"
STORE = "kvpaxos/machine.py"
SERVER = "kvpaxos/server.py"
CLERK = "kvpaxos/clerk.py"

ACCEPTORS = [
    Mistake(
        "PX4",
        "an acceptor accepts without looking at what it promised",
        "An old proposer replaces a value that was already decided.",
        (
            Edit(
                CORE,
                "refusal = self._refuse(ballot)",
                "refusal = self._refuse(max(self.promised, ballot))",
            ),
        ),
        ("test_many_instances", "test_accepting_is_promising", "test_proposer_sleeps"),
    ),
    Mistake(
        "PX5",
        "accepting does not raise the promise",
        "An acceptor that missed a Prepare lets an older value replace the one that was decided.",
        (
            Edit(
                CORE,
                "refusal = self._refuse(ballot)",
                """
                before = self.promised
                refusal = self._refuse(ballot)
                self.promised = before
                """,
            ),
        ),
        ("test_accepting_is_promising",),
    ),
    Mistake(
        "PX6",
        "a promise to another is not remembered",
        "The acceptor does not keep the promise.",
        (
            Edit(
                CORE,
                "return self._refuse(ballot) or Promise(self._report(first, {*wanted}), self.done)",
                """
                before = self.promised
                reply = self._refuse(ballot) or Promise(self._report(first, {*wanted}), self.done)
                if owner(ballot) != self.me:
                    self.promised = before
                return reply
                """,
            ),
        ),
        ("test_rivals", "test_many_instances_evil"),
    ),
    Mistake(
        "PX12",
        "a promise wipes what was accepted",
        "The next proposer learns what was accepted, but the one after that does not.",
        (
            Edit(
                CORE,
                "return self._refuse(ballot) or Promise(self._report(first, {*wanted}), self.done)",
                """
                reply = self._refuse(ballot) or Promise(self._report(first, {*wanted}), self.done)
                if isinstance(reply, Promise):
                    self.accepted.clear()
                return reply
                """,
            ),
        ),
        ("test_proposers_die", "test_many_instances_evil"),
    ),
    Mistake(
        "PX13",
        "a promise does not tell of decided instances",
        "A proposer that missed the decision asks for promises, and gets another value decided.",
        (
            Edit(
                CORE,
                "for seq in sorted(seq for seq in (*self.accepted, *self.decided) if seq >= first):",
                "for seq in sorted(seq for seq in self.accepted if seq >= first):",
            ),
        ),
        ("test_minority_proposal_ignored", "test_one_peer_switches"),
    ),
    Mistake(
        "PX14",
        "an acceptor takes what it accepts for decided",
        "It may be the only acceptor that has accepted the value.",
        (Edit(CORE, "self.accepted[seq] = (ballot, value)", "self.learn(seq, value)"),),
        ("test_highest_accepted_value_wins", "test_many_instances"),
    ),
]

PROPOSERS = [
    Mistake(
        "PX1",
        "one promise less is enough",
        "The proposer may miss a value that a majority has accepted.",
        (
            Edit(
                CORE,
                "return len(self.promises) >= self.quorum and self.promised == self.ballot",
                "return len(self.promises) >= self.quorum - 1 and self.promised == self.ballot",
            ),
        ),
        ("test_minority_of_promises",),
    ),
    Mistake(
        "PX2",
        "one vote less is enough",
        "Two halves of the peers can decide different values.",
        (Edit(CORE, "if len(self.votes[seq]) >= self.quorum:", "if len(self.votes[seq]) >= self.quorum - 1:"),),
        ("test_late_vote", "test_silence_is_no_vote", "test_rivals"),
    ),
    Mistake(
        "PX1",
        "half of the peers are a majority",
        "The two halves can decide different values.",
        (Edit(CORE, "self.quorum = size // 2 + 1", "self.quorum = size // 2"),),
        (
            "test_no_decision_if_partitioned",
            "test_dead_minority",
            "test_minority_waits",
            "test_no_progress_in_minority",
        ),
    ),
    Mistake(
        "PX1",
        "two of four peers are a majority",
        "If the number of peers is even, the two halves can decide different values.",
        (Edit(CORE, "self.quorum = size // 2 + 1", "self.quorum = (size + 1) // 2"),),
        ("test_dead_minority", "test_two_halves_wait", "test_two_halves_answer_nothing"),
    ),
    Mistake(
        "PX7",
        "a proposer proposes its own value, whatever was accepted before",
        "A decided value is replaced by another one.",
        (
            Edit(
                CORE,
                "value = self.values[seq] = self.found[seq][1] if seq in self.found else self.wanted[seq]",
                "value = self.values[seq] = self.wanted[seq] if seq in self.wanted else self.found[seq][1]",
            ),
        ),
        ("test_highest_accepted_value_wins", "test_many_requests_changing_partitions"),
    ),
    Mistake(
        "PX8",
        "a proposer adopts the first accepted value that it hears of",
        "Only the value with the highest number can have been decided.",
        (
            Edit(
                CORE,
                'self.found[seq] = max(self.found.get(seq, (NO_BALLOT, b"")), (theirs, value))',
                "self.found.setdefault(seq, (theirs, value))",
            ),
        ),
        ("test_highest_accepted_value_wins",),
    ),
    Mistake(
        "",
        "a proposer adopts the last accepted value that it hears of",
        "Only the value with the highest number can have been decided.",
        (
            Edit(
                CORE,
                'self.found[seq] = max(self.found.get(seq, (NO_BALLOT, b"")), (theirs, value))',
                "self.found[seq] = (theirs, value)",
            ),
        ),
        ("test_highest_accepted_value_wins",),
    ),
    Mistake(
        "PX11",
        "two proposers use the same number",
        "An acceptor that has promised the number to one proposer accepts a value from the other.",
        (Edit(CORE, "return turn << 24 | lives << 8 | peer", "return turn << 24 | lives << 8"),),
        ("test_many_proposers_different_values", "test_many_instances"),
    ),
    Mistake(
        "PX15",
        "a refusal counts as a vote",
        "A value counts as decided, although no majority has accepted it.",
        (
            Edit(
                PAXOS,
                """
                if isinstance(reply, Accepted):
                    self.core.owe(peer, reply.missing)
                """,
                """
                self.core.vote_from(peer, accept.ballot, accept.seq)
                if isinstance(reply, Accepted):
                    self.core.owe(peer, reply.missing)
                """,
            ),
        ),
        ("test_many_instances", "test_many_instances_evil"),
    ),
    Mistake(
        "PX17",
        "a proposer takes its own value for decided where it proposed another's",
        "Only this peer believes that its own value was decided.",
        (
            Edit(
                CORE,
                "self.learn(seq, self.values[seq], ballot)",
                "self.learn(seq, self.wanted.get(seq, self.values[seq]), ballot)",
            ),
        ),
        ("test_highest_accepted_value_wins",),
    ),
    Mistake(
        "",
        "a proposer that was overtaken goes on under its old number",
        "All acceptors refuse its proposals, and it never tries a higher number.",
        (
            Edit(
                CORE,
                "return len(self.promises) >= self.quorum and self.promised == self.ballot",
                "return len(self.promises) >= self.quorum",
            ),
        ),
        ("test_one_peer_switches", "test_minority_waits"),
    ),
    Mistake(
        "PX21",
        "an empty value is taken for none",
        "An empty value that was decided is replaced by another one.",
        (
            Edit(
                CORE,
                "value = self.values[seq] = self.found[seq][1] if seq in self.found else self.wanted[seq]",
                """
                accepted = self.found[seq][1] if seq in self.found else None
                value = self.values[seq] = accepted or self.wanted.get(seq, b"")
                """,
            ),
        ),
        ("test_highest_accepted_value_wins",),
    ),
    Mistake(
        "PX27",
        "a proposer tries once",
        "If a message is refused or lost, the value is never decided.",
        (
            Edit(PAXOS, "while self.core.needs_campaign:", "for _ in range(1):"),
            Edit(
                PAXOS,
                "if self.core.needs_campaign:\n    self._wake.set()",
                "if self.core.needs_campaign and not self.core.ballot:\n    self._wake.set()",
            ),
        ),
        ("test_decision_in_majority_partition",),
    ),
    Mistake(
        "PX31",
        "a proposer tries again without a pause",
        "A proposer that is cut off keeps the processor busy.",
        (
            Edit(
                PAXOS,
                """
                await self._campaign()
                if self.core.needs_campaign:
                    await self.host.sleep(2 * pause * self.host.random.random())
                """,
                """
                await self._campaign()
                if self.core.needs_campaign:
                    await self.host.sleep(0.0)
                """,
            ),
        ),
        ("test_calls_while_cut_off",),
    ),
    Mistake(
        "PX33",
        "Start proposes also where a decision is known",
        "Peers send messages about instances that are already decided.",
        (
            Edit(
                CORE,
                "if not self.is_open(seq) or seq in self.wanted:",
                "if seq < self.minimum or seq in self.wanted:",
            ),
        ),
        ("test_nothing_to_agree_on",),
    ),
    Mistake(
        "PX3",
        "a peer that does not answer does not count",
        "A minority that is cut off from the others considers itself a majority.",
        (
            Edit(
                CORE,
                "self.values, self.votes, self.prompt, self.spared = {}, {}, set(), {}",
                """
                self.values, self.votes, self.prompt, self.spared = {}, {}, set(), {}
                self.quorum = self.size // 2 + 1
                """,
            ),
            Edit(
                PAXOS,
                """
                reply = await self._ask(peer, prepare)
            except CallFailed:
                pass
                """,
                """
                reply = await self._ask(peer, prepare)
            except CallFailed:
                self.core.quorum = max(1, self.core.quorum - 1)
                if self.core.leads:
                    self._lead()
                """,
            ),
        ),
        ("test_no_decision_if_partitioned", "test_minority_waits"),
    ),
    Mistake(
        "PX16",
        "a proposer takes for decided what it has accepted itself",
        "The other peers may never accept the value.",
        (Edit(CORE, "if len(self.votes[seq]) >= self.quorum:", "if self.votes[seq]:"),),
        ("test_many_instances", "test_many_instances_evil"),
    ),
    Mistake(
        "PX18",
        "a proposer asks again under the highest number that it has seen",
        "The number belongs to another proposer, which uses it for another value.",
        (
            Edit(
                PAXOS,
                "reply = await self._ask(peer, Accept(accept.ballot, accept.seq, accept.value, news, self.core.done))",
                "ballot = self.core.promised\n"
                "reply = await self._ask(peer, Accept(ballot, accept.seq, accept.value, news, self.core.done))",
            ),
        ),
        ("test_many_instances", "test_many_instances_evil"),
    ),
    Mistake(
        "PX19",
        "where no reply came, that of another peer counts again",
        "A value counts as decided, although no majority has accepted it.",
        (
            Edit(
                PAXOS,
                'self._heard_of_another = float("-inf")',
                """
                self._heard_of_another = float("-inf")
                self._last_was_vote = False
                """,
            ),
            Edit(
                PAXOS,
                """
                if isinstance(reply, Accepted):
                    self.core.owe(peer, reply.missing)
                """,
                """
                self._last_was_vote = isinstance(reply, Accepted)
                if isinstance(reply, Accepted):
                    self.core.owe(peer, reply.missing)
                """,
            ),
            Edit(
                PAXOS,
                "reply = None",
                """
                reply = None
                if self._last_was_vote:
                    self.core.vote_from(peer, accept.ballot, accept.seq)
                """,
            ),
        ),
        ("test_one_peer_switches", "test_many_instances_unreliable"),
    ),
    Mistake(
        "PX20",
        "Start writes its value where an acceptor has what it accepted",
        "Others believe that the value was accepted under a number with which nobody has proposed it.",
        (
            Edit(
                CORE,
                "self.wanted[seq] = value",
                """
                self.wanted[seq] = value
                self.accepted[seq] = (self.promised, value)
                """,
            ),
        ),
        ("test_many_instances_evil", "test_late_accepts"),
    ),
    Mistake(
        "PX28",
        "Start waits for the decision",
        "The caller has to wait for each instance, and waits forever if there is no majority.",
        (
            Edit(PEER, "def start(request: Start) -> Done:", "async def start(request: Start) -> Done:"),
            Edit(
                PEER,
                "paxos.start(request.seq, request.value.encode())",
                """
                paxos.start(request.seq, request.value.encode())
                while paxos.status(request.seq)[0] is Fate.PENDING:
                    await host.sleep(0.01)
                """,
            ),
        ),
        ("test_no_decision_if_partitioned",),
    ),
    Mistake(
        "PX29",
        "one instance at a time",
        "Each instance has to wait for the previous one.",
        (
            Edit(
                CORE,
                "if seq in self.values or not self.is_open(seq) or not self.covers(seq):",
                "if self.values or not self.is_open(seq) or not self.covers(seq):",
            ),
            Edit(
                PAXOS,
                "self.core.fresh.clear()",
                """
                self.core.fresh.clear()
                if self.core.leads:
                    for accept in self.core.due():
                        self._propose(accept)
                """,
            ),
        ),
        ("test_many_agreements_at_once",),
    ),
    Mistake(
        "PX30",
        "a peer calls itself over the network",
        "A peer that nobody can call cannot vote for its own proposals, either.",
        (
            Edit(
                PAXOS,
                "self._others = [peer for peer in range(len(self.peers)) if peer != self.core.me]",
                "self._others = list(range(len(self.peers)))",
            ),
            Edit(CORE, "if isinstance(own, Promise):", "if not isinstance(own, Promise):"),
            Edit(
                CORE,
                """
                if isinstance(self.accept(self.ballot, seq, value), Accepted):
                    self.vote_from(self.me, self.ballot, seq)
                """,
                "",
            ),
            Edit(
                CORE,
                "others = {*range(self.size)} - {self.me}",
                "others = {*range(self.size)}",
            ),
        ),
        ("test_own_vote",),
    ),
    Mistake(
        "PX34",
        "each look at a pending instance begins a new round",
        "The more often the application calls Status, the more messages are sent.",
        (
            Edit(
                PAXOS,
                "value = self.core.decided.get(seq)",
                """
                value = self.core.decided.get(seq)
                if value is None:
                    self.host.spawn(self._campaign())
                """,
            ),
        ),
        ("test_rpc_count",),
    ),
    Mistake(
        "PX51",
        "a peer that does not know a decision asks the others at each look",
        "Status should return at once what the peer knows, without any messages.",
        (
            Edit(
                PAXOS,
                "value = self.core.decided.get(seq)",
                """
                value = self.core.decided.get(seq)
                if value is None:
                    for peer in self._others:
                        self.host.spawn(self.learn_from(self.peers[peer], seq))
                """,
            ),
        ),
        ("test_rpc_count",),
    ),
]

LEARNERS = [
    Mistake(
        "",
        "who hears of a decision takes what it accepted itself for its value",
        "It may have accepted another proposer's value.",
        (Edit(CORE, "if accepted_under == ballot:", "if accepted_under != NO_BALLOT:"),),
        ("test_decision_is_told_again",),
    ),
    Mistake(
        "PX23",
        "a decision is not told",
        "Only the proposer knows the decision.",
        (Edit(CORE, "if ballot != NO_BALLOT:", "if ballot == DECIDED:"),),
        ("test_single_proposer",),
    ),
    Mistake(
        "PX24",
        "a decision is told once",
        "If the message is lost, it is never repeated.",
        (
            Edit(
                CORE,
                "self.news[peer].update((seq, ballot) for seq, ballot in news if seq >= self.minimum)",
                "del news[:]",
            ),
        ),
        ("test_decision_is_told_again", "test_any_majority"),
    ),
    Mistake(
        "",
        "who was not asked to accept is not told the value",
        "It never learns what the others decided without it.",
        (Edit(CORE, "self.owed[peer][seq] = None", "pass"),),
        ("test_rpc_count",),
    ),
    Mistake(
        "PX44",
        "a late Accept opens a forgotten instance again",
        "The peer never forgets this instance again.",
        (
            Edit(
                CORE,
                "if self.is_open(seq):\n    self.accepted[seq] = (ballot, value)",
                "if seq not in self.decided:\n    self.accepted[seq] = (ballot, value)",
            ),
        ),
        ("test_late_messages_are_forgotten",),
    ),
    Mistake(
        "PX47",
        "Max() looks at what is not forgotten",
        "When instances are forgotten, Max() goes back, and a number is used twice.",
        (Edit(PAXOS, "return self.core.highest", "return max(self.core.decided, default=-1)"),),
        ("test_max",),
    ),
    Mistake(
        "PX48",
        "Max() counts only what one proposed or knows decided",
        "A replica proposes a value in an instance that others already use.",
        (
            Edit(
                CORE,
                """
                self.highest = max(self.highest, seq)
                spared = self.spared.get(seq, ())
                """,
                "spared = self.spared.get(seq, ())",
            ),
            Edit(
                CORE,
                """
                self.highest = max(self.highest, seq)
                refusal = self._refuse(ballot)
                """,
                "refusal = self._refuse(ballot)",
            ),
        ),
        ("test_max",),
    ),
    Mistake(
        "PX49",
        "Max() is 0 at first",
        "There is no instance yet, so Max() should be -1.",
        (Edit(CORE, "self.highest = -1", "self.highest = 0"),),
        ("test_max",),
    ),
    Mistake(
        "PX25",
        "a decision is told ten times",
        "Nine of the ten messages are unnecessary.",
        (
            Edit(
                PAXOS,
                "reply = await self._ask(peer, Decide(news, values, self.core.done))",
                """
                for _ in range(10):
                    reply = await self._ask(peer, Decide(news, values, self.core.done))
                """,
            ),
        ),
        ("test_rpc_count",),
    ),
    Mistake(
        "PX26",
        "decisions are told to one peer after the other",
        "If one peer does not answer, the others never learn the decision.",
        (
            Edit(
                PAXOS,
                "if self.core.news[peer] or self.core.owed[peer]:",
                """
                if (self.core.news[peer] or self.core.owed[peer]) and not any(
                    each.is_set() for each in self._has_news.values()
                ):
                """,
            ),
        ),
        ("test_hanging_minority", "test_single_proposer"),
    ),
]

FORGETTING = [
    Mistake(
        "PX35",
        "the latest Done() counts, and not the highest",
        "Instances that all peers are done with are kept.",
        (
            Edit(
                CORE,
                "self.merge_done([seq if peer == self.me else done for peer, done in enumerate(self.done)])",
                """
                self.done[self.me] = seq - 1
                self.merge_done([seq if peer == self.me else done for peer, done in enumerate(self.done)])
                """,
            ),
        ),
        ("test_done_never_goes_back",),
    ),
    Mistake(
        "PX36",
        "a peer forgets what it is done with itself",
        "Other peers still need these instances.",
        (
            Edit(
                CORE,
                "old, self.minimum = self.minimum, min(self.done) + 1",
                "old, self.minimum = self.minimum, self.done[self.me] + 1",
            ),
        ),
        ("test_forgetting", "test_not_forgotten_too_early"),
    ),
    Mistake(
        "",
        "an unknown instance below Max counts as forgotten",
        "The application skips an instance that is still to be decided.",
        (
            Edit(
                "paxos/paxos.py",
                "if seq < self.core.minimum:\n    return Fate.FORGOTTEN, None",
                """
                if seq < self.core.minimum or (seq < self.core.highest and seq not in self.core.decided):
                    return Fate.FORGOTTEN, None
                """,
            ),
        ),
        ("test_not_forgotten_too_early",),
    ),
    Mistake(
        "PX37",
        "a peer forgets what anybody is done with",
        "Other peers still need these instances.",
        (
            Edit(
                CORE,
                "old, self.minimum = self.minimum, min(self.done) + 1",
                "old, self.minimum = self.minimum, max(self.done) + 1",
            ),
        ),
        ("test_forgetting", "test_not_forgotten_too_early"),
    ),
    Mistake(
        "PX38",
        "Min() is the last forgotten instance",
        "Min() should be the first instance that is not forgotten.",
        (
            Edit(
                CORE,
                "old, self.minimum = self.minimum, min(self.done) + 1",
                "old, self.minimum = self.minimum, min(self.done)",
            ),
        ),
        ("test_forgetting",),
    ),
    Mistake(
        "PX39",
        "acceptors do not listen to what proposers are done with",
        "Only peers that propose can forget instances.",
        (
            Edit(
                PAXOS,
                "self.core.merge_done(request.done)",
                """
                if isinstance(request, Learn):
                    self.core.merge_done(request.done)
                """,
            ),
        ),
        ("test_done_goes_both_ways",),
    ),
    Mistake(
        "PX40",
        "nothing is freed",
        "Memory grows with each instance.",
        (
            Edit(
                CORE,
                "for table in (*self._undecided_tables(), self.decided, *self.news, *self.owed):",
                "for table in self.news:",
            ),
        ),
        ("test_frees_forgotten_memory", "test_frees_log_memory"),
    ),
    Mistake(
        "",
        "freeing stops at an instance that was never used",
        "The decided values after a gap are kept forever.",
        (
            Edit(
                CORE,
                "for table in (*self._undecided_tables(), self.decided, *self.news, *self.owed):",
                """
                while old < self.minimum and self.decided.pop(old, None) is not None:
                    old += 1
                for table in (*self._undecided_tables(), *self.news, *self.owed):
                """,
            ),
        ),
        ("test_forgetting_with_gaps",),
    ),
    Mistake(
        "PX43",
        "values are freed before all are done with them",
        "A peer that is behind can no longer learn them.",
        (
            Edit(
                CORE,
                "self.merge_done([seq if peer == self.me else done for peer, done in enumerate(self.done)])",
                """
                self.merge_done([seq if peer == self.me else done for peer, done in enumerate(self.done)])
                for old in [old for old in self.decided if old <= seq]:
                    del self.decided[old]
                """,
            ),
        ),
        ("test_not_forgotten_too_early",),
    ),
    Mistake(
        "PX45",
        "Start below Min() is not ignored",
        "The peer tries forever to get a forgotten instance decided.",
        (
            Edit(
                CORE,
                "if not self.is_open(seq) or seq in self.wanted:",
                "if seq in self.decided or seq in self.wanted:",
            ),
        ),
        ("test_nothing_to_agree_on",),
    ),
    Mistake(
        "PX46",
        "a forgotten instance is called pending",
        "The application waits for it forever.",
        (Edit(PAXOS, "return Fate.FORGOTTEN, None", "return Fate.PENDING, None"),),
        ("test_frees_forgotten_memory",),
    ),
    Mistake(
        "PX52",
        "a proposal for a forgotten instance goes on",
        "Its proposer tries forever to get it decided.",
        (
            Edit(
                CORE,
                "for table in (*self._undecided_tables(), self.decided, *self.news, *self.owed):",
                "for table in (self.accepted, self.values, self.votes, self.decided, *self.news, *self.owed):",
            ),
        ),
        ("test_forgotten_proposal_ends",),
    ),
    Mistake(
        "",
        "a peer that lost its memory votes",
        "It may vote for another value than before.",
        (
            Edit(
                CORE,
                "return Abstained(self.done) if self.lost_memory else None",
                "return None",
            ),
        ),
        ("test_peer_that_lost_its_memory", "test_lost_memory", "test_server_that_lost_its_memory"),
    ),
    Mistake(
        "PX41",
        "only decided instances are freed",
        "If a peer accepted a value, but missed the decision, it keeps the instance forever.",
        (
            Edit(
                CORE,
                "for table in (*self._undecided_tables(), self.decided, *self.news, *self.owed):",
                "for table in (self.decided, *self.news, *self.owed):",
            ),
        ),
        ("test_forgotten_proposal_ends",),
    ),
    Mistake(
        "PX42",
        "what an acceptor accepted is not freed",
        "Memory grows with each instance.",
        (
            Edit(
                CORE,
                "return self.accepted, self.wanted, self.found, self.values, self.votes, self.spared",
                "return self.wanted, self.found, self.values, self.votes, self.spared",
            ),
        ),
        ("test_frees_forgotten_memory",),
    ),
]

REPLICAS = [
    Mistake(
        "KV9",
        "a batch is known by what it holds",
        "Two replicas propose equal batches, and each believes that its own was decided.",
        (Edit(RSM, "self._me = self.paxos.core.me", "self._me = 0"),),
        ("test_equal_operations",),
    ),
    Mistake(
        "KV10",
        "a replica applies its own operations only",
        "The states of the replicas differ.",
        (
            Edit(
                RSM,
                """
                for op in self._decoder.decode(value)[1]:
                    self.machine.apply(op)
                """,
                "self._decoder.decode(value)",
            ),
        ),
        ("test_places", "test_servers_die"),
    ),
    Mistake(
        "KV11",
        "a replica skips an instance that is not decided yet",
        "It applies the later instances, but never the skipped one.",
        (
            Edit(
                RSM,
                "while (value := self.paxos.core.decided.get(self.applied)) is not None:",
                """
                while self.applied <= max(self.paxos.core.decided, default=-1):
                    value = self.paxos.core.decided.get(self.applied)
                    if value is None:
                        self.applied += 1
                        continue
                """,
            ),
        ),
        ("test_many_at_all_replicas", "test_evil"),
    ),
    Mistake(
        "KV12",
        "holes are not filled",
        "All replicas wait for an instance in which nobody proposes a value.",
        (Edit(RSM, "self._fill_holes()", "pass"),),
        ("test_holes_are_filled",),
    ),
    Mistake(
        "KV13",
        "a replica never asks for what it missed, and is told of it once",
        "It stays behind until a clerk calls it, and the others cannot forget anything until then.",
        (
            Edit(RSM, "if self._others:", "if False:"),
            Edit(PAXOS, "self.core.owe(peer, (seq for seq, _ in values))", "pass"),
            Edit(
                PAXOS,
                "values = self.core.take_owed(peer, MAX_NEWS) if with_values else []",
                "values = self.core.take_owed(peer, MAX_NEWS)",
            ),
            Edit(
                CORE,
                "self.news[peer].update((seq, ballot) for seq, ballot in news if seq >= self.minimum)",
                "del news[:]",
            ),
        ),
        ("test_lagging_replica_catches_up", "test_lagging_server_catches_up"),
    ),
    Mistake(
        "KV14",
        "Done() is never called",
        "The log grows for ever.",
        (Edit(RSM, "self.paxos.done(self.applied - 1)", "pass"),),
        ("test_memory", "test_frees_log_memory"),
    ),
    Mistake(
        "KV15",
        "Done() is called fifty instances late",
        "Fifty more instances than necessary are kept.",
        (Edit(RSM, "self.paxos.done(self.applied - 1)", "self.paxos.done(self.applied - 50)"),),
        ("test_memory", "test_frees_log_memory"),
    ),
    Mistake(
        "KV21",
        "pauses between two tries grow without a limit",
        "When the network works again, replicas notice it much too late.",
        (
            Edit(PAXOS, "LAST_PAUSE: Final = 0.1", "LAST_PAUSE: Final = 1000.0"),
            Edit(CLERK, "OPERATION_TIMEOUT: Final = 1.0", "OPERATION_TIMEOUT: Final = 1000.0"),
        ),
        ("test_heal_is_noticed", "test_calls_while_cut_off"),
    ),
    Mistake(
        "KV24",
        "an operation whose instance went to another is lost",
        "Its caller waits forever.",
        (Edit(RSM, "self._queue[:0] = flight.batch", "pass"),),
        ("test_many_at_all_replicas",),
    ),
    Mistake(
        "",
        "an operation whose instance went to another is answered",
        "It was never applied.",
        (
            Edit(
                RSM,
                "self._queue[:0] = flight.batch",
                """
                for op, result in flight.batch:
                    result.done() or result.set_result(self.machine.apply(op))
                """,
            ),
        ),
        ("test_many_at_all_replicas",),
    ),
    Mistake(
        "KV16",
        "Done() is called for what is not applied yet",
        "It is forgotten before it is applied, and replicas that still need it never get it.",
        (
            Edit(
                RSM,
                "self.paxos.done(self.applied - 1)\nself._propose()",
                "self.paxos.done(self.paxos.max())\nself._propose()",
            ),
        ),
        ("test_submits_during_catch_up", "test_many_at_all_replicas"),
    ),
    Mistake(
        "KV19",
        "a replica keeps a copy of the log",
        "Its memory grows with each operation, although Paxos forgets instances.",
        (
            Edit(
                RSM,
                "self._known_by_voters: dict[str, int] = {}",
                """
                self._known_by_voters: dict[str, int] = {}
                self._log: list[bytes] = []
                """,
            ),
            Edit(
                RSM,
                "flight = self._flying.pop(self.applied, None)",
                "flight = self._flying.pop(self.applied, None)\nself._log.append(value)",
            ),
        ),
        ("test_memory", "test_frees_log_memory"),
    ),
    Mistake(
        "KV25",
        "a replica does not apply what was decided where it wanted something else",
        "Its state lacks these operations.",
        (
            Edit(
                RSM,
                """
                for op in self._decoder.decode(value)[1]:
                    self.machine.apply(op)
                if flight is not None:
                    self._queue[:0] = flight.batch
                """,
                """
                if flight is not None:
                    self._queue[:0] = flight.batch
                else:
                    for op in self._decoder.decode(value)[1]:
                        self.machine.apply(op)
                """,
            ),
        ),
        ("test_many_at_all_replicas",),
    ),
]

SERVICE = [
    Mistake(
        "KV1",
        "a Get is answered from what the server has itself",
        "The server may be behind.",
        (
            Edit(
                SERVER,
                "return self.ops.execute(request)",
                """
                if request.op.kind == "get":
                    return self.store.apply(request.op)
                return self.ops.execute(request)
                """,
            ),
        ),
        ("test_no_progress_in_minority", "test_server_that_slept"),
    ),
    Mistake(
        "KV1",
        "the server that leads answers Gets by itself",
        "It may not know that another server leads now.",
        (
            Edit(
                SERVER,
                "return self.ops.execute(request)",
                """
                if request.op.kind == "get" and self.rsm.leader == self.host.name:
                    return self.store.apply(request.op)
                return self.ops.execute(request)
                """,
            ),
        ),
        ("test_server_that_was_cut_off", "test_server_that_slept"),
    ),
    Mistake(
        "KV8",
        "a write is answered before it is decided",
        "The write may never be decided.",
        (
            Edit(
                SERVER,
                "return self.ops.execute(request)",
                """
                if request.op.kind != "get" and self.rsm.leader in (None, self.host.name):
                    self.ops.submit(request.op)
                    return Done()
                return self.ops.execute(request)
                """,
            ),
        ),
        ("test_dead_majority",),
    ),
    Mistake(
        "KV4",
        "duplicates are looked for when a request comes, and not when it is executed",
        "Two servers propose the same request, and it is executed twice.",
        (
            Edit(
                STORE,
                """
                if op.seq <= abs(newest):
                    return TooLong(MAX_VALUE) if op.seq == -newest else Done()
                new = old + op.value if op.kind == "append" else op.value
                """,
                'new = old + op.value if op.kind == "append" else op.value',
            ),
        ),
        ("test_two_servers_propose_one_operation", "test_sequences_unreliable"),
    ),
    Mistake(
        "KV5",
        "only the newest client's duplicates are known",
        "A late retry is executed again.",
        (Edit(STORE, "self.newest[op.client] = op.seq", "self.newest = {op.client: op.seq}"),),
        ("test_late_retry_at_another_server",),
    ),
    Mistake(
        "KV6",
        "duplicates are known by their key",
        "Another client's operation is taken for a duplicate.",
        (
            Edit(
                STORE,
                "newest = self.newest.get(op.client, 0)",
                "newest = self.newest.get(op.key, 0)",
            ),
            Edit(STORE, "self.newest[op.client] = op.seq", "self.newest[op.key] = op.seq"),
        ),
        ("test_basic", "test_concurrent_appends_unreliable"),
    ),
    Mistake(
        "",
        "only the very last write of a client is known as a duplicate",
        "A copy that is delayed until the client's next write is done is executed again.",
        (
            Edit(
                STORE,
                "if op.seq <= abs(newest):",
                "if op.seq == abs(newest):",
            ),
        ),
        ("test_two_servers_propose_one_operation",),
    ),
    Mistake(
        "KV20",
        "all requests are remembered",
        "Memory grows with each operation.",
        (
            Edit(
                STORE,
                "self.newest[op.client] = op.seq",
                """
                self.newest[op.client] = op.seq
                self.newest[op.client << 64 | op.seq] = op.seq
                """,
            ),
        ),
        ("test_memory_grows_with_clients_only",),
    ),
    Mistake(
        "KV27",
        "a clerk stays with one server",
        "That server may be dead.",
        (Edit(CLERK, "self._asked = (self._asked + 1) % len(self.servers)", "pass"),),
        ("test_clerk_asks_others", "test_servers_die"),
    ),
    Mistake(
        "",
        "a retry is a new request",
        "The operation is executed twice.",
        (
            Edit(
                CLERK,
                "await self.host.sleep(PAUSE)",
                """
                op = Op(kind, self.client, next(self._numbers), key, value)
                await self.host.sleep(PAUSE)
                """,
            ),
        ),
        ("test_concurrent_appends_unreliable", "test_late_retry_at_another_server"),
    ),
    Mistake(
        "",
        "a clerk is known by its name",
        "After a restart it counts from 1 again, and its requests are taken for duplicates.",
        (
            Edit(
                CLERK,
                "self.client = host.random.getrandbits(62)",
                'self.client = int.from_bytes(host.name.encode()[-7:], "big")',
            ),
        ),
        ("test_equal_appends",),
    ),
    Mistake(
        "KV2",
        "a Get gets a place in the log, and the value of when it was asked",
        "Another client may have written in between.",
        (
            Edit(
                SERVER,
                "return self.ops.execute(request)",
                """
                if request.op.kind == "get" and self.rsm.leader in (None, self.host.name):
                    return self._early(self.store.apply(request.op), self.ops.submit(request.op))
                return self.ops.execute(request)
                """,
            ),
            Edit(
                SERVER,
                "def apply(self, op: Op) -> Value | Done | TooLong:",
                """
                async def _early(self, value: Any, result: Any) -> Any:
                    await result
                    return value

                def apply(self, op: Op) -> Value | Done | TooLong:
                """,
            ),
        ),
        ("test_server_that_was_cut_off", "test_server_that_slept"),
    ),
    Mistake(
        "KV18",
        "the replies that were given are kept",
        "Memory grows with each Get.",
        (
            Edit(
                STORE,
                "self.newest: dict[int, int] = {}",
                "self.newest: dict[int, int] = {}\nself.replies: dict[tuple[int, int], Value] = {}",
            ),
            Edit(STORE, "return Value(old)", "return self.replies.setdefault((op.client, op.seq), Value(old))"),
        ),
        ("test_memory_grows_with_clients_only",),
    ),
]

SITUATIONS = [
    Mistake(
        "",
        "a proposer that was refused takes its own next number",
        "Others use much higher numbers, and it never catches up.",
        (
            Edit(
                CORE,
                """
                self.change_ballot(make_ballot((max(self.promised, self.ballot) >> 24) + 1, self.lives, self.me))
                """,
                "self.change_ballot(make_ballot((self.ballot >> 24) + 1, self.lives, self.me))",
            ),
        ),
        ("test_peer_that_hears_no_answer",),
    ),
    Mistake(
        "",
        "an acceptor accepts only from whom it has promised",
        "An acceptor that missed the Prepare can no longer be part of a majority.",
        (
            Edit(
                CORE,
                "refusal = self._refuse(ballot)",
                "refusal = Rejected(self.promised, self.done) if ballot != self.promised else self._refuse(ballot)",
            ),
        ),
        ("test_any_majority",),
    ),
    Mistake(
        "",
        "a promise leaves out what does not fit into it",
        "The proposer believes that nothing was accepted in these instances.",
        (
            Edit(
                CORE,
                "if size >= MAX_REPORT or (ballot == DECIDED and seq not in wanted):",
                """
                if size >= MAX_REPORT:
                    break
                if (ballot == DECIDED and seq not in wanted):
                """,
            ),
        ),
        ("test_much_was_missed",),
    ),
    Mistake(
        "",
        "a vote for an earlier proposal counts",
        "That vote may have been for another value.",
        (
            Edit(
                CORE,
                "if not self.needs_vote(peer, ballot, seq):",
                "if seq not in self.votes:",
            ),
        ),
        ("test_late_vote",),
    ),
    Mistake(
        "",
        "a promise of an earlier number counts",
        "Such a promise does not prevent all proposals with lower numbers.",
        (
            Edit(
                CORE,
                "if ballot != self.ballot or len(self.promises) >= self.quorum:",
                "if len(self.promises) >= self.quorum:",
            ),
        ),
        ("test_late_promise",),
    ),
    Mistake(
        "",
        "a peer that restarted uses its numbers again",
        "Two values are proposed under the same number.",
        (
            Edit(
                CORE,
                """
                self.change_ballot(make_ballot((max(self.promised, self.ballot) >> 24) + 1, self.lives, self.me))
                """,
                "self.change_ballot(make_ballot((max(self.promised, self.ballot) >> 24) + 1, 0, self.me))",
            ),
        ),
        ("test_number_of_a_former_life",),
    ),
    Mistake(
        "",
        "a peer that lost its memory promises nothing, but accepts",
        "It may have promised a higher ballot before.",
        (Edit(CORE, "refusal = self._refuse(ballot)", "refusal = None if self.lost_memory else self._refuse(ballot)"),),
        ("test_promise_of_a_former_life",),
    ),
    Mistake(
        "",
        "a peer that lost its memory votes for itself",
        "It may have voted for another value before.",
        (
            Edit(
                CORE,
                "return Abstained(self.done) if self.lost_memory else None",
                "return Abstained(self.done) if self.lost_memory and owner(ballot) != self.me else None",
            ),
        ),
        ("test_peer_that_lost_its_memory",),
    ),
    Mistake(
        "",
        "a proposer that lost goes on proposing",
        "Messages are sent forever, although the instance is decided.",
        (
            Edit(
                CORE,
                """
                for table in self._undecided_tables():
                    table.pop(seq, None)
                if ballot != NO_BALLOT:
                """,
                """
                for table in (self.accepted, self.found, self.values, self.votes, self.spared):
                    table.pop(seq, None)
                if ballot != NO_BALLOT:
                """,
            ),
        ),
        ("test_nothing_to_agree_on", "test_rpc_count"),
    ),
    Mistake(
        "",
        "a peer is given up after twenty tries",
        "When the peer can be reached again, nobody tells it the decisions.",
        (
            Edit(
                PAXOS,
                """
                pause = NEWS_DELAY
                while True:
                    await self._has_news[peer].wait()
                """,
                """
                pause = NEWS_DELAY
                tries = 0
                while True:
                    await self._has_news[peer].wait()
                """,
            ),
            Edit(
                PAXOS,
                """
                else:
                    pause = min(2 * pause, LAST_PAUSE)
                """,
                """
                elif (tries := tries + 1) > 20:
                    return
                """,
            ),
        ),
        ("test_peer_that_hears_no_answer", "test_much_was_missed"),
    ),
    Mistake(
        "",
        "a proposer waits until no other proposes",
        "It waits forever if another proposer is always busy.",
        (
            Edit(
                PAXOS,
                "if self.host.now() - self._heard_of_another < recently:",
                "while self.host.now() - self._heard_of_another < recently:",
            ),
        ),
        ("test_beside_a_busy_proposer",),
    ),
    Mistake(
        "",
        "values that do not fit into one message are not told",
        "A peer that missed many values never learns them.",
        (
            Edit(
                CORE,
                """
                for seq, _ in taken:
                    del self.owed[peer][seq]
                """,
                "self.owed[peer].clear()",
            ),
        ),
        ("test_much_was_missed",),
    ),
    Mistake(
        "",
        "a state is put together from parts of different moments",
        "Others write while a restarted server fetches the state, so the parts do not fit together.",
        (
            Edit(
                RSM,
                "if self._lacks_state() and applied > self.applied and all(part.applied == applied for part in parts):",
                "if self._lacks_state() and applied > self.applied:",
            ),
            Edit(RSM, "if request.number == 0:", "if True:"),
        ),
        ("test_server_that_restarted_with_much_to_learn",),
    ),
    Mistake(
        "",
        "a state lacks the memory of requests",
        "A restarted server that fetched this state executes a retry again.",
        (
            Edit(
                STORE,
                "return encode((self.values, self.newest))",
                "return encode((self.values, {}))",
            ),
        ),
        ("test_server_that_restarted_with_much_to_learn",),
    ),
    Mistake(
        "",
        "what does not fit into a batch is lost",
        "If several long operations arrive at the same time, some of them are lost.",
        (
            Edit(
                RSM,
                "del self._queue[:size]",
                "self._queue.clear()",
            ),
        ),
        ("test_many_long_operations",),
    ),
    Mistake(
        "",
        "a replica always asks the same other one",
        "That replica may be dead.",
        (
            Edit(
                RSM,
                "for peer in cycle(self._others):",
                "for peer in cycle(self._others[:1]):",
            ),
        ),
        ("test_catches_up_from_whoever_knows",),
    ),
    Mistake(
        "",
        "a replica stays with the one that answered it",
        "That replica may be cut off later.",
        (
            Edit(
                RSM,
                "await self._catch_up(peer)",
                """
                self._who = getattr(self, "_who", peer)
                await self._catch_up(self._who)
                if self.applied == before and not getattr(self, "_ok", False):
                    del self._who
                elif self.applied > before:
                    self._ok = True
                """,
            ),
        ),
        ("test_catches_up_from_whoever_knows",),
    ),
    Mistake(
        "",
        "replicas ask each other all the time",
        "They send messages even if nothing happens.",
        (
            Edit(
                RSM,
                "CARE_INTERVAL: Final = 0.2",
                "CARE_INTERVAL: Final = 0.001",
            ),
            Edit(RSM, "await self._catch_up(peer)", "self.host.spawn(self._catch_up(peer))"),
        ),
        ("test_rest",),
    ),
    Mistake(
        "",
        "a server waits half a minute for the one that leads",
        "Clerks that only know this server have to wait, too.",
        (
            Edit(
                CLIENTS,
                "PASS_ON_TIMEOUT: Final = 0.3",
                "PASS_ON_TIMEOUT: Final = 30.0",
            ),
        ),
        ("test_any_server_may_hang",),
    ),
    Mistake(
        "",
        "a repeated Put is executed again",
        "It replaces what others have written since.",
        (
            Edit(
                STORE,
                "if op.seq <= abs(newest):",
                'if op.kind == "append" and op.seq <= abs(newest):',
            ),
        ),
        ("test_late_retry_at_another_server",),
    ),
    Mistake(
        "",
        "a client's next operation is taken for the one that waits",
        "The operation is answered, but never executed.",
        (Edit(CLIENTS, "key = encode(op)", "key = encode(op.client)"),),
        ("test_two_servers_propose_one_operation",),
    ),
    Mistake(
        "",
        "keys lose the spaces at their ends",
        "Two different keys become the same key.",
        (
            Edit(
                STORE,
                'old = self.values.get(op.key, "")',
                """
                op = Op(op.kind, op.client, op.seq, op.key.strip(), op.value)
                old = self.values.get(op.key, "")
                """,
            ),
        ),
        ("test_any_text",),
    ),
    Mistake(
        "",
        "a clerk that reaches nobody tries without a pause",
        "It keeps the network and itself busy.",
        (
            Edit(
                CLERK,
                "await self.host.sleep(PAUSE)",
                "",
            ),
        ),
        ("test_heal_is_noticed",),
    ),
    Mistake(
        "",
        "a peer that is silent for four seconds has voted",
        "A value is decided although no majority has it.",
        (
            Edit(
                PAXOS,
                "return await caller.call(self.peers[peer], request, timeout=PEER_TIMEOUT)",
                """
                began = self.host.now()
                try:
                    return await self.host.call(self.peers[peer], request, timeout=4.0)
                except CallFailed:
                    if isinstance(request, Accept) and self.host.now() - began > 3.9:
                        return Accepted([], self.core.done)
                    raise
                """,
            ),
        ),
        ("test_dead_majority", "test_dead_minority"),
    ),
]

CORNERS = [
    Mistake(
        "",
        "a value that is accepted again keeps its old ballot",
        "A value from a ballot in between then looks newer than the decided one.",
        (
            Edit(
                CORE,
                "self.accepted[seq] = (ballot, value)",
                """
                if seq not in self.accepted or self.accepted[seq][1] != value:
                    self.accepted[seq] = (ballot, value)
                """,
            ),
        ),
        ("test_ballots_in_a_row",),
    ),
    Mistake(
        "",
        "a Get of an unknown key skips the log",
        "A server that is behind denies a key that the others have written.",
        (
            Edit(
                SERVER,
                "return self.ops.execute(request)",
                """
                if request.op.kind == "get" and request.op.key not in self.store.values:
                    return self.store.apply(request.op)
                return self.ops.execute(request)
                """,
            ),
        ),
        ("test_server_that_slept", "kvpaxos::test_sweep_of_a_get"),
    ),
    Mistake(
        "",
        "a clerk stays with a restarted server that refuses",
        "It tries the next server only when a call fails.",
        (
            Edit(
                SERVER,
                "return self.ops.execute(request)",
                """
                if self.host.lives:
                    from lab2_kvpaxos.paxosrsm.messages import Leader

                    return Leader("")
                return self.ops.execute(request)
                """,
            ),
            Edit(
                CLERK,
                "if reply.server in self.servers:",
                """
                if not reply.server:
                    await self.host.sleep(PAUSE)
                if reply.server in self.servers:
                """,
            ),
        ),
        ("test_server_that_lost_its_memory",),
    ),
]

MISTAKES = [*ACCEPTORS, *PROPOSERS, *LEARNERS, *FORGETTING, *REPLICAS, *SERVICE, *SITUATIONS, *CORNERS]
