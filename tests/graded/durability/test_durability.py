"""Servers with disks: the tests of the course's lab on persistence, with one group of servers.

As in the course, only processes die here, and no machines. So a disk keeps all changes, even those that were not
synced, unless it is lost as a whole.
"""

import asyncio

from durability_helpers import A_MOMENT, DurableService, Notebook
from kvpaxos_helpers import expect_tokens

from labs.testing import UNRELIABLE, Clerk, Cluster, about, fixture, graded, token

SUITE = "durability"


@fixture
async def start(cluster: Cluster, count: int) -> tuple[DurableService, Notebook]:
    """Start the servers, and the clerk ck-1."""
    service = await DurableService.start_with_disks(cluster, count)
    service.keeps_unsynced = True
    return service, Notebook(service, await new_clerk(service, "ck-1"))


async def new_clerk(service: DurableService, name: str) -> Clerk:
    """Start a clerk that knows all servers, in the order of their numbers."""
    return await service.clerk(name, *range(len(service.servers)))


@graded(part="B", points=3, within=120.0, rules="D1 D2", unhurried=True)
async def test_basic_persistence(cluster: Cluster) -> None:
    """Basic Persistence.

    All three servers are killed, and a Get must stay unanswered for three seconds. Then the servers restart. Catches: a
    server that writes nothing to its disk; one that answers requests although it has lost its data.
    """
    service, notebook = await start(cluster, 3)
    ck, other = notebook.ck, await new_clerk(service, "ck-2")
    await service.append(ck, "a", "x")
    await service.append(ck, "a", "y")
    await service.check(ck, "a", "xy")
    await service.kill(0, 1, 2)
    get = cluster.spawn(other.get("a"))
    await service.unanswered(get, 'Get("a") by ck-2', "all servers are dead", within=3.0)
    await service.restart(0, 1, 2)
    await service.allow(2.0)
    await service.append(ck, "a", "z")
    await service.check(ck, "a", "xyz", "the first two Appends were answered before the servers died")
    cluster.cancel(get)


@graded(part="B", points=3, within=180.0, rules="D2 D14", unhurried=True)
async def test_one_restart(cluster: Cluster) -> None:
    """One server restarts.

    Each of three servers is down for a second and misses two operations, so none of them has seen all operations.
    Catches: a restarted server that does not learn the operations that it missed, or that forgets older ones.
    """
    service, notebook = await start(cluster, 3)
    await notebook.append("k1")
    await notebook.put("k2")
    for number in range(3):
        await notebook.check("these values were written before")
        await service.kill(number)
        await service.allow(1.0)
        await notebook.append("k1")
        await notebook.put("k2")
        await service.restart(number)
        await service.allow(2.0)
    await notebook.check("every server has restarted with its disk")


async def fill_disks(notebook: Notebook, rounds: int, appended: int) -> None:
    """Write four keys. In each round, replace k2 by 1,000 bytes, append this many bytes to k3, and read k4.

    A last, slow round and a pause give the servers time to agree on what they can forget.
    """
    service = notebook.service
    await notebook.append("k1")
    await notebook.put("k2")
    await notebook.put("k3")
    await notebook.append("k4")
    for _ in range(rounds):
        await notebook.put("k2", 1000)
        await notebook.append("k3", appended)
        await service.get(notebook.ck, "k4")
    await service.allow(0.1)
    await notebook.put("k2", 1000)
    await service.allow(0.1)
    await notebook.append("k3", 1)
    await service.allow(0.1)
    await service.get(notebook.ck, "k4")
    await service.allow(2.1)


async def measure_and_restart(service: DurableService, most: int) -> None:
    """Check the space on the disks before and after all servers are killed. Then restart them."""
    await service.until_space(most, "two seconds after the last request", within=A_MOMENT)
    await service.kill(0, 1, 2)
    if service.space > most:
        with about(servers=service.servers):
            raise AssertionError(f"the dead servers' disks hold {service.space:,} bytes, expected at most {most:,}")
    await service.restart(0, 1, 2)
    await service.allow(1.0)


@graded(part="B", points=1.5, within=300.0, rules="D5", unhurried=True, long=True)
async def test_disk_use(cluster: Cluster) -> None:
    """Servers don't use too much disk space.

    Four small values are written, and one of them is replaced a hundred times. All disks together may hold at most
    20,000 bytes: two seconds later, while all servers are dead, and after their restart. Catches: a log on the disk
    that is never shortened; old values that are kept.
    """
    most = 20_000
    service, notebook = await start(cluster, 3)
    await fill_disks(notebook, cluster.random.randint(100, 119), appended=1)
    await measure_and_restart(service, most)
    for key in ("k1", "k2", "k3"):
        await service.check(notebook.ck, key, notebook.values[key], "every server has restarted with its disk")
    await service.until_space(most, "after the servers have restarted", within=A_MOMENT)


@graded(part="B", points=1.5, within=300.0, rules="D5", unhurried=True, long=True)
async def test_append_use(cluster: Cluster) -> None:
    """Servers don't use too much disk space for Appends.

    A value grows by 1,000 bytes a hundred times. All disks together may hold the value three times, plus 20,000 bytes:
    two seconds later, while all servers are dead, and after their restart. Catches: a log that contains the whole value
    in each entry and is not shortened.
    """
    rounds = cluster.random.randint(100, 119)
    most = 3 * rounds * 1000 + 20_000
    service, notebook = await start(cluster, 3)
    await fill_disks(notebook, rounds, appended=1000)
    await measure_and_restart(service, most)
    for key, pause in (("k3", 0.0), ("k2", 0.1), ("k1", 1.1)):
        await service.allow(pause)
        await service.check(notebook.ck, key, notebook.values[key], "every server has restarted with its disk")
    await service.until_space(most, "after the servers have restarted", within=A_MOMENT)


async def write_a_little(notebook: Notebook, *put: str) -> None:
    """Append to k1, and put the other keys. Repeat this 7 to 13 times. Then read each key, after a pause."""
    service = notebook.service
    for _ in range(service.cluster.random.randint(7, 13)):
        await notebook.append("k1")
        for key in put:
            await notebook.put(key)
    for key, value in notebook.values.items():
        await service.allow(0.3)
        await service.check(notebook.ck, key, value, "no server has died yet")


async def lose_disks(notebook: Notebook, *numbers: int) -> None:
    """Let the servers lose their disks, one after the other, while the clerk continues."""
    service = notebook.service
    for number in numbers:
        await notebook.check("a majority of the servers has its disks at any time")
        await service.kill(number, and_disk=True)
        await service.allow(1.0)
        await notebook.append("k1")
        await notebook.put("k2")
        await service.restart(number)
        await notebook.append("k1")
        await service.cluster.sleep(0.01)
        await notebook.append("k1")
        await service.recover()
    await notebook.check("a majority of the servers has had its disks at any time")


@graded(part="B", points=3, within=180.0, rules="D7 D8", unhurried=True)
async def test_one_lost_disk(cluster: Cluster) -> None:
    """One server loses disk and restarts.

    Three servers lose their disks, one after the other, and each has two seconds to recover. Catches: a server that
    does not get the data from the others; a server that misses operations during its recovery.
    """
    _, notebook = await start(cluster, 3)
    await write_a_little(notebook, "k2")
    await lose_disks(notebook, 0, 1, 2)


@graded(part="B", points=2, within=240.0, rules="D7 D8", unhurried=True, long=True)
async def test_one_lost_one_down(cluster: Cluster) -> None:
    """One server down, another loses disk.

    One of five servers is dead, and the others lose their disks, one after the other. So while one server recovers,
    only three of the five have their data. Catches: a server that recovers only if all others reply; a server without
    data that counts towards a majority.
    """
    service, notebook = await start(cluster, 5)
    await write_a_little(notebook, "k2")
    await service.kill(0)
    await lose_disks(notebook, 1, 2, 3, 4)
    await service.restart(0)
    await service.put(notebook.ck, "a", "b")
    await service.allow(1.0)
    await service.put(notebook.ck, "a", "c")
    await notebook.check("kv-0 has restarted with its disk")


@graded(part="B", points=2, within=300.0, rules="D1 D3 D8", unhurried=True, long=True)
async def test_concurrent_crash(cluster: Cluster) -> None:
    """Concurrent Append and Crash.

    Five clerks append to one key, five times a second. Each of three servers dies for a second, first with its disk,
    and later without it. After each restart, it has three seconds. Then the clerks stop, and each server restarts once
    more. (In the simulation, the clerks append only every 0.6 seconds.) Catches: promises, votes or a duplicate table
    that are not written to the disk; an operation that is executed again after a restart.
    """
    service, notebook = await start(cluster, 3)
    reader = notebook.ck
    await service.put(reader, "k", "")
    clerks = [await new_clerk(service, f"writer-{client}") for client in range(5)]
    counts = [0] * len(clerks)
    over = asyncio.Event()

    async def append(ck: Clerk, client: int) -> None:
        while not over.is_set() or counts[client] < 5:
            await ck.append("k", token(client, counts[client]))
            counts[client] += 1
            await cluster.sleep(0.6 if cluster.world == "sim" else 0.2)

    busy = [cluster.spawn(append(ck, client)) for client, ck in enumerate(clerks)]
    for and_disk in (False, True):
        for number in range(3):
            await service.kill(number, and_disk=and_disk)
            await service.allow(1.0)
            await service.get(reader, "k")
            await service.restart(number)
            await service.allow(3.0)
            await service.get(reader, "k")
    await service.allow(2.0)
    over.set()
    for ck, task in zip(clerks, busy, strict=True):
        await service.finish(task, f"the last Append by {ck.name}, after all servers had restarted,")
    value = await service.get(reader, "k")
    expect_tokens(reader, "k", value, counts)
    for number in range(3):
        await service.kill(number)
        await service.check(reader, "k", value, "nobody has written since")
        await service.restart(number)
        await service.check(reader, "k", value, "nobody has written since")
        await service.allow(3.0)
        await service.check(reader, "k", value, "nobody has written since")


@graded(part="B", points=2, within=600.0, rules="D3 D8", unhurried=True, long=True, symptom="wrong")
async def test_simultaneous(cluster: Cluster) -> None:
    """Simultaneous Append and Crash.

    Fifty times, a server dies while an Append is on its way, and requests and replies get lost. Every second time it
    also loses its disk. It restarts after a second, and then has 2.2 seconds. So the test takes about three minutes.
    (The simulation stops after eighteen times.) Catches: a server that writes the value, the duplicate table and the
    log position separately, so that they do not match after a crash.
    """
    service, notebook = await start(cluster, 3)
    service.tap(UNRELIABLE)
    await service.put(notebook.ck, "k", "")
    for number in range(18 if cluster.world == "sim" else 50):
        ck = await new_clerk(service, f"writer-{number}")
        append = cluster.spawn(ck.append("k", token(0, number)))
        await cluster.sleep(cluster.random.uniform(0.0, 0.2))
        await service.kill(number % 3, and_disk=number % 2 == 1)
        await service.allow(1.0)
        value = await service.get(notebook.ck, "k")
        expect_tokens(notebook.ck, "k", value, [number + (token(0, number) in value)])
        await service.restart(number % 3)
        await service.allow(2.2)
        await service.finish(append, f'Append("k", …) by {ck.name}')
        await cluster.kill(ck.name)  # fifty idle processes would need much memory


@graded(part="B", points=2, within=180.0, rules="D6 D7", unhurried=True, symptom="wrong")
async def test_rejoin_mix1(cluster: Cluster) -> None:
    """replica waits correctly after disk loss.

    Only three of five servers run: one has missed the last two Appends, and two have lost their disks. A Get must stay
    unanswered for three seconds. Then the others come back. Catches: servers that count towards a majority although
    they have lost their disks.
    """
    service, notebook = await start(cluster, 5)
    await write_a_little(notebook)
    await service.kill(0)
    await notebook.append("k1")
    await notebook.append("k1")
    await service.allow(0.3)
    await notebook.check("only kv-0 is dead")
    await service.allow(0.3)
    await service.kill(1, 2, and_disk=True)
    await service.kill(3, 4)
    await service.restart(0, 1, 2)
    await service.allow(0.3)
    get = cluster.spawn((await new_clerk(service, "ck-2")).get("k1"))
    hint = "kv-1 and kv-2 have lost their disks, and kv-3 and kv-4 are dead"
    await service.unanswered(get, 'Get("k1") by ck-2', hint, within=3.0)
    await service.restart(3, 4)
    await notebook.append("k1")
    await notebook.check("kv-0, kv-3 and kv-4 have their disks")
    cluster.cancel(get)


@graded(part="B", points=2, within=300.0, rules="D6", unhurried=True, symptom="wrong")
async def test_rejoin_mix3(cluster: Cluster) -> None:
    """replica Paxos resumes correctly after disk loss.

    kv-1 and kv-2 are dead while kv-0, kv-3 and kv-4 agree on a hundred Appends. Then kv-0 loses its disk, and all five
    servers run again. Three of them do not know these Appends. The clerk at once sends two more. Catches: a server that
    has lost its disk and still votes in old instances, which may then get a second decision.
    """
    service, notebook = await start(cluster, 5)
    await write_a_little(notebook)
    await service.kill(1, 2)
    for _ in range(cluster.random.randint(100, 106)):
        await notebook.append("k1")
    await service.kill(0, and_disk=True)
    await cluster.sleep(0.05)
    await service.restart(1, 2, 0)
    await notebook.append("k1")
    await notebook.append("k1")
    await notebook.check("kv-3 and kv-4 were alive for all Appends, and have kept their disks")
