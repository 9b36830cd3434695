"""The primary/backup key/value service: servers, links and clerks that fail, alone and together.

The starting state is the same as in `test_pbservice.py`.
"""

import asyncio
import math
from collections.abc import Awaitable
from functools import partial

from pbservice_helpers import (
    A_WHILE,
    OLD_PRIMARY,
    UNCHANGED,
    VIEW_WITHIN,
    Service,
    about_view,
    acknowledges,
    ask_for_a_new_key,
    clerk_of_old_primary,
    concurrent_appends,
    crash_and_restart,
    delayed_get,
    expect_letters,
    expect_longer,
    expect_pauses,
    expect_tokens,
    expect_value,
    not_stale,
    two_clerks,
)
from pbservice_recovery import check_recovery, settled_view
from viewservice_helpers import ATTEMPTS

from common.protocol import DEAD_PINGS, PING_INTERVAL, GetView, View
from labs.testing import (
    Asking,
    Attack,
    Clerk,
    Cluster,
    Faults,
    Inconclusive,
    Message,
    Storm,
    about,
    catches,
    expect_equal,
    graded,
    shown,
    token,
    use_shared_keys,
)

SUITE = "pbservice"


# --- unreliable servers and crashes -----------------------------------------------------------------------------------


@graded(part="B+", points=0.5, within=120.0, rules="B2", symptom="wrong")
async def test_at_most_once_with_backup(cluster: Cluster) -> None:
    """at-most-once Append; two unreliable servers.

    A clerk sends a hundred Appends to a service with a primary and a backup, while requests and replies get lost. Then
    the primary is killed.
    """
    service = await Service.start(cluster, 2)
    service.make_unreliable()
    ck = await service.clerk("ck-1")
    for number in range(100):
        await ck.append("counter", str(number))
    expected = "".join(map(str, range(100)))
    with catches(twice="a retried Append that the primary or the backup executes again."):
        await service.check(ck, "counter", expected, "each Append has to be executed exactly once")
        await service.kill_primary("pb-1")
        await service.check(ck, "counter", expected, UNCHANGED)


@graded(part="B+", points=0.5, within=120.0, rules="B2 B3", unhurried=True, symptom="wrong")
async def test_ten_appenders_unreliable(cluster: Cluster) -> None:
    """Concurrent Append()s to the same key; unreliable.

    Ten clerks send ten Appends each, while requests and replies get lost. Then the primary is killed. Looks for: an
    Append that only one replica executes, or that the replicas execute in different orders, because a reply was lost.
    """
    service = await Service.start(cluster, 2)
    service.make_unreliable()
    await concurrent_appends(cluster, service, clients=10, count=10)


@graded(part="B+", points=1, within=120.0, rules="B8 B1")
async def test_reads_never_go_back(cluster: Cluster) -> None:
    """Reads never go back to older values; unreliable servers that restart at once.

    Two clerks append to one key and read it, while servers crash and restart so quickly that the view server does not
    notice their silence. Each value that a clerk reads must begin with the value that it read before. Looks for: a
    restarted server that continues as primary or backup without its data; stale reads.
    """
    service = await Service.start(cluster, 3)
    service.make_unreliable()
    over = asyncio.Event()
    counts = [0, 0]

    async def append_and_read(ck: Clerk, client: int) -> None:
        seen = ""
        while not over.is_set():
            await ck.append("0", token(client, counts[client]))
            counts[client] += 1
            value = await ck.get("0")
            expect_longer(ck, "0", value, seen)
            seen = value
            await cluster.sleep(0.03)

    clerks = [await service.clerk(f"ck-{client}") for client in range(2)]
    await cluster.gather(
        crash_and_restart(service, over, at_once=True),
        *(append_and_read(ck, client) for client, ck in enumerate(clerks)),
    )
    expect_tokens(clerks[0], "0", await service.get(clerks[0], "0"), counts)


@graded(part="B+", points=1, within=60.0, rules="B8 A1")
async def test_primary_restarts_at_once(cluster: Cluster) -> None:
    """The data survives when the primary restarts at once.

    pb-1 is killed and started again before the view server can notice its silence. It must become backup, and have the
    data when pb-2 is killed.
    """
    service = await Service.start(cluster, 2)
    ck = await service.clerk("ck-1")
    await service.put(ck, "a", "1")
    await cluster.kill("pb-1")
    await cluster.restart("pb-1")
    with catches(
        lost="a restarted server that continues as primary without data, because the view still names it; a view "
        "service that never notices the restart."
    ):
        await service.check(ck, "a", "1", "it was written while pb-2 was backup, and only pb-1 has restarted")
    await service.put(ck, "a", "2")
    await service.until_view("pb-2", "pb-1")
    await service.settle()
    await service.kill_primary("pb-2")
    await service.check(ck, "a", "2", "that Put was answered, and pb-1 was backup when pb-2 was killed")


@graded(part="B+", points=1, within=60.0, rules="B8 A4", symptom="wrong")
async def test_lone_primary_restarts(cluster: Cluster) -> None:
    """If the only server with the data restarts, no clerk gets an answer.

    A lone primary is killed and started again before the view server can notice its silence. In a second service, it
    starts again only after the view server has given it up for dead. In a third, it has a backup, which it can reach
    only after the restart. The data is lost, so any answer would be wrong. Also looks for: a view service that takes a
    server which it has forgotten for a new one.
    """

    async def restart(prefix: str, after: float, has_backup: bool = False) -> None:
        vs, pb, backup = f"{prefix}vs", f"{prefix}pb-1", f"{prefix}pb-2"
        await cluster.start("viewserver", vs)
        await cluster.start("pbserver", pb, viewserver=vs)
        ck = await cluster.clerk(f"{prefix}ck-1", viewserver=vs)
        await Asking(cluster).put(ck, f"{prefix}a", "1")
        if has_backup:
            await cluster.start("pbserver", backup, viewserver=vs)
            cluster.partition([pb], [backup])
        await cluster.until_sent(pb, vs, 3, VIEW_WITHIN)  # it has acknowledged the view
        before = await cluster.call(vs, GetView())
        await cluster.kill(pb)
        await cluster.sleep(after)
        await cluster.restart(pb)
        cluster.heal()
        get = cluster.spawn(ck.get(f"{prefix}a"))
        # On a busy machine, the backup may have got the data before the partition.
        if await cluster.finishes(get, A_WHILE) and not (has_backup and get.result() == "1"):
            view = await cluster.call(vs, GetView())
            outcome = f"is still {view}" if view == before else f"is now {view}"
            with about(asked=ck.name, key=f"{prefix}a", servers=[vs, pb]):
                raise AssertionError(
                    f'Get("{prefix}a") by {ck.name} gave {shown(get.result())}, expected no answer: {pb} lost its '
                    f"data when it restarted. The view {outcome}"
                )
        cluster.cancel(get)

    with catches(
        wrong="a restarted server that takes itself for new and answers; a view service that makes no new view after "
        "the restart."
    ):
        await restart("", after=0.0)
        await restart("second-", after=2 * DEAD_PINGS * PING_INTERVAL)
    with catches(wrong="a restarted primary that gives its backup a transfer without any data."):
        await restart("third-", after=0.0, has_backup=True)


# --- old primaries ---------------------------------------------------------------------------------------------------


async def heals(service: Service, get: asyncio.Task[str], expected: str) -> None:
    """Repair all links, and check that the Get is then answered with the expected value."""
    service.cluster.heal()
    value = await service.finish(get, 'Get("a") by ck-old, whose links had been repaired,')
    with about(asked="ck-old", key="a"):
        expect_equal('Get("a") by ck-old', value, expected, "that value was written before the Get reached a server")


@graded(part="B+", points=0.5, within=60.0, rules="B3 B6", symptom="hang")
async def test_delayed_get_finishes(cluster: Cluster) -> None:
    """A Get sent to an old primary is answered once the network heals.

    pb-1 is cut off from the view service and replaced. A Get that was held back arrives there right after a=111 was
    written at pb-2. Then all links are repaired.
    """
    service, get = await delayed_get(cluster)
    await not_stale(cluster, get, "1", OLD_PRIMARY)
    with catches(hang="a clerk or an old primary that hangs forever."):
        await heals(service, get, "111")


@graded(part="B+", points=1, within=60.0, rules="B3 B4", symptom="wrong")
async def test_get_after_put(cluster: Cluster) -> None:
    """A Get that starts after a Put returns no older value.

    pb-1 cannot reach the view service, and is replaced. Its former backup pb-2 becomes primary, restarts, and becomes
    the backup of pb-3. The clerk of pb-1 sends its Get only after another clerk's Put of a=111 was answered.
    """
    service, ck_old, ck_new = await two_clerks(cluster, 3)
    cluster.cut("pb-1", "vs")
    await service.until_view("pb-2", "pb-3")
    await service.settle()
    await cluster.kill("pb-2")
    await cluster.restart("pb-2")
    await service.until_view("pb-3", "pb-2")
    await service.put(ck_new, "a", "111")
    get = cluster.spawn(ck_old.get("a"))
    with catches(
        wrong="a primary that answers Gets alone; a backup that confirms requests from the primary of an older view."
    ):
        await not_stale(cluster, get, "1", OLD_PRIMARY)
    await heals(service, get, "111")


@graded(part="B+", points=0.5, within=60.0, rules="B3", symptom="wrong")
async def test_pings_that_hang(cluster: Cluster) -> None:
    """An old primary whose Pings hang serves no Gets.

    pb-1 is cut off from the view service and replaced. Its Pings do not fail: they just get no reply, so pb-1 does not
    notice that it is cut off. (In the other tests the Pings fail, and a server could stop serving because of that.)
    """
    service, ck_old, ck_new = await two_clerks(cluster, 2)
    ck_old_2 = await clerk_of_old_primary(service)
    cluster.hold("pb-1", "vs")
    await service.until(
        lambda view: view.primary == "pb-2", "pb-2 to be primary after the Pings of pb-1 stopped arriving"
    )
    await service.put(ck_new, "a", "111")
    await ask_for_a_new_key(service, ck_old_2, ck_new)
    get = cluster.spawn(ck_old.get("a"))
    with catches(
        wrong="a primary that answers Gets without asking its backup, even if only for keys that it does not have."
    ):
        await not_stale(cluster, get, "1", OLD_PRIMARY)
    cluster.cancel(get)


@graded(part="B+", points=0.5, within=60.0, rules="B3", symptom="wrong")
async def test_primary_that_slept(cluster: Cluster) -> None:
    """A primary that was paused returns no old values when it resumes.

    pb-1 is paused (SIGSTOP) for longer than five intervals, and a Get is waiting for it when it resumes.
    """
    service, ck_old, ck_new = await two_clerks(cluster, 2)
    cluster.pause("pb-1")
    await service.until(lambda view: view.primary == "pb-2", "pb-2 to be primary after pb-1 was paused")
    await service.put(ck_new, "a", "111")
    get = cluster.spawn(ck_old.get("a"))
    await cluster.sleep(0.2)
    cluster.resume("pb-1")
    with catches(wrong="a primary that still believes it is primary, and answers without asking its backup."):
        await not_stale(cluster, get, "1", OLD_PRIMARY)
    await heals(service, get, "111")


@graded(part="B+", points=5, within=60.0, rules="B3 B1", symptom="wrong")
async def test_ping_confirms_no_get(cluster: Cluster) -> None:
    """The reply to a Ping confirms no Get, whether it is fresh or late.

    First, pb-1 and pb-2 hear nothing from each other for half a second, but both keep pinging. A Get must wait. Then
    pb-1 is paused while it waits for the reply to a Ping, which still names it as primary. pb-2 takes over, and a=111
    is written there. When pb-1 resumes, it finds the old reply and a new Get, and can reach no other server.
    """
    service, ck_old, ck_new = await two_clerks(cluster, 2)
    for name in service.servers:
        cluster.tap(name, sources=service.servers)
    await cluster.sleep(PING_INTERVAL)  # until calls that do not pass these taps have ended
    ck, before = await service.clerk("ck-1"), await service.view()
    # In a course without rule B12, a primary that waits for its backup may stop pinging. It must not seem dead yet.
    seconds = 0.5 if cluster.parameters.get("timeouts", True) else 2 * PING_INTERVAL
    with (
        catches(wrong="a primary that answers a Get when it cannot reach its backup."),
        cluster.silence(service.servers),
    ):
        get = cluster.spawn(ck.get("a"))
        if await cluster.finishes(get, seconds) and await service.view() == before:
            with about(asked=ck.name, key="a", servers=service.servers):
                raise AssertionError('Get("a") by ck-1 was answered, although pb-2, the backup, could not confirm it')
    await service.finish(get, 'Get("a") by ck-1, when pb-1 could reach pb-2 again,')
    if await service.view() != before:  # a server has missed its Pings, so the backup may need the data again
        await settled_view(service)
    cluster.hold("pb-1", "vs")
    with about(servers=["pb-1", "vs"]):
        await cluster.until(lambda: cluster.held("pb-1", "vs"), VIEW_WITHIN, "pb-1 to send a Ping", PING_INTERVAL / 20)
    cluster.pause("pb-1")
    for ping in cluster.held("pb-1", "vs"):
        cluster.deliver("pb-1", "vs", ping.number)
    await service.until(lambda view: view.primary == "pb-2", "pb-2 to be primary after pb-1 was paused")
    await service.put(ck_new, "a", "111")
    cluster.cut("pb-1", "pb-2")
    get = cluster.spawn(ck_old.get("a"))
    await cluster.sleep(2 * PING_INTERVAL)  # until the Get has arrived
    cluster.resume("pb-1")
    with catches(wrong="a primary that trusts its last Ping instead of asking its backup."):
        await not_stale(cluster, get, "1", "pb-1 was replaced while it was paused, and could not reach pb-2")
    cluster.cancel(get)


async def check_old_append(service: Service, ck: Clerk, answered: bool, by_whom: str) -> None:
    """Check that the Append was executed if it was answered. An unanswered Append may have been executed or not."""
    value = await service.get(ck, "k")
    if answered or value:
        outcome = f"was answered, although it could reach only {by_whom}" if answered else "is the only write"
        expect_value(ck, "k", value, "old", f"the Append by ck-old {outcome}")


async def finish_old_append(service: Service, ck: Clerk, append: asyncio.Task[None]) -> None:
    """Repair all links, and check that the Append is then answered and was executed exactly once."""
    service.cluster.heal()
    await service.finish(append, 'Append("k", "old") by ck-old, whose links had been repaired,')
    await service.check(ck, "k", "old", "the Append has to be executed exactly once")


@graded(part="B+", points=1, within=60.0, rules="B3 B4", symptom="wrong")
async def test_old_primary_completes_no_append(cluster: Cluster) -> None:
    """An old primary completes no Append.

    pb-2 is primary and pb-3 its backup. pb-1 does not know that, because its Pings hang, and still forwards an Append
    to pb-2. By then, pb-2 has executed more operations than pb-1. Then pb-2 is killed.
    """
    service, ck_old, ck_new = await two_clerks(cluster, 3)
    cluster.hold("pb-1", "vs")
    await service.until_view("pb-2", "pb-3")
    await service.settle()
    for number in range(10):
        await service.put(ck_new, "b", str(number))
    append = cluster.spawn(ck_old.append("k", "old"))
    answered = await cluster.finishes(append, A_WHILE)
    await service.kill_primary("pb-2")
    with catches(
        lost="a server that executes an operation forwarded by an old primary, or that confirms it as a duplicate."
    ):
        await check_old_append(service, ck_new, answered, "pb-1, an old primary")
    cluster.release("pb-1", "vs")
    await finish_old_append(service, ck_new, append)


async def replace_while_requests_wait(service: Service, clerks: list[Clerk], get_first: bool, confirms: bool) -> None:
    """Replace the primary, and let it learn of that while a Get and an Append wait there. Check both results.

    With `confirms`, its backup has not heard of the new view either, and confirms late. Otherwise the primary cannot
    reach its backup.
    """
    cluster = service.cluster
    reader, writer = clerks
    view = await service.until_backup()
    old, new, key = view.primary, view.backup, f"k{view.viewnum}"
    cluster.tap(old)
    cluster.tap(new)
    await service.until_acknowledged(view)
    await service.put(writer, key, "1")
    await service.check(reader, "a", "1")
    if confirms:
        cluster.tap("vs", Faults(reply_lost=1.0), sources=[new])
    cluster.cut(old, "vs")
    after = await service.until(lambda now: now.primary == new, f"{new} to be primary after {old} was cut off from vs")
    if not confirms:
        cluster.cut(old, new)
        await service.put(await service.clerk(f"ck-{view.viewnum}"), "b", new)  # the next backup is ready to confirm
    confirmations = cluster.trap(old, new, replies=True, count=math.inf)

    async def begin(ck: Clerk) -> asyncio.Task[None]:
        request = cluster.trap(ck.name, old, holds=False)
        hint = f"the Get was waiting at {old} when that server learned of {after}"
        task = cluster.spawn(service.check(ck, "a", "1", hint) if ck is reader else service.append(ck, key, "2"))
        await request.next(A_WHILE)
        await cluster.sleep(PING_INTERVAL / 10)
        return task

    waiting = [await begin(ck) for ck in (clerks if get_first else reversed(clerks))]
    news = cluster.trap(old, "vs", replies=True, holds=False)
    cluster.join(old, "vs")
    await news.next(3 * PING_INTERVAL)  # without rule B12, a server that waits for its backup need not ping
    await cluster.sleep(PING_INTERVAL / 5)
    confirmations.release()
    await cluster.sleep(PING_INTERVAL)
    cluster.untap("vs")
    cluster.heal()
    for task in waiting:
        await task
    await service.check(reader, key, "12", f"the Append of 2 was waiting at {old} when that server learned of {after}")


@graded(part="B+", points=1, within=90.0, rules="B3 B4", symptom="wrong")
async def test_replaced_while_requests_wait(cluster: Cluster) -> None:
    """A primary that learns of its replacement gives no wrong answer to the requests that wait.

    Three times, the primary is cut off from the view service and replaced. It gets a Get and an Append, and then learns
    of the new view. The first time, this view has no backup, and the old backup's confirmation arrives just afterwards.
    The other times, the old backup cannot be reached, but the new one can.
    """
    service = await Service.start(cluster, 2)
    clerks = [await service.clerk(name) for name in ("reader", "writer")]
    await service.put(clerks[1], "a", "1")
    with catches(
        wrong="a primary that does not check the view again after a call, after a pause between two tries, or after "
        "it has waited for a lock."
    ):
        await replace_while_requests_wait(service, clerks, get_first=True, confirms=True)
        await service.add_server()
        for get_first in (True, False):
            await replace_while_requests_wait(service, clerks, get_first, confirms=False)


@graded(part="B+", points=1, within=60.0, rules="B4", symptom="wrong")
async def test_backup_executes_nothing_by_itself(cluster: Cluster) -> None:
    """A backup executes no requests from clerks.

    pb-1 was primary and is now backup. A clerk that can reach only pb-1 still believes that pb-1 is primary.
    """
    service, ck_old, ck_new = await two_clerks(cluster, 2)
    cluster.cut("pb-1", "vs")
    await service.until_view("pb-2", "")
    cluster.join("pb-1", "vs")
    await service.until_view("pb-2", "pb-1")
    await service.settle()
    append = cluster.spawn(ck_old.append("k", "old"))
    answered = await cluster.finishes(append, A_WHILE)
    with catches(wrong="a server that answers clerks even when it is not primary."):
        await check_old_append(service, ck_new, answered, "pb-1, the backup")
    await finish_old_append(service, ck_new, append)


@graded(part="B+", points=0.5, within=60.0, rules="B12 B6 B4", symptom="hang")
async def test_mutual_forwarding(cluster: Cluster) -> None:
    """The old and the new primary do not deadlock by calling each other.

    pb-2 is primary and pb-1 its backup, but pb-1 does not know that yet. pb-1 forwards an Append to pb-2 while pb-2
    sends its data to pb-1.
    """
    service, ck_old, ck_new = await two_clerks(cluster, 2)
    cluster.tap("vs", Faults(request_lost=1.0), sources=["pb-1"])
    await service.until_view("pb-2", "")
    cluster.hold("pb-1", "pb-2")
    old = cluster.spawn(ck_old.append("k", "O"))
    await cluster.sleep(0.1)
    cluster.tap("vs", Faults(reply_lost=1.0), sources=["pb-1"])
    await service.until_view("pb-2", "pb-1")
    new = cluster.spawn(ck_new.append("k", "N"))
    await cluster.sleep(0.2)
    cluster.release("pb-1", "pb-2")
    await cluster.sleep(0.2)
    cluster.untap("vs")
    cluster.heal()
    with catches(hang="servers that hold a lock during a call, so that the two servers block each other forever."):
        await service.finish(new, 'Append("k", "N") by ck-new, after the network had healed,')
        await service.finish(old, 'Append("k", "O") by ck-old, after the network had healed,')
    value = await service.get(ck_new, "k")
    expect_letters(ck_new, "k", value, "NO", "both Appends were answered")


# --- servers and the view server -------------------------------------------------------------------------------------


@graded(part="B+", points=0.5, within=60.0, rules="B12 B7", symptom="wrong")
async def test_slow_view_server(cluster: Cluster) -> None:
    """A slow view server does not slow down the service.

    pb-1 is the only server, and its Pings take 0.4 s. Puts must not wait for these Pings.
    """
    service = await Service.start(cluster, 1)
    ck = await service.clerk("ck-1")
    await service.put(ck, "k", "first")
    cluster.tap("vs", Faults(delay=4 * PING_INTERVAL), sources=["pb-1"])
    slow: list[int] = []
    for _ in range(3):  # on a busy machine, one or two of the rounds may be slow
        await cluster.sleep(PING_INTERVAL)
        durations = []
        for number in range(20):
            began = cluster.now()
            await ck.put("k", str(number))
            durations.append(cluster.now() - began)
            await cluster.sleep(cluster.random.uniform(0.05, 0.15))
        slow.append(sum(duration > PING_INTERVAL for duration in durations))
        if slow[-1] < 3:
            return
    with catches(wrong="a lock that is held during the Ping."), about(asked=ck.name, key="k", servers=["pb-1", "vs"]):
        raise AssertionError(
            f"while the Pings of pb-1 were slow, {min(slow)} or more of 20 Puts took over {PING_INTERVAL} s in each of "
            "three rounds, expected 2 at most"
        )


@graded(part="B+", points=1, within=60.0, rules="B14 B9", symptom="wrong")
async def test_restart_before_acknowledgement(cluster: Cluster) -> None:
    """No Put is lost if the first primary restarts before it has acknowledged its view.

    One Ping of pb-1 gets through, so pb-1 learns that it is primary. Its earlier Pings arrive late, the next ones are
    lost, and pb-1 restarts. If it answered a Put before that, the value must not be lost. This service may stop, so a
    second one must show that the solution can answer at all.
    """
    service = Service(cluster)
    await service.start_view_server()
    ck = await service.clerk("ck-1")
    cluster.tap("vs")
    pings = cluster.trap_if(lambda message: message.src == "pb-1" and not message.is_reply)
    starting = cluster.spawn(service.add_server())  # the server may wait for the reply to a Ping before it serves

    async def has_primary() -> bool:
        if (await service.view()).primary:
            return True
        for ping in pings.held[-1:]:
            ping.release()
        return False

    await cluster.until(lambda: starting.done() or pings.held, math.inf, "pb-1 to start")
    await cluster.finishes(starting, A_WHILE)
    for _ in range(3):
        await pings.next(A_WHILE / 3)
    earlier = pings.held[:-1]
    with about(servers=["pb-1", "vs"]):
        await cluster.until(has_primary, VIEW_WITHIN, "pb-1 to send a Ping and become primary", PING_INTERVAL)
    while not await cluster.finishes(starting, A_WHILE):  # it had stopped waiting for that reply
        for ping in pings.held[-1:]:
            ping.release()
    for ping in earlier:
        ping.release()
    put = cluster.spawn(ck.put("a", "1"))
    answered = await cluster.finishes(put, A_WHILE)
    await cluster.kill("pb-1")
    await cluster.sleep(PING_INTERVAL)  # until its last Ping has been caught
    pings.drop()
    await cluster.restart("pb-1")
    reader = await service.clerk("ck-2")
    get = cluster.spawn(reader.get("a"))
    with catches(lost="a server that answers clerks before the view service has replied to its acknowledgement."):
        if await cluster.finishes(get, A_WHILE) and answered:
            hint = "that Put was answered while the Pings of pb-1 were held back, and then pb-1 restarted"
            expect_value(reader, "a", get.result(), "1", hint)
    cluster.cancel(get, put)
    await service.check_new_service()


async def lose_pings(cluster: Cluster, name: str, silent: bool) -> float:
    """Lose the next Ping of a server, and those of the next 1.5 intervals. Wait until it could seem dead.

    Returns how many seconds too long the waits took because the machine was busy.
    """
    cluster.tap("vs", Faults(request_lost=1.0, silent=silent), sources=[name])
    before = cluster.calls("vs", name)
    with about(servers=[name, "vs"]):
        await cluster.until(lambda: cluster.calls("vs", name) > before, VIEW_WITHIN, f"{name} to send a Ping", 0.01)
    late = await cluster.timed_sleep(1.5 * PING_INTERVAL)
    cluster.tap("vs", sources=[name])
    return late + await cluster.timed_sleep(4 * PING_INTERVAL)


async def expect_to_stay(service: Service, part: str, silent: bool) -> None:
    """Check that the view stays the same when one or two Pings of the primary or the backup are lost.

    A correct server may have only one interval to spare, and a busy machine can delay its process for longer than that.
    So with real processes, the server has several attempts. A server that pings too rarely fails each of them.
    """
    cluster = service.cluster
    lateness = []
    for attempt in range(ATTEMPTS if cluster.world == "process" else 1):
        before = await (settled_view(service) if attempt else service.until_backup())
        name = before.primary if part == "primary" else before.backup
        lateness.append(await lose_pings(cluster, name, silent))
        after = await service.view()
        if after == before:
            return
    if min(lateness) > PING_INTERVAL / 10:
        raise Inconclusive(
            f"{name} seemed dead, but the machine was busy: the test's own waits were {min(lateness):.3f} s too long"
        )
    rules = "B12 A1" if silent else "A1"  # only a Ping without a reply needs a timeout
    with about_view(after), about(servers=[name], answers=[after, before], rules=rules):
        expect_equal("GetView()", after, before, f"the Pings of {name} were lost for less than two intervals")


@graded(part="B+", points=0.25, within=60.0, rules="B12 A1 B9")
async def test_lost_pings(cluster: Cluster) -> None:
    """One or two lost Pings, or a late reply to one, do no harm.

    The Pings of the primary are lost for less than two intervals, and then those of the backup. First the lost Pings
    fail at once, and then they just get no reply. If a server pings once per interval, the view server never misses
    five of its Pings in a row.

    Then the backup dies, and a reply with the old view reaches the primary late. Its next Pings must have the number of
    the new view. A course without rule B9 or B11 leaves this out.
    """
    service = await Service.start(cluster, 2)
    await service.put(await service.clerk("ck-1"), "a", "1")
    with catches(
        wrong="servers that ping less than once per interval, or that wait long for the reply to a lost Ping."
    ):
        for silent in (False, True):
            for part in ("primary", "backup"):
                await expect_to_stay(service, part, silent)
    if cluster.has_rule("B9") and cluster.parameters.get("acknowledges_at_once", True):
        await expect_newest_number(service)


async def expect_newest_number(service: Service) -> None:
    """Kill the backup. Check that the primary keeps pinging with the new number after a late reply with the old view.

    On a busy machine, the reply with the new view may come after its call has timed out. So the primary has a second
    attempt, when the backup restarts.
    """
    cluster = service.cluster
    before = await service.until_backup()
    primary = before.primary
    for change, backup in ((cluster.kill, ""), (cluster.restart, before.backup)):
        late = await overtaken_reply(service, change(before.backup), primary, backup)
        if late is None:
            return
        view = await service.view()
        await deliver_late_reply(cluster, late)
        pings = cluster.trap(primary, "vs", "Ping", count=2, holds=False)
        await pings.next(A_WHILE)  # this one may have been sent before the late reply arrived
        ping = await pings.next(A_WHILE)
        if ping is None or acknowledges(ping, view):
            return
        cluster.tap("vs")
        if not await cluster.trap_if(partial(acknowledges, view=view), count=1, holds=False).next(A_WHILE):
            break
    with (
        catches(wrong="a server that enters every view that differs from its own, even an older one."),
        about(servers=[primary, "vs"], rules="B9 A1"),
    ):
        raise AssertionError(
            f"{primary} sent Ping({pings.caught[-1].text()}), expected the number {view.viewnum}: it had heard of view "
            f"{view.viewnum}, and then got a late reply with an older view"
        )


async def overtaken_reply(service: Service, change: Awaitable[object], primary: str, backup: str) -> Message | None:
    """Let `change` lead to a view with these servers. Hold back the primary's last reply with the view before.

    Returns that reply as soon as the new view has overtaken it, or None if the server's Pings do not overlap.
    """
    cluster = service.cluster

    async def change_view() -> None:
        await change
        await service.until_view(primary, backup)

    replies = cluster.trap(primary, "vs", "Ping", replies=True, count=math.inf)
    held = await replies.next(VIEW_WITHIN)
    changing = cluster.spawn(change_view())
    late, has_changed = None, False
    while not late and not has_changed:
        has_changed = changing.done()
        reply = await replies.next(1.5 * PING_INTERVAL)
        if held and reply and reply.text() != held.text():
            late = held
        elif held:
            held.release()
        held = reply
    replies.close()
    for reply in replies.held:
        if reply is not late:
            reply.release()
    await changing
    return late


async def deliver_late_reply(cluster: Cluster, late: Message) -> None:
    """Deliver a late reply to a Ping. The replies to all further Pings of that server are lost."""
    cluster.tap("vs", Faults(reply_lost=1.0), sources=[late.src])
    await cluster.sleep(PING_INTERVAL / 5)  # until the newer replies have arrived
    late.release()
    await cluster.sleep(PING_INTERVAL / 5)


async def put_after_reply(service: Service, ck: Clerk, key: str, late: Message | None) -> None:
    """Deliver a late reply to a Ping, and put a value before the next reply can correct the server's view.

    If the server answers the Put, the replies to its Pings stay lost.
    """
    cluster = service.cluster
    if late:
        await deliver_late_reply(cluster, late)
    put = cluster.spawn(ck.put(key, "1"))
    if not await cluster.finishes(put, 2 * PING_INTERVAL):
        cluster.untap("vs")
    await service.finish(put, f'Put("{key}", "1") by {ck.name}')


@graded(part="B+", points=0.25, within=60.0, rules="B9")
async def test_late_replies_to_pings(cluster: Cluster) -> None:
    """A late reply to a Ping does not bring an older view back.

    pb-2 becomes backup, pb-1 dies, and pb-3 becomes backup. Each time, a reply with the old view reaches the primary
    late. If it pings again without waiting for that reply, the new view overtakes the old one: twice by a moment, and
    the third time until the backup has the data. A Put follows each late reply. Finally pb-2 dies.
    """
    service = await Service.start(cluster, 1)
    ck = await service.clerk("ck-1")
    await service.put(ck, "a", "1")

    late = await overtaken_reply(service, service.add_server(), "pb-1", "pb-2")
    await put_after_reply(service, ck, "b", late)
    cluster.untap("vs")
    await service.settle()

    late = await overtaken_reply(service, cluster.kill("pb-1"), "pb-2", "")
    await put_after_reply(service, ck, "c", late)
    cluster.untap("vs")

    late = await overtaken_reply(service, service.add_server(), "pb-2", "pb-3")
    await service.until_acknowledged(await service.until_backup())
    await service.put(ck, "d", "1")
    await put_after_reply(service, ck, "e", late)
    await cluster.until_sent("pb-3", "vs", 3, VIEW_WITHIN)  # it reports that it has the data
    await service.kill_primary("pb-2", after_put=False)
    with catches(lost="a server that enters every view that differs from its own, even an older one."):
        for key in "abcde":
            await service.check(ck, key, "1", "that Put was answered, and only one server has failed at a time")


# --- number of calls -------------------------------------------------------------------------------------------------


@graded(part="B+", points=0.5, within=60.0, rules="B6 B7")
async def test_few_calls(cluster: Cluster) -> None:
    """Servers and clerks pause between calls.

    The test counts the calls of the primary, the backup and a clerk in several situations. First there are no requests,
    and then thirty Gets. Then the backup restarts, and the primary does not hear of the new view. Then the backup
    cannot be reached, first before it has the data, and again after that. Then an old primary does not know that it was
    replaced. Finally all data is lost. Looks for: loops that retry without a pause, after a refusal or a failed call; a
    clerk that asks the view service before each Get; a server that waits over ten seconds for a reply.
    """
    service = await Service.start(cluster, 2)
    ck = await service.clerk("ck-1")
    await service.put(ck, "a", "1")
    for name in ("vs", "pb-1", "pb-2"):
        cluster.tap(name)
    links = [(src, dst) for src in ("ck-1", "pb-1", "pb-2") for dst in ("vs", "pb-1", "pb-2") if src != dst]

    async def check(when: str) -> None:
        await expect_pauses(cluster, links, when)

    def tap_both_ways(faults: Faults) -> None:
        for name in service.servers:
            cluster.tap(name, faults, sources=service.servers)

    async def lose_silently_and_repair() -> None:
        tap_both_ways(Faults(request_lost=1.0, silent=cluster.parameters.get("timeouts", True)))
        await cluster.sleep(3 * PING_INTERVAL)
        tap_both_ways(Faults())

    await check("while there were no requests")
    before_gets = cluster.calls("vs", "ck-1")
    for _ in range(30):
        await service.check(ck, "a", "1")
    if (calls := cluster.calls("vs", "ck-1") - before_gets) > 3:
        with about(servers=["ck-1", "vs"]):
            raise AssertionError(f"ck-1 called the view service {calls} times during 30 Gets, expected 3 at most")
    cluster.tap("vs", Faults(reply_lost=1.0), sources=["pb-1"])
    await cluster.kill("pb-2")
    await cluster.restart("pb-2")
    await check("while pb-1 did not know that pb-2 had restarted")
    tap_both_ways(Faults(request_lost=1.0))
    cluster.tap("vs")
    await cluster.until_sent("pb-1", "vs", 2, VIEW_WITHIN)
    await check("while pb-2, which had restarted, could not get the data")
    await lose_silently_and_repair()
    with about(rules="B5 B12"):
        await service.settle()
    tap_both_ways(Faults(request_lost=1.0))
    put = cluster.spawn(ck.put("a", "2"))
    await check("while pb-1 could not reach pb-2")
    await lose_silently_and_repair()
    await service.finish(put, 'Put("a", "2") by ck-1')
    cluster.tap("vs", Faults(request_lost=1.0), sources=["pb-1"])
    await service.until(lambda view: view.primary == "pb-2", "pb-2 to be primary after pb-1 was cut off from vs")
    await cluster.until_sent("pb-2", "vs", 2, VIEW_WITHIN)  # pb-2 learns that it is primary
    await service.check(await service.clerk("ck-2"), "a", "2", "pb-2 was backup when that was written")
    service.corner(ck, "pb-1")
    get = cluster.spawn(ck.get("a"))
    await check("while pb-1 was an old primary that could not reach the view service")
    cluster.cancel(get)
    await cluster.kill("pb-2")
    await cluster.restart("pb-2")
    await cluster.kill("ck-1")
    cluster.join("ck-1", "vs")
    cluster.join("ck-1", "pb-2")
    await cluster.restart("ck-1")
    get = cluster.spawn(ck.get("a"))
    await check("after pb-2, the only server with the data, had restarted")
    cluster.cancel(get)


# --- everything at once ----------------------------------------------------------------------------------------------


@graded(part="B+", points=0.5, within=240.0, rules="B9 B13 B1")
async def test_servers_in_a_storm(cluster: Cluster) -> None:
    """The service stays linearizable through any failures while a server with the data is alive.

    Clerks that share keys continue while links, messages and servers fail in many ways. Some clerks only read, to catch
    an old primary that asks its backup only about writes. Other clerks are new, ask the view service first, and append.
    Twice, a server is killed. As soon as the view service has replaced it, a storm of failures begins. In this storm,
    the other servers may be paused, but they lose no data. After the first storm, one more clerk reads and writes. In
    the end all servers recover, and every request must be answered. Finally the primary is killed, and its backup must
    have the same values. Looks for: mistakes that no other test looks for.
    """
    service = await Service.start(cluster, 5)
    storm = Storm(cluster, ["vs"], service.servers, slowness=cluster.random.choice([1.0, 4.0]))
    readers = [await service.clerk(f"reader-{number}") for number in range(2)]
    over, changes_under_load = asyncio.Event(), 0

    async def watch() -> None:
        nonlocal changes_under_load
        view = await service.view()
        while not over.is_set():
            await cluster.sleep(PING_INTERVAL / 2)
            previous, view = view, await service.view()
            if view != previous and cluster.history.in_flight():
                changes_under_load += 1

    busy = [cluster.spawn(read_shared_keys(ck, over)) for ck in readers]
    busy += [cluster.spawn(receive_guests(service, line, over)) for line in range(2)]
    watching = cluster.spawn(watch())
    await lose_one_and_rage(service, storm, await settled_view(service))
    view = await settled_view(service)
    busy.append(cluster.spawn(use_shared_keys(await service.clerk("ck-0"), over)))
    await lose_one_and_rage(service, storm, view)
    await settled_view(service)
    over.set()
    await watching
    await check_recovery(service, busy, "abc")
    cluster.sometimes("a request is sent again after its reply was lost", cluster.seen.repeated > 0)
    cluster.sometimes("a request reaches a server twice", cluster.seen.duplicates > 0)
    cluster.sometimes("the view changes while operations are in flight", changes_under_load > 0)
    cluster.sometimes("the last primary is neither pb-1 nor pb-2", view.primary not in ("pb-1", "pb-2"))


async def read_shared_keys(ck: Clerk, over: asyncio.Event) -> None:
    """Read keys that other clerks write, until `over` is set."""
    random = ck.cluster.random_of(ck.name)
    while not over.is_set():
        key = ck.cluster.choose(ck.name, lambda: random.choice("abc"), "")
        if key:
            await ck.get(key)
        await ck.cluster.sleep(random.uniform(0.0, 0.06))


async def receive_guests(service: Service, line: int, over: asyncio.Event) -> None:
    """Until `over` is set, start new clerks, one after the other. Each appends once or twice and ends."""
    cluster, random = service.cluster, service.cluster.random_of(f"guests-{line}")
    number = 0
    while not over.is_set():
        number += 1
        keys: list[str] = cluster.choose(f"guests-{line}", lambda: random.choices("abc", k=random.randrange(1, 3)), [])
        if keys:
            guest = await service.clerk(f"guest-{line}-{number}")
            for turn, key in enumerate(keys):
                await guest.append(key, f"{guest.name}:{turn} ")
            await cluster.kill(guest.name)
        await cluster.sleep(random.uniform(0.0, 0.6))


async def lose_one_and_rage(service: Service, storm: Storm, view: View) -> None:
    """Kill a server of this view, wait until the view service has replaced it, and start a storm of failures.

    The storm must not begin before the view has changed. Otherwise the last server with the data could also be declared
    dead, and the service could not continue. The killed server restarts at once, or after the storm.
    """
    cluster = service.cluster
    idle = service.idle_in(view)
    candidates = [view.primary, view.primary, view.backup, idle]
    victim: list[str] = cluster.choose(
        "victim", lambda: [cluster.random.choice(candidates), cluster.random.choice(["at once", "later"])], []
    )
    if victim:
        await cluster.kill(victim[0])
        if victim[1] == "at once":
            await cluster.restart(victim[0])
        if victim[0] != idle:
            await service.until(lambda now: now.viewnum > view.viewnum, f"a new view, since {victim[0]} was killed")
    await storm.rage(3.0)
    if victim and victim[1] == "later":
        await cluster.restart(victim[0])


async def help_to_start(cluster: Cluster) -> None:
    """Repair the link to the view service of each server or clerk that takes long to start. Never returns.

    It may wait for a reply from there before it serves. An attack ends no fault while it waits for a start.
    """
    while True:
        await cluster.sleep(A_WHILE)
        for name, began in list(cluster.starting.items()):
            if cluster.now() > began + A_WHILE:
                cluster.join(name, "vs")
                cluster.tap("vs", sources=[name])
                cluster.release(name, "vs")


@graded(part="B+", points=0.5, within=60.0, rules="B5 B9 B11 B13 B1")
async def test_attack_without_rules(cluster: Cluster) -> None:
    """No failure at any moment leads to a wrong answer.

    Servers die, restart and are paused, and links fail. The failures begin when the servers start, and several may
    happen at the same time. No answer may contradict an earlier one. Then all failures end. If the primary never died,
    it still has the data, so every request must be answered, and its backup must get the data as well: the test kills
    the primary to see that. Otherwise a second service must show that the solution can answer at all. Looks for:
    mistakes that need two failures at the same time; a late or duplicated message that is mistaken for a new one.
    """
    random = cluster.random
    service = Service(cluster)
    await service.start_view_server()
    names = [f"pb-{number + 1}" for number in range(random.choice([2, 2, 3]))]
    attack = Attack(cluster, names)
    cluster.tap("vs", attack.draw_odds())
    helping = cluster.spawn(help_to_start(cluster))
    clerks = [await service.clerk(f"ck-{number}") for number in range(2)]
    await cluster.gather(*(service.add_server() for _ in names))
    over = asyncio.Event()
    busy = [cluster.spawn(use_shared_keys(ck, over)) for ck in clerks]
    seconds = 2.0
    if cluster.world == "sim":  # Many seeds can try gentle attacks, too. A single run needs the full attack.
        if random.random() < 0.5:
            over.set()  # each clerk sends only one request
        seconds *= 10 ** random.uniform(-1.5, 0.0)
    await attack.rage(seconds)
    cluster.cancel(helping)
    over.set()
    await check_recovery(service, busy, "abc", lost=attack.killed)
