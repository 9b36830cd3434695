"""Solutions that test the sweeps: a mistake for each meanwhile that finds it, and correct ones with awkward habits."""

from pathlib import Path

from labs.course.mistakes import Edit
from tests.solutions.variant import Variant

HERE = Path(__file__).parent
STATES = HERE / "lab1_states"
TEXTBOOK = HERE.parents[1] / "examples/lab2-textbook"
CONVERSATIONS = HERE / "lab3_conversations"
LONG = "test_sweep_with_a_long_wait"


def wrong(name, source, suite, tests, *edits):
    """A mistake that these sweeps notice with the first seed, which plays the episodes that give points."""
    return Variant(name, suite, edits, dict.fromkeys(tests.split(), "failed"), source=source)


def chooses(value):
    """A proposer that does not take the value with the highest ballot."""
    return Edit(
        "paxos/paxos.py",
        "highest = max(promises, key=lambda promise: promise.accepted)",
        f"reports = [promise for promise in promises if promise.accepted] or promises\nhighest = {value}",
    )


IDLES_OFTEN = Edit("paxosrsm/rsm.py", "IDLE: Final = 0.5", "IDLE: Final = 0.3")
PROBES_RARELY = (
    Edit("paxosrsm/rsm.py", "host.spawn(self._catch_up())", "host.spawn(probe(host, peers))"),
    Edit(
        "paxosrsm/rsm.py",
        "self.handlers: Handlers = {**self.paxos.handlers}",
        "self.handlers: Handlers = {**self.paxos.handlers, Probe: lambda _: Done()}",
    ),
    Edit(
        "paxosrsm/rsm.py",
        "",
        """
        from common.protocol import Done
        from common.wire import Request

        class Probe(Request[Done]):
            pass

        async def probe(host, peers):
            while True:
                await host.sleep(host.random.uniform(0.6, 7))
                for peer in peers:
                    if peer != host.name:
                        await host.call(peer, Probe())
        """,
    ),
)
POLLS_ITS_LOG = Edit(
    "paxosrsm/rsm.py",
    "return self._enqueue(encode(op))",
    """
    async def poll(result, pause=0.01):
        while not result.done():
            await self.host.sleep(pause)
            pause = min(2 * pause, 12)
        return result.result()

    return self.host.spawn(poll(self._enqueue(encode(op))))
    """,
)
PINGS_BEFORE_IT_SERVES = Edit(
    "pbservice/server.py",
    '"""Run this server forever."""',
    """
    while True:
        try:
            self.enter(await self.host.call(self.viewserver, Ping(self.host.name, 0), timeout=float("inf")))
            break
        except CallFailed:
            await self.host.sleep(PAUSE)
    """,
)
PAUSES_LONG = (
    Edit("shardkv/server.py", "LOOK_INTERVAL: Final = 0.1", "LOOK_INTERVAL: Final = 0.66"),
    Edit(
        "shardkv/server.py",
        "await self.host.sleep(pause * (0.5 + self.host.random.random()))",
        "await self.host.sleep(0.95)",
    ),
)
OWN_VOTE_ALWAYS_COUNTS = Edit(
    "paxos/paxos.py",
    "replies.put_nowait(own_reply)",
    "replies.put_nowait(Accepted(self._done) if isinstance(request, Accept) else own_reply)",
)
PAXOS_SWEEPS = "test_sweep_of_three_peers test_sweep_of_five_peers"

SWEPT = [
    Variant("pauses grow to seconds", "paxosrsm", [POLLS_ITS_LOG], {LONG: "passed"}, seeds=(1, 2, 3), source=TEXTBOOK),
    wrong("first reported value", TEXTBOOK, "paxos", PAXOS_SWEEPS, chooses("reports[0]")),
    wrong("last reported value", TEXTBOOK, "paxos", "test_sweep_of_three_peers", chooses("reports[-1]")),
    wrong(
        "most common value",
        TEXTBOOK,
        "paxos",
        "test_sweep_of_five_peers",
        chooses("max(reports, key=lambda one: (sum(each.value == one.value for each in reports), one.accepted))"),
    ),
    wrong(
        "first value, idle often", TEXTBOOK, "kvpaxos", "test_sweep_of_an_append", chooses("reports[0]"), IDLES_OFTEN
    ),
    wrong("own vote always counts", TEXTBOOK, "paxos", PAXOS_SWEEPS, OWN_VOTE_ALWAYS_COUNTS),
    wrong("own vote always counts", TEXTBOOK, "paxosrsm", "test_sweep_of_a_submit", OWN_VOTE_ALWAYS_COUNTS),
    wrong("own vote always counts", TEXTBOOK, "kvpaxos", "test_sweep_of_an_append", OWN_VOTE_ALWAYS_COUNTS),
    wrong(
        "equal operations are one",
        TEXTBOOK,
        "paxosrsm",
        "test_sweep_of_a_submit",
        Edit(
            "paxosrsm/rsm.py",
            "if self._waiting and self._waiting[0].entry == entry:",
            "if self._waiting and self._waiting[0].entry.op == entry.op:",
        ),
    ),
    wrong(
        "the primary gives up on its backup",
        STATES,
        "pbservice",
        LONG,
        Edit(
            "pbservice/server.py",
            "try:\n    reply = await self.host.call(view.backup, step, timeout=TIMEOUT)",
            """
            self.tries = getattr(self, "tries", 0) + 1
            if self.tries > 300:
                return True
            try:
                reply = await self.host.call(view.backup, step, timeout=TIMEOUT)
        """,
        ),
    ),
    wrong(
        "the clerk begins again",
        STATES,
        "pbservice",
        LONG,
        Edit(
            "pbservice/clerk.py",
            "while True:",
            """
            for tries in range(10**9):
                if tries == 150 and isinstance(request, Write):
                    request = Write(self.me, self._next(), request.key, request.value, request.is_append)
        """,
        ),
    ),
    wrong(
        "a peer stops calling",
        TEXTBOOK,
        "paxos",
        LONG,
        Edit(
            "paxos/paxos.py", "while needed():", "end = self.host.now() + 8\nwhile needed() and self.host.now() < end:"
        ),
    ),
    wrong(
        "a replica submits again",
        TEXTBOOK,
        "paxosrsm",
        LONG,
        Edit(
            "paxosrsm/rsm.py",
            "return self._enqueue(encode(op))",
            """
            async def patiently():
                while True:
                    result = self._enqueue(encode(op))
                    await asyncio.wait([result], timeout=8)
                    if result.done():
                        return result.result()

            return self.host.spawn(patiently())
        """,
        ),
    ),
    wrong(
        "the clerk begins again",
        TEXTBOOK,
        "kvpaxos",
        LONG,
        Edit(
            "kvpaxos/clerk.py",
            "while True:",
            """
            end = self.host.now() + 8
            while True:
                if self.host.now() > end:
                    return await self._execute(kind, key, value)
        """,
        ),
    ),
    wrong(
        "the clerk begins again",
        CONVERSATIONS,
        "shardmaster",
        LONG,
        Edit(
            "shardmaster/clerk.py",
            "while True:",
            """
            end = self.host.now() + 8
            while True:
                if self.host.now() > end:
                    return await self._execute(action)
        """,
        ),
    ),
    wrong(
        "a group gives up on a move",
        CONVERSATIONS,
        "shardkv",
        LONG,
        Edit(
            "shardkv/server.py",
            "while self.group.question(shard, num) is not None:",
            """
            end = self.host.now() + 8
            while self.group.question(shard, num) is not None and self.host.now() < end:
        """,
        ),
        Edit("shardkv/server.py", "self._talking.discard((shard, num))", "pass"),
        Edit("shardkv/server.py", "self.host.spawn(self._ask(request.shard, request.num))", "pass"),
    ),
    wrong(
        "one table of requests, which an arriving shard overwrites",
        CONVERSATIONS,
        "shardkv",
        "test_sweep_of_giving_a_shard test_sweep_of_receiving_a_shard",
        Edit(
            "shardkv/machine.py",
            "copy.newest.update(op.newest)",
            """
            for other in (each for place in self.places for each in place.copies if not each.went):
                other.newest.update(op.newest)
        """,
        ),
    ),
]
