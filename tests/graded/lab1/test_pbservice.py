"""The course's original tests of the primary/backup key/value service.

Each test starts its own view server "vs" and key/value servers: pb-1 is primary, pb-2 is backup, and any others are
idle. After each test, all requests and replies of its clerks are also checked for linearizability.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Final

from pbservice_helpers import (
    A_WHILE,
    OLD_PRIMARY,
    UNCHANGED,
    Service,
    concurrent_appends,
    expect_tokens,
    not_stale,
    two_clerks,
)

from common.protocol import DEAD_PINGS, PING_INTERVAL
from labs.testing import Clerk, Cluster, about, catches, fixture, graded, shown, token

SUITE = "pbservice"

SHORT: Final = 2 * DEAD_PINGS
"""In most tests, the view must change within this many ping intervals after a server starts or dies."""
LONG: Final = 3 * DEAD_PINGS
"""The ping intervals for a change of the view in the other tests."""


@fixture
async def start(cluster: Cluster, servers: int, unreliable: bool = False) -> Service:
    """Start a service, and give its servers half a second to get ready."""
    service = await Service.start(cluster, servers, unreliable=unreliable)
    service.intervals = SHORT
    await cluster.sleep(0.5)
    return service


@graded(part="B", points=2, within=120.0, rules="B1", unhurried=True)
async def test_single_primary(cluster: Cluster) -> None:
    """Single primary, no backup.

    A clerk sends Puts, Gets and Appends to one server. Looks for: mistakes that show even without any failure.
    """
    service = await Service.start(cluster, 1, intervals=SHORT)
    await put_append_get(service, await service.clerk("ck-1"))


async def put_append_get(service: Service, ck: Clerk) -> None:
    """Write and read a few keys. In the end, ak=xxyy."""
    for key, value in (("111", "v1"), ("2", "v2"), ("1", "v1a")):
        await service.put(ck, key, value)
        await service.check(ck, key, value)
    await service.append(ck, "ak", "hello")
    await service.check(ck, "ak", "hello", "an Append to a key that was never written works like a Put")
    await service.put(ck, "ak", "xx")
    await service.append(ck, "ak", "yy")
    await service.check(ck, "ak", "xxyy")


async def add_backup(
    cluster: Cluster, first: Callable[[Service, Clerk], Awaitable[None]] | None = None
) -> tuple[Service, Clerk]:
    """Write 1=v1a while pb-1 is alone, 3=33 as soon as pb-2 is backup, and 4=44 three ping intervals later.

    `first` sends other operations before these.
    """
    service = await Service.start(cluster, 1)
    service.intervals = SHORT
    ck = await service.clerk("ck-1")
    if first:
        await first(service, ck)
    await service.put(ck, "1", "v1a")
    await service.add_server()
    await service.until_view("pb-1", "pb-2")
    await service.put(ck, "3", "33")
    await service.check(ck, "3", "33", "it was written right after pb-2 became backup")
    await cluster.sleep(3 * PING_INTERVAL)
    await service.put(ck, "4", "44")
    await service.check(ck, "4", "44")
    return service, ck


async def hundred_puts(service: Service, ck: Clerk) -> None:
    """Write a hundred new keys."""
    for number in range(100):
        await service.put(ck, f"xk{number}", str(number))


@graded(part="B", points=1, within=120.0, rules="B5", unhurried=True)
async def test_add_backup(cluster: Cluster) -> None:
    """Add a backup.

    A second server starts. A clerk sends one Put while the data may still be on its way to the new server, and a second
    Put later. Looks for: a primary that stops answering, or loses a Put, while it sends the data to its new backup.
    """
    await add_backup(cluster)


@graded(part="B", points=0.5, within=180.0, rules="B7", unhurried=True, symptom="wrong")
async def test_calls_to_view_server(cluster: Cluster) -> None:
    """Count RPCs to viewserver.

    The test counts the calls to the view server during a hundred Puts. Two servers ping it ten times a second.
    No other calls are necessary.
    """
    service = await start(cluster, 2)
    ck = await service.clerk("ck-1")
    cluster.tap("vs")
    await service.put(ck, "k", "first")
    began, before = cluster.now(), cluster.calls("vs")
    await hundred_puts(service, ck)
    calls, seconds = cluster.calls("vs") - before, cluster.now() - began
    allowed = 2 * int(seconds / PING_INTERVAL) + 20
    with catches(wrong="a server or a clerk that asks the view server before each operation."):
        if calls > allowed:
            with about(servers=["vs"]):
                raise AssertionError(
                    f"there were {calls} calls to the view server during 100 Puts, expected {allowed} at most: the "
                    f"Pings of two servers for {seconds:.1f} s, and 20 other calls"
                )


@graded(part="B", points=2, within=180.0, rules="B5 B3 B6", unhurried=True)
async def test_primary_failure(cluster: Cluster) -> None:
    """Primary failure.

    A backup is added, a hundred Puts follow, and the primary is killed. The backup must have what was written before it
    became backup, during the transfer, and after that.
    """
    service, ck = await add_backup(cluster)
    await hundred_puts(service, ck)
    await service.kill_primary("pb-1", after_put=False)
    with catches(lost="a backup that does not get the existing data."):
        await service.check(ck, "1", "v1a", "it was written before pb-2 became backup, and pb-1 is now dead")
        await service.check(ck, "3", "33", "it was written right after pb-2 became backup")
    with catches(lost="a primary that does not forward operations to a new backup."):
        await service.check(ck, "4", "44", "it was written while pb-2 was backup, and pb-1 is now dead")


@graded(part="B", points=1.5, within=120.0, rules="B4 A6", unhurried=True, symptom="wrong")
async def test_new_server_is_not_active(cluster: Cluster) -> None:
    """Kill last server, new one should not be active.

    Primary and backup are killed one after the other, then a new server starts. The data is lost, so no server may
    answer.
    """
    service = await start(cluster, 2)
    ck = await service.clerk("ck-1")
    await service.put(ck, "1", "v1a")
    await service.kill_primary("pb-1")
    await service.get(ck, "1")
    await cluster.kill("pb-2")
    await service.add_server()
    await cluster.sleep(1.0)
    get = cluster.spawn(ck.get("1"))
    with catches(wrong="a new server without data that answers clerks, or that is made primary."):
        if await cluster.finishes(get, 2.0):
            with about(asked=ck.name, key="1"):
                raise AssertionError(
                    f'Get("1") by ck-1 gave {shown(get.result())}, expected no answer: all servers with the '
                    "data are dead"
                )
    cluster.cancel(get)


@graded(part="B", points=2, within=300.0, rules="B2", unhurried=True, symptom="wrong")
async def test_at_most_once(cluster: Cluster) -> None:
    """at-most-once Append; unreliable.

    A clerk sends a hundred Appends to one server, while requests and replies get lost.
    """
    service = await start(cluster, 1, unreliable=True)
    ck = await service.clerk("ck-1")
    for number in range(100):
        await service.append(ck, "counter", str(number))
    with catches(twice="a retried Append that is executed twice; a clerk that gives each retry a new request number."):
        await service.check(ck, "counter", "".join(map(str, range(100))), "each Append has to be executed exactly once")


async def put_after_backup_failure(cluster: Cluster) -> tuple[Service, Clerk]:
    """Write a=aa, b=bb and c=cc. Kill pb-2, the backup, and write a=aaa. Give pb-3 a second as the new backup."""
    service = await start(cluster, 3)
    ck = await service.clerk("ck-1")
    for key in "abc":
        await service.put(ck, key, 2 * key)
    for key in "abc":
        await service.check(ck, key, 2 * key)
    await cluster.kill("pb-2")
    await service.put(ck, "a", "aaa")
    await service.check(ck, "a", "aaa")
    service.intervals = LONG + SHORT
    await service.until_view("pb-1", "pb-3")
    await cluster.sleep(1.0)
    await service.check(ck, "a", "aaa", "it was written right after pb-2, the backup, was killed")
    return service, ck


@graded(part="B", points=1.5, within=120.0, rules="B3 B6", unhurried=True)
async def test_put_after_backup_failure(cluster: Cluster) -> None:
    """Put() immediately after backup failure.

    The backup is killed, and a Put follows at once. The idle server must become backup. Looks for: a primary that waits
    forever for its dead backup, or that loses the Put.
    """
    await put_after_backup_failure(cluster)


@graded(part="B", points=1.5, within=120.0, rules="B3 B5 B6", unhurried=True)
async def test_put_after_primary_failure(cluster: Cluster) -> None:
    """Put() immediately after primary failure.

    The backup dies, and pb-3 replaces it. Then the primary is killed, and a Put follows at once. pb-3, the last server,
    must have all values. Also looks for: a Put that is lost while the view changes.
    """
    service, ck = await put_after_backup_failure(cluster)
    await cluster.kill("pb-1")
    with catches(hang="a clerk that keeps asking the dead primary; a second backup that never gets the data."):
        await service.put(ck, "b", "bbb")
    await service.check(ck, "b", "bbb")
    await cluster.sleep(1.0)
    await service.check(ck, "a", "aaa", "it was written right after pb-2, the first backup, was killed")
    await service.check(ck, "b", "bbb", "it was written right after pb-1, the primary, was killed")
    await service.check(ck, "c", "cc", "it was written before pb-3 became backup, and pb-1 is now dead")


async def concurrent_puts(cluster: Cluster, service: Service) -> None:
    """Let three clerks put random numbers to the keys 0 and 1. Check that both replicas then have the same values."""
    keys = ["0", "1"]
    clerks = [await service.clerk(f"ck-{number}") for number in (1, 2, 3)]
    end = cluster.now() + (5.0 if cluster.world == "process" else 1.5)

    async def put_random(ck: Clerk) -> None:
        while cluster.now() < end:
            await service.put(ck, cluster.random.choice(keys), str(cluster.random.getrandbits(30)))
            if cluster.now() < end - 0.5:  # The last Puts decide the values, so they compete without pauses.
                await cluster.sleep(0.02)

    await cluster.gather(*map(put_random, clerks))
    reader = await service.clerk("reader")
    values = [await service.get(reader, key) for key in keys]
    if "" in values:
        key = keys[values.index("")]
        with about(asked=reader.name, key=key):
            raise AssertionError(f'Get("{key}") by reader gave "", expected the value of a Put')
    await service.kill_primary("pb-1")
    for key, value in zip(keys, values, strict=True):
        await service.check(reader, key, value, UNCHANGED)


@graded(part="B", points=1, within=120.0, rules="B3 B1", unhurried=True, symptom="wrong")
async def test_concurrent_puts(cluster: Cluster) -> None:
    """Concurrent Put()s to the same key.

    Three clerks send Puts for five seconds (in the simulation 1.5), then the primary is killed. Looks for: a backup
    that executes operations in a different order than the primary.
    """
    await concurrent_puts(cluster, await start(cluster, 2))


@graded(part="B", points=1.5, within=300.0, rules="B2 B3 B1", unhurried=True, symptom="wrong")
async def test_concurrent_appends(cluster: Cluster) -> None:
    """Concurrent Append()s to the same key.

    Three clerks send fifty Appends each, then the primary is killed. Looks for: Appends that are lost, executed twice,
    or reordered.
    """
    with catches(twice="an Append that is executed again when it is retried or forwarded."):
        await concurrent_appends(cluster, await start(cluster, 2), clients=3, count=50)


@graded(part="B", points=1.5, within=180.0, rules="B2 B3", unhurried=True, symptom="wrong")
async def test_concurrent_puts_unreliable(cluster: Cluster) -> None:
    """Concurrent Put()s to the same key; unreliable.

    Three clerks send Puts for five seconds (in the simulation 1.5), while requests and replies get lost. Then the
    primary is killed. Looks for: an operation that only the backup executes, because its reply was lost; a late retry
    that changes the order.
    """
    service = await start(cluster, 2, unreliable=True)
    ck = await service.clerk("ck-0")
    for key in "01":
        await service.put(ck, key, "x")
    await concurrent_puts(cluster, service)


async def repeated_crashes(service: Service, step: Callable[[Clerk, int], Awaitable[None]]) -> None:
    """Kill a server every two seconds, and restart it a second later. Meanwhile, two clerks repeat `step`.

    `step` gets a clerk and its number. The order of the victims is random, but the primary always dies several times.
    Rule B5 gives a transfer up to three seconds. So the primary dies only when a step has succeeded that began after
    the last restart: then its backup has the data.
    """
    cluster = service.cluster
    parts, pause = ["primary", "primary", "backup"], 0.01
    if cluster.world == "process":
        parts, pause = 4 * ["primary"] + 3 * ["backup"] + 3 * ["idle"], 0.03
    cluster.random.shuffle(parts)
    over, ready = asyncio.Event(), asyncio.Event()

    async def crash() -> None:
        nonlocal ready
        for part in parts:
            if part == "primary":
                await ready.wait()
            view = service.real(await service.view())
            victim = {"primary": view.primary, "backup": view.backup}.get(part) or service.idle_in(view)
            await cluster.kill(victim)
            await cluster.sleep(1.0)
            await cluster.restart(victim)
            ready = asyncio.Event()
            await cluster.sleep(1.0)
        over.set()

    async def work(ck: Clerk, client: int) -> None:
        while not over.is_set():
            succeeded = ready
            await step(ck, client)
            succeeded.set()
            await cluster.sleep(pause)

    clerks = [await service.clerk(f"ck-{client}") for client in range(2)]
    await cluster.gather(crash(), *(work(ck, client) for client, ck in enumerate(clerks)))


@graded(part="B", points=1.5, within=180.0, rules="B5 B6", unhurried=True, long=True)
async def test_repeated_crashes(cluster: Cluster) -> None:
    """Repeated failures/restarts.

    For twenty seconds (in the simulation six), one of three servers is killed every two seconds, and restarts a second
    later. The primary's turn waits until its backup has the data. Meanwhile two clerks put and get. Looks for: a Put
    that is lost when the view changes; a new backup that never gets ready; a clerk that hangs.
    """
    service = await start(cluster, 3)
    written: dict[str, str] = {}

    async def get_and_put(ck: Clerk, client: int) -> None:
        key = str(client * 1_000_000 + cluster.random.randrange(10))
        if key in written:
            await service.check(ck, key, written[key], "no other clerk writes that key")
        written[key] = str(cluster.random.getrandbits(30))
        await service.put(ck, key, written[key])

    await repeated_crashes(service, get_and_put)
    ck = await service.clerk("ck-2")
    await service.put(ck, "aaa", "bbb")
    await service.check(ck, "aaa", "bbb")


@graded(part="B", points=1.5, within=180.0, rules="B2 B5", unhurried=True, long=True)
async def test_repeated_crashes_unreliable(cluster: Cluster) -> None:
    """Repeated failures/restarts with concurrent updates to same key; unreliable.

    Servers die and restart as in "Repeated failures/restarts". Meanwhile two clerks append to one key, and messages get
    lost. Looks for: Appends that are lost or executed twice when the view changes; a new backup that does not get the
    data, or the duplicate table.
    """
    service = await start(cluster, 3, unreliable=True)
    counts = [0, 0]

    async def append(ck: Clerk, client: int) -> None:
        await service.append(ck, "0", token(client, counts[client]))
        counts[client] += 1

    await repeated_crashes(service, append)
    ck = await service.clerk("ck-2")
    with catches(twice="a new backup that does not get the duplicate table."):
        expect_tokens(ck, "0", await service.get(ck, "0"), counts)
    await service.put(ck, "aaa", "bbb")
    await service.check(ck, "aaa", "bbb")


async def cut_off_primary(service: Service) -> float:
    """Cut pb-1 off from the view server, and wait until pb-2 is primary. Return the time of the cut."""
    service.intervals = LONG
    service.cluster.cut("pb-1", "vs")
    began = service.cluster.now()
    await service.until(lambda view: view.primary == "pb-2", "pb-2 to be primary after pb-1 was cut off from vs")
    return began


async def stall_view_server(ck: Clerk, get: asyncio.Task[str]) -> None:
    """Once the clerk has sent its Get to pb-1, let its calls to the view server wait instead of failing.

    In the course, a clerk's call to the view server never fails, so some clerks give up if it does. A reply would lead
    the clerk away from pb-1. Only the calls of the course have no timeout, so simulated Python does not need this.
    """
    cluster, end = ck.cluster, ck.cluster.now() + A_WHILE
    cluster.hold(ck.name, "pb-1")
    while not (cluster.held(ck.name, "pb-1") or get.done()) and cluster.now() < end:
        await cluster.sleep(0.01)
    cluster.hold(ck.name, "vs")
    cluster.join(ck.name, "vs")
    cluster.release(ck.name, "pb-1")


async def late_get(ck: Clerk, at: float, watch: float, hint: str) -> None:
    """Send Get("a") at the time `at`. It must not return the old value in the `watch` seconds from now.

    The test sends the Get late instead of delaying it on its way, because a clerk would stop waiting for the reply.
    """
    cluster = ck.cluster
    end = cluster.now() + watch
    await cluster.sleep(max(0.0, at - cluster.now()))
    get = cluster.spawn(ck.get("a"))
    if cluster.world == "process" or cluster.language == "go":
        await stall_view_server(ck, get)
    await not_stale(cluster, get, "1", hint, max(A_WHILE, end - cluster.now()))
    cluster.cancel(get)


@graded(part="B", points=1.5, within=120.0, rules="B3 B4", unhurried=True, symptom="wrong")
async def test_old_primary_serves_no_gets(cluster: Cluster) -> None:
    """Old primary does not serve Gets.

    pb-1 is cut off from the view server, so pb-2 becomes primary, and a=111 is written there. Four seconds after the
    cut, pb-1 gets a Get from a clerk that can reach no other server.
    """
    service, ck_old, ck_new = await two_clerks(cluster, 2)
    cut = await cut_off_primary(service)
    await cluster.sleep(2 * PING_INTERVAL)  # pb-2 learns that it is primary
    await service.put(ck_new, "a", "111")
    await service.check(ck_new, "a", "111")
    with catches(
        wrong="a primary that answers Gets without asking its backup; a backup that still confirms operations of an "
        "old view."
    ):
        await late_get(ck_old, cut + 4.0, 5.0, OLD_PRIMARY)
    await service.check(ck_new, "a", "111")


@graded(part="B", points=1.5, within=120.0, rules="B3", unhurried=True, symptom="wrong")
async def test_partitioned_old_primary_completes_no_gets(cluster: Cluster) -> None:
    """Partitioned old primary does not complete Gets.

    pb-1 is cut off from the view server, so pb-2 becomes primary. pb-3 starts and becomes its backup, a=2 is written,
    and pb-2 is killed. Five seconds after the cut, pb-1 gets a Get, and cannot even reach its former backup.
    """
    service, ck_old, ck_new = await two_clerks(cluster, 2)
    cut = await cut_off_primary(service)
    await service.add_server()
    service.corner(ck_old, "pb-1")
    await service.until_view("pb-2", "pb-3")
    await cluster.sleep(2.0)
    await service.put(ck_new, "a", "2")
    await service.check(ck_new, "a", "2")
    await cluster.kill("pb-2")
    with catches(wrong="a primary that answers from its own data when its backup does not reply."):
        await late_get(ck_old, cut + 5.0, 6.0, "ck-old can reach only pb-1, whose former backup is dead")
    await service.check(ck_new, "a", "2", "pb-3 was backup when that was written")
