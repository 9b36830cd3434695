"""Check that any majority of replicas can go on, for the graded tests of all services on Paxos."""

import asyncio
import math
from collections.abc import Callable, Coroutine, Sequence
from itertools import product
from typing import Any, Final

from labs.cluster import Clerk, Cluster
from labs.cluster.operations import Asking

HUNG: Final = 0.5
"""Seconds for which no message or no sync arrives."""
UNDER_WAY: Final = 0.05
"""Seconds that replicas have to begin a change that they cannot finish yet."""
ROUND: Final = 0.02
"""Seconds that a replica has to receive the replies to its requests, and to send the next ones."""

Change = Callable[[int], Coroutine[Any, Any, None]]
"""Makes a change at the replica with this number, and returns when the replica has answered."""
Check = Callable[[int, str], Coroutine[Any, Any, None]]
"""Raises `AssertionError` with this hint if the replica does not know all changes that were answered before."""


async def check_any_majority(cluster: Cluster, names: Sequence[str], change: Change, check: Check) -> None:
    """Check that any majority of these replicas can go on, that no minority can, and that no answered change is lost.

    At first, all links between the replicas are repaired, and their faults end. Then the leader, if there is one, is
    cut off three times. The second and the third time, a minority of the others misses its last change. Next, all
    messages between the replicas are held back for a moment. Then the leader's requests arrive after another replica
    has taken over, and a change arrives after a newer one was read. In the end, two replicas compete for the votes.
    """
    cluster.partition(names)
    for name in names:
        cluster.tap(name, sources=names)
    numbers = cluster.random.sample(range(len(names)), len(names))
    most = (len(names) - 1) // 2
    async with cluster.slowly(change(numbers[0]), names) as leader:
        pass
    numbers.remove(names.index(leader))
    before = cluster.calls_among([names[number] for number in numbers])
    for minority in [], numbers[:most], numbers[-most:]:
        await _check_cut_off(cluster, names, names.index(leader), minority, change, check)
    successor = cluster.busiest(before)  # it has led the others while the leader was cut off
    await _check_hung(cluster, names, [names.index(leader), *numbers[:2]], change, check)
    await _check_old_leader(cluster, names, leader, successor, change, check)
    await _check_late_change(cluster, names, leader, successor, change, check)
    await _check_rivals(cluster, names, change, check)
    for name in names:
        cluster.untap(name)


async def _check_cut_off(
    cluster: Cluster, names: Sequence[str], number: int, minority: Sequence[int], change: Change, check: Check
) -> None:
    """Cut off a replica as soon as it has answered a change. The others must know this change, and go on.

    During the change, the minority is cut off, and gets changes that it cannot make yet. Then it is connected again.
    Its own older changes must not replace the one that was answered.
    """
    name, away = names[number], [names[other] for other in minority]
    rest = [other for other in names if other not in away]
    for other in minority:
        await check(other, "nobody was cut off, and that had been answered")
    cluster.partition(away, rest)
    older = [cluster.spawn(change(other)) for other in minority]
    if away:
        await cluster.sleep(UNDER_WAY)
    async with cluster.slowly(change(number), rest):
        await cluster.cut_off(name, names)
    alone = cluster.spawn(change(number))
    other = next(other for other in range(len(names)) if names[other] in rest and other != number)
    await check(other, f"{name} had answered that before it was cut off, so the others must know it")
    for task in older:
        await task
    if alone.done():
        raise AssertionError(f"{name} answered a change, although it could not reach any other replica")
    await cluster.reconnect(name, names)
    await alone
    await check(number, f"{name} must learn what it has missed before it answers")


async def _check_hung(
    cluster: Cluster, names: Sequence[str], asked: Sequence[int], change: Change, check: Check
) -> None:
    """Let some replicas make changes at the same time, but hold back all messages in the group for a moment.

    No replica may answer in this time.
    """
    with cluster.silence(names):
        changes = [cluster.spawn(change(number)) for number in asked]
        await cluster.sleep(HUNG)
        for number, task in zip(asked, changes, strict=True):
            if task.done():
                task.result()
                raise AssertionError(
                    f"{names[number]} answered a change, although it heard nothing from the other replicas: a timeout "
                    f"is no vote"
                )
    for task in changes:
        await task
    for number in asked:
        await check(number, "that was one of several changes at the same time, and all were answered")


async def _check_old_leader(
    cluster: Cluster, names: Sequence[str], old: str, new: str, change: Change, check: Check
) -> None:
    """Let the last requests of an old leader's change arrive after a new leader has answered another change.

    The new leader is cut off before it can announce its decision. So the others have only their votes for its change,
    and without ballots, the old leader's requests would overwrite these.
    """
    rest = [name for name in names if name != old]
    older = await _hold_last_round(cluster, old, rest, lambda: change(names.index(old)))
    late = [(name, held.number) for name in rest if name != new for held in cluster.held(old, name)]
    for name in rest:
        cluster.cut(name, old)
    async with cluster.slowly(change(names.index(new)), rest):
        await cluster.cut_off(new, names)
    rest.remove(new)
    for name, number in late:
        cluster.deliver(old, name, number)
    await cluster.sleep(ROUND)  # so that the later requests of the old leader cannot overtake these
    for name in rest:
        cluster.release(old, name)
    await older
    await check(names.index(rest[0]), f"{new} had answered that before late requests of {old} arrived")
    cluster.release(old, new)
    cluster.partition(names)
    await check(names.index(new), f"{old} answered that while {new} was cut off")


async def _check_late_change(
    cluster: Cluster, names: Sequence[str], old: str, new: str, change: Change, check: Check
) -> None:
    """Let the last requests of a change arrive after a newer change was answered and read.

    The late change must come after the newer one. Replicas that sort changes by time stamps put it before.
    """
    rest = [name for name in names if name != old]
    older = await _hold_last_round(cluster, old, rest, lambda: change(names.index(old)))
    for name in rest:
        cluster.cut(name, old)
    await change(names.index(new))
    await check(names.index(new), f"{new} had answered that itself")
    for name in rest:
        cluster.release(old, name)
    cluster.partition(names)
    await older
    await check(names.index(new), f"that was answered, although the requests of {old} arrived late")


async def _check_rivals(cluster: Cluster, names: Sequence[str], change: Change, check: Check) -> None:
    """Let two replicas make changes while they cannot reach each other. Their requests reach the others in turns.

    Both hear that nobody has voted yet, and then both ask for votes. Without promises, both get them.
    """
    rivals, rest = names[:2], names[2:]
    cluster.partition(rivals[:1], rivals[1:])
    for rival, name in product(rivals, rest):
        cluster.hold(rival, name)
        cluster.cut(name, rival)
    changes = [cluster.spawn(change(number)) for number in range(2)]
    await cluster.sleep(3 * UNDER_WAY)  # a replica may first try to pass its change on to the other one
    for rival in [*rivals, *rivals]:
        for name in rest:
            cluster.release(rival, name)
            cluster.hold(rival, name)
        await cluster.sleep(ROUND)
    for rival, name in product(rivals, rest):
        cluster.release(rival, name)
    cluster.partition(names)
    for task in changes:
        await task
    for number in range(2):
        await check(number, f"{' and '.join(rivals)} made changes at the same time, and both were answered")


async def _hold_last_round(
    cluster: Cluster, src: str, others: Sequence[str], change: Callable[[], Coroutine[Any, Any, None]]
) -> "asyncio.Task[None]":
    """Make a change at `src` to count its rounds of requests. Return a second change, whose last round stays held."""
    for name in others:
        cluster.hold(src, name)
    rounds = await _let_through(cluster, src, others, cluster.spawn(change()), math.inf)
    second = cluster.spawn(change())
    await _let_through(cluster, src, others, second, rounds - 1)
    return second


async def _let_through(
    cluster: Cluster, src: str, others: Sequence[str], change: "asyncio.Task[None]", most: float
) -> int:
    """Let held requests from `src` arrive in rounds, until a change is answered or `most` rounds are over.

    Return the number of rounds. Later requests stay held.
    """
    rounds = 0
    while not await cluster.finishes(change, ROUND) and rounds < most:
        rounds += any(cluster.held(src, name) for name in others)
        for name in others:
            cluster.release(src, name)
            cluster.hold(src, name)
    return rounds


async def check_store(service: Asking, names: Sequence[str], at: Sequence[Clerk], key: str) -> None:
    """Check servers of a key/value service in this way, with Appends to one key. The clerk `at[i]` asks `names[i]`."""
    started: list[str] = []
    answered: list[str] = []

    async def append(number: int) -> None:
        text = str(len(started))
        started.append(text)
        await service.append(at[number], key, f"{text} ")
        answered.append(text)

    async def check(number: int, hint: str) -> None:
        expected = set(answered)
        value = await service.get(at[number], key)
        for text in expected.difference(value.split(" ")):
            raise AssertionError(f'Get("{key}") by {at[number].name} gave {value!r} without "{text}": {hint}')

    await check_any_majority(service.cluster, names, append, check)
