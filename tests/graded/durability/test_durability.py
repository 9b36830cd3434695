"""Servers with disks: the tests of the course's lab on persistence, with one group of servers."""

import asyncio

from labs.cluster import Clerk, Cluster
from labs.cluster.faults import UNRELIABLE
from labs.cluster.grading import check_appends, expect_equal, graded, token
from labs.cluster.operations import A_WHILE
from labs.services.durability import DurableService, Notebook

SUITE = "durability"


async def write_a_little(notebook: Notebook) -> None:
    """Append to k1 and then put k2. Repeat this 7 to 13 times."""
    for _ in range(notebook.service.cluster.random.randint(7, 13)):
        await notebook.append("k1")
        await notebook.put("k2")


@graded(part="B", points=3, within=60.0, rules="D1 D2")
async def test_basic_persistence(cluster: Cluster) -> None:
    """Basic Persistence.

    All three servers are killed and restarted. Catches: a server that writes nothing to its disk; one that answers
    requests although it has lost its data.
    """
    service = await DurableService.start_with_disks(cluster, 3)
    ck, other = await service.clerk("ck-1"), await service.clerk("ck-2")
    await service.append(ck, "a", "x")
    await service.append(ck, "a", "y")
    await service.check(ck, "a", "xy")
    await service.kill(0, 1, 2)
    get = cluster.spawn(other.get("a"))
    await service.unanswered(get, 'Get("a") by ck-2', "all servers are dead")
    await service.restart(0, 1, 2)
    value = await service.finish(get, 'Get("a") by ck-2, after all servers had restarted,')
    expect_equal('Get("a") by ck-2', value, "xy", "both Appends were answered before the servers died")
    await service.append(ck, "a", "z")
    await service.check(ck, "a", "xyz")


@graded(part="B", points=3, within=90.0, rules="D2 D14")
async def test_one_restart(cluster: Cluster) -> None:
    """One server restarts.

    Each of three servers is down for a while and misses two operations, so none of them has seen all operations.
    Catches: a restarted server that does not learn the operations that it missed, or that forgets older ones.
    """
    service = await DurableService.start_with_disks(cluster, 3)
    notebook = await Notebook.open(service)
    await notebook.append("k1")
    await notebook.put("k2")
    for number in range(3):
        await notebook.check("these values were written before")
        await service.kill(number)
        await notebook.append("k1")
        await notebook.put("k2")
        await service.restart(number)
    await notebook.check("every server has restarted with its disk")


@graded(part="B", points=1.5, within=120.0, rules="D5")
async def test_disk_use(cluster: Cluster) -> None:
    """Servers don't use too much disk space.

    Four small values are written, and one of them is replaced a hundred times. All disks together may hold at most
    20,000 bytes, before and after a restart. Catches: a log on the disk that is never shortened; old values that are
    kept.
    """
    most = 20_000
    service = await DurableService.start_with_disks(cluster, 3)
    notebook = await Notebook.open(service)
    for key in ("k1", "k2", "k3", "k4"):
        await notebook.append(key)
    for _ in range(cluster.random.randint(100, 119)):
        await notebook.put("k2", 1000)
        await notebook.append("k3", 1)
        await service.get(notebook.ck, "k4")
    await service.until_space(most, "after the last request")
    await service.kill(0, 1, 2)
    await service.restart(0, 1, 2)
    await notebook.check("every server has restarted with its disk")
    await service.until_space(most, "after the servers have restarted")


@graded(part="B", points=1.5, within=120.0, rules="D5")
async def test_append_use(cluster: Cluster) -> None:
    """Servers don't use too much disk space for Appends.

    A value grows by 1,000 bytes a hundred times. All disks together may hold the value three times, plus 20,000 bytes.
    Catches: a log that contains the whole value in each entry and is not shortened.
    """
    service = await DurableService.start_with_disks(cluster, 3)
    notebook = await Notebook.open(service)
    for key in ("k1", "k2", "k3", "k4"):
        await notebook.append(key)
    rounds = cluster.random.randint(100, 119)
    for _ in range(rounds):
        await notebook.put("k2", 1000)
        await notebook.append("k3", 1000)
        await service.get(notebook.ck, "k4")
    most = 3 * rounds * 1000 + 20_000
    await service.until_space(most, "after the last request")
    await service.kill(0, 1, 2)
    await service.restart(0, 1, 2)
    await notebook.check("every server has restarted with its disk")
    await service.until_space(most, "after the servers have restarted")


async def lose_disks(notebook: Notebook, *numbers: int) -> None:
    """Let the servers lose their disks, one after the other, while clerks continue."""
    service = notebook.service
    for number in numbers:
        await notebook.check("a majority of the servers has its disks at any time")
        await service.kill(number, and_disk=True)
        await notebook.append("k1")
        await notebook.put("k2")
        await service.restart(number)
        await notebook.append("k1")
        await service.cluster.sleep(0.01)
        await notebook.append("k1")
        await service.recover()
    await notebook.check("a majority of the servers has had its disks at any time")


@graded(part="B", points=3, within=90.0, rules="D7 D8")
async def test_one_lost_disk(cluster: Cluster) -> None:
    """One server loses disk and restarts.

    Three servers lose their disks, one after the other, and each has two seconds to recover. Catches: a server that
    does not get the data from the others; a server that misses operations during its recovery.
    """
    service = await DurableService.start_with_disks(cluster, 3)
    notebook = await Notebook.open(service)
    await write_a_little(notebook)
    await lose_disks(notebook, 0, 1, 2)


@graded(part="B", points=2, within=120.0, rules="D7 D8")
async def test_one_lost_one_down(cluster: Cluster) -> None:
    """One server down, another loses disk.

    One of five servers is dead, and the others lose their disks, one after the other. So while one server recovers,
    only three of the five have their data. Catches: a server that recovers only if all others reply; a server without
    data that counts towards a majority.
    """
    service = await DurableService.start_with_disks(cluster, 5)
    notebook = await Notebook.open(service)
    await write_a_little(notebook)
    await service.kill(0)
    await lose_disks(notebook, 1, 2, 3, 4)
    await service.restart(0)
    await notebook.put("a")
    await notebook.put("a")
    await notebook.check("kv-0 has restarted with its disk")


@graded(part="B", points=2, within=180.0, rules="D1 D3 D8")
async def test_concurrent_crash(cluster: Cluster) -> None:
    """Concurrent Append and Crash.

    Five clerks append to one key. Each of three servers dies and restarts, first with its disk, and later without it.
    Catches: promises, votes or a duplicate table that are not written to the disk; an operation that is executed again
    after a restart.
    """
    service = await DurableService.start_with_disks(cluster, 3)
    reader = await service.clerk("reader")
    clerks = [await service.clerk(f"ck-{client}") for client in range(5)]
    counts = [0] * len(clerks)
    over = asyncio.Event()

    async def append(ck: Clerk, client: int) -> None:
        while not over.is_set():
            await ck.append("k", token(client, counts[client]))
            counts[client] += 1
            await cluster.sleep(0.2)

    busy = [cluster.spawn(append(ck, client)) for client, ck in enumerate(clerks)]
    for number, and_disk in [(0, False), (1, False), (2, False), (0, True), (1, True), (2, True)]:
        await service.kill(number, and_disk=and_disk)
        await cluster.sleep(A_WHILE / 2)
        await service.get(reader, "k")
        await service.restart(number)
        await (service.recover() if and_disk else cluster.sleep(A_WHILE / 2))
        await service.get(reader, "k")
    over.set()
    for client, task in enumerate(busy):
        await service.finish(task, f"the last Append by ck-{client}, after all servers had restarted,")
    value = await service.get(reader, "k")
    check_appends('Get("k") by reader', value, counts)
    for number in range(3):
        await service.kill(number)
        await service.check(reader, "k", value, "nobody has written since")
        await service.restart(number)
        await service.check(reader, "k", value, "nobody has written since")


@graded(part="B", points=2, within=300.0, rules="D3 D8")
async def test_simultaneous(cluster: Cluster) -> None:
    """Simultaneous Append and Crash.

    Twelve times, a server dies while an Append is on its way, and requests and replies get lost. Every second time it
    also loses its disk. (The simulation continues to fifty, which does not count for points.) Catches: a server that
    writes the value, the duplicate table and the log position separately, so that they do not match after a crash.
    """
    service = await DurableService.start_with_disks(cluster, 3)
    service.tap(UNRELIABLE)
    reader = await service.clerk("reader")
    rounds = 50 if cluster.world == "sim" else 12
    for number in range(rounds):
        ck = await service.clerk(f"ck-{number}")
        append = cluster.spawn(ck.append("k", token(0, number)))
        await cluster.sleep(cluster.random.uniform(0.0, 0.2))
        and_disk = number % 2 == 1
        await service.kill(number % 3, and_disk=and_disk)
        value = await service.get(reader, "k")
        check_appends('Get("k") by reader', value, [number + (token(0, number) in value)])
        await service.restart(number % 3)
        if and_disk:
            await service.recover()
        await service.finish(append, f'Append("k", …) by {ck.name}')
    check_appends('Get("k") by reader', await service.get(reader, "k"), [rounds])


@graded(part="B", points=2, within=90.0, rules="D6 D7")
async def test_rejoin_mix1(cluster: Cluster) -> None:
    """replica waits correctly after disk loss.

    Only three of five servers run: one has missed the last two Appends, and two have lost their disks. No request may
    be answered until the others are back. Catches: servers that count towards a majority although they have lost their
    disks.
    """
    service = await DurableService.start_with_disks(cluster, 5)
    notebook = await Notebook.open(service)
    for _ in range(cluster.random.randint(7, 13)):
        await notebook.append("k1")
    await notebook.check("no server has died yet")
    await service.kill(0)
    await notebook.append("k1")
    await notebook.append("k1")
    await service.kill(1, 2, and_disk=True)
    await service.kill(3, 4)
    await service.restart(0, 1, 2)
    get = cluster.spawn((await service.clerk("ck-2")).get("k1"))
    hint = "kv-1 and kv-2 have lost their disks, and kv-3 and kv-4 are dead"
    await service.unanswered(get, 'Get("k1") by ck-2', hint, within=3 * A_WHILE)
    await service.restart(3, 4)
    value = await service.finish(get, 'Get("k1") by ck-2, after all servers had restarted,')
    expect_equal('Get("k1") by ck-2', value, notebook.values["k1"], "kv-3 and kv-4 have it on their disks")
    await notebook.append("k1")
    await notebook.check("kv-0, kv-3 and kv-4 have their disks")


@graded(part="B", points=2, within=90.0, rules="D6")
async def test_rejoin_mix3(cluster: Cluster) -> None:
    """replica Paxos resumes correctly after disk loss.

    kv-1 and kv-2 are dead while kv-0, kv-3 and kv-4 agree on a hundred Appends. Then kv-0 loses its disk, and all five
    servers run again. Three of them do not know these Appends. Catches: a server that has lost its disk and still votes
    in old instances, which may then get a second decision.
    """
    service = await DurableService.start_with_disks(cluster, 5)
    notebook = await Notebook.open(service)
    for _ in range(cluster.random.randint(7, 13)):
        await notebook.append("k1")
    await notebook.check("no server has died yet")
    await service.kill(1, 2)
    for _ in range(cluster.random.randint(100, 106)):
        await notebook.append("k1")
    await service.kill(0, and_disk=True)
    await service.restart(1, 2, 0)
    clerks = [await service.clerk(f"ck-{number}") for number in (2, 3)]
    appends = [cluster.spawn(ck.append("k1", f"<{ck.name}>")) for ck in clerks]
    for ck, append in zip(clerks, appends, strict=True):
        await service.finish(append, f'Append("k1", …) by {ck.name}')
    value = await service.get(notebook.ck, "k1")
    before = notebook.values["k1"]
    expected = before + ("<ck-2><ck-3>" if value.endswith("<ck-3>") else "<ck-3><ck-2>")
    expect_equal('Get("k1") by ck-1', value, expected, "kv-3 and kv-4 have all earlier Appends on their disks")
