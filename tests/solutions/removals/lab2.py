"""The situations of lab 2. `lab2_registers` is not among the designs, because it solves only the part with disks."""

from functools import partial

from labs.testing import Edit
from tests.solutions.removals.situation import Removal, Situation

paxos = partial(Edit, "paxos/paxos.py")
rsm = partial(Edit, "paxosrsm/rsm.py")
server = partial(Edit, "kvpaxos/server.py")
clerk = partial(Edit, "kvpaxos/clerk.py")


def removal(design, *edits, caught_by="", still_correct=""):
    return Removal(design, edits, caught_by, still_correct)


textbook = partial(removal, "lab2-textbook")
batches = partial(removal, "lab2_leader_of_batches")
unseen = partial(removal, "lab2_unseen")


def before(edit, line, new):
    """Return an edit that inserts code before a line."""
    return edit(line, f"{new}\n{line}")


def in_paxos_init(line):
    return before(paxos, "self.peers = list(peers)", line)


# --- stage 1 ---------------------------------------------------------------------------------------------------------

ONE_AT_A_TIME = (
    in_paxos_init("self._turn = asyncio.Lock()"),
    paxos(
        "",
        """
        async def in_turn(self, *arguments, propose=Paxos._propose):
            async with self._turn:
                await propose(self, *arguments)

        Paxos._propose = in_turn
        """,
    ),
)
TEXTBOOK_ANNOUNCES = "await self._call(peer, Decided(seq, value, self._done), needed=lambda: seq >= self.min())"
TEXTBOOK_HAS_A_MAJORITY = "if len(votes) > len(self.peers) // 2:"
UNSEEN_HAS_A_MAJORITY = "if 2 * len(yes) > len(self.peers):"
UNSEEN_ANNOUNCES = "if (await self._call(peer, Learn(self._dones, batch))).ok:"

STAGE_1 = [
    Situation(
        1,
        "proposes in twenty instances at once",
        "one agreement at a time",
        textbook(*ONE_AT_A_TIME, caught_by="paxos::test_many_agreements_at_once"),
        batches(*ONE_AT_A_TIME, caught_by="paxos::test_many_agreements_at_once"),
    ),
    Situation(
        1,
        "One of the others is dead",
        "a phase needs the reply of each peer",
        textbook(
            paxos("for _ in self.peers:", "for missing in reversed(range(len(self.peers))):"),
            paxos(TEXTBOOK_HAS_A_MAJORITY, "if not missing and len(votes) > len(self.peers) // 2:"),
            caught_by="paxos::test_dead_minority",
        ),
        unseen(
            paxos(UNSEEN_HAS_A_MAJORITY, "if len(yes) == len(self.peers):"),
            caught_by="paxos::test_dead_minority",
        ),
    ),
    Situation(
        1,
        "must learn them when it is back",
        "a decision is announced once",
        textbook(
            paxos(TEXTBOOK_ANNOUNCES, "await self._call(peer, Decided(seq, value, self._done), [0, 1].pop)"),
            caught_by="paxos::test_any_majority",
        ),
        batches(
            paxos("except CallFailed:\n    pause = longer(pause)", "except CallFailed:\n    unchecked.clear()"),
            caught_by="paxos::test_any_majority",
        ),
    ),
    Situation(
        1,
        "cut off for a few seconds",
        "an announcement is given up after a second",
        textbook(
            paxos(
                TEXTBOOK_ANNOUNCES,
                "end = self.host.now() + 1\n"
                "await self._call(peer, Decided(seq, value, self._done), lambda: self.host.now() < end)",
            ),
            caught_by="paxos::test_any_majority",
        ),
        unseen(
            paxos("while untold:", "end = self.host.now() + 1\nwhile untold and self.host.now() < end:"),
            caught_by="paxos::test_any_majority",
        ),
    ),
    Situation(
        1,
        "who waits for whom",
        "a decision is announced only when all peers know the one before",
        textbook(
            paxos("for peer in self._others:\n    host.spawn(self._keep_announcing(peer))", ""),
            in_paxos_init("self._turn = asyncio.Lock()"),
            paxos(
                "for peer in self._others:\n    self._unannounced[peer].put_nowait(seq)",
                "async with self._turn:\n"
                "    await asyncio.gather(*(self._announce(peer, seq) for peer in self._others))",
            ),
            caught_by="paxos::test_dead_minority",
        ),
        unseen(
            in_paxos_init("self._turn = asyncio.Lock()"),
            paxos(
                "for peer in self._others:\n    if peer not in self._untold:\n        self._untold[peer] = {}\n"
                "        self.host.spawn(self._announce(peer))\n    self._untold[peer][seq] = value",
                """
                async def announce():
                    async with self._turn:
                        self._untold = {peer: {seq: value} for peer in self._others}
                        await asyncio.gather(*map(self._announce, self._others))

                self.host.spawn(announce())
                """,
            ),
            caught_by="paxos::test_dead_minority",
        ),
    ),
]


# --- stage 2 ---------------------------------------------------------------------------------------------------------

UNSEEN_BALLOT = "ballot = instance.seen = (max(instance.seen, instance.promised) // size + 1) * size + self._me"

STAGE_2 = [
    Situation(
        2,
        "They cannot ask each other for a number",
        "two peers use the same ballot",
        textbook(
            paxos(
                "self._highest_ballot = next_round * len(self.peers) + self.peers.index(self.host.name)",
                "self._highest_ballot += 1",
            ),
            caught_by="paxos::test_rivals",
        ),
        unseen(
            paxos(UNSEEN_BALLOT, "ballot = instance.seen = max(instance.seen, instance.promised) + 1"),
            caught_by="paxos::test_rivals",
        ),
    ),
    Situation(
        2,
        "one of them gets it twice, with different values",
        "a second Start runs a proposer with the same ballots",
        textbook(
            paxos("instance.proposing = True", ""),
            before(paxos, "longest_pause = PAUSE", "ballot, count = NO_BALLOT, len(self.peers)"),
            paxos(
                "if await self._try_ballot(seq, self._next_ballot(), value):",
                "ballot = (max(ballot, self._highest_ballot) // count + 1) * count + self.peers.index(self.host.name)\n"
                "if await self._try_ballot(seq, ballot, value):",
            ),
            caught_by="paxos::test_proposers_die",
        ),
        batches(
            paxos(
                "if self._is_open(seq) and seq not in self._proposals and not self.host.lives:",
                "if self._is_open(seq) and not self.host.lives:",
            ),
            paxos("del self._proposals[seq]", "self._proposals.pop(seq, None)"),
            before(paxos, "longest = SHORT_PAUSE", "ballot = self.me - len(self.peers)"),
            paxos(
                "if await self._try_ballot(seq, self._new_ballot(), value):",
                "if await self._try_ballot(seq, ballot := ballot + len(self.peers), value):",
            ),
            paxos("while self._is_open(seq) and self._proposals.get(seq) is request:", "while self._is_open(seq):"),
            caught_by="paxos::test_proposers_die",
        ),
        unseen(
            paxos("instance.proposing = True", ""),
            still_correct="Both loops take their ballots from one counter of the instance, so they never share one.",
        ),
    ),
    Situation(
        2,
        "X's Prepare spoils Y's Accept",
        "a refused proposer gives up",
        batches(
            paxos("await self.host.sleep(self.host.random.uniform(0, longest))", "break"),
            caught_by="paxos::test_proposers_die",
        ),
        textbook(
            paxos("await self.host.sleep(self.host.random.uniform(0, longest_pause))", "break"),
            caught_by="paxos::test_proposers_die",
        ),
    ),
    Situation(
        2,
        "on a quick network as well as on a slow one",
        "a refused proposer does not pause long enough",
        batches(
            paxos("await self.host.sleep(self.host.random.uniform(0, longest))", ""),
            caught_by="paxos::test_duel",
        ),
        textbook(paxos("longest_pause = min(2 * longest_pause, TIMEOUT)", ""), caught_by="paxos::test_duel"),
    ),
]


# --- stage 3 ---------------------------------------------------------------------------------------------------------


def batches_reuses_its_queue(request):
    """Return the edits with which a proposer empties and reuses one queue for the replies to this request."""
    return (
        in_paxos_init("self._queues = {}"),
        before(
            paxos,
            "replies.put_nowait(self._vote(request))",
            f"if isinstance(request, {request}):\n    replies = self._queues.setdefault(request.seq, replies)\n"
            "while not replies.empty():\n    replies.get_nowait()",
        ),
        paxos("replies.put_nowait(None)", "if not self._is_open(seq):\n    replies.put_nowait(None)"),
        before(paxos, "del self._proposals[seq]", "self._queues.pop(seq, None)"),
    )


def unseen_reuses_its_queue(key):
    """Return the edits with which a proposer empties and reuses one queue for all phases with the same key."""
    return (
        before(paxos, "size, limit = len(self.peers), 0.02", "instance.queues = {}"),
        paxos(
            "votes: asyncio.Queue[Vote] = asyncio.Queue()",
            f"votes = instance.queues.setdefault({key}, asyncio.Queue())\n"
            "while not votes.empty():\n    votes.get_nowait()",
        ),
    )


UNSEEN_GIVES_UP = "if vote.promised > request.ballot or 2 * (len(yes) + missing) <= len(self.peers):"

STAGE_3 = [
    Situation(
        3,
        "Two of five peers are paused",
        "a phase waits for each reply or timeout",
        unseen(
            paxos(UNSEEN_HAS_A_MAJORITY, "if not missing and 2 * len(yes) > len(self.peers):"),
            caught_by="paxos::test_hanging_minority",
        ),
        textbook(
            paxos(
                "await self.host.sleep(PAUSE)",
                "if not isinstance(request, Decided):\n    break\nawait self.host.sleep(PAUSE)",
            ),
            paxos("for _ in self.peers:", "for missing in reversed(range(len(self.peers))):"),
            paxos(TEXTBOOK_HAS_A_MAJORITY, "if not missing and len(votes) > len(self.peers) // 2:"),
            caught_by="paxos::test_hanging_minority",
        ),
    ),
    Situation(
        3,
        "they neither reply nor make a call fail",
        "calls have no timeout",
        batches(
            paxos("CALL_TIMEOUT: Final = 1.0", 'CALL_TIMEOUT: Final = float("inf")'),
            caught_by="paxos::test_peer_that_hears_no_answer",
        ),
        unseen(
            paxos("TIMEOUT = 0.7", 'TIMEOUT = float("inf")'),
            caught_by="paxos::test_peer_that_hears_no_answer",
        ),
    ),
    Situation(
        3,
        "A third refuses your ballot",
        "a refusal does not end the phase",
        textbook(
            paxos(
                "self._highest_ballot = max(self._highest_ballot, reply.promised)\nreturn None",
                "self._highest_ballot = max(self._highest_ballot, reply.promised)",
            ),
            caught_by="paxos::test_hanging_minority",
        ),
        unseen(
            paxos(UNSEEN_GIVES_UP, "if 2 * (len(yes) + missing) <= len(self.peers):"),
            caught_by="paxos::test_hanging_minority",
        ),
    ),
    Situation(
        3,
        "answer all your old requests",
        "a late promise counts for the next ballot",
        batches(*batches_reuses_its_queue("Prepare"), caught_by="paxos::test_late_promise"),
        unseen(
            *unseen_reuses_its_queue("isinstance(request, Prepare) or request.ballot"),
            caught_by="paxos::test_late_promise",
        ),
    ),
    Situation(
        3,
        "of another ballot",
        "a late vote counts for the next ballot",
        batches(*batches_reuses_its_queue("Accept"), caught_by="paxos::test_late_vote"),
        unseen(
            *unseen_reuses_its_queue("isinstance(request, Accept) or request.ballot"), caught_by="paxos::test_late_vote"
        ),
    ),
    Situation(
        3,
        "while you are in another phase",
        "both phases of a ballot share their replies",
        unseen(*unseen_reuses_its_queue("request.ballot"), caught_by="paxos::test_late_promise"),
        textbook(
            paxos(
                "replies = asyncio.Queue[PeerReply | None]()",
                "if isinstance(request, Prepare):\n    asyncio.current_task().replies = asyncio.Queue()\n"
                "replies = asyncio.current_task().replies",
            ),
            paxos(
                "reply = await replies.get()",
                "reply = await replies.get()\nwhile isinstance(reply, Promise) and vote_type is Accepted:\n"
                "    reply = await replies.get()",
            ),
            still_correct="Promises and votes have different types, and a phase counts only replies of its own type.",
        ),
    ),
]


# --- stage 4 ---------------------------------------------------------------------------------------------------------

STAGE_4 = [
    Situation(
        4,
        "Y must still find out that Z is done",
        "a request counts only for the Done value of its sender",
        unseen(
            paxos(
                "vote = await self.host.call(peer, request, TIMEOUT)",
                "own = [seq if number == self._me else -1 for number, seq in enumerate(self._dones)]\n"
                "vote = await self.host.call(peer, replace(request, dones=own), TIMEOUT)",
            ),
            paxos("", "from msgspec.structs import replace"),
            caught_by="paxos::test_done_goes_both_ways",
        ),
        textbook(
            paxos(
                "reply: PeerReply = await self.host.call(peer, request, TIMEOUT)",
                "own = tuple(seq if name == self.host.name else -1 for name, seq in zip(self.peers, self._done))\n"
                "reply = await self.host.call(peer, replace(request, done=own), TIMEOUT)",
            ),
            paxos("", "from msgspec.structs import replace"),
            caught_by="paxos::test_done_goes_both_ways",
        ),
    ),
    Situation(
        4,
        "Only X ever proposes",
        "the Done values in replies are ignored",
        textbook(paxos("self._merge_done(reply.done)", ""), caught_by="paxos::test_done_goes_both_ways"),
        unseen(paxos("self._merge(vote.dones)", ""), caught_by="paxos::test_done_goes_both_ways"),
    ),
    Situation(
        4,
        "Now the promises arrive",
        "a proposer goes on in a forgotten instance",
        textbook(
            paxos("return fate is Fate.PENDING", "return fate is not Fate.DECIDED"),
            caught_by="paxos::test_forgotten_proposal_ends",
        ),
        unseen(
            paxos("while self._is_pending(seq):", "while instance.decision is None:"),
            paxos(
                "if self._is_pending(seq):\n    await self.host.sleep(self.host.random.uniform(0.005, limit))",
                "if instance.decision is None:\n    await self.host.sleep(self.host.random.uniform(0.005, limit))",
            ),
            caught_by="paxos::test_forgotten_proposal_ends",
        ),
    ),
    Situation(
        4,
        "old copies of an Accept",
        "a late request opens a forgotten instance again",
        unseen(
            paxos("return request.seq >= self.min() and not self.host.lives", "return not self.host.lives"),
            caught_by="paxos::test_late_messages_are_forgotten",
        ),
        batches(
            paxos(
                "if not self._is_open(seq):\n    return self.decisions([seq])",
                "if seq in self._decided:\n    return self.decisions([seq])",
            ),
            caught_by="paxos::test_late_messages_are_forgotten",
        ),
    ),
    Situation(
        4,
        "and of an announcement",
        "a late announcement is stored",
        textbook(
            before(
                paxos,
                "if instance is not None and instance.decision is None:",
                "instance = self._instances.setdefault(seq, Instance())",
            ),
            caught_by="paxos::test_late_messages_are_forgotten",
        ),
        unseen(
            paxos(
                "if self._is_pending(seq):\n    instance = self._instance(seq)\n"
                "    instance.decision = instance.value if instance.value == value else value  # keep only one copy",
                "if self.status(seq)[0] is not Fate.DECIDED:\n    instance = self._instance(seq)\n"
                "    instance.decision = instance.value if instance.value == value else value",
            ),
            caught_by="paxos::test_late_messages_are_forgotten",
        ),
    ),
    Situation(
        4,
        "lower `Min`",
        "a late Prepare lowers the Done value of its sender",
        batches(
            before(
                paxos,
                "seq, ballot = request.chosen",
                "sender = request.ballot % len(self.peers)\nself.dones[sender] = request.dones[sender]\n"
                "self._min = min(self.dones) + 1",
            ),
            caught_by="paxos::test_done_never_goes_back",
        ),
        unseen(
            paxos(
                "def _on_prepare(self, request: Prepare) -> Vote:",
                "def _on_prepare(self, request):\n    sender = request.ballot % len(self.peers)\n"
                "    self._dones[sender] = request.dones[sender]",
            ),
            caught_by="paxos::test_done_never_goes_back",
        ),
    ),
    Situation(
        4,
        "or get another value decided",
        "an acceptor says yes in a forgotten instance, and stores nothing",
        textbook(
            before(
                paxos,
                "return None if instance is None or self._restarted else instance.acceptor",
                "instance = instance or Instance()",
            ),
            still_correct="Its yes carries its Done values, so the proposer forgets the instance before it counts. "
            "`learned_mistakes` has this removal in a design whose votes carry none.",
        ),
        batches(
            before(
                paxos,
                "if not self._is_open(seq):\n    return self.decisions([seq])",
                "if seq < self._min and not self.host.lives:\n"
                '    return Promise(-1, b"", self.dones) if isinstance(request, Prepare) else Accepted(self.dones)',
            ),
            still_correct="As in the textbook, the proposer forgets the instance when it reads such a reply.",
        ),
    ),
]


# --- stage 5 ---------------------------------------------------------------------------------------------------------

TEXTBOOK_IS_MINE = "if self._waiting and self._waiting[0].entry == entry:"
TEXTBOOK_PROPOSES = "self.paxos.start(self._next_seq, encode(self._waiting[0].entry))"

STAGE_5 = [
    Situation(
        5,
        "Whose was it?",
        "a replica recognises its operation by the text",
        textbook(
            rsm(TEXTBOOK_IS_MINE, "if self._waiting and self._waiting[0].entry.op == entry.op:"),
            caught_by="paxosrsm::test_equal_operations",
        ),
        unseen(
            before(
                rsm,
                "if tag in self._waiting:",
                "tag = next((mine for mine, (text, _) in self._waiting.items() if text == op), None)",
            ),
            caught_by="paxosrsm::test_equal_operations",
        ),
    ),
    Situation(
        5,
        "has begun instance 5 and is cut off for good",
        "a replica proposes after Max, and fills no holes",
        batches(
            rsm(
                "self.paxos.start(seq, encode(Entry(self.me, list(self._to_propose.values()))))",
                "self.paxos.start(self.paxos.max() + 1, encode(Entry(self.me, list(self._to_propose.values()))))",
            ),
            caught_by="paxosrsm::test_holes_are_filled",
        ),
        unseen(
            rsm(
                "self._proposed = self._next",
                "self._proposed = max(self._next, self.paxos.max() + 1)",
            ),
            rsm(
                "self.paxos.start(self._next, encode((self.host.name, batch)))",
                "self.paxos.start(self._proposed, encode((self.host.name, batch)))",
            ),
            caught_by="paxosrsm::test_holes_are_filled",
        ),
    ),
    Situation(
        5,
        "gets ten operations at once",
        "a replica remembers only one waiting operation",
        textbook(
            before(rsm, "self._waiting.append(Submission(entry, result))", "self._waiting.clear()"),
            caught_by="paxosrsm::test_many_at_all_replicas",
        ),
        unseen(
            before(
                rsm, "self._waiting[self.host.random.getrandbits(62)] = encode(op), result", "self._waiting.clear()"
            ),
            caught_by="paxosrsm::test_many_at_all_replicas",
        ),
    ),
    Situation(
        5,
        "after it has missed instances 0 to 3",
        "a replica skips the decisions that it has missed",
        textbook(
            before(
                rsm,
                "_, value = self.paxos.status(self._next_seq)",
                "known = [seq for seq in range(self._next_seq, self.paxos.max() + 1) if self.paxos.status(seq)[1]]\n"
                "self._next_seq = min(known, default=self._next_seq)",
            ),
            caught_by="paxosrsm::test_submits_during_catch_up",
        ),
        batches(
            before(
                rsm,
                "before = self.next",
                "known = [seq for seq in range(self.next, self.paxos.max() + 1) if self.paxos.status(seq)[1]]\n"
                "self.next = min(known, default=self.next)",
            ),
            caught_by="paxosrsm::test_submits_during_catch_up",
        ),
    ),
    Situation(
        5,
        "Each caller must get the result of its own operation",
        "a replica takes the decision of its instance for its own operation",
        textbook(
            rsm(TEXTBOOK_IS_MINE, "if self._waiting:"),
            caught_by="paxosrsm::test_many_at_all_replicas",
        ),
        unseen(
            before(
                rsm,
                "if tag in self._waiting:",
                "if self._proposed == self._next:\n    tag = next(iter(self._waiting), None)",
            ),
            caught_by="paxosrsm::test_many_at_all_replicas",
        ),
    ),
    Situation(
        5,
        "which is applied exactly once",
        "nothing keeps an operation from being applied in two instances",
        textbook(
            rsm(
                TEXTBOOK_PROPOSES,
                f"""
                {TEXTBOOK_PROPOSES}

                async def try_the_next_instance(seq, entry):
                    await self.host.sleep(1.0)
                    if self._next_seq == seq:
                        self.paxos.start(seq + 1, encode(entry))

                self.host.spawn(try_the_next_instance(self._next_seq, self._waiting[0].entry))
                """,
            ),
            caught_by="paxosrsm::test_minority_waits",
        ),
        unseen(
            rsm(
                "self.paxos.start(self._next, encode((self.host.name, batch)))",
                """
                seq, entry = self._next, encode((self.host.name, batch))
                self.paxos.start(seq, entry)
                loop = asyncio.get_running_loop()
                loop.call_later(2.0, lambda: self._next == seq and self.paxos.start(seq + 1, entry))
                """,
            ),
            caught_by="paxosrsm::test_minority_waits",
        ),
        batches(
            rsm("if self._is_applied(batch):\n    continue", ""),
            still_correct="A leader proposes only in the first instance that it has not applied, and leaves out the "
            "batches of all earlier ones. So no batch is in the log twice.",
        ),
    ),
]


# --- stage 7 ---------------------------------------------------------------------------------------------------------

IS_NEW = "if op.number > self.newest.get(op.client, 0):"
UNSEEN_IS_NEW = "if op.number > self.executed.get(op.client, 0):"

STAGE_7 = [
    Situation(
        7,
        "The clerk turns to kv-1",
        "a clerk stays with its server",
        textbook(
            clerk("self.server = (self.server + 1) % len(self.servers)", ""),
            caught_by="kvpaxos::test_clerk_asks_others",
        ),
        unseen(clerk("self.servers.rotate(-1)", ""), caught_by="kvpaxos::test_clerk_asks_others"),
    ),
    Situation(
        7,
        "be answered within the time limit of stage 5",
        "a clerk keeps the timeout of stage 6",
        textbook(clerk("TIMEOUT: Final = 1.0", "TIMEOUT: Final = 60.0"), caught_by="kvpaxos::test_clerk_asks_others"),
        batches(clerk("TIMEOUT: Final = 1.5", "TIMEOUT: Final = 60.0"), caught_by="kvpaxos::test_clerk_asks_others"),
    ),
    Situation(
        7,
        "Each Append must take effect once",
        "a server looks for duplicates only when a request arrives",
        batches(
            server(IS_NEW, "if True:"),
            before(
                server,
                "return Result(await self.rsm.submit(request))",
                'if request.kind != "get" and request.number <= self.rsm.machine.newest.get(request.client, 0):\n'
                '    return Result("")',
            ),
            caught_by="kvpaxos::test_two_servers_propose_one_operation",
        ),
        unseen(
            server(UNSEEN_IS_NEW, "if True:"),
            before(
                server,
                "reply: Value = await self.rsm.submit(request)",
                'if request.kind != "get" and request.number <= self.store.executed.get(request.client, 0):\n'
                '    return Value("")',
            ),
            caught_by="kvpaxos::test_two_servers_propose_one_operation",
        ),
    ),
    Situation(
        7,
        "and appends again. Then kv-0 comes back",
        "only the last request of a client counts as a duplicate",
        textbook(
            server(IS_NEW, "if op.number != self.newest.get(op.client, 0):"),
            caught_by="kvpaxos::test_two_servers_propose_one_operation",
        ),
        batches(
            server(IS_NEW, "if op.number != self.newest.get(op.client, 0):"),
            caught_by="kvpaxos::test_two_servers_propose_one_operation",
        ),
    ),
    Situation(
        7,
        "on every server",
        "a server records only the requests that it has answered itself",
        textbook(
            server("self.newest[op.client] = op.number", ""),
            server(
                "return Value(await self.waiting[operation])",
                "value = await self.waiting[operation]\nnewest = self.rsm.machine.newest\n"
                "newest[request.client] = max(request.number, newest.get(request.client, 0))\nreturn Value(value)",
            ),
            caught_by="kvpaxos::test_two_servers_propose_one_operation",
        ),
        unseen(
            server("self.executed[op.client] = op.number", ""),
            before(
                server,
                "return reply",
                "self.store.executed[request.client] = max(request.number, self.store.executed.get(request.client, 0))",
            ),
            caught_by="kvpaxos::test_two_servers_propose_one_operation",
        ),
    ),
]


# --- stage 8 ---------------------------------------------------------------------------------------------------------

STAGE_8 = [
    Situation(
        8,
        "it does not even know that they exist",
        "an idle replica looks for no missed decisions",
        textbook(rsm("host.spawn(self._catch_up())", ""), caught_by="paxosrsm::test_catches_up_from_whoever_knows"),
        batches(
            rsm('if self.paxos.others:\n    self.host.spawn(self._catch_up(), "catch up")', ""),
            caught_by="paxosrsm::test_catches_up_from_whoever_knows",
        ),
    ),
    Situation(
        8,
        "It must still apply all three hundred",
        "a replica pauses for 0.1 s before each instance that it has missed",
        textbook(
            rsm(
                TEXTBOOK_PROPOSES,
                "entry = self._waiting[0].entry\npause = 0.1 if entry.op is None else 0\n"
                "asyncio.get_running_loop().call_later(pause, self.paxos.start, self._next_seq, encode(entry))",
            ),
            caught_by="paxosrsm::test_lagging_replica_catches_up",
        ),
        unseen(
            rsm("if self._waiting or self._lost:", "if self._waiting:"),
            rsm("IDLE = 0.5", "IDLE = 0.07"),
            caught_by="paxosrsm::test_lagging_replica_catches_up",
        ),
    ),
    Situation(
        8,
        "all clerks use one server",
        "a replica calls Done only after an operation of its own",
        textbook(
            rsm("self.paxos.done(self._next_seq)  # rule B5", ""),
            before(
                rsm,
                "result = self._waiting.popleft().result",
                "if entry.op is not None:\n    self.paxos.done(self._next_seq)",
            ),
            caught_by="kvpaxos::test_lagging_server_catches_up",
        ),
        batches(
            rsm("self.paxos.done(self.next - 1)", ""),
            rsm("if batch.origin == self.me:", "if batch.origin == self.me:\n    self.paxos.done(self.next - 1)"),
            caught_by="kvpaxos::test_lagging_server_catches_up",
        ),
    ),
    Situation(
        8,
        "All three must free their logs",
        "a replica never calls Done",
        unseen(rsm("self.paxos.done(self._next)", ""), caught_by="paxosrsm::test_memory"),
        batches(rsm("self.paxos.done(self.next - 1)", ""), caught_by="paxosrsm::test_memory"),
    ),
    Situation(
        8,
        "nothing in its memory may grow with the number of operations",
        "the results of finished requests stay in memory",
        textbook(
            server("self.waiting[operation].add_done_callback(lambda _: self.waiting.pop(operation))", ""),
            caught_by="kvpaxos::test_memory_grows_with_clients_only",
        ),
        batches(
            before(server, "self.values: dict[str, str] = {}", "self.replies = {}"),
            server(
                'return self.values.get(op.key, "")',
                'return self.replies.setdefault((op.client, op.number), self.values.get(op.key, ""))',
            ),
            caught_by="kvpaxos::test_memory_grows_with_clients_only",
        ),
    ),
]


# --- stage 9 ---------------------------------------------------------------------------------------------------------

STAGE_9 = [
    Situation(
        9,
        "must not use one again",
        "a restarted peer proposes",
        textbook(
            paxos(
                "if instance is not None and not instance.proposing and not self._restarted:",
                "if instance is not None and not instance.proposing:",
            ),
            caught_by="paxos::test_number_of_a_former_life",
        ),
        unseen(
            paxos("if not instance.proposing and not self.host.lives:", "if not instance.proposing:"),
            caught_by="paxos::test_number_of_a_former_life",
        ),
    ),
    Situation(
        9,
        "X's reply is the first to reach it, every time",
        "the refusal of a restarted peer ends the phase",
        textbook(
            paxos("if isinstance(reply, Refused) and reply.promised != NO_BALLOT:", "if isinstance(reply, Refused):"),
            caught_by="paxos::test_restarted_peer_replies_first",
        ),
        batches(
            paxos("elif not isinstance(reply, NoVote):", "else:"),
            caught_by="paxos::test_restarted_peer_replies_first",
        ),
    ),
    Situation(
        9,
        "must decide as if X were dead",
        "a restarted peer votes",
        unseen(
            paxos("return request.seq >= self.min() and not self.host.lives", "return request.seq >= self.min()"),
            caught_by="paxos::test_peer_that_lost_its_memory",
        ),
        batches(
            paxos("if self.host.lives:\n    return NoVote(self.dones)", ""),
            caught_by="paxos::test_peer_that_lost_its_memory",
        ),
    ),
    Situation(
        9,
        "what a restarted server still does",
        "a restarted replica skips forgotten instances",
        batches(
            rsm(
                "if self.host.lives:\n    return\nbefore = self.next",
                "before = self.next = max(self.next, self.paxos.min())",
            ),
            rsm("self.paxos.done(EVERYTHING)  # the others need not keep anything for this replica", ""),
            rsm("if batch.origin == self.me:", "if batch.origin == self.me and self._futures:"),
            caught_by="paxosrsm::test_lost_memory",
        ),
        textbook(
            before(
                rsm,
                "_, value = self.paxos.status(self._next_seq)",
                "self._next_seq = max(self._next_seq, self.paxos.min())",
            ),
            caught_by="paxosrsm::test_lost_memory",
        ),
    ),
    Situation(
        9,
        "in each of your three layers",
        "a clerk stays with a restarted server",
        batches(
            clerk(
                "if isinstance(reply, Result):\n    return reply.value",
                "if isinstance(reply, Result):\n    return reply.value\nawait self.host.sleep(PAUSE)\ncontinue",
            ),
            caught_by="kvpaxos::test_server_that_lost_its_memory",
        ),
        unseen(
            clerk(
                "return (await retries.call(self.servers[0], op, 1.0)).value",
                'return (await self.host.call(self.servers[0], op, float("inf"))).value',
            ),
            caught_by="kvpaxos::test_server_that_lost_its_memory",
        ),
    ),
]

SITUATIONS = [*STAGE_1, *STAGE_2, *STAGE_3, *STAGE_4, *STAGE_5, *STAGE_7, *STAGE_8, *STAGE_9]
