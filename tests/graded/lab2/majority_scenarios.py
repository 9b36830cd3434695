"""Scenarios that every group of replicas on Paxos must survive, whatever service it offers.

The invariant: an answered change is known to a majority. So any majority can go on with it, and no minority can go on.
A graded test plays one scenario, and has it in its title.
"""

import asyncio
import math
from collections.abc import Callable, Coroutine, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from itertools import product
from typing import Any, Final

from lab2_parameters import allow_for_long_pauses

from labs.testing import Asking, Clerk, Cluster, about, shown

HUNG: Final = 0.5
"""Seconds for which no message or no sync arrives."""
UNDER_WAY: Final = 0.05
"""Seconds that replicas have to begin a change that they cannot finish yet."""
ROUND: Final = 0.02
"""Seconds that a replica has to receive the replies to its requests, and to send the next ones."""
REPLY_WITHIN: Final = 0.15
"""Seconds that a test waits for the replies to a round of requests. A replica may keep a request waiting."""

Change = Callable[[int], Coroutine[Any, Any, None]]
"""Makes a change at the replica with this number, and returns when the replica has answered."""
Check = Callable[[int, str], Coroutine[Any, Any, None]]
"""Raises `AssertionError` with this hint if the replica does not know all changes that were answered before."""
AboutChange = Callable[[int], AbstractContextManager[None]]
"""Returns `about(…)` for the latest change at the replica with this number."""


@dataclass(frozen=True)
class Scenarios:
    """The scenarios for three or more running replicas. Each begins and ends with all their links joined.

    The "leader" is the replica that sends the most requests. If a solution has no leader, it is the one that was asked.
    """

    cluster: Cluster
    names: Sequence[str]
    change: Change
    check: Check
    about_change: AboutChange = lambda _: about()

    def __post_init__(self) -> None:
        allow_for_long_pauses(self.cluster)

    async def leader_is_cut_off(self) -> None:
        """Cut off the leader as soon as it has answered a change. The others must know this change, and go on."""
        await self._cut_off_after_change(await self._find_leader(), [])

    async def minority_missed_a_change(self) -> None:
        """Like `leader_is_cut_off`, but a minority was away during the change, and has tried changes of its own.

        These older changes must not replace the answered one. The scenario is played with two different minorities.
        """
        leader = await self._find_leader()
        others, most = self._without(leader), (len(self.names) - 1) // 2
        self.cluster.random.shuffle(others)
        for minority in others[:most], others[-most:]:
            await self._cut_off_after_change(leader, minority)

    async def silence(self, seconds: float = HUNG) -> None:
        """Ask three replicas for changes while all messages in the group are held back. None of them may answer."""
        leader = await self._find_leader()
        asked = [leader, *self._without(leader)[:2]]
        with self.cluster.silence(self.names):
            changes = [self._begin_change(name) for name in asked]
            await self.cluster.sleep(seconds)
            for name, task in zip(asked, changes, strict=True):
                self._expect_unanswered(task, name, "it heard nothing from the other replicas")
        for task in changes:
            await task
        for name in asked:
            await self._check(name, "three changes were made at the same time, and all were answered")

    async def old_leader(self) -> None:
        """Let the last requests of an old leader's change arrive after a new leader has answered another change.

        The new leader is cut off before it can announce its decision. So the others have only their votes for its
        change, and without ballots, the old leader's requests would overwrite these.
        """
        cluster = self.cluster
        old = await self._find_leader()
        new = await self._find_successor(old)
        rest = self._without(old, new)
        older = await self._hold_last_round(old)
        late = [(name, held.number) for name in rest for held in cluster.held(old, name)]
        async with cluster.slowly(self._change(new), self._without(old)):
            await cluster.cut_off(new, self.names)
        await _deliver(cluster, old, late, REPLY_WITHIN)  # the later requests of the old leader must not overtake these
        for name in rest:
            cluster.release(old, name)
        if not cluster.parameters.get("timeouts", True):  # the old leader may wait forever for these replies
            for held in cluster.held(old, new):
                cluster.drop(old, new, held.number)
        await older
        await self._check(rest[0], f"{new} had answered a change before late requests of {old} arrived")
        cluster.release(old, new)
        cluster.partition(self.names)
        await self._check(new, f"{old} answered a change while {new} was cut off")

    async def late_change(self) -> None:
        """Let the last requests of a change arrive after a newer change was answered and read.

        The late change must come after the newer one. Replicas that sort changes by time stamps put it before.
        """
        old = await self._find_leader()
        new = self.cluster.random.choice(self._without(old))
        older = await self._hold_last_round(old)
        await self._change(new)
        await self._check(new, f"{new} has just answered a change itself")
        for name in self._without(old):
            self.cluster.release(old, name)
        self.cluster.partition(self.names)
        await older
        await self._check(new, f"{old} has answered a change whose requests arrived late")

    async def rivals(self) -> None:
        """Let two replicas make changes while they cannot reach each other. Their requests reach the others in turns.

        Both hear that nobody has voted yet, and then both ask for votes. Without promises, both get them.
        """
        cluster = self.cluster
        rivals, rest = self.names[:2], self.names[2:]
        cluster.partition(rivals[:1], rivals[1:])
        for rival, name in product(rivals, rest):
            cluster.hold(rival, name)
            cluster.cut(name, rival)
        changes = [self._begin_change(rival) for rival in rivals]
        await cluster.sleep(3 * UNDER_WAY)  # a replica may first try to pass its change on to the other one
        for rival in [*rivals, *rivals]:
            await deliver_round(cluster, rival, rest)
            await cluster.sleep(ROUND)
        for rival, name in product(rivals, rest):
            cluster.release(rival, name)
        cluster.partition(self.names)
        for task in changes:
            await task
        for rival in rivals:
            await self._check(rival, f"{' and '.join(rivals)} made changes at the same time, and both were answered")

    async def play_all(self) -> None:
        """Join the replicas' links, end their faults, and play one scenario after the other."""
        self.cluster.partition(self.names)
        await self.leader_is_cut_off()
        await self.minority_missed_a_change()
        await self.silence()
        await self.old_leader()
        await self.late_change()
        await self.rivals()
        for name in self.names:
            self.cluster.untap(name)

    # --- steps -------------------------------------------------------------------------------------------------------

    def _without(self, *away: str) -> list[str]:
        return [name for name in self.names if name not in away]

    async def _change(self, name: str) -> None:
        await self.change(self.names.index(name))

    def _begin_change(self, name: str) -> asyncio.Task[None]:
        return self.cluster.spawn(self._change(name))

    async def _check(self, name: str, hint: str) -> None:
        await self.check(self.names.index(name), hint)

    def _expect_unanswered(self, change: asyncio.Task[None], name: str, although: str) -> None:
        if change.done():
            change.result()
            with about(servers=[name]), self.about_change(self.names.index(name)):
                raise AssertionError(f"{name} answered a change, although {although}")

    async def _find_leader(self) -> str:
        """Tap the links to count requests, make a change, and return the leader."""
        for name in self.names:
            self.cluster.tap(name, sources=self.names)
        return await self._leader_among(self.names)

    async def _find_successor(self, leader: str) -> str:
        """Return the replica that leads the others while the leader is cut off."""
        await self.cluster.cut_off(leader, self.names)
        successor = await self._leader_among(self._without(leader))
        self.cluster.partition(self.names)
        await self._check(leader, f"{leader} must learn what it has missed before it answers")
        return successor

    async def _leader_among(self, names: Sequence[str]) -> str:
        async with self.cluster.slowly(self._change(self.cluster.random.choice(names)), names) as leader:
            return leader

    async def _cut_off_after_change(self, leader: str, away: Sequence[str]) -> None:
        """Make a change while some replicas are away. Then they return, and the leader is cut off instead."""
        cluster, rest = self.cluster, self._without(*away)
        for name in away:
            await self._check(name, "no replica is cut off")
        cluster.partition(away, rest)
        older = [self._begin_change(name) for name in away]
        if away:
            await cluster.sleep(UNDER_WAY)
        async with cluster.slowly(self._change(leader), rest):
            await cluster.cut_off(leader, self.names)
        alone = self._begin_change(leader)
        witness = self._without(leader, *away)[0]
        await self._check(witness, f"{leader} had answered a change just before it was cut off")
        for task in older:
            await task
        self._expect_unanswered(alone, leader, "it could not reach any other replica")
        await cluster.reconnect(leader, self.names)
        await alone
        await self._check(leader, f"{leader} must learn what it has missed before it answers")

    async def _hold_last_round(self, src: str) -> asyncio.Task[None]:
        """Return a change at `src` whose last round of requests is held. The others can then no longer call `src`.

        An earlier change shows how many rounds the solution needs.
        """
        for name in self._without(src):
            self.cluster.hold(src, name)
        rounds = await self._let_through(src, self._begin_change(src), math.inf)
        second = self._begin_change(src)
        await self._let_through(src, second, rounds - 1)
        for name in self._without(src):
            self.cluster.cut(name, src)
        return second

    async def _let_through(self, src: str, change: asyncio.Task[None], most: float) -> int:
        """Let held requests from `src` arrive in rounds, until a change is answered or `most` rounds are over.

        Return the number of rounds. Later requests stay held.
        """
        rounds, others = 0, self._without(src)
        while not await self.cluster.finishes(change, ROUND) and rounds < most:
            rounds += any(self.cluster.held(src, name) for name in others)
            await deliver_round(self.cluster, src, others, within=0.0)
        return rounds


async def deliver_round(cluster: Cluster, src: str, targets: Sequence[str], within: float = REPLY_WITHIN) -> None:
    """Let the held requests from `src` arrive, and wait up to `within` seconds for the replies. Later ones are held."""
    await _deliver(cluster, src, [(dst, held.number) for dst in targets for held in cluster.held(src, dst)], within)


async def _deliver(cluster: Cluster, src: str, requests: Sequence[tuple[str, int]], within: float) -> None:
    replies = cluster.trap(src, [dst for dst, _ in requests], replies=True, count=math.inf, holds=False)
    for dst, number in requests:
        cluster.deliver(src, dst, number)
    end = cluster.now() + within
    for _ in requests:
        await replies.next(end - cluster.now())
    replies.close()


def store_scenarios(service: Asking, names: Sequence[str], at: Sequence[Clerk], key: str) -> Scenarios:
    """Return the scenarios for a key/value service, with Appends to one key. The clerk `at[i]` asks `names[i]`."""
    started: list[str] = []
    answered: list[str] = []

    async def append(number: int) -> None:
        text = str(len(started))
        started.append(text)
        await service.append(at[number], key, f"{text} ")
        answered.append(text)

    async def check(number: int, hint: str) -> None:
        expected = list(answered)
        value = await service.get(at[number], key)
        for text in expected:
            if text not in value.split(" "):
                what = f'Get("{key}") by {at[number].name} gave {shown(value)}'
                with about(asked=at[number].name, key=key, values=[f"{text} "]):
                    raise AssertionError(f'{what} without "{text}", whose Append was answered: {hint}')

    return Scenarios(service.cluster, names, append, check, lambda number: about(asked=at[number].name, key=key))


async def check_any_majority(cluster: Cluster, names: Sequence[str], change: Change, check: Check) -> None:
    """Play all scenarios in one test. This is for staff's own tests; each of ours plays only one."""
    await Scenarios(cluster, names, change, check).play_all()


async def check_store(service: Asking, names: Sequence[str], at: Sequence[Clerk], key: str) -> None:
    """Like `check_any_majority`, for a key/value service."""
    await store_scenarios(service, names, at, key).play_all()
