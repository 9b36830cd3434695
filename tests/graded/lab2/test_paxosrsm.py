"""The replicated state machine on Paxos: all replicas apply all submitted operations in the same order.

The original course had no tests of this part. In these tests, the state machine is a list of strings: an operation adds
one string, and its result is the index of that string. Each test starts its own replicas rsm-0, rsm-1 … and compares
every reply with the list that all replicas must agree on. Most tests end with `flush`, which submits one more operation
to each replica. So only two tests, the storm and the attack need replicas that catch up by themselves (rule B4).
"""

import asyncio
import math
from collections import Counter, defaultdict
from contextlib import suppress
from functools import partial
from typing import Final

from lab2_recovery import check_replicas
from paxosrsm_helpers import A_WHILE, ANSWER_WITHIN, MEGABYTE, Replicas

from labs.testing import (
    EVIL,
    NONE,
    UNRELIABLE,
    Attack,
    CallFailed,
    Cluster,
    Faults,
    Message,
    NotInTime,
    Storm,
    about,
    catches,
    expect_dead,
    expect_equal,
    graded,
    live_memory,
    random_text,
    shown,
    until_freed,
)

SUITE = "paxosrsm"


# --- one order -------------------------------------------------------------------------------------------------------


@graded(part="B+", points=1.5, within=60.0, rules="B1 B2")
async def test_places(cluster: Cluster) -> None:
    """Submit returns the index of the operation, once everything up to it is applied there.

    Fifteen operations are submitted to random replicas, one after the other. Looks for: an operation that is lost,
    applied twice, or applied by only one replica; an internal empty operation in the list; a replica that answers too
    early.
    """
    replicas = await Replicas.start(cluster, 3)
    for place in range(15):
        number = cluster.random.randrange(3)
        given = await replicas.answer(number, f"operation {place}")
        with about(asked=f"rsm-{number}", request="Submit", values=[f"operation {place}"]):
            what = f'Submit("operation {place}") at rsm-{number}'
            expect_equal(what, given, place, f"{place} operations were submitted before it")
        await replicas.expect_applied(f"rsm-{number}", place)
    await replicas.expect_list([f"operation {place}" for place in range(15)])


@graded(part="B+", points=1, within=60.0, rules="B1 B2")
async def test_many_at_all_replicas(cluster: Cluster) -> None:
    """Many operations at the same time, at one replica and then at all.

    When all five replicas get operations, they compete for each instance. Looks for: an operation that is lost because
    another one was decided in its instance; a replica that mistakes another replica's operation for its own, or skips
    it.
    """
    replicas = await Replicas.start(cluster, 5)
    await replicas.answer_all(1, count=30)
    for _ in range(3):
        await replicas.answer_all(0, 1, 2, 3, 4, count=5)
    await replicas.expect_count(105)


@graded(part="B+", points=1, within=60.0, rules="B3")
async def test_equal_operations(cluster: Cluster) -> None:
    """An operation may be any text of any length, and identical ones are all applied.

    The same string is submitted five times at once to each of three replicas. Then some unusual strings follow.
    Also looks for: a replica that ignores the empty string; messages that are built by joining strings, so that special
    characters break them.
    """
    replicas = await Replicas.start(cluster, 3)
    with catches(
        wrong="a replica that recognises its own operation by the text, although another replica may have submitted "
        "the same text."
    ):
        await replicas.answer_all(0, 1, 2, count=5, what="same")
    operations = ["same", "", "a\nb\r\n\0", '"ключ" = {日本 🦜}', "null", "0123456789" * 100_000, ""]
    for turn, operation in enumerate(operations):
        await replicas.answer(turn % 3, operation)
    await replicas.expect_list(15 * ["same"] + operations)


@graded(part="B+", points=1, within=90.0, rules="B1 B2", symptom="wrong")
async def test_unreliable(cluster: Cluster) -> None:
    """Many operations, unreliable RPC.

    Three replicas get operations while requests and replies get lost. Looks for: an operation that is proposed again
    because a reply was lost, and is then applied twice.
    """
    replicas = await Replicas.start(cluster, 3)
    for name in replicas.names:
        cluster.tap(name, UNRELIABLE)
    for _ in range(5):
        await replicas.answer_all(0, 1, 2, count=3)
    await replicas.expect_count(45)


@graded(part="B+", points=1, within=90.0, rules="B2", symptom="wrong")
async def test_evil(cluster: Cluster) -> None:
    """Many operations; lost, doubled and reordered messages.

    Five replicas get operations at the same time. Looks for: a replica that mistakes an old proposal for a new one; a
    replica that applies decisions in the order of their arrival.
    """
    replicas = await Replicas.start(cluster, 5)
    for name in replicas.names:
        cluster.tap(name, EVIL)
    for _ in range(4):
        await replicas.answer_all(0, 1, 2, 3, 4, count=2)
    await replicas.expect_count(40)


# --- cut off ---------------------------------------------------------------------------------------------------------


@graded(part="B+", points=1, within=60.0, rules="B1 B9")
async def test_minority_waits(cluster: Cluster) -> None:
    """Operations submitted to a minority wait for a majority, and are applied once.

    For more than two seconds, five replicas have no majority, and rsm-0 gets an operation. It is the first that can
    call the others again. Then two replicas are cut off and get an operation each, while the other three go on.
    """
    replicas = await Replicas.start(cluster, 5)
    await replicas.answer(0, "first")
    hint = "rsm-0 and rsm-1 reach only each other, and two of five are no majority"
    replicas.part("01", "2", "3", "4")
    task = cluster.spawn(replicas.submit(0, "while nothing is decided"))
    with catches(wrong="an operation that is answered without a majority."):
        await replicas.unanswered(task, hint, within=2.25 * A_WHILE)
    for name in replicas.names:
        cluster.join("rsm-0", name)  # so it wins each instance that it has tried
    await cluster.finishes(task, A_WHILE)
    await cluster.sleep(A_WHILE / 2)
    replicas.part("01234")
    await replicas.finish(task, "an operation that waited in a minority, after the partition had ended")
    with catches(wrong="a replica that proposes an operation for the next instance while the first is still open."):
        await replicas.expect_count(2)

    replicas.part("01", "234")
    waiting = [cluster.spawn(replicas.submit(number, f"waiting at rsm-{number}")) for number in (0, 1)]
    with catches(wrong="an operation that is answered without a majority."):
        for task in waiting:
            await replicas.unanswered(task, hint, within=A_WHILE / 10)
    for number in (2, 3, 4):
        await replicas.answer(number, f"meanwhile at rsm-{number}")
    replicas.part("01234")
    with catches(hang="an operation that is dropped while its replica is in a minority."):
        for task in waiting:
            await replicas.finish(task, "an operation that waited in a minority, after the partition had ended")
    await replicas.expect_count(7)


@graded(part="B+", points=1.5, within=60.0, rules="B9 A8", symptom="wrong")
async def test_two_halves_wait(cluster: Cluster) -> None:
    """Half of the replicas are no majority.

    Four replicas are split into two halves, and each half gets an operation. Both must wait until the partition ends.
    """
    replicas = await Replicas.start(cluster, 4)
    await replicas.answer(0, "first")
    replicas.part("01", "23")
    waiting = [cluster.spawn(replicas.submit(number, f"waiting at rsm-{number}")) for number in (0, 2)]
    await cluster.sleep(A_WHILE)
    with catches(wrong="a majority that is rounded the wrong way, so that each half makes its own list."):
        for task in waiting:
            await replicas.unanswered(task, "two of four replicas are no majority", within=0.0)
    replicas.part("0123")
    for task in waiting:
        await replicas.finish(task, "an operation that waited in one half, after the partition had ended")
    await replicas.expect_count(3)


async def leave_refused_proposal(cluster: Cluster, replicas: Replicas) -> list[asyncio.Task[int]]:
    """Let rsm-1 outbid rsm-0, cut both off, and deliver the proposal of rsm-0. Return the two waiting Submits.

    A kind of request counts as a proposal if it carries the operation to several replicas. If that guess is wrong, the
    test is only easier.
    """
    majority = set(replicas.names[2:])
    replicas.part("0", "1", "234")
    requests = cluster.trap_if(lambda each: each.src not in majority and not each.is_reply and "rival" in each.text())

    def has_proposed(name: str) -> bool:
        return len({each.dst for each in requests.caught if each.src == name}) >= 2

    waiting = []
    for number, name in enumerate(replicas.names[:2]):
        for other in sorted(majority):
            cluster.join(name, other)
            cluster.tap(other, sources=[name])
        waiting.append(cluster.spawn(replicas.submit(number, f"rival {number}")))
        with suppress(NotInTime):
            await cluster.until(partial(has_proposed, name), A_WHILE, "a proposal")
    replicas.part("01", "234")
    outbid = [each for each in requests.caught if each.src == "rsm-0"]
    for request in outbid:
        if any(each.method == request.method and each.dst != request.dst for each in outbid):
            request.release()
    requests.drop()
    await cluster.sleep(A_WHILE / 20)
    return waiting


@graded(part="B+", points=0.5, within=90.0, rules="B2 A13", symptom="hang")
async def test_holes_are_filled(cluster: Cluster) -> None:
    """Instances without a decision do not block later ones.

    rsm-0 gets two operations. Its messages about the first are lost, those about the second arrive, and then it is cut
    off. Next, rsm-1 outbids rsm-0, and both are cut off before another replica has accepted a value. After that, three
    times, while many messages get lost, rsm-0 and rsm-1 get many operations, and are cut off before all of these are
    decided. Each time, some instances may stay undecided, and the other three replicas must decide them.
    """
    replicas = await Replicas.start(cluster, 5)
    replicas.part("023", "1", "4")  # so that rsm-0 needs the vote of rsm-2
    await replicas.answer(0, "first")
    waiting = []
    for operation, faults in (("unheard", Faults(request_lost=1.0, silent=True)), ("heard", NONE)):
        for name in replicas.names:
            cluster.tap(name, faults, sources=["rsm-0"])
        waiting.append(cluster.spawn(replicas.submit(0, operation)))
        await cluster.sleep(A_WHILE / 10)
    replicas.part("01", "234")
    with catches(hang="a replica that waits for an instance in which nobody proposes any more."):
        await replicas.answer(2, "after the hole")
        replicas.part("01234")
        for task in waiting:
            await replicas.finish(task, "an operation that waited in a minority, after the partition had ended")
        waiting = await leave_refused_proposal(cluster, replicas)
        await replicas.answer(2, "after the refusal")
    replicas.part("01234")
    for task in waiting:
        await replicas.finish(task, "an operation that waited in a minority, after the partition had ended")
    total = 7

    async def submit_soon(number: int, operation: str) -> int:
        await cluster.sleep(cluster.random.uniform(0.0, 0.1))
        return await replicas.submit(number, operation)

    for _ in range(3):
        for name in replicas.names:
            cluster.tap(name, Faults(request_lost=0.5, reply_lost=0.2))
        waiting = [
            cluster.spawn(submit_soon(number, f"{turn} at rsm-{number} after {total}"))
            for turn in range(10)
            for number in (0, 1)
        ]
        await cluster.sleep(cluster.random.uniform(0.05, 0.1))
        replicas.part("01", "234")
        for name in replicas.names:
            cluster.untap(name)
        await replicas.answer_all(2, 3, 4, count=2)
        replicas.part("01234")
        for task in waiting:
            await replicas.finish(task, "an operation that waited in a minority, after the partition had ended")
        total += 26
    await replicas.expect_count(total)


@graded(part="B+", points=0.5, within=120.0, rules="B4", symptom="hang", long=True)
async def test_lagging_replica_catches_up(cluster: Cluster) -> None:
    """A replica that was cut off catches up by itself.

    rsm-2 is cut off. It misses twenty idle seconds, in which rsm-1 can only reply, and then three hundred operations at
    rsm-0, one after the other. Then rsm-0 dies, and rsm-2 is connected again. No replica gets new operations.
    """
    replicas = await Replicas.start(cluster, 3)
    replicas.part("01", "2")
    cluster.cut("rsm-1", "rsm-0")  # if idle replicas propose no-ops, none of them is announced after rsm-0 has died
    await cluster.sleep(20.0)
    cluster.join("rsm-1", "rsm-0")
    for number in range(300):
        await replicas.answer(0, f"operation {number}")
    await replicas.until_same(["rsm-0", "rsm-1"])
    await cluster.kill("rsm-0")
    replicas.part("12")
    with catches(
        hang="a replica that catches up only when it gets an operation; a replica that pauses before each missed "
        "instance, or before each no-op."
    ):
        await replicas.until_same()


@graded(part="B+", points=0.5, within=90.0, rules="B4", symptom="hang")
async def test_catches_up_from_whoever_knows(cluster: Cluster) -> None:
    """A replica can catch up from any other replica.

    One of three replicas misses five operations and can then reach only the second replica. Later it misses sixty more
    operations and can reach only the third. No new operations are submitted while it catches up.
    """
    replicas = await Replicas.start(cluster, 3)
    away, one, other = cluster.random.sample(range(3), 3)
    with catches(
        hang="a replica that does not ask each of the others for missed decisions, or that pauses before each one."
    ):
        for turn, (source, proposer, count) in enumerate([(one, other, 5), (other, one, 60)]):
            replicas.part(f"{one}{other}", f"{away}")
            for number in range(count):
                await replicas.answer(proposer, f"{turn} {number}")
            await replicas.until_same([f"rsm-{one}", f"rsm-{other}"])
            replicas.part(f"{away}{source}", f"{proposer}")
            await replicas.until_same([f"rsm-{away}", f"rsm-{source}"])


@graded(part="B+", points=1, within=90.0, rules="B1 B2")
async def test_submits_during_catch_up(cluster: Cluster) -> None:
    """Operations submitted while a replica catches up are applied once, after the missed ones.

    rsm-2 is cut off while ten operations wait at it, and misses eighty others. Then only rsm-1 can call it, and
    proposes two more. So rsm-2 hears of new instances before it can ask for the old ones. When it is connected again,
    it gets twenty more operations. Also looks for: a replica that calls Done() for instances that it has not applied.
    """
    replicas = await Replicas.start(cluster, 3)
    replicas.part("01", "2")
    waiting = [cluster.spawn(replicas.submit(2, f"early {turn}")) for turn in range(10)]
    for _ in range(8):
        await replicas.answer_all(0, count=10)
    await cluster.cut_off("rsm-0", replicas.names[:2])
    cluster.join("rsm-1", "rsm-2")
    for turn in range(2):
        waiting.append(cluster.spawn(replicas.submit(1, f"between {turn}")))
        await cluster.finishes(waiting[-1], A_WHILE)
        await cluster.sleep(0.05)  # rsm-1 announces the decision
    replicas.part("012")
    waiting += [cluster.spawn(replicas.submit(2, f"late {turn}")) for turn in range(20)]
    with catches(
        hang="an operation that waits forever because its instance was decided, or even forgotten, before the replica"
        " looked at it."
    ):
        await replicas.answer_all(0, 1, count=5)
        for task in waiting:
            await replicas.finish(task, "an operation submitted to rsm-1 or rsm-2, after the partition had ended")
    await replicas.expect_count(122)


# --- replicas that die, are paused, or lose their memory -------------------------------------------------------------


@graded(part="B+", points=1, within=90.0, rules="B2 B10")
async def test_replicas_die(cluster: Cluster) -> None:
    """When a replica dies, all answered operations survive.

    First rsm-0 is killed while all five replicas are busy. Operations that it had not answered may be applied once, or
    not at all. Later the leader, if there is one, is killed as soon as an operation is answered. Looks for: an
    operation that was answered and is then lost; a replica that waits for a dead replica.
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
    await replicas.flush()
    async with cluster.slowly(replicas.answer(1, "to find the leader"), replicas.names[1:]) as leader:
        pass
    last = replicas.answer(replicas.names.index(leader), "the last before the leader dies")
    async with cluster.slowly(last, replicas.names[1:]):
        await cluster.kill(leader)
    await replicas.answer_all(*(number for number in range(1, 5) if cluster.running(replicas.names[number])), count=3)
    await replicas.flush()


async def try_to_submit(replicas: Replicas, number: int, operation: str) -> None:
    """Submit an operation to a replica that may die before it answers."""
    try:
        await replicas.submit(number, operation)
    except CallFailed:
        await expect_dead(replicas.cluster, replicas.names[number], f"Submit({shown(operation)})")


@graded(part="B+", points=0.5, within=90.0, rules="B10 A8 A13")
async def test_replica_sleeps(cluster: Cluster) -> None:
    """A paused replica does not hold up the others.

    rsm-0 is paused (SIGSTOP) for more than a second while it works on ten operations. Then each replica in turn is
    paused while the others get operations. Looks for: replicas that wait for a paused one; a replica that ignores the
    decisions that were made during its pause.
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
    await replicas.expect_count(39)
    for hanging, name in enumerate(replicas.names):
        await cluster.sleep(A_WHILE / 5)  # with no agreement under way, only a Submit can show that a replica hangs
        cluster.pause(name)
        with catches(hang="a replica that passes operations to a leader, and does not notice that it hangs."):
            for number in ((hanging + 1) % 3, (hanging + 2) % 3):  # the first may become the next leader
                await replicas.answer(number, f"at rsm-{number} while {name} hangs")
        cluster.resume(name)


@graded(part="B+", points=1, within=90.0, rules="B6", symptom="wrong")
async def test_lost_memory(cluster: Cluster) -> None:
    """A replica that lost its memory does no harm.

    rsm-0 and rsm-2 apply operations while rsm-1 is cut off. Then rsm-2 restarts without memory, and rsm-0 is cut off.
    In the end, rsm-2 gets late copies of the last requests of its former life.
    """
    replicas = await Replicas.start(cluster, 3)
    await replicas.answer_all(0, 1, 2, count=3)
    replicas.part("02", "1")
    last_requests = cluster.trap("rsm-0", "rsm-2", count=math.inf, holds=False)
    await replicas.answer_all(0, count=3)
    await cluster.sleep(A_WHILE / 4)  # rsm-2 can apply these, and rsm-0 can hear of its Done value
    last_requests.close()
    await cluster.kill("rsm-2")
    replicas.part("12", "0")
    await cluster.restart("rsm-2")
    replicas.killed.add("rsm-2")
    waiting = cluster.spawn(replicas.submit(1, "waiting"))
    with catches(wrong="a replica that votes after its restart, starts a new list, or skips forgotten instances."):
        await cluster.finishes(waiting, 2 * A_WHILE)
        for name in replicas.names:
            await replicas.applied(name)
        replicas.part("012")
        await replicas.finish(waiting, "an operation submitted to rsm-1, after the partition had ended")
        await replicas.answer(0, "at last")
        await replicas.flush(["rsm-0", "rsm-1"])
        last_requests.repeat()  # they include the oldest decision that is not forgotten
        await cluster.sleep(A_WHILE / 4)  # the new decisions can reach rsm-2
        await replicas.applied("rsm-2")


@graded(part="B+", points=0.5, within=150.0, rules="B5", symptom="wrong")
async def test_memory(cluster: Cluster) -> None:
    """Each replica keeps an applied operation only once.

    The replicas apply many operations of a megabyte. Each replica may store them in its list, and nowhere else.
    """
    # A real process keeps some freed memory, so a leak is visible only after many operations.
    count = 10 if cluster.world == "sim" else 40
    replicas = await Replicas.start(cluster, 3)
    await replicas.answer_all(0, 1, 2, count=1)
    before = await live_memory(cluster, replicas.names)
    for turn in range(count):
        await replicas.answer(turn % 3, random_text(cluster, MEGABYTE))
    for turn in range(6):  # each replica applies everything, and then tells the others that it is done
        await replicas.answer(turn % 3, "short")
    allowed = (count + 3 if cluster.world == "sim" else count + 30) * MEGABYTE
    with catches(wrong="a replica that never calls Done(), so that Paxos keeps all instances; a second log."):
        await until_freed(
            cluster,
            before,
            allowed,
            f"it applied {count} operations of {MEGABYTE:,} bytes",
            "it needs to keep each of them only once",
        )


# --- long operations, and the number of calls ------------------------------------------------------------------------


@graded(part="B+", points=1, within=120.0, rules="B1 B3")
async def test_many_long_operations(cluster: Cluster) -> None:
    """Many long operations at the same time are all applied.

    One replica gets twelve operations of a megabyte at once.
    """
    replicas = await Replicas.start(cluster, 3)
    number = cluster.random.randrange(3)
    tasks = [cluster.spawn(replicas.submit(number, f"{turn} " + "x" * MEGABYTE)) for turn in range(12)]
    with catches(
        hang="a replica that puts all waiting operations into one message, which is then too long or incomplete."
    ):
        for task in tasks:
            await replicas.finish(task, "one of twelve operations of a megabyte", within=3 * ANSWER_WITHIN)
    await replicas.expect_count(12)


LOOKS: Final = 50


async def expect_pauses(cluster: Cluster, reachable: set[str], seconds: float) -> None:
    """Watch the tapped links to the reachable replicas, and check that nobody makes one call right after the other.

    If calls are slow, as in the simulation, even a loop without a pause stays below a limit on the rate. So a replica
    that asks another the same kind of question over 150 times a second must wait for 3 ms between a reply and its next
    call, once in 25 replies. That rate leaves room for a timer of 10 ms, whose gaps vanish on a slow machine.
    """
    replies: defaultdict[str, Counter[tuple[str, str]]] = defaultdict(Counter)
    pauses: Counter[str] = Counter()
    answered_at: dict[str, float] = {}

    def note(message: Message) -> bool:
        if message.dst not in reachable:
            return False
        now = cluster.now()
        if message.is_reply:
            replies[message.src][message.dst, message.method] += 1
            answered_at[message.src] = now
        elif now - answered_at.pop(message.src, now) >= 0.003:
            pauses[message.src] += 1
        return False

    began = cluster.now()
    watching = cluster.trap_if(note, holds=False)
    await cluster.sleep(seconds)
    watching.close()
    seconds = cluster.now() - began
    for name, kinds in replies.items():
        count = kinds.total()
        if max(kinds.values()) > 150 * seconds and pauses[name] < count / 25:
            with about(servers=[name]):
                raise AssertionError(
                    f"{name} made {count} calls in {seconds:.1f} s, one right after the other, although it was idle: "
                    f"it must pause between two questions"
                )


@graded(part="B+", points=0.5, within=90.0, rules="B4", symptom="wrong")
async def test_rest(cluster: Cluster) -> None:
    """Idle replicas make few calls, even when one of them cannot be reached.

    A replica must also answer GetApplied without calling the others.
    """
    most = 600  # a no-op every 10 ms needs three calls to each replica, and more if it loses
    replicas = await Replicas.start(cluster, 3)
    await replicas.answer_all(0, 1, 2, count=2)
    await replicas.flush()
    for name in replicas.names:
        cluster.tap(name)
    away = cluster.random.choice(replicas.names)
    reachable = set(replicas.names)
    with catches(
        wrong="a replica that calls the others again and again without a pause, or before it answers GetApplied."
    ):
        for what in ("all of them were reachable", f"{away} could not be reached"):
            before, began = sum(map(cluster.calls, replicas.names)), cluster.now()
            await expect_pauses(cluster, reachable, 2 * A_WHILE)
            calls, seconds = sum(map(cluster.calls, replicas.names)) - before, cluster.now() - began
            if calls > 6 * most * seconds:
                with about(servers=replicas.names):
                    raise AssertionError(
                        f"three idle replicas called each other {calls} times in {seconds:.1f} s while {what}, "
                        f"expected at most {most} calls a second from one replica to another"
                    )
            before, began = sum(map(cluster.calls, replicas.names)), cluster.now()
            for _ in range(LOOKS):
                for name in replicas.names:
                    await replicas.applied(name)
            more = sum(map(cluster.calls, replicas.names)) - before
            if more > LOOKS + 2 * calls / seconds * (cluster.now() - began):
                with about(servers=replicas.names):
                    raise AssertionError(
                        f"the replicas made {more} calls while they answered GetApplied {3 * LOOKS} times, "
                        "expected no more than when they are idle"
                    )
            cluster.tap(away, Faults(request_lost=1.0))
            reachable.discard(away)
            await replicas.answer((replicas.names.index(away) + 1) % 3, f"after {what}")


# --- everything at once ----------------------------------------------------------------------------------------------


@graded(part="B+", points=0.5, within=180.0, rules="B2 B10")
async def test_replicas_in_a_storm(cluster: Cluster) -> None:
    """Whatever happens to five replicas, those that survive apply the same operations.

    All replicas get operations while links, messages and replicas fail in many ways, and two replicas die. Then all
    others recover, and every operation must be applied. Looks for: mistakes that no other test looks for.
    """
    replicas = await Replicas.start(cluster, 5)
    storm = Storm(cluster, replicas.names, deaths=2)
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
            cluster.check()  # if all replicas have crashed, there are no survivors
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
    await check_replicas(replicas, list(zip(replicas.names, busy, strict=True)))
    unanswered = Counter(replicas.list) - Counter(replicas.places.values())
    cluster.sometimes("an operation is applied whose replica died before it answered", unanswered.total() > 0, 200)


@graded(part="B+", points=0.5, within=150.0, rules="B2 B6")
async def test_attack_on_replicas(cluster: Cluster) -> None:
    """No failure at any moment makes two lists differ.

    Replicas die, restart and are paused, and links fail, while all replicas get operations. Several of these failures
    happen at the same time. Then all failures end. If a majority never died, the replicas in it must answer and apply
    the same operations. Looks for: mistakes that need two failures at the same time; a restarted replica that damages
    the lists of the others.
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

    busy = {name: cluster.spawn(submit_and_look(number)) for number, name in enumerate(replicas.names)}
    await attack.rage(3.0 * 10 ** random.uniform(-1.0, 0.0))
    over.set()
    await check_replicas(replicas, busy.items())
