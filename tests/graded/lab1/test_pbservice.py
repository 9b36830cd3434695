"""The course's original tests of the primary/backup key/value service.

Each test starts its own view server "vs" and key/value servers: pb-1 is primary, pb-2 is backup, and any others are
idle. After each test, all requests and replies of its clerks are also checked for linearizability.
"""

import asyncio

from common.protocol import PING_INTERVAL
from labs.cluster import Clerk, Cluster
from labs.cluster.grading import check_appends, expect_equal, graded, token
from labs.services.pbservice import (
    Service,
    concurrent_appends,
    crash_and_restart,
    delayed_get,
    not_stale,
    two_clerks,
)

SUITE = "pbservice"


@graded(part="B", points=2, within=40.0, rules="B1")
async def test_single_primary(cluster: Cluster) -> None:
    """Single primary, no backup.

    A clerk sends Puts, Gets and Appends to one server. Catches: mistakes that show even without any failure.
    """
    service = await Service.start(cluster, 1)
    ck = await service.clerk("ck-1")
    for key, value in (("111", "v1"), ("2", "v2"), ("1", "v1a")):
        await service.put(ck, key, value)
        await service.check(ck, key, value)
    await service.append(ck, "ak", "hello")
    await service.check(ck, "ak", "hello", "an Append to a key that was never written works like a Put")
    await service.put(ck, "ak", "xx")
    await service.append(ck, "ak", "yy")
    await service.check(ck, "ak", "xxyy")


@graded(part="B", points=1, within=40.0, rules="B5")
async def test_add_backup(cluster: Cluster) -> None:
    """Add a backup.

    A second server starts. A clerk sends one Put while the data may still be on its way to the new server, and a second
    Put later. Catches: a primary that stops answering, or loses data, while it sends the data to its new backup.
    """
    service = await Service.start(cluster, 1)
    ck = await service.clerk("ck-1")
    await service.put(ck, "1", "v1a")
    await service.add_server()
    await service.until_view("pb-1", "pb-2")
    await service.put(ck, "3", "33")
    await service.check(ck, "3", "33", "it was written while pb-2 became backup")
    await cluster.sleep(0.3)
    await service.put(ck, "4", "44")
    await service.check(ck, "4", "44")
    await service.check(ck, "1", "v1a", "it was written before pb-2 started")


@graded(part="B", points=0.5, within=60.0, rules="B7")
async def test_calls_to_view_server(cluster: Cluster) -> None:
    """Count RPCs to viewserver.

    The test counts the calls to the view server during a hundred Puts. Two servers ping it ten times a second.
    No other calls are necessary. Catches: a server or a clerk that asks the view server before each operation.
    """
    service = await Service.start(cluster, 2)
    ck = await service.clerk("ck-1")
    cluster.tap("vs")
    await service.put(ck, "k", "first")
    began, before = cluster.now(), cluster.calls("vs")
    for number in range(100):
        await ck.put(f"xk{number}", str(number))
    calls, seconds = cluster.calls("vs") - before, cluster.now() - began
    allowed = 2 * int(seconds / PING_INTERVAL) + 20
    if calls > allowed:
        raise AssertionError(
            f"there were {calls} calls to the view server during 100 Puts, expected {allowed} at most: the "
            f"Pings of two servers for {seconds:.1f} s, and 20 other calls"
        )


@graded(part="B", points=2, within=40.0, rules="B3 B5 B6")
async def test_primary_failure(cluster: Cluster) -> None:
    """Primary failure.

    The primary is killed. The backup must have everything that was written: before it became backup, during the
    transfer, and after that. Catches: a backup that does not get the existing data, or a primary that does not forward
    operations.
    """
    service = await Service.start(cluster, 1)
    ck = await service.clerk("ck-1")
    await service.put(ck, "1", "v1a")
    await service.put(ck, "ak", "xx")
    await service.add_server()
    await service.until_view("pb-1", "pb-2")
    await service.put(ck, "3", "33")
    await service.settle()
    await service.put(ck, "4", "44")
    await service.append(ck, "ak", "yy")
    await service.kill_primary("pb-1")
    await service.check(ck, "1", "v1a", "pb-1 should have sent it to pb-2, with all the data, when pb-2 became backup")
    await service.check(ck, "3", "33", "it was written while pb-2 became backup")
    await service.check(ck, "4", "44", "pb-1 should have forwarded it to pb-2")
    await service.check(ck, "ak", "xxyy", "pb-1 should have sent xx to pb-2 with all the data, and then forwarded yy")


@graded(part="B", points=1.5, within=40.0, rules="A6 B4")
async def test_new_server_is_not_active(cluster: Cluster) -> None:
    """Kill last server, new one should not be active.

    Primary and backup are killed one after the other, then a new server starts. The data is lost, so no server may
    answer. Catches: a new server without data that answers clerks, or that is made primary.
    """
    service = await Service.start(cluster, 2)
    ck = await service.clerk("ck-1")
    await service.put(ck, "1", "v1a")
    await service.kill_primary("pb-1")
    await service.settle()
    await cluster.kill("pb-2")
    await service.add_server()
    await cluster.sleep(1.0)
    get = cluster.spawn(ck.get("1"))
    if await cluster.finishes(get, 2.0):
        expect_equal('Get("1") by ck-1', get.result(), "no answer", "all servers that had the data are dead")
    cluster.cancel(get)


@graded(part="B", points=2, within=90.0, rules="B2")
async def test_at_most_once(cluster: Cluster) -> None:
    """at-most-once Append; unreliable.

    A clerk sends a hundred Appends to one server, while requests and replies get lost. Catches: a retried Append that
    is executed twice; a clerk that gives each retry a new request number.
    """
    service = await Service.start(cluster, 1)
    service.make_unreliable()
    ck = await service.clerk("ck-1")
    for number in range(100):
        await ck.append("counter", str(number))
    await service.check(ck, "counter", "".join(map(str, range(100))), "each Append has to be executed exactly once")


async def three_servers(cluster: Cluster) -> tuple[Service, Clerk]:
    """Start pb-1 as primary, pb-2 as backup, and pb-3, which stays idle. Write a=aa, b=bb and c=cc."""
    service = await Service.start(cluster, 3)
    ck = await service.clerk("ck-1")
    for key in "abc":
        await service.put(ck, key, 2 * key)
        await service.check(ck, key, 2 * key)
    return service, ck


@graded(part="B", points=1.5, within=40.0, rules="B3 B6")
async def test_put_after_backup_failure(cluster: Cluster) -> None:
    """Put() immediately after backup failure.

    The backup is killed, and a Put follows at once. The idle server must become backup. Catches: a primary that waits
    forever for its dead backup, or that loses the Put.
    """
    service, ck = await three_servers(cluster)
    await cluster.kill("pb-2")
    await service.put(ck, "a", "aaa")
    await service.check(ck, "a", "aaa")
    await service.until_view("pb-1", "pb-3")
    await service.settle()
    await service.check(ck, "a", "aaa", "it was written when pb-2 was dead, but still backup in the view")


@graded(part="B", points=1.5, within=40.0, rules="B3 B6")
async def test_put_after_primary_failure(cluster: Cluster) -> None:
    """Put() immediately after primary failure.

    The primary is killed, and a Put follows at once. All values must still be there. Catches: a clerk that keeps asking
    the dead primary, or a Put that is lost while the view changes.
    """
    service, ck = await three_servers(cluster)
    await cluster.kill("pb-1")
    await service.put(ck, "b", "bbb")
    await service.check(ck, "b", "bbb")
    await service.until_view("pb-2", "pb-3")
    await service.settle()
    await service.check(ck, "a", "aa")
    await service.check(ck, "b", "bbb", "it was written right after pb-1, the primary, was killed")
    await service.check(ck, "c", "cc")


async def concurrent_puts(cluster: Cluster, service: Service, seconds: float) -> None:
    """Let three clerks put random numbers to two keys. Check that both replicas then have the same values."""
    keys = ["0", "1"]

    async def put_random(ck: Clerk) -> None:
        end = cluster.now() + seconds
        while cluster.now() < end:
            await ck.put(cluster.random.choice(keys), str(cluster.random.getrandbits(30)))

    clerks = [await service.clerk(f"ck-{number}") for number in (1, 2, 3)]
    for key in keys:
        await service.put(clerks[0], key, "x")
    await cluster.gather(*map(put_random, clerks))
    values = [await service.get(clerks[0], key) for key in keys]
    await service.kill_primary("pb-1")
    for key, value in zip(keys, values, strict=True):
        await service.check(clerks[0], key, value, "pb-1 had that value, and pb-2 should have the same")


@graded(part="B", points=1, within=60.0, rules="B1 B3")
async def test_concurrent_puts(cluster: Cluster) -> None:
    """Concurrent Put()s to the same key.

    Three clerks send Puts at the same time, then the primary is killed. Catches: a backup that executes operations in a
    different order than the primary.
    """
    await concurrent_puts(cluster, await Service.start(cluster, 2), seconds=1.0)


@graded(part="B", points=1.5, within=60.0, rules="B1 B2 B3")
async def test_concurrent_appends(cluster: Cluster) -> None:
    """Concurrent Append()s to the same key.

    Three clerks send fifty Appends each, then the primary is killed. Catches: Appends that are lost, executed twice, or
    reordered.
    """
    service = await Service.start(cluster, 2)
    await concurrent_appends(cluster, service, clients=3, count=50)


@graded(part="B", points=1.5, within=90.0, rules="B2 B3")
async def test_concurrent_puts_unreliable(cluster: Cluster) -> None:
    """Concurrent Put()s to the same key; unreliable.

    Three clerks send Puts at the same time, while requests and replies get lost. Then the primary is killed. Catches:
    an operation that only the backup executes, because its reply was lost; a late retry that changes the order.
    """
    service = await Service.start(cluster, 2)
    service.make_unreliable()
    await concurrent_puts(cluster, service, seconds=3.0)


@graded(part="B", points=1.5, within=120.0, rules="B5 B6")
async def test_repeated_crashes(cluster: Cluster) -> None:
    """Repeated failures/restarts.

    Three servers crash and restart one after the other, while two clerks put and get. Catches: a new backup that gets
    no data, or only some of it; a clerk that hangs.
    """
    service = await Service.start(cluster, 3)
    over = asyncio.Event()

    async def put_and_get(ck: Clerk, client: int) -> None:
        written: dict[str, str] = {}
        while not over.is_set():
            key = str(client * 1_000_000 + cluster.random.randrange(10))
            if key in written:
                expect_equal(
                    f'Get("{key}") by {ck.name}', await ck.get(key), written[key], "no other clerk writes that key"
                )
            written[key] = str(cluster.random.getrandbits(30))
            await ck.put(key, written[key])
            await cluster.sleep(0.01)

    clerks = [await service.clerk(f"ck-{client}") for client in range(2)]
    await cluster.gather(
        crash_and_restart(service, over), *(put_and_get(ck, client) for client, ck in enumerate(clerks))
    )
    await service.put(clerks[0], "aaa", "bbb")
    await service.check(clerks[0], "aaa", "bbb")


@graded(part="B", points=1.5, within=120.0, rules="B2 B5")
async def test_repeated_crashes_unreliable(cluster: Cluster) -> None:
    """Repeated failures/restarts with concurrent updates to same key; unreliable.

    Three servers crash and restart one after the other, while two clerks append to one key and messages get lost.
    Catches: Appends that are lost or executed twice when the view changes; a new backup that does not get the duplicate
    table.
    """
    service = await Service.start(cluster, 3)
    service.make_unreliable()
    over = asyncio.Event()
    counts = [0, 0]

    async def append(ck: Clerk, client: int) -> None:
        while not over.is_set():
            await ck.append("0", token(client, counts[client]))
            counts[client] += 1
            await cluster.sleep(0.01)

    clerks = [await service.clerk(f"ck-{client}") for client in range(2)]
    await cluster.gather(crash_and_restart(service, over), *(append(ck, client) for client, ck in enumerate(clerks)))
    check_appends('Get("0") by ck-0', await service.get(clerks[0], "0"), counts)
    await service.put(clerks[0], "aaa", "bbb")
    await service.check(clerks[0], "aaa", "bbb")


@graded(part="B", points=1.5, within=60.0, rules="B3 B4")
async def test_old_primary_serves_no_gets(cluster: Cluster) -> None:
    """Old primary does not serve Gets.

    pb-1 is cut off from the view server, so pb-2 becomes primary, and a=111 is written there. Then a Get that was sent
    earlier arrives at pb-1. Catches: a primary that answers Gets without asking its backup; a backup that still
    confirms operations of an old view.
    """
    service, get = await delayed_get(cluster)
    await not_stale(cluster, get, "1", "pb-1 is no longer primary, and would have learned that by asking pb-2")
    await service.check(await service.clerk("ck-2"), "a", "111")
    cluster.cancel(get)


@graded(part="B", points=1.5, within=60.0, rules="B3")
async def test_partitioned_old_primary_completes_no_gets(cluster: Cluster) -> None:
    """Partitioned old primary does not complete Gets.

    pb-1 is cut off from the view server, so pb-2 becomes primary and pb-3 its backup. Then pb-2 is killed, so pb-1
    cannot even reach its former backup when it gets a Get. Catches: a primary that answers from its own data when its
    backup does not reply.
    """
    service, ck_old, ck_new = await two_clerks(cluster, 3)
    cluster.hold("ck-old", "pb-1")
    cluster.cut("pb-1", "vs")
    await service.until_view("pb-2", "pb-3")
    await service.settle()
    get = cluster.spawn(ck_old.get("a"))
    await service.put(ck_new, "a", "2")
    await service.check(ck_new, "a", "2")
    await cluster.kill("pb-2")
    cluster.release("ck-old", "pb-1")
    await not_stale(cluster, get, "1", "pb-1 could not reach its backup, so it must not answer")
    await service.until(lambda view: view.primary == "pb-3", "pb-3 to be primary after pb-2 was killed")
    await service.check(await service.clerk("reader"), "a", "2", "pb-3 was backup when that was written")
    cluster.cancel(get)
