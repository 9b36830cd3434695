"""Check that any majority of replicas can go on, for the graded tests of all services on Paxos."""

from collections.abc import Callable, Coroutine, Sequence
from typing import Any, Final

from labs.cluster import Clerk, Cluster
from labs.cluster.faults import Faults, Slowdown
from labs.cluster.operations import Asking

HUNG: Final = 0.5
"""Seconds for which no message or no sync arrives."""
UNDER_WAY: Final = 0.05
"""Seconds that replicas have to begin a change that they cannot finish yet."""

Change = Callable[[int], Coroutine[Any, Any, None]]
"""Makes a change at the replica with this number, and returns when the replica has answered."""
Check = Callable[[int, str], Coroutine[Any, Any, None]]
"""Raises `AssertionError` with this hint if the replica does not know all changes that were answered before."""


async def check_any_majority(cluster: Cluster, names: Sequence[str], change: Change, check: Check) -> None:
    """Check that any majority of these replicas can go on, that no minority can, and that no answered change is lost.

    At first, all links between the replicas are repaired, and their faults end. Then the leader, if there is one, is
    cut off three times. The second and the third time, a minority of the others misses its last change. Next, all
    messages between the replicas are held back for a moment. In the end, two leaders may compete.
    """
    _repair(cluster, names)
    numbers = cluster.random.sample(range(len(names)), len(names))
    most = (len(names) - 1) // 2
    async with cluster.slowly(change(numbers[0]), names) as leader:
        pass
    numbers.remove(names.index(leader))
    for minority in [], numbers[:most], numbers[-most:]:
        await _check_cut_off(cluster, names, names.index(leader), minority, change, check)
    await _check_hung(cluster, names, [names.index(leader), *numbers[:2]], change, check)
    await _check_two_leaders(cluster, names, leader, change, check)
    for name in names:
        cluster.untap(name)


def _repair(cluster: Cluster, names: Sequence[str]) -> None:
    """Join all links between these replicas, and give them taps without faults."""
    cluster.partition(names)
    for name in names:
        cluster.tap(name, sources=names)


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


async def _check_two_leaders(cluster: Cluster, names: Sequence[str], leader: str, change: Change, check: Check) -> None:
    """Let all replicas make a change while calls to the leader fail, so that they may choose a second leader.

    The first messages of both leaders arrive at the same moment. Without ballots, each would decide its own value.
    """
    await cluster.sleep(UNDER_WAY)  # all learn the last decision, so that they compete for the same instance
    for name in names:
        cluster.tap(name, Faults(delay=Slowdown.delay), sources=names)  # so that neither leader is far ahead
        if name != leader:
            cluster.cut(name, leader)
    with cluster.silence(names):
        changes = [cluster.spawn(change(number)) for number in range(len(names))]
        await cluster.sleep(UNDER_WAY)
    await cluster.sleep(UNDER_WAY)
    _repair(cluster, names)
    for task in changes:
        await task
    await check(names.index(leader), f"it was answered after {leader} could not be called for a moment")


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
