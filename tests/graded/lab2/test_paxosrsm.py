"""The replicated state machine on Paxos: all replicas apply all submitted operations in the same order.

The original course had no tests of this part. In these tests, the state machine is a list of strings: an operation adds
one string, and its result is the index of that string. Each test starts its own replicas rsm-0, rsm-1 … and compares
every reply with the list that all replicas must agree on.
"""

import asyncio
from collections import Counter
from contextlib import suppress
from itertools import count
from typing import Any, Final

from common.protocol import GetApplied, Submit
from labs.cluster import CallFailed, Cluster, NotInTime
from labs.cluster.attack import Attack
from labs.cluster.faults import EVIL, UNRELIABLE, Faults
from labs.cluster.grading import check_memory, expect_equal, graded, random_text
from labs.cluster.storm import Storm, expect_dead
from labs.services.majorities import check_any_majority
from labs.support.text import shown

SUITE = "paxosrsm"

ANSWER_WITHIN: Final = 10.0
"""Seconds within which an operation must be applied while a majority of the replicas is reachable."""
CATCH_UP_WITHIN: Final = 15.0
"""Once a replica can reach a majority, it must catch up with all other replicas within this many seconds."""
A_WHILE: Final = 1.0
"""Seconds for which a test waits to see that an operation is not answered."""
MEGABYTE: Final = 1_000_000


class Replicas:
    """The replicas of one test, and the list that they must agree on."""

    def __init__(self, cluster: Cluster, count: int) -> None:
        self.cluster = cluster
        self.names = [f"rsm-{number}" for number in range(count)]
        self.submitted: Counter[str] = Counter()
        """How often each operation was submitted."""
        self.places: dict[int, str] = {}
        """Each answered operation, by the index that Submit returned for it."""
        self.list: list[str] = []
        """The longest list that any replica has returned."""
        self.killed: set[str] = set()
        """Replicas that were killed at least once. They may have forgotten their list."""
        self._lengths = dict.fromkeys(self.names, 0)

    @classmethod
    async def start(cls, cluster: Cluster, count: int) -> "Replicas":
        """Start `count` replicas."""
        replicas = cls(cluster, count)
        for name in replicas.names:
            await cluster.start("rsm", name, peers=replicas.names)
        return replicas

    def part(self, *groups: str) -> None:
        """Split the replicas into groups that cannot reach each other. "02" stands for rsm-0 and rsm-2."""
        self.cluster.partition(*([f"rsm-{number}" for number in group] for group in groups))

    # --- submitting --------------------------------------------------------------------------------------------------

    async def submit(self, number: int, operation: str) -> int:
        """Submit an operation and wait for its index without a time limit.

        Check that no other operation has this index. It must also be higher than all indexes that were returned before
        this call.
        """
        name = self.names[number]
        said = f"Submit({shown(operation)}) at {name}"
        self.submitted[operation] += 1
        before = max(self.places, default=-1)
        place = (await self.cluster.call(name, Submit(operation), timeout=None)).index
        if place in self.places:
            raise AssertionError(f"{said} gave index {place}, which already belongs to {shown(self.places[place])}")
        if place <= before:
            raise AssertionError(
                f"{said} gave index {place}, expected more than {before}: {shown(self.places[before])} already had "
                f"index {before} when this was submitted"
            )
        self.places[place] = operation
        return place

    async def answer(self, number: int, operation: str) -> int:
        """Submit an operation that must be applied soon, and return its index."""
        return await self.finish(self.cluster.spawn(self.submit(number, operation)), f"{operation!r} at rsm-{number}")

    async def answer_all(self, *numbers: int, count: int, what: str = "") -> None:
        """Submit `count` operations to each of these replicas, all at the same time. All must be applied soon."""
        tasks = [
            self.cluster.spawn(self.submit(number, what or f"{turn} at rsm-{number} after {len(self.places)}"))
            for turn in range(count)
            for number in numbers
        ]
        for task in tasks:
            await self.finish(task, f"one of {len(tasks)} operations submitted to {numbers} at the same time")

    async def finish(self, task: "asyncio.Task[int]", what: str, within: float = ANSWER_WITHIN) -> int:
        """Return the index of an operation that has already been submitted. Raises `NotInTime` if it takes too long."""
        within *= self.cluster.patience
        if not await self.cluster.finishes(task, within):
            task.cancel()
            raise NotInTime(f"Submit was not answered within {within:g} s: {what}")
        return task.result()

    async def unanswered(self, task: "asyncio.Task[Any]", hint: str) -> None:
        """Check that the operation is not answered for a while. `hint` explains why an answer would be wrong."""
        if await self.cluster.finishes(task, 1.5 * A_WHILE):
            raise AssertionError(f"Submit was answered with index {task.result()}, although {hint}")

    async def check_any_majority(self) -> None:
        """Check that any majority of replicas can go on, and that no minority can. No replica may have died."""
        turns = count()
        # Fetch a long list only at the end. Otherwise, a correct replica could exceed the limit for all its replies.
        is_long = sum(map(len, self.list)) > MEGABYTE

        async def submit(number: int) -> None:
            await self.answer(number, f"operation {next(turns)}")

        async def check(number: int, hint: str) -> None:
            await submit(number)
            if not is_long:
                await self.applied(self.names[number])

        await check_any_majority(self.cluster, self.names, submit, check)
        for name in self.names if is_long else []:
            await self.applied(name)

    # --- what was applied --------------------------------------------------------------------------------------------

    async def applied(self, name: str) -> list[str]:
        """Return the list of a replica, after comparing it with all earlier lists and replies."""
        shortest = self._lengths[name]
        operations = (await self.cluster.call(name, GetApplied())).operations
        said = f"GetApplied() at {name}"
        if len(operations) < shortest and name not in self.killed:
            raise AssertionError(f"{said} gave {len(operations)} operations, after it had given {shortest} before")
        for place, (one, other) in enumerate(zip(operations, self.list, strict=False)):
            expect_equal(f"{said}: index {place}", one, other, "another replica has that operation there")
        for place, operation in self.places.items():
            if place < len(operations):
                expect_equal(f"{said}: index {place}", operations[place], operation, "its Submit returned that index")
        for operation, times in Counter(operations).items():
            if times > self.submitted[operation]:
                raise AssertionError(
                    f"{said}: {shown(operation)} was applied {times} times, but submitted only "
                    f"{self.submitted[operation]} times"
                )
        self._lengths[name] = max(self._lengths[name], len(operations))
        self.list = max(self.list, operations, key=len)
        return operations

    async def until_same(self, among: list[str] | None = None) -> list[str]:
        """Wait until all replicas in `among` have the same list with all answered operations, and return it.

        If `among` is None, this waits for all running replicas.
        """
        names = among or [name for name in self.names if self.cluster.running(name)]
        lengths: dict[str, int] = {}

        async def holds() -> bool:
            for name in names:
                lengths[name] = len(await self.applied(name))
            wanted = max(*lengths.values(), len(self.list), max(self.places, default=-1) + 1)
            return all(length == wanted for length in lengths.values())

        await self.cluster.until(
            holds,
            CATCH_UP_WITHIN,
            lambda: f"{', '.join(names)} to apply all {len(self.list)} operations (applied so far: {lengths})",
            every=0.1,
        )
        return self.list


# --- one order -------------------------------------------------------------------------------------------------------


@graded(part="B+", points=1, within=60.0)
async def test_places(cluster: Cluster) -> None:
    """Submit returns the index of the operation, once everything up to it is applied there.

    Fifteen operations are submitted to random replicas, one after the other. Catches: an operation that is lost,
    applied twice, or applied by only one replica; an internal empty operation in the list; a replica that answers too
    early.
    """
    replicas = await Replicas.start(cluster, 3)
    for place in range(15):
        number = cluster.random.randrange(3)
        given = await replicas.answer(number, f"operation {place}")
        expect_equal(f'Submit("operation {place}")', given, place, f"{place} operations were applied before it")
        length = len(await replicas.applied(f"rsm-{number}"))
        if length <= place:
            raise AssertionError(
                f"GetApplied() at rsm-{number} gave {length} operations right after Submit there returned index {place}"
            )
    expect_equal("the list", await replicas.until_same(), [f"operation {place}" for place in range(15)])


@graded(part="B+", points=1, within=60.0)
async def test_many_at_all_replicas(cluster: Cluster) -> None:
    """Many operations at the same time, at one replica and then at all.

    When all five replicas get operations, they compete for each instance. Catches: an operation that is lost because
    another one was decided in its instance; a replica that mistakes another replica's operation for its own, or skips
    it.
    """
    replicas = await Replicas.start(cluster, 5)
    await replicas.answer_all(1, count=30)
    for _ in range(3):
        await replicas.answer_all(0, 1, 2, 3, 4, count=5)
    expect_equal("the number of operations applied", len(await replicas.until_same()), 105)
    await replicas.check_any_majority()


@graded(part="B+", points=1, within=60.0)
async def test_equal_operations(cluster: Cluster) -> None:
    """An operation may be any text of any length, and identical ones are all applied.

    The same string is submitted five times at once to each of three replicas. Then some unusual strings follow.
    Catches: a replica that recognises its own operation by the text, although another replica may have submitted the
    same text; a replica that ignores the empty string; messages that are built by joining strings, so that special
    characters break them.
    """
    replicas = await Replicas.start(cluster, 3)
    await replicas.answer_all(0, 1, 2, count=5, what="same")
    operations = ["same", "", "a\nb\r\n\0", '"ключ" = {日本 🦜}', "null", "0123456789" * 100_000, ""]
    for turn, operation in enumerate(operations):
        await replicas.answer(turn % 3, operation)
    expect_equal("the list", await replicas.until_same(), 15 * ["same"] + operations)
    await replicas.check_any_majority()


@graded(part="B+", points=1, within=90.0)
async def test_unreliable(cluster: Cluster) -> None:
    """Many operations, unreliable RPC.

    Three replicas get operations while requests and replies get lost. Catches: an operation that is proposed again
    because a reply was lost, and is then applied twice.
    """
    replicas = await Replicas.start(cluster, 3)
    for name in replicas.names:
        cluster.tap(name, UNRELIABLE)
    for _ in range(5):
        await replicas.answer_all(0, 1, 2, count=3)
    expect_equal("the number of operations applied", len(await replicas.until_same()), 45)
    await replicas.check_any_majority()


@graded(part="B+", points=1, within=90.0)
async def test_evil(cluster: Cluster) -> None:
    """Many operations; lost, doubled and reordered messages.

    Five replicas get operations at the same time. Catches: a replica that mistakes an old proposal for a new one; a
    replica that applies decisions in the order of their arrival.
    """
    replicas = await Replicas.start(cluster, 5)
    for name in replicas.names:
        cluster.tap(name, EVIL)
    for _ in range(4):
        await replicas.answer_all(0, 1, 2, 3, 4, count=2)
    expect_equal("the number of operations applied", len(await replicas.until_same()), 40)
    await replicas.check_any_majority()


# --- cut off ---------------------------------------------------------------------------------------------------------


@graded(part="B+", points=1, within=60.0)
async def test_minority_waits(cluster: Cluster) -> None:
    """Operations submitted to a minority wait for a majority, and are applied once.

    Two of five replicas are cut off and get an operation each. Catches: an operation that is answered without a
    majority, or that is dropped or applied twice when the partition ends.
    """
    replicas = await Replicas.start(cluster, 5)
    await replicas.answer(0, "first")
    replicas.part("01", "234")
    waiting = [cluster.spawn(replicas.submit(number, f"waiting at rsm-{number}")) for number in (0, 1)]
    for task in waiting:
        await replicas.unanswered(task, "rsm-0 and rsm-1 reach only each other, and two of five are no majority")
    for number in (2, 3, 4):
        await replicas.answer(number, f"meanwhile at rsm-{number}")
    replicas.part("01234")
    for task in waiting:
        await replicas.finish(task, "an operation that waited in a minority, after the partition had ended")
    expect_equal("the number of operations applied", len(await replicas.until_same()), 6)
    await replicas.check_any_majority()


@graded(part="B+", points=1, within=90.0)
async def test_holes_are_filled(cluster: Cluster) -> None:
    """Instances without a decision do not block later ones.

    Four times, and fifteen times in the simulation, rsm-0 and rsm-1 get many operations, and are cut off before all of
    these are decided. Some instances may then stay undecided, and the other three replicas must decide them. Catches: a
    replica that waits for an instance in which nobody proposes any more.
    """
    replicas = await Replicas.start(cluster, 5)
    for name in replicas.names:
        cluster.tap(name, Faults(request_lost=0.5, reply_lost=0.2))
    total = 0

    async def submit_soon(number: int, operation: str) -> int:
        await cluster.sleep(cluster.random.uniform(0.0, 0.1))
        return await replicas.submit(number, operation)

    for _ in range(15 if cluster.world == "sim" else 4):
        waiting = [
            cluster.spawn(submit_soon(number, f"{turn} at rsm-{number} after {total}"))
            for turn in range(10)
            for number in (0, 1)
        ]
        await cluster.sleep(cluster.random.uniform(0.05, 0.1))
        replicas.part("01", "234")
        await replicas.answer_all(2, 3, 4, count=2)
        await replicas.until_same(["rsm-2", "rsm-3", "rsm-4"])
        replicas.part("01234")
        for task in waiting:
            await replicas.finish(task, "an operation that waited in a minority, after the partition had ended")
        total += 26
    expect_equal("the number of operations applied", len(await replicas.until_same()), total)
    await replicas.check_any_majority()


@graded(part="B+", points=1, within=90.0)
async def test_lagging_replica_catches_up(cluster: Cluster) -> None:
    """A replica that was cut off catches up by itself.

    rsm-2 is cut off and misses three hundred operations. When it is connected again, no replica gets new operations.
    Catches: a replica that catches up only when it gets an operation; a replica that needs a separate round of messages
    for each missed instance.
    """
    replicas = await Replicas.start(cluster, 3)
    replicas.part("01", "2")
    for _ in range(15):
        await replicas.answer_all(0, 1, count=10)
    await replicas.until_same(["rsm-0", "rsm-1"])
    replicas.part("012")
    await replicas.until_same()
    await replicas.check_any_majority()


@graded(part="B+", points=1, within=90.0)
async def test_catches_up_from_whoever_knows(cluster: Cluster) -> None:
    """A replica can catch up from any other replica.

    One of three replicas misses some operations and can then reach only the second replica. Later it misses more
    operations and can reach only the third. No new operations are submitted while it catches up. Catches: a replica
    that always asks the same other replica; a replica that learns a decision only from the replica that proposed it.
    """
    replicas = await Replicas.start(cluster, 3)
    away, one, other = cluster.random.sample(range(3), 3)
    for turn, (source, proposer) in enumerate([(one, other), (other, one)]):
        replicas.part(f"{one}{other}", f"{away}")
        for number in range(5):
            await replicas.answer(proposer, f"{turn} {number}")
        await replicas.until_same([f"rsm-{one}", f"rsm-{other}"])
        replicas.part(f"{away}{source}", f"{proposer}")
        await replicas.until_same([f"rsm-{away}", f"rsm-{source}"])
    await replicas.check_any_majority()


@graded(part="B+", points=1, within=90.0)
async def test_submits_during_catch_up(cluster: Cluster) -> None:
    """Operations submitted while a replica catches up are applied once, after the missed ones.

    rsm-2 is cut off while ten operations wait at it, and misses eighty others. When it is connected again, it gets
    twenty more. Catches: an operation that waits forever because its instance was decided, or even forgotten, before
    the replica looked at it.
    """
    replicas = await Replicas.start(cluster, 3)
    replicas.part("01", "2")
    waiting = [cluster.spawn(replicas.submit(2, f"early {turn}")) for turn in range(10)]
    for _ in range(8):
        await replicas.answer_all(0, 1, count=5)
    replicas.part("012")
    waiting += [cluster.spawn(replicas.submit(2, f"late {turn}")) for turn in range(20)]
    await replicas.answer_all(0, 1, count=5)
    for task in waiting:
        await replicas.finish(task, "an operation submitted to rsm-2, after the partition had ended")
    expect_equal("the number of operations applied", len(await replicas.until_same()), 120)
    await replicas.check_any_majority()


# --- replicas that die, are paused, or lose their memory -------------------------------------------------------------


@graded(part="B+", points=1, within=90.0)
async def test_replicas_die(cluster: Cluster) -> None:
    """When a replica dies, all answered operations survive.

    First rsm-0 is killed while all five replicas are busy. Operations that it had not answered may be applied once, or
    not at all. Later the leader, if there is one, is killed as soon as an operation is answered. Catches: an operation
    that was answered and is then lost; a replica that waits for a dead replica.
    """
    replicas = await Replicas.start(cluster, 5)
    doomed = [cluster.spawn(try_to_submit(replicas, 0, f"doomed {turn} at rsm-0")) for turn in range(10)]
    others = [cluster.spawn(replicas.submit(number, f"{number} {turn}")) for turn in range(5) for number in (1, 2, 4)]
    await cluster.sleep(cluster.random.uniform(0.0, 0.05))
    await cluster.kill("rsm-0")
    for doomed_task in doomed:
        await doomed_task
    for task in others:
        await replicas.finish(task, "an operation submitted to a living replica, after rsm-0 was killed")
    await replicas.until_same()
    async with cluster.slowly(replicas.answer(1, "to find the leader"), replicas.names[1:]) as leader:
        pass
    last = replicas.answer(replicas.names.index(leader), "the last before the leader dies")
    async with cluster.slowly(last, replicas.names[1:]):
        await cluster.kill(leader)
    await replicas.answer_all(*(number for number in range(1, 5) if cluster.running(replicas.names[number])), count=3)
    await replicas.until_same()


async def try_to_submit(replicas: Replicas, number: int, operation: str) -> None:
    """Submit an operation to a replica that may die before it answers."""
    try:
        await replicas.submit(number, operation)
    except CallFailed:
        await expect_dead(replicas.cluster, replicas.names[number], f"Submit({operation!r})")


@graded(part="B+", points=1, within=90.0)
async def test_replica_sleeps(cluster: Cluster) -> None:
    """A paused replica does not hold up the others.

    rsm-0 is paused (SIGSTOP) for more than a second while it works on ten operations. Catches: replicas that wait for
    rsm-0; a replica that ignores the decisions that were made during its pause.
    """
    replicas = await Replicas.start(cluster, 3)
    await replicas.answer_all(0, count=5)
    asleep = [cluster.spawn(replicas.submit(0, f"asleep {turn}")) for turn in range(10)]
    await cluster.sleep(cluster.random.uniform(0.0, 0.02))
    cluster.pause("rsm-0")
    for _ in range(4):
        await replicas.answer_all(1, 2, count=3)
    await cluster.sleep(A_WHILE)
    cluster.resume("rsm-0")
    for task in asleep:
        await replicas.finish(task, "an operation submitted to rsm-0, after it had resumed")
    expect_equal("the number of operations applied", len(await replicas.until_same()), 39)
    await replicas.check_any_majority()


@graded(part="B+", points=1, within=90.0)
async def test_lost_memory(cluster: Cluster) -> None:
    """A replica that lost its memory does no harm.

    rsm-0 and rsm-2 apply operations while rsm-1 is cut off. Then rsm-2 restarts without memory, and rsm-0 is cut off.
    Catches: a replica that votes again in an instance where it may have voted before its restart; a replica that starts
    a new list.
    """
    replicas = await Replicas.start(cluster, 3)
    await replicas.answer_all(0, 1, 2, count=3)
    replicas.part("02", "1")
    await replicas.answer_all(0, count=3)
    await cluster.kill("rsm-2")
    await cluster.restart("rsm-2")
    replicas.killed.add("rsm-2")
    replicas.part("12", "0")
    waiting = cluster.spawn(replicas.submit(1, "waiting"))
    await cluster.finishes(waiting, 2 * A_WHILE)
    for name in replicas.names:
        await replicas.applied(name)
    replicas.part("012")
    await replicas.finish(waiting, "an operation submitted to rsm-1, after the partition had ended")
    await replicas.answer(0, "at last")
    await replicas.until_same(["rsm-0", "rsm-1"])
    await replicas.applied("rsm-2")


@graded(part="B+", points=1, within=150.0)
async def test_memory(cluster: Cluster) -> None:
    """Each replica keeps an applied operation only once.

    The replicas apply many operations of a megabyte. Each replica may store them in its list, and nowhere else.
    Catches: a replica that never calls Done(), so that Paxos keeps all instances; a second log.
    """
    # A real process keeps some freed memory, so a leak is visible only after many operations.
    count = 10 if cluster.world == "sim" else 40
    replicas = await Replicas.start(cluster, 3)
    await replicas.answer_all(0, 1, 2, count=1)
    before = {name: cluster.memory(name) for name in replicas.names}
    for turn in range(count):
        await replicas.answer(turn % 3, random_text(cluster, MEGABYTE))
    await replicas.answer_all(0, 1, 2, count=2)
    await cluster.sleep(2 * A_WHILE)
    allowed = (count + 3 if cluster.world == "sim" else count + 30) * MEGABYTE
    check_memory(
        cluster,
        before,
        allowed,
        f"it applied {count} operations of {MEGABYTE:,} bytes",
        "it needs to keep each of them only once",
    )


# --- long operations, and the number of calls ------------------------------------------------------------------------


@graded(part="B+", points=1, within=120.0)
async def test_many_long_operations(cluster: Cluster) -> None:
    """Many long operations at the same time are all applied.

    One replica gets twelve operations of a megabyte at once. Catches: a replica that puts all waiting operations into
    one message, which is then too long or incomplete.
    """
    replicas = await Replicas.start(cluster, 3)
    number = cluster.random.randrange(3)
    tasks = [cluster.spawn(replicas.submit(number, f"{turn} " + "x" * MEGABYTE)) for turn in range(12)]
    for task in tasks:
        await replicas.finish(task, "one of twelve operations of a megabyte", within=3 * ANSWER_WITHIN)
    expect_equal("the number of operations applied", len(await replicas.until_same()), 12)
    await replicas.check_any_majority()


LOOKS: Final = 50


@graded(part="B+", points=1, within=90.0)
async def test_rest(cluster: Cluster) -> None:
    """Idle replicas make few calls, even when one of them cannot be reached.

    A replica must also answer GetApplied without calling the others. Catches: a replica that calls the others again and
    again without a pause, or before it answers GetApplied.
    """
    most = 100
    replicas = await Replicas.start(cluster, 3)
    await replicas.answer_all(0, 1, 2, count=2)
    await replicas.until_same()
    for name in replicas.names:
        cluster.tap(name)
    away = cluster.random.choice(replicas.names)
    for what in ("all of them were reachable", f"{away} could not be reached"):
        before, began = sum(map(cluster.calls, replicas.names)), cluster.now()
        await cluster.sleep(2 * A_WHILE)
        calls, seconds = sum(map(cluster.calls, replicas.names)) - before, cluster.now() - began
        if calls > 6 * most * seconds:
            raise AssertionError(
                f"three idle replicas called each other {calls} times in {seconds:.1f} s while {what}, expected at "
                f"most {most} calls a second from each to each"
            )
        before, began = sum(map(cluster.calls, replicas.names)), cluster.now()
        for _ in range(LOOKS):
            for name in replicas.names:
                await replicas.applied(name)
        more = sum(map(cluster.calls, replicas.names)) - before
        if more > LOOKS + 2 * calls / seconds * (cluster.now() - began):
            raise AssertionError(
                f"the replicas called each other {more} times during {3 * LOOKS} requests GetApplied, expected none "
                f"for them: a replica says what it has itself"
            )
        cluster.tap(away, Faults(request_lost=1.0))
        await replicas.answer((replicas.names.index(away) + 1) % 3, f"after {what}")


# --- everything at once ----------------------------------------------------------------------------------------------


@graded(part="B+", points=1, within=180.0)
async def test_replicas_in_a_storm(cluster: Cluster) -> None:
    """Whatever happens to five replicas, those that survive apply the same operations.

    All replicas get operations while links, messages and replicas fail in many ways, and up to two replicas die. Then
    all others recover, and every operation must be applied. Catches: mistakes that no other test looks for.
    """
    replicas = await Replicas.start(cluster, 5)
    if cluster.world != "sim":  # one run decides the grade, and a solution without replication could be lucky in it
        await replicas.check_any_majority()
    storm = Storm(cluster, replicas.names, deaths=cluster.random.randrange(3))
    over = asyncio.Event()

    async def submit(number: int) -> None:
        turn = 0

        def draw() -> str:
            return "same" if cluster.random.random() < 0.1 else f"{turn} at rsm-{number}"

        while not over.is_set() and cluster.running(replicas.names[number]):
            turn += 1
            operation = cluster.choose(f"operations at rsm-{number}", draw, "")
            if operation:
                await try_to_submit(replicas, number, operation)
            await cluster.sleep(cluster.random.uniform(0.0, 0.08))

    async def look() -> None:
        while not over.is_set():
            name = cluster.random.choice(storm.survivors)
            try:
                await replicas.applied(name)
            except CallFailed:
                await expect_dead(cluster, name, "GetApplied()")
            await cluster.sleep(0.2)

    async def rage() -> None:
        await storm.rage(6.0)
        over.set()

    busy = [cluster.spawn(submit(number)) for number in range(5)]
    await cluster.gather(rage(), look())
    for task in busy:
        if not await cluster.finishes(task, 3 * ANSWER_WITHIN * cluster.patience):
            raise NotInTime(
                "an operation submitted during the storm was still not answered long after all failures had ended"
            )
    applied = await replicas.until_same()
    unanswered = Counter(applied) - Counter(replicas.places.values())
    cluster.sometimes("an operation is applied whose replica died before it answered", unanswered.total() > 0, 200)


@graded(part="B+", points=1, within=150.0)
async def test_attack_on_replicas(cluster: Cluster) -> None:
    """No failure at any moment makes two lists differ.

    Replicas die, restart and are paused, and links fail, while all replicas get operations. Several of these failures
    happen at the same time. Then all failures end. If a majority never died, the replicas in it must answer and apply
    the same operations. Catches: mistakes that need two failures at the same time; a restarted replica that damages the
    lists of the others.
    """
    random = cluster.random
    replicas = await Replicas.start(cluster, random.choice([3, 3, 5]))
    attack = Attack(cluster, replicas.names)
    replicas.killed = attack.killed
    over = asyncio.Event()

    async def submit_and_look(number: int) -> None:
        turn = 0
        while not over.is_set():
            turn += 1
            with suppress(CallFailed):  # the replica may be dead at this moment
                await replicas.submit(number, f"{turn} at rsm-{number}")
                await replicas.applied(replicas.names[number])
            await cluster.sleep(random.uniform(0.0, 0.1))

    if cluster.world != "sim":  # one run decides the grade, and a solution without replication could be lucky in it
        await replicas.check_any_majority()
    busy = {name: cluster.spawn(submit_and_look(number)) for number, name in enumerate(replicas.names)}
    await attack.rage(3.0 * 10 ** random.uniform(-1.0, 0.0))
    over.set()
    reliable = [name for name in replicas.names if name not in attack.killed]
    if len(reliable) > len(replicas.names) // 2:
        for name in reliable:
            if not await cluster.finishes(busy[name], ANSWER_WITHIN * cluster.patience):
                raise NotInTime(f"{name} did not answer Submit, although it never died and all failures had ended")
        await replicas.until_same(reliable)
    else:
        await cluster.sleep(A_WHILE / 2)
    cluster.cancel(*busy.values())  # one of them may have seen a wrong index
    for name in replicas.names:
        await replicas.applied(name)
