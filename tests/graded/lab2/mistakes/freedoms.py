"""Changes of a correct solution of lab 2 that the rules allow. `./lab freedoms lab2` checks that they keep all points.

Most rows change the solution in `examples/lab2-textbook`, because it is close to what students write.
"""

from functools import partial
from textwrap import dedent

from labs.testing import Edit, Freedom

TEXTBOOK = "{project}/examples/lab2-textbook"
textbook = partial(Freedom, solutions=(TEXTBOOK,))

paxos = partial(Edit, "paxos/paxos.py")
rsm = partial(Edit, "paxosrsm/rsm.py")
server = partial(Edit, "kvpaxos/server.py")
clerk = partial(Edit, "kvpaxos/clerk.py")

PAXOS = ("paxos",)
LOG = ("paxosrsm", "kvpaxos")
STORE = ("kvpaxos",)


# --- edits that change no behaviour, and prepare for others ----------------------------------------------------------

CALLS = (
    paxos(
        """
        while needed():
            try:
                reply: PeerReply = await self.host.call(peer, request, TIMEOUT)
            except CallFailed:
                await self.host.sleep(PAUSE)
            else:
                self._merge_done(reply.done)
                return reply
        return None
        """,
        """
        while needed():
            if (reply := await self._call_once(peer, request)) is not None:
                return reply
            await self.host.sleep(PAUSE)
        return None
        """,
    ),
    paxos(
        "# Step 4: ask all acceptors at once.",
        """
        async def _call_once(self, peer, request):
            try:
                reply = await self.host.call(peer, request, TIMEOUT)
            except CallFailed:
                return None
            self._merge_done(reply.done)
            return reply
        """,
    ),
)
PAUSES = (
    paxos("longest_pause = min(2 * longest_pause, TIMEOUT)", "longest_pause = min(2 * longest_pause, LAST_PAUSE)"),
    paxos("", "LAST_PAUSE = 0.5"),
)
APPLY_NEXT = (
    rsm(
        """
        self._apply(decode(value, type=Entry))
        self.paxos.done(self._next_seq)  # rule B5
        self._next_seq += 1
        """,
        "self._apply_next(value)",
    ),
    rsm(
        "def _apply(self, entry: Entry) -> None:",
        """
        def _apply_next(self, value):
            self._apply(decode(value, type=Entry))
            self.paxos.done(self._next_seq)
            self._next_seq += 1

        def _apply(self, entry: Entry) -> None:
        """,
    ),
)
ASK_AGAIN = (
    Edit("kvpaxos/messages.py", "from common.wire import Request", "from common.wire import Reply, Request"),
    Edit(
        "kvpaxos/messages.py",
        "class Execute(Request[Value]):",
        "class AskAgain(Reply):\n    pass\n\nclass Execute(Request[Value | AskAgain]):",
    ),
    server("", "from lab2_kvpaxos.kvpaxos.messages import AskAgain"),
    clerk("", "from lab2_kvpaxos.kvpaxos.messages import AskAgain"),
    clerk(
        "return (await self.host.call(self.servers[self.server], request, TIMEOUT)).value",
        """
        reply = await self.host.call(self.servers[self.server], request, TIMEOUT)
        if isinstance(reply, AskAgain):
            raise CallFailed
        return reply.value
        """,
    ),
)


def each_once(*edits: Edit) -> tuple[Edit, ...]:
    """Return these edits without repetitions."""
    return tuple(dict.fromkeys(edits))


def in_paxos_init(line: str) -> Edit:
    """Return an edit that adds a line to the constructor of `Paxos`."""
    anchor = "self._restarted = host.lives > 0"
    return paxos(anchor, f"{anchor}\n{line}")


def paxos_method(text: str) -> Edit:
    """Return an edit that adds a method to `Paxos`."""
    anchor = "# Step 2: the proposer."
    return paxos(anchor, f"{dedent(text)}\n{anchor}")


def paxos_message(text: str) -> Edit:
    """Return an edit that defines further messages between peers."""
    anchor = 'Vote = TypeVar("Vote", Promise, Accepted)'
    return paxos(anchor, f"from common.wire import Reply, Request\n{dedent(text)}\n{anchor}")


DONE_MESSAGE = (
    paxos_message(
        """
        class Finished(Request[Learned]):
            done: DoneByPeer
        """
    ),
    in_paxos_init("self.handlers[Finished] = self._finished"),
    paxos_method(
        """
        def _finished(self, request):
            self._merge_done(request.done)
            return Learned(self._done)
        """
    ),
)


# --- habits that several rows have -----------------------------------------------------------------------------------

ONE_TRY = (
    *CALLS,
    paxos(
        "reply = await self._call(peer, request, needed=lambda: counting and self._is_pending(request.seq))",
        "reply = await self._call_once(peer, request)",
    ),
)
NO_PEER_TIMEOUT = (*PAUSES, paxos("TIMEOUT: Final = 0.5", 'TIMEOUT: Final = float("inf")'))
NO_CLERK_TIMEOUT = clerk("TIMEOUT: Final = 1.0", 'TIMEOUT: Final = float("inf")')
ASK_ALL = """
    own_reply = self._prepare(request) if isinstance(request, Prepare) else self._accept(request)  # rule A4
    replies.put_nowait(own_reply)
    for peer in self._others:
        self.host.spawn(ask(peer))
    """
IN_TURN = (
    *ONE_TRY,
    *NO_PEER_TIMEOUT,
    paxos(
        ASK_ALL,
        """
        for peer in self.peers:
            if peer == self.host.name:
                replies.put_nowait(self._prepare(request) if isinstance(request, Prepare) else self._accept(request))
            else:
                await ask(peer)
        """,
    ),
)
ANNOUNCE = """
    self._decide(seq, value)
    for peer in self._others:
        self._unannounced[peer].put_nowait(seq)
    """
ANNOUNCE_IN_TURN = (
    *CALLS,
    paxos(
        ANNOUNCE,
        """
        for peer in self.peers:
            if peer == self.host.name:
                self._decide(seq, value)
            else:
                await self._call_once(peer, Decided(seq, value, self._done))
        """,
    ),
)
OWN_DONE_ONLY = (
    *CALLS,
    paxos("import asyncio", "import asyncio\nimport msgspec"),
    paxos(
        "async def _call_once(self, peer, request):",
        """
        async def _call_once(self, peer, request):
            if isinstance(request, Prepare | Accept | Decided):
                sender = self.host.name if isinstance(request, Decided) else None
                done = tuple(seq if name == sender else -1 for name, seq in zip(self.peers, self._done))
                request = msgspec.structs.replace(request, done=done)
        """,
    ),
    paxos("self._merge_done(reply.done)", ""),
)
NEXT_ROUND = "next_round = self._highest_ballot // len(self.peers) + 1"
CLOCK_BALLOTS = paxos(NEXT_ROUND, f"{NEXT_ROUND}\nnext_round = max(next_round, int(self.host.now() * 1_000_000))")
STRICT_PREPARE = Edit(
    "paxos/acceptor.py",
    "if ballot < self.promised:  # an equal ballot is a retry after a lost reply",
    "if ballot <= self.promised:",
)
ALWAYS_VOTES = paxos("self._restarted = host.lives > 0", "self._restarted = host.lives > 0\nself._restarted = False")
NO_CATCH_UP = rsm("host.spawn(self._catch_up())", "")
FIRST_SERVER = clerk("self.number += 1", "self.number += 1\nself.server = 0")
POLLING = (
    *APPLY_NEXT,
    rsm(
        "self.paxos = Paxos(host, peers, on_decided=self._apply_decided)",
        "self.paxos = Paxos(host, peers)\nself._lock = asyncio.Lock()",
    ),
    rsm("self._propose_oldest()\nreturn result", "self.host.spawn(self._add(entry))\nreturn result"),
    rsm(
        "def _propose_oldest(self) -> None:",
        """
        async def _add(self, entry):
            async with self._lock:
                while self._waiting and self._waiting[0].entry == entry:
                    self._propose_oldest()
                    seconds = 0.01
                    while (value := self.paxos.status(self._next_seq)[1]) is None:
                        await self.host.sleep(seconds)
                        seconds = min(2 * seconds, LAST_SLEEP)
                    self._apply_next(value)

        def _propose_oldest(self) -> None:
        """,
    ),
    rsm("", "LAST_SLEEP = 0.1"),
)
SLOW_POLLING = (*POLLING, rsm("LAST_SLEEP = 0.1", "LAST_SLEEP = 10.0"))


# --- what the editions allow -----------------------------------------------------------------------------------------

OF_THE_EDITIONS = [
    textbook(
        "a typical Paxos service of 2015",
        "It has all the usual habits at once, and each of them needs only a rule that the editions drop.",
        each_once(
            *IN_TURN,
            *ANNOUNCE_IN_TURN,
            *OWN_DONE_ONLY,
            CLOCK_BALLOTS,
            STRICT_PREPARE,
            ALWAYS_VOTES,
            *SLOW_POLLING,
            NO_CATCH_UP,
            NO_CLERK_TIMEOUT,
            FIRST_SERVER,
        ),
        when="not A9 and not A13 and not A14 and not A15 and not B4 and not B6",
        spends=("peer timeout", "growing pauses", "restart", "idle", "first try"),
    ),
    textbook(
        "a proposer calls one peer after the other, and waits for each",
        "Without A13, calls need no timeout, and a proposer may wait for all peers.",
        IN_TURN,
        when="not A13",
    ),
    textbook(
        "a proposer calls all peers at once, and waits for every reply",
        "Without A13, calls need no timeout, and a proposer may wait for all peers.",
        (
            *ONE_TRY,
            *NO_PEER_TIMEOUT,
            paxos(
                ASK_ALL,
                """
                replies.put_nowait(self._prepare(request) if isinstance(request, Prepare) else self._accept(request))
                for call in [self.host.spawn(ask(peer)) for peer in self._others]:
                    await call
                """,
            ),
        ),
        when="not A13",
        spends=("peer timeout", "ballots that fail"),
    ),
    textbook(
        "neither peers nor clerks give up a call",
        "Without A13, calls need no timeout. A restarted server sends its clerks on, so that they get answers (B6).",
        (
            *NO_PEER_TIMEOUT,
            NO_CLERK_TIMEOUT,
            *ASK_AGAIN,
            server(
                "operation = request.client, request.number",
                "if self.host.lives:\n    return AskAgain()\noperation = request.client, request.number",
            ),
        ),
        when="not A13",
    ),
    textbook(
        "a decision is announced once, to one peer after the other",
        "Without A9, a peer that misses the announcement learns the value when it proposes.",
        ANNOUNCE_IN_TURN,
        when="not A9 and not A13",
    ),
    textbook(
        "a decision is announced once, to all peers at the same time",
        "Without A9, a peer that misses the announcement learns the value when it proposes.",
        (
            *CALLS,
            paxos(
                ANNOUNCE,
                """
                self._decide(seq, value)
                for peer in self._others:
                    self.host.spawn(self._call_once(peer, Decided(seq, value, self._done)))
                """,
            ),
        ),
        when="not A9",
    ),
    textbook(
        "only announcements carry a Done value, that of their sender",
        "Without A14, it is enough that a peer sends its own Done value in its requests.",
        OWN_DONE_ONLY,
        when="not A14",
    ),
    textbook(
        "only replies carry Done values",
        "Without A14, a peer may learn the Done values of the others only when it proposes.",
        (
            *CALLS,
            paxos("import asyncio", "import asyncio\nimport msgspec"),
            paxos(
                "async def _call_once(self, peer, request):",
                """
                async def _call_once(self, peer, request):
                    if isinstance(request, Prepare | Accept | Decided):
                        request = msgspec.structs.replace(request, done=(-1,) * len(self.peers))
                """,
            ),
        ),
        when="not A14",
    ),
    textbook(
        "a replica polls Status with sleeps that double up to ten seconds",
        "Without A15, pauses may grow to ten seconds. The assignment of 2015 shows this loop.",
        SLOW_POLLING,
        when="not A15",
        suites=LOG,
    ),
    textbook(
        "a proposer's pauses double up to ten seconds",
        "Without A15, pauses may grow to ten seconds.",
        (*PAUSES, paxos("LAST_PAUSE = 0.5", "LAST_PAUSE = 10.0")),
        when="not A15",
        spends=("growing pauses", "ballots that fail"),
    ),
    textbook(
        "a proposer sleeps for about a second after a failed ballot, and its replica polls",
        "Without A15, pauses may be long. These keep the three seconds of B9 in the test of 2015.",
        (
            *ONE_TRY,
            *SLOW_POLLING,
            paxos(
                "await self.host.sleep(self.host.random.uniform(0, longest_pause))",
                "await self.host.sleep(self.host.random.uniform(0.5, 1.2))",
            ),
        ),
        when="not A15",
        spends=("growing pauses", "ballots that fail"),
    ),
    textbook(
        "a proposer pauses only after it has heard of a higher ballot",
        "Without A15, rule A5 asks for no other pause. The pseudocode of 2015 has none.",
        (
            *ONE_TRY,
            paxos(
                "if await self._try_ballot(seq, self._next_ballot(), value):",
                "if await self._try_ballot(seq, ballot := self._next_ballot(), value):",
            ),
            paxos(
                "await self.host.sleep(self.host.random.uniform(0, longest_pause))",
                """
                if self._highest_ballot == ballot:
                    continue
                await self.host.sleep(self.host.random.uniform(0, longest_pause))
                """,
            ),
        ),
        when="not A15",
        suites=PAXOS,
        spends=("growing pauses", "ballots that fail"),
    ),
    textbook(
        "a refusal does not tell the proposer which ballot is higher",
        "In the pseudocode of 2015, a refusal has no number. A ballot is higher than all that its peer has seen.",
        (
            *ONE_TRY,
            paxos("self._highest_ballot = max(self._highest_ballot, reply.promised)", ""),
            paxos(
                "if await self._try_ballot(seq, self._next_ballot(), value):",
                """
                self._highest_ballot = max(self._highest_ballot, self._instances[seq].acceptor.promised)
                if await self._try_ballot(seq, self._next_ballot(), value):
                """,
            ),
            paxos(
                "await self.host.sleep(self.host.random.uniform(0, longest_pause))",
                "await self.host.sleep(self.host.random.uniform(0, PAUSE))",
            ),
        ),
        when='edition != ""',
        suites=PAXOS,
        spends=("ballots", "growing pauses", "ballots that fail"),
    ),
    textbook(
        "a clerk's pauses triple up to ten seconds",
        "Without A15, pauses may grow to ten seconds.",
        (
            clerk("while True:", "pause = PAUSE\nwhile True:"),
            clerk("await self.host.sleep(PAUSE)", "await self.host.sleep(pause)\npause = min(3 * pause, 10.0)"),
        ),
        when="not A15",
        suites=STORE,
        spends=("clerk's pause", "clerk's tries"),
    ),
    textbook(
        "a clerk asks the next server of the Paxos group without a pause",
        "Without A15, a retry needs no pause. Most public clerks have none.",
        (clerk("await self.host.sleep(PAUSE)", "pass"),),
        when="not A15",
        suites=STORE,
        spends=("clerk's pause",),
    ),
    textbook(
        "a replica catches up only at a request, by proposing in each instance",
        "Without B4, a replica needs to apply its log only during a Submit.",
        (*POLLING, NO_CATCH_UP),
        when="not B4",
        suites=LOG,
        spends=("idle",),
    ),
    textbook(
        "a replica that was behind keeps the room that it needed to catch up",
        "Without B4, an idle replica falls behind. Go keeps the record of each goroutine that it starts to catch up.",
        (
            *POLLING,
            NO_CATCH_UP,
            in_paxos_init('self._room = b""'),
            paxos(
                "return self._instances.setdefault(seq, Instance())",
                """
                self._room = self._room.ljust(400 * len(self._instances))
                return self._instances.setdefault(seq, Instance())
                """,
            ),
        ),
        when="not B4",
        suites=STORE,
        spends=("idle", "memory"),
    ),
    textbook(
        "a Paxos peer never looks whether it has restarted",
        "Without B6, peers never restart.",
        (ALWAYS_VOTES,),
        when="not B6",
        spends=("restart",),
    ),
    textbook(
        "Max is the highest instance that is still in memory",
        "Without A11, Max need not count forgotten instances.",
        (paxos("return self._max", "return max(self._instances, default=-1)"),),
        when="not A11",
        suites=PAXOS,
        spends=("Max",),
    ),
    textbook(
        "Start runs an agreement although the peer knows the decision",
        "Both courses limit only the calls for new agreements. A test of 2015 even spreads Done values in this way.",
        (
            *ONE_TRY,
            paxos(
                "if instance is not None and not instance.proposing and not self._restarted:",
                """
                if instance is not None and instance.decision is not None and not self._restarted:
                    self.host.spawn(self._try_ballot(seq, self._next_ballot(), value))
                elif instance is not None and not instance.proposing and not self._restarted:
                """,
            ),
        ),
        when="start_may_agree_again",
        suites=PAXOS,
        spends=("ballots that fail",),
    ),
    textbook(
        "Done tells all peers at once, in a message of its own",
        "Both courses allow Done values in the messages of agreements, but do not demand that.",
        (
            *CALLS,
            *DONE_MESSAGE,
            paxos(
                "def max(self) -> int:",
                """
                    for peer in self._others:
                        self.host.spawn(self._call_once(peer, Finished(self._done)))

                def max(self) -> int:
                """,
            ),
        ),
        when='edition != ""',
        spends=("calls",),
    ),
    textbook(
        "Done calls one peer after the other, and waits for each",
        "Both courses demand only of Start and Status that they return at once. Without A13, calls need no timeout.",
        (
            *CALLS,
            *DONE_MESSAGE,
            *NO_PEER_TIMEOUT,
            paxos_method(
                """
                async def spread_done(self):
                    for peer in self._others:
                        await self._call_once(peer, Finished(self._done))
                """
            ),
            Edit("paxos/server.py", "def done(request: DoneUpTo) -> Done:", "async def done(request):"),
            Edit("paxos/server.py", "paxos.done(request.seq)", "paxos.done(request.seq)\nawait paxos.spread_done()"),
        ),
        when="not A13",
        suites=PAXOS,
        spends=("calls", "peer timeout"),
    ),
]


# --- Paxos -----------------------------------------------------------------------------------------------------------

OF_PAXOS = [
    textbook(
        "Max does not count an instance for a Prepare",
        "The assignment says that a Prepare alone need not count.",
        (
            paxos(
                "def _prepare(self, request: Prepare) -> Promise | Refused:",
                """
                def _prepare(self, request):
                    before = self._max
                    reply = self._promise(request)
                    self._max = before
                    return reply

                def _promise(self, request):
                """,
            ),
        ),
        suites=PAXOS,
        spends=("Max",),
    ),
    textbook(
        "a second Start replaces the value that a peer proposes",
        "A peer may ignore the new value, so it may also use it.",
        (
            paxos("proposing: bool = False", 'proposing: bool = False\nwanted: bytes = b""'),
            paxos(
                "def status(self, seq: int) -> tuple[Fate, bytes | None]:",
                """
                    if instance is not None and instance.decision is None:
                        instance.wanted = value

                def status(self, seq: int) -> tuple[Fate, bytes | None]:
                """,
            ),
            paxos(
                "while self._is_pending(seq):", "while self._is_pending(seq):\n    value = self._instances[seq].wanted"
            ),
        ),
        suites=PAXOS,
    ),
    textbook(
        "an acceptor refuses a Prepare that it has already promised",
        "A2 says only what an acceptor must refuse. The paper promises only higher ballots.",
        (STRICT_PREPARE,),
        suites=PAXOS,
    ),
    textbook(
        "ballots come from the clock",
        "A1 asks only that ballots are unique and grow.",
        (CLOCK_BALLOTS,),
        suites=PAXOS,
        spends=("ballots",),
    ),
    textbook(
        "each instance counts its ballots from the start",
        "Instances are independent (A10), so A1 applies to each of them.",
        (
            paxos("decision: bytes | None = None", "decision: bytes | None = None\nhighest_ballot: int = NO_BALLOT"),
            paxos(
                "if await self._try_ballot(seq, self._next_ballot(), value):",
                """
                instance = self._instances[seq]
                highest = max(instance.highest_ballot, instance.acceptor.promised)
                ballot = (highest // len(self.peers) + 1) * len(self.peers) + self.peers.index(self.host.name)
                instance.highest_ballot = ballot
                if await self._try_ballot(seq, ballot, value):
                """,
            ),
            paxos(
                "replies.put_nowait(reply)",
                """
                if isinstance(reply, Refused) and (instance := self._instances.get(request.seq)):
                    instance.highest_ballot = max(instance.highest_ballot, reply.promised)
                replies.put_nowait(reply)
                """,
            ),
        ),
        suites=PAXOS,
        spends=("ballots", "first try"),
    ),
    textbook(
        "a proposer repeats no request, and begins a new ballot instead",
        "A5: a proposer that gets no majority tries again with a higher number.",
        (*ONE_TRY, *PAUSES, paxos("LAST_PAUSE = 0.5", "LAST_PAUSE = 0.1")),
    ),
    textbook(
        "a proposer sleeps for a random time before its first ballot, too",
        "No rule asks for the first ballot at once.",
        (
            paxos(
                "longest_pause = PAUSE",
                "longest_pause = PAUSE\nawait self.host.sleep(self.host.random.uniform(0, 0.02))",
            ),
        ),
        suites=PAXOS,
        spends=("first try",),
    ),
    textbook(
        "peers and clerks pause for only 5 ms before a retry",
        "A15 asks for a pause, and the assignment recommends milliseconds.",
        (paxos("PAUSE: Final = 0.02", "PAUSE: Final = 0.005"), clerk("PAUSE: Final = 0.02", "PAUSE: Final = 0.005")),
        spends=("clerk's pause",),
    ),
    textbook(
        "peers and clerks pause for 100 ms before a retry",
        "That is short enough for the three seconds of B9, and for the ten seconds of an operation.",
        (paxos("PAUSE: Final = 0.02", "PAUSE: Final = 0.1"), clerk("PAUSE: Final = 0.02", "PAUSE: Final = 0.1")),
        spends=("clerk's pause",),
    ),
    textbook(
        "a peer waits 2.7 s for a reply, and a clerk 4.5 s",
        "A13 names no timeout. These keep the three seconds of B9, and ten seconds with two servers that hang.",
        (
            *PAUSES,
            paxos("TIMEOUT: Final = 0.5", "TIMEOUT: Final = 2.7"),
            clerk("TIMEOUT: Final = 1.0", "TIMEOUT: Final = 4.5"),
        ),
        spends=("peer timeout", "clerk's timeout"),
    ),
    textbook(
        "the timeout for a peer begins at 50 ms, and doubles while calls fail",
        "A13 names no timeout.",
        (
            *CALLS,
            in_paxos_init("self._timeouts = dict.fromkeys(peers, 0.05)"),
            paxos(
                """
                try:
                    reply = await self.host.call(peer, request, TIMEOUT)
                except CallFailed:
                    return None
                """,
                """
                began, timeout = self.host.now(), self._timeouts[peer]
                try:
                    reply = await self.host.call(peer, request, timeout)
                except CallFailed:
                    self._timeouts[peer] = min(2 * timeout, 2.0)
                    return None
                self._timeouts[peer] = 0.05 + 2 * (self.host.now() - began)
                """,
            ),
        ),
        spends=("peer timeout",),
    ),
    textbook(
        "each decision is announced in a loop of its own",
        "A9 says to repeat the announcement, with pauses, until the peer has answered.",
        (paxos("self._unannounced[peer].put_nowait(seq)", "self.host.spawn(self._announce(peer, seq))"),),
        suites=PAXOS,
    ),
    textbook(
        "an agreement takes nine calls, three of them to ask for the decision",
        "A7 allows nine calls, and a solution may use other messages.",
        (
            *CALLS,
            paxos_message(
                """
                class Known(Reply):
                    value: bytes | None
                    done: DoneByPeer

                class Ask(Request[Known]):
                    seq: int
                    done: DoneByPeer
                """
            ),
            in_paxos_init("self.handlers[Ask] = self._tell"),
            paxos_method(
                """
                def _tell(self, request):
                    self._merge_done(request.done)
                    return Known(self.status(request.seq)[1], self._done)

                async def _ask(self, peer, seq):
                    reply = await self._call_once(peer, Ask(seq, self._done))
                    if reply is not None and reply.value is not None and self._is_pending(seq):
                        self._decide(seq, reply.value)
                        for other in self._others:
                            self._unannounced[other].put_nowait(seq)
                """
            ),
            paxos(
                "self.host.spawn(self._propose(seq, value))",
                """
                if instance.decision is None:
                    for peer in [*self._others, *self._others[:1]]:
                        self.host.spawn(self._ask(peer, seq))
                self.host.spawn(self._propose(seq, value))
                """,
            ),
        ),
        suites=PAXOS,
        spends=("calls",),
    ),
    textbook(
        "forgotten instances are freed only twice a second",
        "A6 does not say that their memory must be freed at once.",
        (
            paxos(
                """
                if self.min() > old_min:
                    self._instances = {seq: instance for seq, instance in self._instances.items() if seq >= self.min()}
                """,
                "",
            ),
            in_paxos_init("host.spawn(self._keep_freeing())"),
            paxos_method(
                """
                async def _keep_freeing(self):
                    while True:
                        await self.host.sleep(0.5)
                        self._instances = {seq: each for seq, each in self._instances.items() if seq >= self.min()}
                """
            ),
        ),
        spends=("memory",),
    ),
    textbook(
        "a Paxos peer calls the others before it serves",
        "No rule says that `serve` comes first.",
        (
            *CALLS,
            *DONE_MESSAGE,
            paxos(
                "async def open(self) -> None:",
                """
                async def open(self) -> None:
                    for call in [self.host.spawn(self._call_once(peer, Finished(self._done))) for peer in self._others]:
                        await asyncio.wait([call], timeout=0.2)
                """,
            ),
            rsm("async def open(self) -> None:", "async def open(self) -> None:\n    await self.paxos.open()"),
        ),
    ),
    textbook(
        "a restarted peer still proposes, without its own vote",
        "B6 forbids only promises and votes. The ballots contain `Host.lives`, so none is used twice (A1).",
        (
            paxos(
                "if instance is not None and not instance.proposing and not self._restarted:",
                "if instance is not None and not instance.proposing:",
            ),
            paxos(
                "self._highest_ballot = next_round * len(self.peers) + self.peers.index(self.host.name)",
                """
                next_round += (self.host.lives - next_round) % 100
                self._highest_ballot = next_round * len(self.peers) + self.peers.index(self.host.name)
                """,
            ),
        ),
        when="B6",
        spends=("restart", "ballots"),
    ),
    textbook(
        "a restarted peer learns no decisions",
        "B6 says that it may stay empty.",
        (
            paxos(
                "self._decide(request.seq, request.value)",
                "if not self._restarted:\n    self._decide(request.seq, request.value)",
            ),
        ),
        when="B6",
        spends=("restart",),
    ),
]


# --- the replicated state machine, and the key/value service ---------------------------------------------------------

OF_THE_SERVICE = [
    textbook(
        "a replica holds one lock over a whole agreement, and polls Status",
        "No rule asks for several operations at once, or for a callback from Paxos.",
        POLLING,
        suites=LOG,
    ),
    textbook(
        "an idle replica looks for missed operations only every six seconds",
        "B4 does not say how often idle replicas must ask.",
        (rsm("await self.host.sleep(self.host.random.uniform(IDLE, 2 * IDLE))", "await self.host.sleep(6.0)"),),
        suites=LOG,
        spends=("idle", "memory"),
    ),
    textbook(
        "an idle replica asks for decided values, proposes nothing, and applies its log every five seconds",
        "B4 lets idle replicas ask each other. A6 says that Min needs to grow only while there are new agreements.",
        (
            rsm("from common.host import Handlers, Host", "from common.host import CallFailed, Handlers, Host"),
            rsm("from common.wire import Record, encode", "from common.wire import Record, Request, encode"),
            rsm(
                "class Submission(NamedTuple):",
                """
                class Values(Record):
                    values: list[bytes]


                class Missed(Request[Values]):
                    seq: int


                class Submission(NamedTuple):
                """,
            ),
            rsm(
                "self.paxos = Paxos(host, peers, on_decided=self._apply_decided)",
                "self.paxos = Paxos(host, peers, on_decided=lambda: self._waiting and self._apply_decided())",
            ),
            rsm("self._propose_oldest()\nreturn result", "self._apply_decided()\nreturn result"),
            rsm(
                "host.spawn(self._catch_up())",
                """
                self.handlers[Missed] = self._missed
                host.spawn(self._apply_now_and_then())
                for peer in self.paxos._others:
                    host.spawn(self._keep_asking(peer))
                """,
            ),
            rsm(
                "async def _catch_up(self) -> None:",
                """
                def _missed(self, request):
                    values = []
                    while sum(map(len, values)) < 10**6 and (value := self.paxos.status(request.seq + len(values))[1]):
                        values.append(value)
                    return Values(values)

                async def _ask(self, peer, first):
                    reply = await self.host.call(peer, Missed(first), 1.0)
                    for seq, value in enumerate(reply.values, first):
                        self.paxos._decide(seq, value)

                async def _keep_asking(self, peer):
                    while True:
                        await self.host.sleep(0.5)
                        try:
                            await self._ask(peer, self._next_seq)
                        except CallFailed:
                            pass

                async def _apply_now_and_then(self):
                    while True:
                        await self.host.sleep(5.0)
                        self._apply_decided()

                async def _catch_up(self) -> None:
                """,
            ),
        ),
        suites=LOG,
        spends=("idle", "memory"),
    ),
    Freedom(
        "idle replicas ask each other every 10 ms",
        "B4 says that a pause of 10 ms is enough.",
        (rsm("CARE_INTERVAL: Final = 0.2", "CARE_INTERVAL: Final = 0.01"),),
        suites=("paxosrsm",),
    ),
    textbook(
        "a replica keeps the last instance that it has applied",
        "B5 does not say that Done must name the newest instance.",
        (*APPLY_NEXT, rsm("self.paxos.done(self._next_seq)", "self.paxos.done(self._next_seq - 1)")),
        suites=LOG,
        spends=("memory",),
    ),
    textbook(
        "a clerk begins each operation at the first server of its list",
        "B11 does not say which server a clerk asks first.",
        (FIRST_SERVER,),
        suites=STORE,
        spends=("choice of server",),
    ),
    textbook(
        "a clerk picks a random server of the Paxos group for each try",
        "The service must work no matter which servers a clerk asks.",
        (clerk("try:", "self.server = self.host.random.randrange(len(self.servers))\ntry:"),),
        suites=STORE,
        spends=("choice of server", "clerk's timeout"),
    ),
    textbook(
        "a clerk sleeps for 20 ms before each operation, and gives the first server only 200 ms",
        "The service must work no matter how often a clerk asks.",
        (
            clerk("self.number += 1", "await self.host.sleep(0.02)\nself.number += 1\ntimeout = 0.2"),
            clerk(
                "return (await self.host.call(self.servers[self.server], request, TIMEOUT)).value",
                """
                seconds, timeout = timeout, min(2 * timeout, TIMEOUT)
                return (await self.host.call(self.servers[self.server], request, seconds)).value
                """,
            ),
        ),
        suites=STORE,
    ),
    textbook(
        "a server tells its clerk to ask again when an agreement takes half a second",
        "B9 forbids a result from a minority. A reply that only sends the clerk on is no result.",
        (
            *ASK_AGAIN,
            server(
                "return Value(await self.waiting[operation])",
                """
                result = self.waiting[operation]
                await asyncio.wait([result], timeout=0.5)
                return Value(result.result()) if result.done() else AskAgain()
                """,
            ),
        ),
        suites=STORE,
        spends=("clerk's tries",),
    ),
    textbook(
        "a server keeps each client's last reply, and answers a retry from it",
        "B8 says that it is enough to remember one request for each client.",
        (
            server("self.newest: dict[int, int] = {}", "self.newest: dict[int, int] = {}\nself.replies = {}"),
            server(
                "def apply(self, op: Execute) -> str:",
                """
                def apply(self, op):
                    if op.number > self.replies.get(op.client, (0, ""))[0]:
                        self.replies[op.client] = op.number, self._execute(op)
                    return self.replies[op.client][1]

                def _execute(self, op):
                """,
            ),
            server(
                "operation = request.client, request.number",
                """
                number, reply = self.rsm.machine.replies.get(request.client, (0, ""))
                if request.number <= number:
                    return Value(reply)
                operation = request.client, request.number
                """,
            ),
        ),
        suites=STORE,
        spends=("duplicate table",),
    ),
    textbook(
        "Requests have random IDs, and each write frees the ID of the one before",
        "B8 does not ask for numbers. A write counts only while the ID before it is stored, so late copies do no harm.",
        (
            Edit("kvpaxos/messages.py", "value: str", "value: str\nprevious: int"),
            clerk("self.number = 0", "self.number = 0\nself.last_write = 0"),
            clerk(
                "request = Execute(self.client, self.number, kind, key, value)",
                """
                request = Execute(self.client, self.host.random.getrandbits(62) + 1, kind, key, value, self.last_write)
                if kind != "get":
                    self.last_write = request.number
                """,
            ),
            server("if op.number > self.newest.get(op.client, 0):", "if op.previous == self.newest.get(op.client, 0):"),
        ),
        suites=STORE,
        spends=("duplicate table",),
    ),
]

FREEDOMS = [*OF_THE_EDITIONS, *OF_PAXOS, *OF_THE_SERVICE]
