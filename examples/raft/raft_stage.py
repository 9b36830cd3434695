"""One real peer among puppets. The test plays all other peers, so it decides what the real one hears, and when.

The real peer's election timer may run out at any moment. So the test's terms are far apart, and a leader that the test
plays moves to a new term whenever the peer has left its old one.
"""

from collections.abc import AsyncIterator, Callable, Coroutine, Sequence
from contextlib import AbstractContextManager, asynccontextmanager
from dataclasses import dataclass
from itertools import product
from typing import Any, Final

from raft_helpers import ELECTION_WITHIN, POLL, Group, expect_sensible
from raft_messages import (
    Answer,
    Appended,
    AppendEntries,
    Entry,
    GetHeard,
    InstallSnapshot,
    RequestVote,
    State,
    Vote,
)

from labs.testing import ANSWER_WITHIN, Cluster, DiskFaults, Remains, about, shown

REAL: Final = "s1"
GAP: Final = 10
"""The test skips at least this many terms when it needs a new one."""
MOMENT: Final = 0.4
"""Seconds for which a test waits to see that a message has no wrong effect."""
FORGETFUL: Final = DiskFaults(loses_unsynced=True)
SLOW: Final = DiskFaults(delay=0.05, loses_unsynced=True)

PeerRequest = RequestVote | AppendEntries | InstallSnapshot


@dataclass(slots=True)
class Call:
    """A request of the real peer to a puppet."""

    puppet: str
    number: int
    request: PeerRequest
    is_answered: bool = False

    def carries(self, command: str) -> bool:
        """Whether the request has an entry with this command."""
        return isinstance(self.request, AppendEntries) and command in commands_of(self.request.entries)


def entries(term: int, commands: Sequence[str]) -> list[Entry]:
    """Return an entry for each command. "abc" stands for three commands."""
    return [Entry(term, command) for command in commands]


def commands_of(log: Sequence[Entry]) -> list[str | None]:
    """Return the commands of entries."""
    return [entry.command for entry in log]


def about_reply(request: type[PeerRequest]) -> AbstractContextManager[None]:
    """Say that a failure in this `with` block is about the real peer's reply to the latest such request."""
    return about(asked=REAL, request=request.__name__)


class Stage:
    """The real peer s1, and the puppets p2, p3 …"""

    def __init__(self, cluster: Cluster, count: int) -> None:
        self.cluster = cluster
        self.puppets = [f"p{number}" for number in range(2, count + 1)]
        self.group = Group(cluster, [REAL, *self.puppets])
        self.term = 0
        """The term of the leader that the test plays, which is p2."""
        self._calls: dict[str, list[Call]] = {name: [] for name in self.puppets}

    async def state(self) -> State:
        """Return the state of the real peer."""
        await self.group.look()
        return await self.group.state(REAL)

    async def expect_log(self, commands: str, hint: str) -> None:
        """Check the commands in the real peer's log."""
        log = commands_of((await self.state()).log)
        assert log == [*commands], f"the log of {REAL} has the commands {shown(log)}, expected {[*commands]}: {hint}"

    async def crash(self) -> None:
        """Kill the real peer at once, and restart it with a disk that is fast again."""
        await self.cluster.kill(REAL)
        self.cluster.disturb_disk(REAL, FORGETFUL)
        await self.group.restart(REAL)

    async def new_term(self) -> int:
        """Move to a term that the real peer has not seen."""
        self.term = (max(self.term, (await self.state()).term) // GAP + 2) * GAP
        return self.term

    # --- the test plays a leader or a candidate ----------------------------------------------------------------------

    async def append(self, prev: tuple[int, int], new: Sequence[Entry] = (), commit: int = 0) -> Appended:
        """Send AppendEntries as the current leader. `prev` is an index and its term."""
        while True:
            request = AppendEntries(self.term or await self.new_term(), "p2", *prev, [*new], commit)
            reply = await self.cluster.call(REAL, request)
            with about_reply(AppendEntries):
                assert reply.term >= request.term, f"{REAL} answered term {request.term} with term {reply.term} (§5.1)"
            if reply.term == request.term:
                return reply
            await self._overtake(reply.term)

    async def _overtake(self, replied: int) -> None:
        """Move to a new term, because a reply has shown that the real peer has left the old one."""
        term = (await self.state()).term
        assert replied <= term, f"{REAL} replied with term {replied}, but is only in term {term} (rule A3)"
        await self.new_term()

    async def give(self, log: Sequence[Entry], commit: int = 0) -> None:
        """Let the real peer have this log."""
        reply = await self.append((0, 0), log, commit)
        with about_reply(AppendEntries):
            assert reply.success, (
                f"{REAL} refused entries after index 0, where all logs match (Figure 2, AppendEntries)"
            )

    async def install(self, index: int, term: int, data: str) -> None:
        """Send InstallSnapshot as the current leader."""
        while True:
            request = InstallSnapshot(self.term or await self.new_term(), "p2", index, term, data.encode())
            reply = await self.cluster.call(REAL, request)
            if reply.term <= request.term:
                return
            await self._overtake(reply.term)

    async def ask_vote(self, term: int, candidate: str, last: tuple[int, int] = (0, 0)) -> Vote:
        """Send RequestVote. `last` is the index and the term of the candidate's last entry."""
        return await self.cluster.call(REAL, RequestVote(term, candidate, *last))

    async def expect_vote(self, last: tuple[int, int], granted: bool, hint: str) -> None:
        """Check whether the real peer votes for a candidate of a new term, whose last entry has this index and term."""
        vote = await self.ask_vote(await self.new_term(), "p3", last)
        with about_reply(RequestVote):
            assert vote.granted == granted, (
                f"{REAL} {'voted for' if vote.granted else 'refused'} a candidate whose log ends at index {last[0]} "
                f"with term {last[1]}: {hint}"
            )

    # --- the test plays followers ------------------------------------------------------------------------------------

    async def calls(self, *puppets: str) -> list[Call]:
        """Return all requests to these puppets so far. By default, to all."""
        for name in puppets or self.puppets:
            known = self._calls[name]
            for heard in await self.cluster.peek(name, GetHeard(len(known)), ANSWER_WITHIN):
                request = heard.vote or heard.append or heard.snapshot
                assert request is not None
                expect_sensible(REAL, request)
                known.append(Call(name, len(known), request))
        return [call for name in puppets or self.puppets for call in self._calls[name]]

    async def wait_for(self, wanted: Callable[[Call], bool], what: str, *puppets: str) -> Call:
        """Wait until a puppet has such a request, and return the first."""

        async def found() -> list[Call]:
            return [*filter(wanted, await self.calls(*puppets))]

        return (await self.cluster.until(found, ELECTION_WITHIN, what, POLL))[0]

    async def answer(self, call: Call, yes: bool, term: int = 0, retry_from: int = 0) -> None:
        """Let a puppet reply. By default, it is in the term of the request."""
        call.is_answered = True
        await self.cluster.peek(call.puppet, Answer(call.number, term or call.request.term, yes, retry_from), 10.0)

    async def elect(self) -> int:
        """Grant the real peer's newest requests for votes until it leads. Return its term."""

        async def leads() -> int:
            state = await self.state()
            for call in await self.calls() if state.role == "candidate" else ():
                if isinstance(call.request, RequestVote) and call.request.term == state.term and not call.is_answered:
                    await self.answer(call, True)
            return state.term if state.role == "leader" else 0

        return await self.cluster.until(leads, 2 * ELECTION_WITHIN, f"{REAL}, which gets all votes, to lead", POLL)

    async def follow(
        self,
        puppet: str,
        log: list[Entry],
        until: Callable[[], object],
        what: str,
        holds: Callable[[Call], bool] = lambda _: False,
    ) -> None:
        """Let a puppet with this log answer the real leader as a follower would. It does not answer what it `holds`."""

        async def step() -> object:
            term = (await self.state()).term
            for call in await self.calls(puppet):
                request = call.request
                if (
                    isinstance(request, AppendEntries)
                    and request.term == term
                    and not (call.is_answered or holds(call))
                ):
                    retry_from = take_entries(log, request)
                    await self.answer(call, not retry_from, retry_from=retry_from)
            return until()

        await self.cluster.until(step, ANSWER_WITHIN, what, POLL)

    async def replicate(self, puppet: str, log: list[Entry], command: str) -> None:
        """Let a puppet with this log follow until it has acknowledged a command."""
        await self.follow(puppet, log, lambda: command in commands_of(log), f'{REAL} to send "{command}" (§5.3)')

    def heard(self, puppet: str) -> list[Call]:
        """Return the requests to a puppet that the test has already fetched."""
        return self._calls[puppet]

    async def submit(self, command: str) -> int:
        """Give the real peer a command while it leads. Return the index."""
        index = await self.group.submit(REAL, command)
        with about(asked=REAL, request="Submit"):
            assert index, f"{REAL} refused a command, although it was elected and has been sent no higher term (§5.3)"
        return index

    async def until_applied(self, index: int) -> None:
        """Wait until the real peer's machine has reached an index."""

        async def reached() -> bool:
            await self.group.look()
            return self.group.watch.reached.get(REAL, 0) >= index

        await self.cluster.until(reached, ELECTION_WITHIN, f"{REAL} to apply the committed index {index} (§5.3)", POLL)


def take_entries(log: list[Entry], request: AppendEntries) -> int:
    """Add a request's entries to a puppet's log. Return 0, or `retry_from` if the logs do not match."""
    terms, prev = [0, *(entry.term for entry in log)], request.prev_log_index
    if not 0 <= prev <= len(log):
        return len(log) + 1
    if terms[prev] != request.prev_log_term:
        return max(terms.index(terms[prev]), 1)
    if log[prev : prev + len(request.entries)] != request.entries:
        log[prev:] = request.entries
    return 0


@asynccontextmanager
async def stage(cluster: Cluster, count: int = 3, disk: bool = False, snapshot_every: int = 0) -> AsyncIterator[Stage]:
    """Start a stage. Its disk loses all that is not synced when the peer dies."""
    it = Stage(cluster, count)
    for name in it.puppets:
        await cluster.start("puppet", name)
    await it.group.start(REAL, disk, snapshot_every)
    if disk:
        cluster.disturb_disk(REAL, FORGETFUL)
    with about(servers=[REAL]):
        async with it.group.with_last_look():
            yield it


async def die_while_saving(it: Stage, change: Callable[[int], Coroutine[Any, Any, object]]) -> AsyncIterator[str]:
    """Again and again, begin a change, kill the peer during one of its syncs, and restart it. Yield when it died.

    `change` gets the number of the turn.
    """
    cluster, disk = it.cluster, it.cluster.disks[REAL]
    kinds: tuple[Remains, ...] = ("nothing", "names", "half")
    for turn, (synced, remains) in enumerate(product(range(3), kinds)):
        await it.new_term()
        await it.append((0, 0))
        cluster.disturb_disk(REAL, DiskFaults(delay=0.05))
        enough, changing = disk.syncs + synced, cluster.spawn(change(turn))
        while not (changing.done() or (disk.syncs >= enough and disk.unsynced)):
            await cluster.sleep(0.005)
        await cluster.sleep(0.01)  # it makes all changes that come before this sync
        cluster.cancel(changing)
        disk.keep_only(remains)
        await it.crash()
        yield f"after {synced} syncs, and of later changes, the disk kept: {remains}"
