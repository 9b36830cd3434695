"""Paxos peers px-0, px-1 … for the graded tests of the suite `paxos`.

The helpers here compare every reply of a peer with all earlier replies. An instance must never get a second value, and
its value must be one that the test has proposed. No peer may forget an instance that another peer may still need.
"""

import platform
from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager, suppress
from typing import Final

from majority_scenarios import Scenarios

from common.protocol import Decided, DoneUpTo, Forgotten, Max, Min, Pending, Start, Status
from labs.testing import Cluster, NotInTime, about, contrast, expect_equal, fixture, live_memory, safety_check, shown

DECIDE_WITHIN: Final = 30.0
"""Seconds within which peers that reach a majority must agree. The original tests allowed the same time."""
FORGET_WITHIN: Final = 12.0
"""Seconds within which Min() must rise at all peers after the last Done(). Meanwhile, agreements continue."""
A_WHILE: Final = 1.0
"""Seconds for which a test waits to see that something does not happen."""
UNDER_WAY: Final = 0.1
"""When a partition begins, calls that were sent before it may still be answered for this many seconds."""
SENT_WITHIN: Final = 0.5
"""Seconds that a test waits for a message which a correct solution need not send."""
READ_WITHIN: Final = 0.025
"""Seconds that a peer gets to read a reply which has been sent. No message shows that it has done so."""
MEGABYTE: Final = 1_000_000


class Peers:
    """The peers of one test, all values that the test proposes, and all replies."""

    def __init__(self, cluster: Cluster, names: list[str], disks: bool = False) -> None:
        self.cluster = cluster
        self.names = names
        self.disks = disks
        """Whether the peers have disks."""
        self.proposed: dict[int, list[str]] = {}
        self.proposers: dict[int, set[str]] = {}
        """For each instance: the peers at which the test has called Start."""
        self.decided: dict[int, tuple[str, str]] = {}
        """For each decided instance: its value, and the first peer that reported it."""
        self.done = dict.fromkeys(names, -1)
        """For each peer: the highest instance for which the test called Done() there."""
        self.killed: set[str] = set()
        """Peers that were killed at least once, and so may have forgotten what they knew."""
        self._knowing: dict[tuple[str, int], Status] = {}
        """For a peer and an instance: the first request to which the peer replied that this instance is decided."""
        self._lowest = dict.fromkeys(names, 0)
        self._highest = dict.fromkeys(names, -1)
        # The requests that a failure can point to:
        self._starts: dict[int, list[Start]] = {}
        self._statuses: dict[tuple[str, int], Status] = {}
        self._dones: dict[str, DoneUpTo] = {}
        self._mins: dict[str, Min] = {}
        self._maxes: dict[str, Max] = {}
        self._before_restart: set[int] = set()
        """The instances whose first decision was reported by a peer that has restarted since."""

    @classmethod
    @fixture
    async def start(
        cls, cluster: Cluster, count: int, absent: Sequence[int] = (), disks: bool = False, prefix: str = "px"
    ) -> Peers:
        """Start `count` peers, except those whose numbers are in `absent`. A second group needs another `prefix`."""
        peers = cls(cluster, [f"{prefix}-{number}" for number in range(count)], disks)
        for number in range(count):
            if number not in absent:
                await peers.add(number)
        return peers

    async def add(self, number: int) -> None:
        """Start one peer."""
        await self.cluster.start("paxos", self.names[number], disk=self.disks, peers=self.names)

    async def restart(self, number: int) -> None:
        """Kill a peer and start it again. It keeps only the data on its disk, if it has one."""
        await self.cluster.kill(self.names[number])
        await self.restart_dead(number)

    async def restart_dead(self, number: int) -> None:
        """Restart a peer that the test has killed."""
        await self.cluster.restart(self.names[number])
        self.killed.add(self.names[number])
        self._before_restart.update(seq for seq, (_, who) in self.decided.items() if who == self.names[number])

    @property
    def running(self) -> list[str]:
        """The names of all peers that are running."""
        return [name for name in self.names if self.cluster.running(name)]

    def needing(self, seq: int, among: Sequence[str]) -> list[str]:
        """Return those of these peers at which the test has not called Done() for this instance."""
        return [name for name in among if seq > self.done[name]]

    def part(self, *groups: str) -> None:
        """Split the peers into groups that cannot reach each other. "02" stands for the peers 0 and 2."""
        part(self.cluster, *groups, prefix=self.names[0].removesuffix("-0"))

    def mute(self, *numbers: int) -> None:
        """Let these peers only reply. A peer that could ask for a decision would learn it, and hide a wrong vote."""
        for number in numbers:
            for other in self.names:
                if other != self.names[number]:
                    self.cluster.cut(self.names[number], other)

    def _breach(self, rules: str) -> AbstractContextManager[None]:
        """Say which rules a failure in this `with` block breaks. Peers with disks have another assignment."""
        return about() if self.disks else about(rules=rules)

    # --- calls to a peer ---------------------------------------------------------------------------------------------

    def value(self, number: int, seq: int) -> str:
        """Return a value that only this peer proposes. A course may ask for integers, which travel as decimal text."""
        return str(10 * seq + number) if self.cluster.parameters.get("integers") else f"{seq} by {self.names[number]}"

    async def propose(self, number: int, seq: int, value: str) -> None:
        """Call Start(seq, value) at a peer."""
        self.proposed.setdefault(seq, []).append(value)
        self.proposers.setdefault(seq, set()).add(self.names[number])
        request = Start(seq, value)
        self._starts.setdefault(seq, []).append(request)
        with about(instance=seq), self._breach(rules="A10 A13"):
            await self.cluster.call(self.names[number], request)

    async def propose_everywhere(self, seq: int, value: str = "") -> None:
        """Propose at every running peer. If `value` is not given, propose a different value at each peer."""
        for number, name in enumerate(self.names):
            if self.cluster.running(name):
                await self.propose(number, seq, value or self.value(number, seq))

    async def finish(self, number: int, seq: int) -> None:
        """Call Done(seq) at a peer."""
        name = self.names[number]
        request = DoneUpTo(seq)
        if seq > self.done[name]:
            self.done[name], self._dones[name] = seq, request
        await self.cluster.call(name, request)

    async def finish_everywhere(self, seq: int) -> None:
        """Call Done(seq) at every peer."""
        for number in range(len(self.names)):
            await self.finish(number, seq)

    async def min(self, number: int) -> int:
        """Return Min() at a peer, after checking that it has not fallen and that no peer needs an instance below it."""
        name = self.names[number]
        before, earlier, request = self._lowest[name], self._mins.get(name), Min()
        lowest = (await self.cluster.call(name, request)).seq
        self._mins[name] = request
        if lowest < before and name not in self.killed:
            problem = f" after it had given {before}: it must never fall" if earlier else ", but it begins at 0"
            with (
                about(asked=name, request="Min", instance=max(lowest, 0), answers=[request, earlier]),
                self._breach(rules="A12"),
            ):
                raise AssertionError(f"Min() at {name} gave {lowest}{problem}")
        if lowest > min(self.done.values()) + 1:
            who = min(self.done, key=self.done.__getitem__)
            with (
                about(asked=name, request="Min", instance=self.done[who] + 1, servers=[who]),
                about(answers=[request, self._dones.get(who), self._dones.get(name)]),
                self._breach(rules="A12"),
            ):
                called = f"only Done({self.done[who]})" if self.done[who] >= 0 else "no Done"
                raise AssertionError(
                    f"Min() at {name} gave {lowest}, expected {self.done[who] + 1} at most: the test has called "
                    f"{called} at {who}"
                )
        self._lowest[name] = max(lowest, self._lowest[name])
        return lowest

    async def max(self, number: int) -> int:
        """Return Max() at a peer, after checking that it has not fallen."""
        name = self.names[number]
        before, earlier, request = self._highest[name], self._maxes.get(name), Max()
        highest = (await self.cluster.call(name, request)).seq
        self._maxes[name] = request
        if highest < before and name not in self.killed:
            problem = f" after it had given {before}: it must never fall" if earlier else ", but it begins at -1"
            with (
                about(asked=name, request="Max", instance=before, answers=[request, earlier]),
                self._breach(rules="A11"),
            ):
                raise AssertionError(f"Max() at {name} gave {highest}{problem}")
        self._highest[name] = max(highest, self._highest[name])
        return highest

    async def status(self, name: str, seq: int) -> Decided | Pending | Forgotten:
        """Call Status(seq) at a peer, and compare the reply with all earlier replies."""
        knew = (name, seq) in self._knowing
        request = Status(seq)
        with about(instance=seq):
            status = await self.cluster.call(name, request)
        self._statuses[name, seq] = request
        if isinstance(status, Decided):
            self._knowing.setdefault((name, seq), request)
            self._check_decision(name, seq, status.value)
        elif isinstance(status, Forgotten) and seq > min(self.done.values()):
            # A peer may also say Forgotten for an instance that it has never heard of. That mistake loses no decision,
            # so it fails only `test_not_forgotten_too_early`, and not every test that waits for a decision.
            if knew or seq <= max(self.done.values()):
                who = min(self.done, key=self.done.__getitem__)
                with (
                    self._about_status(name, seq, self._dones.get(who)),
                    about(servers=[who]),
                    self._breach(rules="A12"),
                    safety_check(),
                ):
                    raise AssertionError(
                        f"Status({seq}) at {name} gave Forgotten, but {who} may still need that instance: "
                        f"nobody has called Done({seq}) there"
                    )
        elif isinstance(status, Pending) and knew and name not in self.killed:
            before = f"Decided({shown(self.decided[seq][0])})"
            with (
                self._about_status(name, seq, self._knowing[name, seq]),
                about(values=[self.decided[seq][0]]),
                self._breach(rules="A2 A12"),
                safety_check(),
            ):
                raise AssertionError(f"Status({seq}) at {name} gave Pending, but {name} had already given {before}")
        return status

    def _about_status(self, name: str, seq: int, *others: object) -> AbstractContextManager[None]:
        """Like `about`, for a peer's latest reply to Status(seq). `others` are the requests that it contradicts."""
        return about(asked=name, request="Status", instance=seq, answers=[self._statuses.get((name, seq)), *others])

    def _evidence(self, names: Sequence[str], seq: int) -> list[object]:
        """Return the latest Status(seq) at two of these peers, and the first decision or else the latest proposal."""
        statuses = [self._statuses.get((name, seq)) for name in names[:2]]
        if seq in self.decided and self.decided[seq][1] not in names:
            return [*statuses, self._knowing.get((self.decided[seq][1], seq))]
        return [*statuses, *self._starts.get(seq, [])[-1:]]

    @safety_check()
    def _check_decision(self, name: str, seq: int, value: str) -> None:
        """Check that the value which a peer reports as decided was proposed, and that no peer has reported another."""
        first, who = self.decided.setdefault(seq, (value, name))
        if value != first:
            breach = self._breach(rules=self._rules_of_agreement(seq))
            new, old = contrast(value, first)
            when = " before its restart" if seq in self._before_restart else ""
            earlier = self._knowing.get((who, seq))
            with self._about_status(name, seq, earlier), about(servers=[who], values=[value, first]), breach:
                raise AssertionError(f"{name} decided {new} for instance {seq}, but {who} had decided {old}{when}")
        if value not in self.proposed.get(seq, []):
            breach = self._breach(rules="A3 A10")
            with self._about_status(name, seq, *self._starts.get(seq, [])[:3]), about(values=[value]), breach:
                raise AssertionError(
                    f"{name} decided {shown(value)} for instance {seq}, which nobody had proposed there"
                )

    def _rules_of_agreement(self, seq: int) -> str:
        """Return the rules that prevent a second value in this instance, after what the test has done."""
        rules = "A1 A2 A3 A8"
        if "" in self.proposed.get(seq, []):
            rules += " A10"
        if seq <= max(self.done.values()):
            rules += " A12"
        if self.killed:
            rules += " B6"
        return rules

    async def expect_status(self, name: str, seq: int, expected: Pending | Forgotten, hint: str) -> None:
        """Check the reply of a peer to Status(seq)."""
        status = await self.status(name, seq)
        with self._about_status(name, seq, self._lowest_done()):
            expect_equal(f"Status({seq}) at {name}", status, expected, hint)

    async def expect_min(self, number: int, expected: int, hint: str) -> None:
        """Check the reply of a peer to Min()."""
        name, lowest = self.names[number], await self.min(number)
        with about(asked=name, request="Min", answers=[self._mins[name], self._lowest_done()]):
            expect_equal(f"Min() at {name}", lowest, expected, hint)

    def _lowest_done(self) -> DoneUpTo | None:
        """Return the call of Done() that limits Min(), or None if some peer has had none."""
        return self._dones.get(min(self.done, key=self.done.__getitem__))

    async def expect_max(self, number: int, expected: int, hint: str) -> None:
        """Check the reply of a peer to Max()."""
        name, highest = self.names[number], await self.max(number)
        answers = [self._maxes[name], *self._starts.get(expected, [])[:1]]
        with (
            about(asked=name, request="Max", instance=expected if expected >= 0 else None, answers=answers),
            self._breach(rules="A11"),
        ):
            expect_equal(f"Max() at {name}", highest, expected, hint)

    # --- waiting -----------------------------------------------------------------------------------------------------

    async def knowing(self, seq: int, among: Sequence[str] | None = None) -> list[str]:
        """Return which of the peers in `among` know the decision. By default, ask all running peers."""
        asked = self.running if among is None else among
        found = await self.cluster.gather(*(self.status(name, seq) for name in asked))
        return [name for name, status in zip(asked, found, strict=True) if isinstance(status, Decided)]

    async def until_decided(
        self,
        seq: int,
        among: Sequence[str] | None = None,
        count: int | None = None,
        timed: bool = False,
        within: float = DECIDE_WITHIN,
        hint: str = "",
    ) -> str:
        """Wait until all peers in `among`, or at least `count` of them, know the decision. Return the value.

        By default, `among` contains all running peers. Set `timed` if the test measures how long this takes. A peer
        that has reported the decision is not asked again, because each such reply contains the whole value.
        """
        self.cluster.check()  # peers that have crashed are not among the running ones
        asked = self.running if among is None else list(among)
        wanted = len(asked) if count is None else count
        known: set[str] = set()

        async def holds() -> bool:
            known.update(await self.knowing(seq, [name for name in asked if name not in known]))
            return len(known) >= wanted

        def what() -> str:
            who = ("" if wanted == len(asked) else f"{wanted} of ") + ", ".join(asked)
            known_by = ", ".join(sorted(known)) or "none"
            return f"{who} to report instance {seq} as decided (so far: {known_by})" + (f": {hint}" if hint else "")

        try:
            await self.cluster.until(holds, within, what, back_off=not timed)
        except NotInTime:
            waiting = [name for name in asked if name not in known]
            with about_replies(waiting, "Status", seq), about(answers=self._evidence(waiting, seq)):
                raise
        return self.decided[seq][0]

    async def expect_decided(self, seq: int, expected: str, among: Sequence[str] | None = None) -> None:
        """Like `until_decided`, and check the value."""
        value = await self.until_decided(seq, among)
        if value != expected:
            name = self.decided[seq][1]
            starts = {start.value: start for start in reversed(self._starts.get(seq, []))}
            wrong, right = contrast(value, expected)
            with (
                self._about_status(name, seq, starts.get(expected), starts.get(value)),
                about(values=[value, expected]),
                self._breach(rules=self._rules_of_agreement(seq)),
            ):
                raise AssertionError(f"{name} decided {wrong} for instance {seq}, expected {right}")

    async def expect_knowing(self, seq: int, names: Sequence[str], hint: str) -> None:
        """Check that exactly these peers know the decision."""
        knowing = await self.knowing(seq)
        if knowing != list(names):
            came, expected = (", ".join(each) or "no peer" for each in (knowing, names))
            wrong = sorted({*knowing} ^ {*names})
            with about_replies(wrong, "Status", seq), about(answers=self._evidence(wrong, seq)):
                raise AssertionError(f"{came} reported instance {seq} as decided, expected {expected}: {hint}")

    async def expect_undecided(self, seq: int, hint: str, seconds: float = 2 * A_WHILE) -> None:
        """Check that no peer reports the instance as decided after this many seconds."""
        await self.cluster.sleep(seconds)
        await self.expect_knowing(seq, [], hint)

    async def check_any_majority(self) -> None:
        """Play all scenarios. No peer may have died."""
        await self.scenarios().play_all()

    def scenarios(self) -> Scenarios:
        """Return the scenarios for these peers. A change is a proposal in the first undecided instance."""
        seq = max(self.proposed, default=-1) + 1
        instances: dict[int, int] = {}

        def about_change(number: int) -> AbstractContextManager[None]:
            return about(asked=self.names[number], request="Status", instance=instances.get(number))

        async def decide(number: int) -> None:
            nonlocal seq
            name, mine = self.names[number], seq
            instances[number] = mine
            await self.propose(number, mine, f"{mine} by {name}")
            what = f"{name} to report instance {mine} as decided"
            with about_change(number):
                try:
                    await self.cluster.until(
                        lambda: self.knowing(mine, [name]), DECIDE_WITHIN, what, every=0.002, back_off=True
                    )
                except NotInTime:
                    if not any(message.src == name for message in self.cluster.all_held()):
                        raise
                    with self._breach(rules="A13 A5 A9"):  # the peer may be waiting for its held call
                        raise
            seq = max(seq, mine + 1)

        async def check(number: int, hint: str) -> None:
            name, last = self.names[number], seq - 1
            await self.propose(number, last, f"{last} by {name}")
            await self.until_decided(last, among=[name])

        return Scenarios(self.cluster, self.names, decide, check, about_change)

    async def until_min(self, seq: int, among: Sequence[int] | None = None, within: float = FORGET_WITHIN) -> None:
        """Wait until Min() is `seq` at all peers, or at those with the numbers in `among`."""
        asked = range(len(self.names)) if among is None else among
        found: list[int] = []

        async def holds() -> bool:
            nonlocal found
            found = [await self.min(number) for number in asked]
            return all(lowest == seq for lowest in found)

        def wrong() -> dict[str, int]:
            return {self.names[number]: lowest for number, lowest in zip(asked, found, strict=False) if lowest != seq}

        def what() -> str:
            return f"Min() to be {seq} (it is {', '.join(f'{lowest} at {name}' for name, lowest in wrong().items())})"

        try:
            await self.cluster.until(holds, within, what, 0.1)
        except NotInTime:
            answers = [*(self._mins[name] for name in list(wrong())[:2]), self._lowest_done()]
            with about_replies(list(wrong()), "Min"), about(answers=answers), self._breach(rules="A6 A12 A14"):
                raise

    async def spread_done(self, first: int) -> None:
        """Let each peer propose in its own instance, starting with instance `first`, and wait for the decisions.

        The messages of these agreements also spread the Done() values of the peers.
        """
        for number in range(len(self.names)):
            await self.propose(number, first + number, "z")
        for number in range(len(self.names)):
            await self.until_decided(first + number)

    async def forget(self, seq: int) -> None:
        """Call Done(seq) for the newest instance at all peers, and wait until all of them may forget it.

        Peers learn the Done() values of the others only from the messages of later agreements. So first, each peer
        proposes in one more instance.
        """
        await self.finish_everywhere(seq)
        await self.spread_done(seq + 1)
        await self.until_min(seq + 1)

    # --- calls -------------------------------------------------------------------------------------------------------

    def count_calls(self) -> None:
        """Start counting the calls between peers."""
        for name in self.names:
            self.cluster.tap(name)

    @property
    def calls(self) -> int:
        """The number of calls between peers since `count_calls`."""
        return sum(self.cluster.calls(name) for name in self.names)

    async def calls_within(self, seconds: float) -> int:
        """Count the calls between peers for this many seconds, and return their number."""
        before = self.calls
        await self.cluster.sleep(seconds)
        return self.calls - before


def about_replies(names: Sequence[str], request: str, seq: int | None = None) -> AbstractContextManager[None]:
    """Like `about`, for servers whose latest replies to this request are not the expected ones."""
    if len(names) == 1:
        return about(asked=names[0], request=request, instance=seq)
    return about(servers=names, instance=seq)


def part(cluster: Cluster, *groups: str, prefix: str = "px") -> None:
    """Split the peers into groups that cannot reach each other. "02" stands for px-0 and px-2."""
    cluster.partition(*([f"{prefix}-{number}" for number in group] for group in groups))


async def sent(cluster: Cluster, src: str, dst: str, count: int = 1) -> None:
    """Wait until `count` requests from one peer to another are held back. Give up after `SENT_WITHIN` seconds."""
    with suppress(NotInTime):
        await cluster.until(lambda: len(cluster.held(src, dst)) >= count, SENT_WITHIN, "held requests", every=0.002)


async def hand_over(cluster: Cluster, src: str, *targets: str) -> None:
    """Let the oldest held request from `src` to each target arrive, and wait for its reply.

    Skip a target if no request to it comes soon.
    """
    for dst in targets:
        await sent(cluster, src, dst)
        for request in cluster.held(src, dst)[:1]:
            reply = cluster.trap(src, dst, request.method, replies=True, holds=False)
            cluster.deliver(src, dst, request.number)
            await reply.next(SENT_WITHIN)
            reply.close()
    await cluster.sleep(READ_WITHIN)


async def many_instances(peers: Peers, count: int, active: int, first: int = 0) -> None:
    """Let all peers propose in the instances from `first` to `count` - 1. At most `active` are undecided at a time."""
    for seq in range(first, count):
        if seq >= active:
            await peers.until_decided(seq - active)
        await peers.propose_everywhere(seq)
    for seq in range(count):
        await peers.until_decided(seq)


def slack(cluster: Cluster) -> int:
    """Return how many bytes a process may use in addition to those that it needs.

    The simulation measures only objects that are in use, so one extra value of a megabyte is allowed and two are a
    leak. A real process may keep freed memory for later use, above all if it is not written in Python.
    """
    return 3 * MEGABYTE // 2 if cluster.world == "sim" else 30 * MEGABYTE


def small_slack(cluster: Cluster) -> int:
    """Return by how many bytes a simulated server may grow when it should not grow at all.

    Go never frees the record of a goroutine, and its maps never shrink. So its heap varies by some ten thousand bytes.
    """
    return 100_000 if cluster.language == "go" else 10_000


async def shows_freed_memory(cluster: Cluster, name: str) -> bool:
    """Return whether the memory that a server has freed no longer counts when it is measured.

    This is true in the simulation, and for a Python server with glibc. Only Python servers report their tasks.
    """
    return cluster.world == "sim" or (platform.libc_ver()[0] == "glibc" and bool((await cluster.snapshot(name)).tasks))


async def leak_limits(cluster: Cluster, name: str, count: int, allowed: int) -> tuple[int, int]:
    """Return how many megabytes of values a test of memory should use, and by how many bytes a server may grow.

    `count` and `allowed` are the result for the simulation, and for processes that may keep freed memory. In other
    processes, a small leak is visible, too.
    """
    if cluster.world == "process" and await shows_freed_memory(cluster, name):
        return 16, 10 * MEGABYTE
    return count, allowed


async def mean_growth(cluster: Cluster, before: Mapping[str, int]) -> int:
    """Return by how many bytes these servers have grown on average. `before` is a result of `live_memory`."""
    now = await live_memory(cluster, list(before))
    return (sum(now.values()) - sum(before.values())) // len(before)


async def until_shrunk(cluster: Cluster, before: Mapping[str, int], allowed: int, within: float, hint: str) -> None:
    """Wait until these servers use at most `allowed` bytes more than `before`, on average."""
    grown = 0

    async def holds() -> bool:
        nonlocal grown
        grown = await mean_growth(cluster, before)
        return grown <= allowed

    def what() -> str:
        return f"the servers to use at most {allowed:,} bytes more than at first, on average (now {grown:,}): {hint}"

    try:
        await cluster.until(holds, within, what, every=0.5)
    except NotInTime:
        largest = max(before, key=lambda name: cluster.memory(name) - before[name])
        with about(servers=list(before), memory=cluster.describe_memory(largest)):
            raise
