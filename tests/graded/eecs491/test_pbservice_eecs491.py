"""The public tests of the primary/backup service that differ in EECS 491. The others are in `test_pbservice.py`."""

from typing import Final

from pbservice_helpers import UNCHANGED, Service, expect_longer, expect_tokens, expect_value, two_clerks
from test_pbservice import add_backup, cut_off_primary, hundred_puts, put_append_get, repeated_crashes, start

from common.protocol import PING_INTERVAL
from labs.testing import Clerk, Cluster, NotInTime, about, catches, graded, token

SUITE = "pbservice"

GET_WITHIN: Final = 10.0
"""A Get that was sent to an old primary must end this many seconds after the new value was written."""


@graded(part="B", points=2, within=180.0, rules="B5 B3 B6", unhurried=True)
async def test_primary_failure(cluster: Cluster) -> None:
    """Primary failure.

    A backup is added, a hundred Puts follow, and the primary is killed. The backup must have what was put and appended
    before it became backup, and what was put during the transfer and after it.
    """
    service, ck = await add_backup(cluster, first=put_append_get)
    await hundred_puts(service, ck)
    await service.kill_primary("pb-1", after_put=False)
    with catches(lost="a backup that does not get the existing data, or a primary that does not forward operations."):
        for key, value in {"1": "v1a", "3": "33", "4": "44", "ak": "xxyy"}.items():
            await service.check(ck, key, value, "it was written before pb-1 was killed")


@graded(part="B", points=2, within=300.0, rules="B2", unhurried=True, symptom="wrong")
async def test_at_most_once(cluster: Cluster) -> None:
    """at-most-once Append; unreliable.

    A clerk sends a hundred Appends, while primary and backup lose requests and replies.
    """
    service = await start(cluster, 2, unreliable=True)
    ck = await service.clerk("ck-1")
    for number in range(100):
        await service.append(ck, "counter", str(number))
    with catches(twice="a retried Append that is executed twice; a clerk that gives each retry a new request number."):
        await service.check(ck, "counter", "".join(map(str, range(100))), "each Append has to be executed exactly once")


@graded(part="B", points=1.5, within=180.0, rules="B2 B3", unhurried=True, symptom="wrong")
async def test_concurrent_puts_unreliable(cluster: Cluster) -> None:
    """Concurrent Append()s to the same key; unreliable.

    Ten clerks append to one key for five seconds (in the simulation 1.5), while requests and replies get lost. Then the
    primary is killed. Looks for: an Append that only one replica executes, or that the replicas execute in different
    orders, because a reply was lost.
    """
    service = await start(cluster, 2, unreliable=True)
    reader = await service.clerk("reader")
    for key in "01":
        await service.put(reader, key, "x")
    clerks = [await service.clerk(f"ck-{client}") for client in range(10)]
    end = cluster.now() + (5.0 if cluster.world == "process" else 1.5)

    async def append(ck: Clerk, client: int) -> None:
        number = 0
        while cluster.now() < end:
            # The course appends random digits. With equal values, the check of the history would try too many orders.
            await service.append(ck, "0", token(client, number))
            number += 1
            await cluster.sleep(0.02)

    await cluster.gather(*(append(ck, client) for client, ck in enumerate(clerks)))
    value = await service.get(reader, "0")
    await service.kill_primary("pb-1")
    await service.check(reader, "0", value, UNCHANGED)


@graded(part="B", points=1.5, within=180.0, rules="B2 B5 B1", unhurried=True, long=True)
async def test_repeated_crashes_unreliable(cluster: Cluster) -> None:
    """Repeated failures/restarts with concurrent updates to same key; unreliable.

    Servers die and restart as in "Repeated failures/restarts", and messages get lost. Meanwhile two clerks append to
    one key and read it. Each value must begin with the one that the clerk read before. Also looks for: Appends that are
    lost, reordered or executed twice when the view changes.
    """
    service = await start(cluster, 3, unreliable=True)
    counts, seen = [0, 0], ["", ""]

    async def append_and_read(ck: Clerk, client: int) -> None:
        await service.append(ck, "0", token(client, counts[client]))
        counts[client] += 1
        before, seen[client] = seen[client], await service.get(ck, "0")
        expect_longer(ck, "0", seen[client], before)

    await repeated_crashes(service, append_and_read)
    ck = await service.clerk("ck-2")
    with catches(twice="a new backup that does not get the duplicate table."):
        expect_tokens(ck, "0", await service.get(ck, "0"), counts)
    await service.put(ck, "aaa", "bbb")
    await service.check(ck, "aaa", "bbb")


async def replace_primary(cluster: Cluster) -> tuple[Service, Clerk, Clerk, float]:
    """Write a=1, and cut pb-1 off from the view server until the end. Only ck-old still believes that pb-1 is primary.

    Return the service, ck-old, ck-new, and the time of the cut.
    """
    service, ck_old, ck_new = await two_clerks(cluster, 2)
    for name in cluster.names:  # ck-old must be able to find the new primary
        cluster.join("ck-old", name)
    return service, ck_old, ck_new, await cut_off_primary(service)


async def late_get(ck: Clerk, at: float, expected: str, must_end: bool = True) -> None:
    """Send Get("a") at the time `at`, and wait for its answer until `GET_WITHIN` seconds from now."""
    cluster = ck.cluster
    end = cluster.now() + GET_WITHIN * cluster.patience
    await cluster.sleep(max(0.0, at - cluster.now()))
    get = cluster.spawn(ck.get("a"))
    if await cluster.finishes(get, max(0.0, end - cluster.now())):
        expect_value(ck, "a", get.result(), expected, "that was written after pb-1 had been replaced")
    elif must_end:
        with about(asked=ck.name, key="a"):
            raise NotInTime(f'Get("a") by {ck.name} was not answered in time, after pb-1 had been replaced')
    cluster.cancel(get)


@graded(part="B", points=1.5, within=120.0, rules="B3 B4 B6", unhurried=True)
async def test_old_primary_serves_no_gets(cluster: Cluster) -> None:
    """Old primary does not serve Gets.

    pb-1 is cut off from the view server, so pb-2 becomes primary, and a=111 is written there. Four seconds after the
    cut, a clerk sends pb-1 a Get. It must return 111 within ten seconds of the write.
    """
    service, ck_old, ck_new, cut = await replace_primary(cluster)
    await cluster.sleep(2 * PING_INTERVAL)  # pb-2 learns that it is primary
    await service.put(ck_new, "a", "111")
    await service.check(ck_new, "a", "111")
    with catches(
        wrong="a primary that answers Gets without asking its backup.",
        hang="an old primary that keeps a clerk waiting forever.",
    ):
        await late_get(ck_old, cut + 4.0, "111")
    await service.check(ck_new, "a", "111")


@graded(part="B", points=1.5, within=120.0, rules="B3 B6", unhurried=True)
async def test_partitioned_old_primary_completes_no_gets(cluster: Cluster) -> None:
    """Partitioned old primary does not complete Gets.

    pb-1 is cut off from the view server, so pb-2 becomes primary. pb-3 becomes its backup, a=2 is written, and pb-2 is
    killed. Five seconds after the cut, a clerk sends pb-1 a Get. It must return 2 within ten seconds of the write,
    unless your course lets it wait forever.
    """
    service, ck_old, ck_new, cut = await replace_primary(cluster)
    await service.add_server()
    await service.until_view("pb-2", "pb-3")
    await cluster.sleep(2.0)
    await service.put(ck_new, "a", "2")
    await service.check(ck_new, "a", "2")
    await cluster.kill("pb-2")
    with catches(
        wrong="a primary that answers from its own data when its backup does not reply.",
        hang="an old primary that keeps a clerk waiting forever.",
    ):
        await late_get(ck_old, cut + 5.0, "2", cluster.parameters.get("partitioned_get_ends", True))
    await service.check(ck_new, "a", "2", "pb-3 was backup when that was written")
