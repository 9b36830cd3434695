"""Step E: the key/value service. Some tests are those of lab 2, whose servers have no disks."""

import asyncio

from kvpaxos_helpers import Service
from raft_helpers import leader_among

from labs.testing import (
    A_WHILE,
    ANSWER_WITHIN,
    Clerk,
    Cluster,
    Faults,
    Storm,
    about,
    append_tokens,
    check_appends,
    expect_equal,
    graded,
    random_text,
    reuse,
    use_shared_keys,
)

SUITE = "kvraft"
FITTING = (
    *("test_basic", "test_progress_in_majority", "test_no_progress_in_minority", "test_basic_unreliable"),
    *("test_concurrent_appends_unreliable", "test_servers_die", "test_two_halves_answer_nothing"),
    *("test_late_retry_at_another_server", "test_equal_appends", "test_shared_keys_evil"),
)
"""The other tests of lab 2 need Paxos, or time limits that are shorter than an election."""

globals().update({name: test for name, test in reuse("kvpaxos", part="E").items() if name in FITTING})


async def leader_of(service: Service) -> int:
    """Return the number of the leader. All servers must run."""
    return service.servers.index(await leader_among(service.cluster, service.servers))


async def restart_all(service: Service) -> None:
    """Kill all servers, and start them again."""
    for name in service.servers:
        await service.cluster.kill(name)
    for name in service.servers:
        await service.cluster.restart(name)


async def unconfirmed_append(service: Service, ck: Clerk, value: str) -> asyncio.Task[None]:
    """Let kv-0 and kv-1 execute an Append to "k", but lose the replies. Then cut the clerk off, and return its task."""
    cluster, reader = service.cluster, await service.clerk("ck-reader", 0, 1)
    for name in service.servers:
        cluster.tap(name, Faults(reply_lost=1.0), sources=[ck.name])
    append = cluster.spawn(ck.append("k", value))

    async def is_executed() -> bool:
        return value in await reader.get("k")

    with about(asked=ck.name, key="k"):
        await cluster.until(
            is_executed, ANSWER_WITHIN, f"a Get to show the Append of {ck.name}, whose replies are lost"
        )
    service.corner(ck)
    await cluster.sleep(2 * A_WHILE)  # for a request that is still open
    for name in service.servers:
        cluster.untap(name)
    return append


async def write_much(service: Service, *numbers: int) -> None:
    """Let these servers execute so many Puts that they must take a snapshot. Each has a kilobyte."""
    ck = await service.clerk("ck-busy", *numbers)
    for _ in range(220):
        await service.put(ck, "much", random_text(service.cluster, 1000))


@graded(part="E", points=1.5, within=90.0, rules="E1", essential=True, symptom="wrong")
async def test_old_leader_answers_no_get(cluster: Cluster) -> None:
    """A leader that is cut off returns no old value.

    Catches: a Get that is answered without the log or a majority.
    """
    service = await Service.start(cluster, 3)
    at = await service.clerk_each()
    await service.put(at[0], "a", "old")
    old = await leader_of(service)
    rest = [number for number in range(3) if number != old]
    service.part(str(old), "".join(map(str, rest)))
    await service.put(at[rest[0]], "a", "new")
    get = cluster.spawn(at[old].get("a"))
    await service.unanswered(get, f'Get("a") by {at[old].name}', f"it knows only kv-{old}, which is cut off (§8)")
    service.part("012")
    what = f'Get("a") by {at[old].name}'
    value = await service.finish(get, f"{what}, after the partition,")
    with about(asked=at[old].name, key="a"):
        expect_equal(what, value, "new", "that was put before the Get began (§8)")


@graded(part="E", points=1.5, within=90.0, rules="E2", symptom="wrong")
async def test_index_is_taken(cluster: Cluster) -> None:
    """An operation whose index goes to another one is not reported as done.

    Appends wait at a leader that is cut off, while a new leader fills their indexes. Catches: a request that is
    answered as soon as its index is applied.
    """
    service = await Service.start(cluster, 3)
    await service.put(await service.clerk("ck-first"), "k", "")
    old = await leader_of(service)
    rest = [number for number in range(3) if number != old]
    clerks = [await service.clerk(f"ck-{client}", old) for client in range(3)]
    other = await service.clerk("ck-other", *rest)
    service.part(str(old), "".join(map(str, rest)))
    appends = []
    for client, ck in enumerate(clerks):
        appends.append(cluster.spawn(append_tokens(ck, client, "k", 1)))
        await cluster.sleep(A_WHILE / 3)
    for _ in range(30):
        await service.put(other, "other", "x")
    service.part("012")
    for append in appends:
        await service.finish(append, 'Append("k", …) after the partition')
    with about(asked=other.name, key="k"):
        check_appends('Get("k") by ck-other', await service.get(other, "k"), [1, 1, 1])


@graded(part="E", points=1, within=90.0, rules="E3", symptom="wrong")
async def test_late_copies(cluster: Cluster) -> None:
    """A late copy of an old Append has no effect.

    Each request arrives again, after the clerk's next ones. Catches: a server that recognises only the newest request.
    """
    service = await Service.start(cluster, 3)
    ck = await service.clerk("ck-1")
    await service.put(ck, "k", "")
    for name in service.servers:
        cluster.tap(name, Faults(duplicate=1.0, copy_delay=A_WHILE), sources=[ck.name])
    await service.answer(append_tokens(ck, 0, "k", 5), "one of five Appends")
    await cluster.sleep(1.5 * A_WHILE)
    with about(asked=ck.name, key="k"):
        check_appends('Get("k") by ck-1', await service.get(ck, "k"), [5])


@graded(part="E", points=1, within=180.0, rules="E3 E4", symptom="wrong")
async def test_retry_after_a_snapshot(cluster: Cluster) -> None:
    """A retry is still a duplicate after a snapshot and a restart of all servers.

    Catches: a table of executed requests that is not a part of the snapshot.
    """
    service = await Service.start(cluster, 3, disks=True)
    ck = await service.clerk("ck-1")
    append = await unconfirmed_append(service, ck, "D")
    await write_much(service)
    await restart_all(service)
    service.corner(ck, 0, 1, 2)
    await service.finish(append, "the Append that ck-1 sends again")
    await service.check(ck, "k", "D", "it was appended once, before 220 Puts and a restart (§7, §8)")


@graded(part="E", points=1.5, within=180.0, rules="E4")
async def test_server_catches_up_from_a_snapshot(cluster: Cluster) -> None:
    """Disks stay small, and a server that was cut off gets all data from a snapshot.

    The snapshot has an Append whose reply was lost, and which is then sent again. In the end, that server must lead.
    Catches: a service that takes no snapshots, or does not restore all of one.
    """
    service = await Service.start(cluster, 3, disks=True)
    ck, late = await service.clerk("ck-1", 0, 1), await service.clerk("ck-2", 2)
    await service.put(ck, "k", "1")
    await service.check(late, "k", "1")
    await cluster.sleep(A_WHILE / 2)
    service.part("01", "2")
    append = await unconfirmed_append(service, ck, "2")
    await write_much(service, 0, 1)
    for name in "kv-0", "kv-1":
        size = cluster.disks[name].size
        with about(servers=[name]):
            assert size <= 210_000, (
                f"{name} has {size:,} bytes on its disk after 220 Puts of a kilobyte to one key (§7)"
            )
    service.part("02", "1")
    await service.append(late, "k", "3")
    service.corner(ck, 0)
    await service.finish(append, "the Append that ck-1 sends again")
    await cluster.kill("kv-0")
    service.part("12")
    await service.check(late, "k", "123", "kv-2 was cut off during the first Append, which ck-1 retried (§7, §8)")


@graded(part="E", points=1, within=180.0, rules="E1 E3 E4")
async def test_service_in_a_storm(cluster: Cluster) -> None:
    """The service stays linearizable through random faults with restarts.

    Looks for: mistakes that no other test looks for.
    """
    service = await Service.start(cluster, 5, disks=True)
    clerks = [await service.clerk(f"ck-{client}") for client in range(5)]
    over = asyncio.Event()
    busy = [cluster.spawn(use_shared_keys(ck, over)) for ck in clerks]
    await Storm(cluster, service.servers, deaths=4, slowness=2.0, restarts=True).rage(6.0)
    over.set()
    for ck, task in zip(clerks, busy, strict=True):
        await service.finish(task, f"the last request of {ck.name}, after the random faults,", within=3 * ANSWER_WITHIN)
    await restart_all(service)
    for key in "abc":
        await service.check_same(clerks, key)
