"""The primary/backup key/value service: the messages that forward an operation are lost, slow or late.

The starting state is the same as in `test_pbservice.py`.
"""

import asyncio
from functools import partial

from pbservice_helpers import (
    A_WHILE,
    UNCHANGED,
    Service,
    expect_letters,
    expect_longer,
    expect_pauses,
    expect_value,
    two_clerks,
)
from pbservice_traps import (
    BOTH_WAYS,
    LARGE,
    TRANSFER_WITHIN,
    is_data,
    lose_if,
    release_in_order,
    slow_transfer,
    travels,
)

from common.protocol import DEAD_PINGS, PING_INTERVAL
from labs.testing import Clerk, Cluster, Faults, Message, Trap, about, catches, graded, random_text

SUITE = "pbservice"


def tap_both_ways(cluster: Cluster, faults: Faults) -> None:
    """Put these faults on the calls between pb-1 and pb-2."""
    for src, dst in BOTH_WAYS:
        cluster.tap(dst, faults, sources=[src])


@graded(part="B+", points=1, within=60.0, rules="B3", symptom="wrong")
async def test_no_answer_before_backup(cluster: Cluster) -> None:
    """A Put is not answered before the backup has it.

    The primary cannot reach its backup, which is alive, and gets a Put. Then the primary is killed. If it has answered,
    the Put is lost.
    """
    service = await Service.start(cluster, 2)
    ck, other = await service.clerk("ck-1"), await service.clerk("ck-2")
    await service.put(ck, "a", "1")
    cluster.cut("pb-1", "pb-2")
    put = cluster.spawn(ck.put("a", "2"))
    answered = await cluster.finishes(put, A_WHILE)
    await service.kill_primary("pb-1", after_put=False)
    value = await service.get(other, "a")
    with catches(lost="a primary that answers although forwarding has failed, or before it forwards."):
        if answered:
            expect_value(other, "a", value, "2", "that Put was answered while pb-1 could not reach pb-2")
    await service.finish(put, 'Put("a", "2") by ck-1')
    await service.check(other, "a", "2")


@graded(part="B+", points=1, within=60.0, rules="B3 B2", symptom="wrong")
async def test_retried_append_reaches_backup(cluster: Cluster) -> None:
    """A retried Append reaches the backup, too.

    For a second and a half, everything that pb-1 sends to pb-2 is lost. So a retry and an Append by another clerk may
    be waiting at the same time when the link is repaired. Then pb-1 is killed, to see what pb-2 has.
    """
    service = await Service.start(cluster, 2)
    ck, other = await service.clerk("ck-1"), await service.clerk("ck-2")
    tap_both_ways(cluster, Faults())
    await service.get(ck, "k")
    forwards = lose_if(cluster, partial(travels, sender="pb-1", receiver="pb-2"))
    append = cluster.spawn(ck.append("k", "R"))
    await cluster.sleep(1.2)
    later = cluster.spawn(other.append("k", "S"))
    await cluster.sleep(0.3)
    forwards.close()
    await service.finish(append, 'Append("k", "R") by ck-1')
    await service.finish(later, 'Append("k", "S") by ck-2')
    await service.kill_primary("pb-1")
    value = await service.get(ck, "k")
    with catches(
        lost="a primary that does not repeat a forward that has failed, not even when the clerk retries.",
        twice="a primary that forwards the new value instead of the Append.",
    ):
        expect_letters(ck, "k", value, "RS", "both Appends were answered before pb-1 was killed")


def fail_calls(cluster: Cluster, sender: str, receiver: str) -> Trap:
    """Hold the messages in this direction, and let their calls fail at once.

    Without rule B12, a caller waits for a slow message. So there, the messages are lost.
    """

    def fails(message: Message) -> bool:
        if not travels(message, sender, receiver):
            return False
        message.hang_up()
        return True

    return cluster.trap_if(fails) if cluster.parameters.get("timeouts", True) else lose_if(cluster, fails)


async def begin_append(service: Service, ck: Clerk, key: str, stopped: Trap, seconds: float) -> asyncio.Task[None]:
    """Let `ck` send Append(key, "A") to pb-1, and cut it off. Close the trap `seconds` after its first message."""
    cluster = service.cluster
    request = cluster.trap(ck.name, "pb-1", holds=False)
    append = cluster.spawn(ck.append(key, "A"))
    await request.next(A_WHILE)
    service.corner(ck)
    await stopped.next(A_WHILE)
    await cluster.sleep(seconds)
    stopped.close()
    return append


async def append_after_failed_calls(service: Service, ck: Clerk, other: Clerk, key: str, way: tuple[str, str]) -> None:
    """Let the messages about A fail in this direction. Then append B, retry A, and let the old messages arrive."""
    cluster = service.cluster
    late = fail_calls(cluster, *way)
    first = await begin_append(service, ck, key, late, 2 * PING_INTERVAL)
    await service.append(other, key, "B")
    cluster.heal()
    await service.finish(first, f'Append("{key}", "A") by {ck.name}')
    await release_in_order(cluster, late.held)


async def append_during_a_slow_call(service: Service, ck: Clerk, other: Clerk, key: str, way: tuple[str, str]) -> None:
    """Delay the messages about A in this direction, so that those about B can overtake them."""
    cluster = service.cluster
    slow = cluster.trap_if(lambda message: travels(message, *way))
    first = await begin_append(service, ck, key, slow, PING_INTERVAL / 2)
    second = cluster.spawn(other.append(key, "B"))
    await cluster.finishes(second, PING_INTERVAL)
    slow.release()
    cluster.heal()
    await service.finish(first, f'Append("{key}", "A") by {ck.name}')
    await service.finish(second, f'Append("{key}", "B") by {other.name}')


async def read_and_kill_primary(service: Service, ck: Clerk, other: Clerk) -> None:
    """Read a key while an Append to it is on its way to the backup. Then kill pb-1, and read again before the retry."""
    cluster = service.cluster
    slow = cluster.trap_if(partial(travels, sender="pb-1", receiver="pb-2"))
    append = await begin_append(service, ck, "last", slow, PING_INTERVAL / 2)
    get = cluster.spawn(other.get("last"))
    await cluster.finishes(get, PING_INTERVAL)
    await service.kill_primary("pb-1", after_put=False)
    before = await service.finish(get, f'Get("last") by {other.name}')
    with catches("a primary that lets a Get see an Append that its backup has not confirmed yet."):
        expect_longer(other, "last", await service.get(other, "last"), before)
    cluster.cancel(append)


@graded(part="B+", points=1, within=90.0, rules="B3 B1", symptom="wrong")
async def test_lost_reply_of_backup(cluster: Cluster) -> None:
    """The backup has what clerks have read, even if messages between the servers are lost or late.

    Four times, a clerk appends A, and another one appends B while A is unconfirmed. The messages about A are stopped on
    their way to pb-2, or on their way back. Either their calls fail and they arrive after B, or they are only slow.
    An Append of C follows each time. A last Append never reaches pb-2, and another clerk tries to read it. Then pb-1 is
    killed, to see what pb-2 has.
    """
    service = await Service.start(cluster, 2)
    ck, other = await service.clerk("ck-1"), await service.clerk("ck-2")
    tap_both_ways(cluster, Faults())
    values: dict[str, str] = {}
    for append_both in (append_after_failed_calls, append_during_a_slow_call):
        for way in BOTH_WAYS:
            key = f"k{len(values) + 1}"
            await service.get(ck, key)  # the clerk learns which server is primary
            await append_both(service, ck, other, key, way)
            await service.append(other, key, "C")
            values[key] = await service.get(other, key)
            expect_letters(other, key, values[key], "ABC", "all three Appends were answered")
    await read_and_kill_primary(service, ck, other)
    with catches(
        wrong="a primary that forwards B while A is unconfirmed, so that the two servers execute them in different "
        "orders.",
        twice="a backup that executes a forwarded operation again if it arrives late.",
    ):
        for key, value in values.items():
            await service.check(other, key, value, UNCHANGED)


@graded(part="B+", points=0.5, within=40.0, rules="B3 B12 B6")
async def test_primary_keeps_trying(cluster: Cluster) -> None:
    """The primary tries its backup again, with a timeout and with pauses, until the view changes.

    During a first Put, the calls between pb-1 and pb-2 get no reply for a moment. During a second Put they fail at
    once, and after a second pb-2 dies. Both Puts must be answered.
    """
    service = await Service.start(cluster, 2)
    ck = await service.clerk("ck-1")
    tap_both_ways(cluster, Faults())
    await service.put(ck, "a", "1")
    tap_both_ways(cluster, Faults(request_lost=1.0, silent=True))
    put = cluster.spawn(ck.put("a", "2"))
    await cluster.sleep(3 * PING_INTERVAL)
    tap_both_ways(cluster, Faults())
    with catches(hang="a primary that waits for its backup without a timeout."), about(rules="B12"):
        await service.finish(put, 'Put("a", "2") by ck-1, after some messages between pb-1 and pb-2 were lost,')
    tap_both_ways(cluster, Faults(request_lost=1.0))
    put = cluster.spawn(ck.put("a", "3"))
    with catches(wrong="a primary that tries its backup again without a pause."), about(rules="B6"):
        await expect_pauses(cluster, list(BOTH_WAYS), "while these calls failed")
    await cluster.kill("pb-2")
    await service.until_view("pb-1", "")
    with catches(hang="a primary that keeps calling a backup that is no longer in its view."):
        await service.finish(put, 'Put("a", "3") by ck-1, after pb-2 had died and left the view,')
    await service.check(ck, "a", "3")


async def replace_backup_during_appends(service: Service, ck: Clerk, other: Clerk) -> None:
    """Let pb-1 replace pb-3 as backup, while an Append of A waits. Append B while the data is on its way."""
    cluster = service.cluster
    cluster.cut("pb-3", "vs")
    cluster.tap("vs", Faults(reply_lost=1.0), sources=["pb-1"])  # the next view that pb-1 hears of makes it backup
    cluster.join("pb-1", "vs")
    await cluster.sleep((DEAD_PINGS - 2) * PING_INTERVAL)  # an earlier call to pb-3 might time out
    confirmations = cluster.trap_if(partial(travels, sender="pb-3", receiver="pb-2"))
    data = cluster.trap_if(lambda message: travels(message, "pb-2", "pb-1") and is_data(message))
    first = cluster.spawn(ck.append("k", "A"))
    await service.until(lambda view: view.backup != "pb-3", "pb-3 to leave the view after it was cut off from vs")
    cluster.untap("vs")
    await data.next(3 * PING_INTERVAL)  # the primary may wait for its old backup first
    confirmations.release()
    await cluster.kill("pb-3")
    if not data.caught:
        await data.next(TRANSFER_WITHIN)
    second = cluster.spawn(other.append("k", "B"))
    await cluster.finishes(second, 1.5 * PING_INTERVAL)
    data.close()
    await release_in_order(cluster, data.held)
    await service.finish(first, f'Append("k", "A") by {ck.name}')
    await service.finish(second, f'Append("k", "B") by {other.name}')


@graded(part="B+", points=0.5, within=90.0, rules="B5 B3", symptom="wrong")
async def test_former_primary_becomes_backup(cluster: Cluster) -> None:
    """A former primary that becomes backup has each answered Append exactly once.

    pb-1 is replaced by pb-2, and gets an Append of O without knowing that. Then it takes the place of pb-3, the backup,
    whose confirmation of an Append of A is still on its way. The data for pb-1 is slow, and an Append of B follows it.
    Then O is retried, and pb-2 is killed. In a course without rule B11 or B12, the service may stop.
    """
    service, ck_old, ck = await two_clerks(cluster, 3)
    for name in service.servers:
        cluster.tap(name, sources=service.servers)
    cluster.cut("pb-1", "vs")
    await service.until_acknowledged(await service.until_view("pb-2", "pb-3"))
    await service.put(ck, "large", random_text(cluster, LARGE))
    other = await service.clerk("ck-other")
    await service.get(other, "k")  # the clerk learns which server is primary
    old = cluster.spawn(ck_old.append("old", "O"))
    with slow_transfer(cluster):
        await cluster.finishes(old, PING_INTERVAL)
        service.corner(ck_old)
        await replace_backup_during_appends(service, ck, other)
        await service.settle()
        await service.append(ck, "old", "N")
        cluster.heal()
        await service.finish(old, 'Append("old", "O") by ck-old')
        values = {key: await service.get(ck, key) for key in ("k", "old", "large")}
        expect_letters(ck, "old", values["old"], "NO", "both Appends were answered")
        await service.kill_primary("pb-2")
        with catches(lost="an operation that the new backup gets neither with the data nor after it."):
            await service.check(ck, "k", values["k"], UNCHANGED)
        with catches("a former primary that keeps its old data as backup."):
            for key in ("large", "old"):
                await service.check(ck, key, values[key], UNCHANGED)
    cluster.cancel(old)
