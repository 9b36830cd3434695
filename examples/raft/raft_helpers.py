"""Real Raft peers for the graded tests, and the checks that watch them in every test."""

from collections.abc import AsyncIterator, Collection, Sequence
from contextlib import asynccontextmanager, suppress
from typing import Final

from raft_messages import Applied, GetReport, GetState, Report, State, Submit

from common.wire import Record
from labs.testing import ANSWER_WITHIN, CallFailed, Cluster, Faults, NotInTime, about, safety_check, shown

ELECTION_WITHIN: Final = 5.0
"""Seconds in which a connected majority must have a leader."""
TRY: Final = 2.0
"""A command that is not applied after this many seconds is submitted again: a new leader may have dropped it."""
POLL: Final = 0.02
PAUSED: Final = 0.2
"""In a storm, a peer that does not answer the test in this many seconds may be paused."""


def expect_sensible(name: str, message: Record) -> None:
    """Check that the terms and indexes in a peer's state or request are numbers with which a test can go on."""
    for field in message.__struct_fields__:
        value = getattr(message, field)
        with about(servers=[name]):
            assert not isinstance(value, int) or 0 <= value < 2**62, (
                f"{name} has {field}={value} in its {type(message).__name__}. Terms and indexes count up from 0"
            )


class Watch:
    """Checks the safety properties of the paper's Figure 3 on all that the peers report. It changes nothing."""

    def __init__(self) -> None:
        self.leaders: dict[int, str] = {}
        """The leader of each term."""
        self.commands: dict[int, str | None] = {}
        """The command that was applied at each index."""
        self.reached: dict[str, int] = {}
        """The newest index that each peer's machine has, since the peer last started."""
        self._digests: dict[int, tuple[str, str]] = {}

    def digest(self, index: int) -> str:
        """Return the state of a machine at an index that was applied."""
        assert index in self._digests, f"no machine was given index {index} (rule B1)"
        return self._digests[index][1]

    def expects(self, index: int, digest: str) -> None:
        """Note the state in a snapshot that the test sends."""
        self._digests[index] = "the leader", digest

    @safety_check()
    def leads(self, term: int, name: str) -> None:
        """Note that a peer was the leader of a term."""
        first = self.leaders.setdefault(term, name)
        with about(servers=[first, name]):
            assert first == name, f"both {first} and {name} were the leader of term {term} (Election Safety, §5.2)"

    @safety_check()
    def applies(self, name: str, applied: Applied) -> None:
        """Note a call of a peer's state machine."""
        index, before = applied.index, self.reached.get(name, 0)
        if applied.is_snapshot:
            with about(rules="D2 D3"):
                assert index >= before, (
                    f"{name} restored a snapshot of index {index} after it had applied {before} (§7)"
                )
        else:
            assert index == before + 1, (
                f"{name} applied index {index} after {before}. Each entry must be applied once, in order (§5.3)"
            )
            command = self.commands.setdefault(index, applied.command)
            with about(values=filter(None, (applied.command, command))):
                assert command == applied.command, (
                    f"{name} applied {shown(applied.command)} at index {index}, where {shown(command)} had been "
                    "applied (State Machine Safety, §5.4.3)"
                )
        other, first = self._digests.setdefault(index, (name, applied.digest))
        with about(servers=[other, name] if other in self.reached else [name]):
            assert first == applied.digest, (
                f"the machines of {other} and {name} differ at index {index}, expected the same state (§7)"
            )
        self.reached[name] = index


class Group:
    """The real peers of one test. `names` may also have puppets."""

    def __init__(self, cluster: Cluster, names: Sequence[str]) -> None:
        self.cluster = cluster
        self.names = list(names)
        self.watch = Watch()
        self.is_stormy = False
        """Whether peers may be paused."""
        self._apart: set[str] = set()
        self._reports: dict[str, Report] = {}
        self._asked: dict[str, GetReport] = {}

    @property
    def connected(self) -> list[str]:
        """The peers that run and are not cut off."""
        return [name for name in self._asked if name not in self._apart and self.cluster.running(name)]

    async def start(self, name: str, disk: bool = False, snapshot_every: int = 0) -> None:
        """Start a peer."""
        await self.cluster.start("peer", name, disk=disk, peers=self.names, snapshot_every=snapshot_every)
        self._asked[name] = GetReport(0, 0, 0)

    # --- watching ----------------------------------------------------------------------------------------------------

    async def look(self) -> None:
        """Check what the peers have done since the last look."""
        await self.cluster.gather(*(self._look_at(name) for name in self._asked if self.cluster.running(name)))

    @asynccontextmanager
    async def with_last_look(self) -> AsyncIterator[None]:
        """Look at the peers after this block, also if it has waited in vain."""
        try:
            yield
        except NotInTime:
            await self.look()  # a broken safety property explains more
            raise
        await self.look()

    async def _look_at(self, name: str) -> None:
        asked = self._asked[name]
        try:
            report = await self.cluster.peek(name, asked, PAUSED if self.is_stormy else ANSWER_WITHIN)
        except CallFailed:
            if self.is_stormy or not self.cluster.running(name):
                return
            raise
        if self._asked[name] is not asked:  # another look was faster
            return
        if report.life != asked.life:
            asked, self.watch.reached[name] = GetReport(report.life, 0, 0), 0
        self._reports[name] = report
        self._asked[name] = GetReport(
            report.life, asked.known_applied + len(report.applied), asked.known_leaders + len(report.leaders)
        )
        for term, leader in report.leaders:
            self.watch.leads(term, leader)
        if report.role == "leader":
            self.watch.leads(report.term, name)
        for applied in report.applied:
            with about(servers=[name]):
                self.watch.applies(name, applied)

    async def state(self, name: str) -> State:
        """Return the state of a peer."""
        state = await self.cluster.peek(name, GetState(), ANSWER_WITHIN)
        expect_sensible(name, state)
        return state

    def leader_now(self) -> str:
        """Return the connected leader with the highest term at the last look, or ""."""
        reports = [(self._reports[name], name) for name in self.connected if name in self._reports]
        newest = max((report.term for report, _ in reports), default=0)
        return next((name for report, name in reports if report.role == "leader" and report.term == newest), "")

    async def leader(self) -> str:
        """Wait until the connected peers have a leader, and return it."""

        async def found() -> str:
            await self.look()
            return self.leader_now()

        what = f"{', '.join(self.connected)} to elect a leader (§5.2)"
        with about(servers=self.connected):
            return await self.cluster.until(found, ELECTION_WITHIN, what, POLL)

    # --- commands ----------------------------------------------------------------------------------------------------

    async def submit(self, name: str, command: str) -> int | None:
        """Give a peer a command. Return its index, or None if the peer is not the leader."""
        return await self.cluster.call(name, Submit(command))

    async def agree(self, command: str, peers: Collection[str] = (), within: float = ANSWER_WITHIN) -> int:
        """Submit a command until these peers have applied it, by default the connected ones. Return its index."""
        peers, index, again = peers or self.connected, 0, 0.0

        async def applied() -> int:
            nonlocal index, again
            await self.look()
            is_there = self.watch.commands.get(index) == command
            if self.cluster.now() >= again and (leader := self.leader_now()):
                # A new leader tells the others that an old entry is committed only together with one of its own.
                placed = await self.submit(leader, "filler" if is_there else command) or 0
                if not is_there:
                    index = placed
                again = self.cluster.now() + TRY if placed else self.cluster.now()
            if is_there and all(self.watch.reached.get(name, 0) >= index for name in peers):
                return index
            return 0

        def what() -> str:
            if not index:
                return f"a leader to accept {shown(command)} (§5.3)"
            reached = ", ".join(f"{self.watch.reached.get(name, 0)} at {name}" for name in peers)
            return f"{shown(command)} to be applied at index {index} (§5.3). The last applied index is {reached}"

        with about(servers=peers, values=[command]):
            return await self.cluster.until(applied, within, what, POLL)

    async def expect_unapplied(self, command: str, why: str, seconds: float) -> None:
        """Check that nobody applies a command in this time."""
        await self.cluster.sleep(seconds)
        await self.look()
        with about(values=[command]):
            assert command not in self.watch.commands.values(), f"{shown(command)} was applied, although {why}"

    async def offer(self, command: str) -> str:
        """Give a command to all peers that claim to lead, even to those that are cut off. Return one, or ""."""
        await self.look()
        taken = ""
        for name, report in list(self._reports.items()):
            with suppress(CallFailed):
                if report.role == "leader" and self.cluster.running(name):
                    index = await self.cluster.call(name, Submit(f"{command} at {name}"), PAUSED)
                    taken = name if index else taken
        return taken

    # --- faults ------------------------------------------------------------------------------------------------------

    def cut_off(self, *names: str) -> None:
        """Separate each of these peers from all others."""
        self._part(self._apart | {*names})

    def connect(self, *names: str) -> None:
        """Connect these peers again."""
        self._part(self._apart - {*names})

    def _part(self, apart: set[str]) -> None:
        self._apart = apart
        self.cluster.partition([name for name in self.names if name not in apart], *([name] for name in sorted(apart)))

    def tap(self, faults: Faults) -> None:
        """Apply these faults to all messages between the peers."""
        for name in self.names:
            self.cluster.tap(name, faults)

    def others(self, *names: str) -> list[str]:
        """Return all peers but these."""
        return [name for name in self.names if name not in names]

    async def kill(self, *names: str) -> None:
        """Kill peers, after a last look at them."""
        await self.look()
        for name in names:
            await self.cluster.kill(name)

    async def restart(self, *names: str) -> None:
        """Start peers again. Kill those that still run."""
        await self.kill(*filter(self.cluster.running, names))
        for name in names:
            self._reports.pop(name, None)
            await self.cluster.restart(name)
        await self.look()


async def leader_among(cluster: Cluster, servers: Sequence[str]) -> str:
    """Wait until the servers of a service have a leader, and return it. All of them must run."""

    async def found() -> str:
        states = {name: await cluster.peek(name, GetState(), ANSWER_WITHIN) for name in servers}
        newest = max(state.term for state in states.values())
        return next((name for name, state in states.items() if (state.role, state.term) == ("leader", newest)), "")

    with about(servers=servers):
        return await cluster.until(found, ELECTION_WITHIN, "a leader (§5.2)", POLL)


@asynccontextmanager
async def peers(cluster: Cluster, count: int, disks: bool = False, snapshot_every: int = 0) -> AsyncIterator[Group]:
    """Start the peers s1, s2 …, and take a last look at them in the end."""
    group = Group(cluster, [f"s{number}" for number in range(1, count + 1)])
    for name in group.names:
        await group.start(name, disks, snapshot_every)
    async with group.with_last_look():
        yield group
