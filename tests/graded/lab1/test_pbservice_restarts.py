"""The primary/backup key/value service: a backup restarts, and the view stays the same.

A view service has some freedom in how it reacts to a restart. So the tests try up to three situations in which it need
not begin a new view: `unacknowledged`, `only_ping_0` and `silent_primary`. Each starts a backup, and gives it time to
get the data. The data must include a `LARGE` value.
"""

import asyncio
from collections.abc import AsyncIterator, Callable
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from functools import partial
from typing import Final

from pbservice_helpers import A_WHILE, VIEW_WITHIN, Service, acknowledges
from pbservice_recovery import settled_view
from pbservice_traps import (
    BOTH_WAYS,
    LARGE,
    MEDIUM,
    TRANSFER_WITHIN,
    add_tapped_server,
    is_data,
    is_forward,
    keep_pinging,
    lose_if,
    release_in_order,
    slow_transfer,
    survives_slow_transfers,
    travels,
)

from common.protocol import DEAD_PINGS, PING_INTERVAL, Ping, View
from labs.testing import ANSWER_WITHIN, Clerk, Cluster, Message, catches, graded, random_text

SUITE = "pbservice"

SURVIVED: Final = "that Put was answered, and the primary was alive when its backup restarted"

Situation = Callable[[Service, str, str], AbstractAsyncContextManager[None]]
"""One of the three situations. It gets the names of the primary and of the next server."""


@asynccontextmanager
async def unacknowledged(service: Service, primary: str, backup: str) -> AsyncIterator[None]:
    """Lose the Pings by which the primary acknowledges the view, so that this view cannot end (rule A5)."""
    cluster = service.cluster
    before = await service.until_view(primary, "")
    await service.until_acknowledged(before)
    view = View(before.viewnum + 1, primary, backup)
    acknowledgements = lose_if(cluster, lambda message: acknowledges(message, view))
    await add_tapped_server(service, primary)
    await cluster.sleep(3 * PING_INTERVAL)  # a primary may also send its data only after the acknowledgement
    yield
    acknowledgements.close()


@asynccontextmanager
async def only_ping_0(service: Service, primary: str, backup: str) -> AsyncIterator[None]:
    """Let only Ping(0) of the backup arrive, once per interval. Its restart then looks like a repeated Ping."""
    cluster = service.cluster

    def has_a_higher_number(message: Message) -> bool:
        is_ping = (message.src, message.method) == (backup, "Ping") and not message.is_reply
        return is_ping and not message.text().endswith(", 0")

    cluster.tap("vs")
    later_pings = lose_if(cluster, has_a_higher_number)
    first_pings = cluster.spawn(keep_pinging(cluster, Ping(backup, 0)))
    await service.until_view(primary, backup)
    data = cluster.trap_if(is_data, count=1, holds=False)
    await add_tapped_server(service, primary)
    await data.next(TRANSFER_WITHIN)
    await cluster.sleep(PING_INTERVAL)
    yield
    cluster.cancel(first_pings)
    later_pings.close()


@asynccontextmanager
async def silent_primary(service: Service, primary: str, backup: str) -> AsyncIterator[None]:
    """Cut the primary off from the view service. Pings from before the transfer keep the backup from taking over."""
    cluster = service.cluster
    await add_tapped_server(service, primary)
    view = await settled_view(service)
    cluster.cut(backup, "vs")
    cluster.cut(primary, "vs")
    old_pings = cluster.spawn(keep_pinging(cluster, Ping(backup, view.viewnum - 1)))
    await cluster.sleep((DEAD_PINGS + 2) * PING_INTERVAL)
    cluster.cancel(old_pings)
    yield
    cluster.heal()


async def let_backup_take_over(service: Service) -> None:
    """Kill the primary, once the view stays the same and its backup should have the data."""
    await service.kill_primary((await settled_view(service)).primary, after_put=False)


@graded(part="B+", points=0.5, within=90.0, rules="B5 B8")
async def test_backup_restarts_in_its_view(cluster: Cluster) -> None:
    """A backup that restarts without a new view gets every value again.

    pb-2 restarts before pb-1 has acknowledged the view, and later takes over. In a course with rules B11 and B12, its
    backup pb-3 then restarts, too, when the view service has got only Ping(0) from it.
    """
    service = await Service.start(cluster, 1)
    ck = await service.clerk("ck-1")
    large = random_text(cluster, LARGE)
    await service.put(ck, "large", large)

    async def restart_backup(situation: Situation, primary: str, backup: str) -> None:
        async with situation(service, primary, backup):
            await cluster.kill(backup)
            await cluster.restart(backup)
            await cluster.until_sent(backup, "vs", 2, VIEW_WITHIN)  # its Ping(0) has arrived
        await let_backup_take_over(service)
        await service.check(ck, "large", large, SURVIVED)

    with catches("a primary that sends its data only once in each view."), slow_transfer(cluster):
        await restart_backup(unacknowledged, "pb-1", "pb-2")
        if survives_slow_transfers(cluster):
            await restart_backup(only_ping_0, "pb-2", "pb-3")


async def restart_during_a_put(
    service: Service, situation: Situation, primary: str, backup: str, ck: Clerk
) -> tuple[str, str]:
    """Put a new key, and restart the backup. Its confirmation arrives after the next transfer. Return key and value."""
    cluster = service.cluster
    key, value = f"for {backup}", random_text(cluster, MEDIUM)

    async def read_and_put() -> None:
        if situation is not unacknowledged:  # there, the Put itself should wait for the acknowledgement
            for _ in range(2):  # if confirmations are numbered, the late one then has a higher number than the next
                await ck.get(key)
        await ck.put(key, value)

    transfer = cluster.trap_if(is_data, count=1, holds=False)
    async with situation(service, primary, backup):
        fetches = any(message.is_reply for message in transfer.caught)
        forward = cluster.trap_if(is_forward, count=1, holds=False)
        confirmation = cluster.trap_if(lambda each: bool(forward.caught) and travels(each, backup, primary), count=1)
        put = cluster.spawn(read_and_put())
        await confirmation.next(4 * PING_INTERVAL)
        confirmation.close()
        await cluster.kill(backup)
        data = cluster.trap_if(is_data, count=1, holds=False)
        cluster.join(backup, "vs")
        await cluster.restart(backup)
        # A backup that fetches the data may pause first. A primary that sends it may wait for the confirmation.
        await data.next(A_WHILE if fetches else 2 * PING_INTERVAL)
        confirmation.release()
        await cluster.until_sent(backup, "vs", 3, VIEW_WITHIN)  # it reports whether it has the data
    await service.finish(put, f'Get or Put of "{key}" by {ck.name}')
    return key, value


@graded(part="B+", points=0.5, within=90.0, rules="B5 B9")
async def test_late_confirmation(cluster: Cluster) -> None:
    """No Put is lost if its confirmation arrives after the backup has restarted.

    A backup confirms a Put, restarts, and gets the data again. Only then does the confirmation arrive, and later the
    backup takes over. pb-2 restarts before the view is acknowledged. In a course with rules B11 and B12, pb-3 then
    restarts when the view service has got only Ping(0) from it, and pb-4 while its primary seems dead.
    """
    service = await Service.start(cluster, 1)
    ck = await service.clerk("ck-1")
    await service.put(ck, "large", random_text(cluster, LARGE))
    situations: list[Situation] = [unacknowledged]
    if survives_slow_transfers(cluster):
        situations += [only_ping_0, silent_primary]
    with (
        catches(lost="a primary that accepts a confirmation although it has sent its data again in the meantime."),
        slow_transfer(cluster),
    ):
        for number, situation in enumerate(situations, start=1):
            key, value = await restart_during_a_put(service, situation, f"pb-{number}", f"pb-{number + 1}", ck)
            if situation is not silent_primary:  # there, the backup has taken over already, or a new transfer follows
                await let_backup_take_over(service)
            await service.check(ck, key, value, SURVIVED)


async def deliver_until(cluster: Cluster, task: asyncio.Task[None], is_due: Callable[[int], bool]) -> None:
    """Until the task ends, deliver the held requests between pb-1 and pb-2 whose numbers are due."""
    end = cluster.now() + ANSWER_WITHIN
    while not await cluster.finishes(task, PING_INTERVAL / 4) and cluster.now() < end:
        for link in BOTH_WAYS:
            for held in cluster.held(*link):
                if is_due(held.number):
                    cluster.deliver(*link, held.number)


async def repeat_transfer_after_restart(service: Service, ck: Clerk) -> None:
    """Give pb-2 a new backup, put a value, and restart the backup. Copies of its transfer arrive before new data."""
    cluster = service.cluster
    if cluster.running("pb-1"):
        await service.until_acknowledged(await service.until_backup())
        await cluster.kill("pb-1")
    await service.until_view("pb-2", "")
    await service.put(ck, "large", random_text(cluster, LARGE))
    to_backup = partial(travels, sender="pb-2", receiver="pb-3")
    transfer = cluster.trap_if(lambda message: to_backup(message) and not message.is_reply, holds=False)
    async with only_ping_0(service, "pb-2", "pb-3"):
        transfer.close()
        put = cluster.spawn(ck.put("a", "newest"))
        await cluster.finishes(put, 3 * PING_INTERVAL)
        await cluster.kill("pb-3")
        newer = lose_if(cluster, to_backup)
        await cluster.restart("pb-3")
        await cluster.until_sent("pb-3", "vs", 2, VIEW_WITHIN)  # it learns that it is backup
        for request in transfer.caught:
            request.repeat()
            await cluster.sleep(PING_INTERVAL / len(transfer.caught))  # so that they arrive in this order
        newer.close()
    await service.finish(put, f'Put("a", "newest") by {ck.name}')
    await let_backup_take_over(service)
    with catches(lost="a backup that accepts data which was sent before it restarted."):
        await service.check(ck, "a", "newest", SURVIVED)


@graded(part="B+", points=0.5, within=90.0, rules="B5 B9", symptom="wrong")
async def test_old_data_for_a_restarted_backup(cluster: Cluster) -> None:
    """Data that arrives late does not replace newer data, even after the backup restarts.

    Both servers are cut off from the view service, so the view stays the same. Every second request between pb-1 and
    its new backup is held back, so pb-1 sends it again. Then "a" gets a new value, pb-2 restarts, and the old messages
    arrive. In the end pb-2 takes over. In a course without rule B11 or B12, the service may stop. With these rules
    and B13, the next backup then restarts unnoticed, and gets copies of the messages of its transfer.
    """
    service = await Service.start(cluster, 1)
    ck, ck_later, ck_last = [await service.clerk(f"ck-{number}") for number in (1, 2, 3)]
    await service.put(ck, "a", "old")
    await service.get(ck_later, "a")
    await service.get(ck_last, "a")
    await service.add_server()
    for link in BOTH_WAYS:
        cluster.hold(*link)
    await service.until_view("pb-1", "pb-2")
    await cluster.sleep(2 * PING_INTERVAL)
    cluster.cut("pb-1", "vs")
    await cluster.sleep(8 * PING_INTERVAL)
    if (await service.view()).primary == "pb-2":
        return  # pb-2 has become primary without the data. The tests of rule B5 report that.
    cluster.cut("pb-2", "vs")
    first = cluster.spawn(ck.put("b", "first"))
    await deliver_until(cluster, first, lambda number: number % 2 == 0)
    old = {held.number for link in BOTH_WAYS for held in cluster.held(*link)}
    put = cluster.spawn(ck_later.put("a", "new"))
    await deliver_until(cluster, put, lambda number: number not in old)
    await cluster.kill("pb-2")
    cluster.join("pb-2", "vs")
    await cluster.restart("pb-2")
    await cluster.sleep(2 * PING_INTERVAL)
    cluster.cut("pb-2", "vs")
    await release_in_order(cluster, cluster.all_held())
    for link in BOTH_WAYS:
        cluster.release(*link)
    later = cluster.spawn(ck_last.put("c", "later"))
    await cluster.finishes(later, A_WHILE)
    cluster.join("pb-2", "vs")
    await cluster.sleep(8 * PING_INTERVAL)
    cluster.heal()
    with (
        catches(
            lost="a backup that accepts data because it belongs to the current view, although it was sent before the "
            "backup restarted."
        ),
        slow_transfer(cluster),
    ):
        for task, key in ((first, "b"), (put, "a"), (later, "c")):
            await service.finish(task, f'Put("{key}", …)')
        if (await service.view()).primary == "pb-1":
            await service.kill_primary()
        for key, value in (("a", "new"), ("b", "first"), ("c", "later")):
            hint = "that Put was answered, and pb-1 was alive when pb-2 restarted"
            await service.check(await service.clerk(f"reader-{key}"), key, value, hint)
    cluster.cancel(first, put, later)
    if survives_slow_transfers(cluster) and cluster.parameters.get("copies_between_servers", True):
        await repeat_transfer_after_restart(service, ck)
