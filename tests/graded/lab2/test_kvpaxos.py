"""The course's original tests of the key/value service on Paxos.

The service must work with any majority of its servers. After each test, all requests and replies of its clerks are also
checked for linearizability.
"""

import asyncio

from kvpaxos_helpers import MEGABYTE, Service, expect_tokens, expect_value, slack
from paxos_helpers import shows_freed_memory, until_shrunk

from labs.testing import (
    UNRELIABLE,
    Clerk,
    Cluster,
    append_tokens,
    catches,
    graded,
    live_memory,
    random_text,
)

SUITE = "kvpaxos"


@graded(part="B", points=2, within=120.0, rules="B7 B2", unhurried=True)
async def test_basic(cluster: Cluster) -> None:
    """Basic put/append/get.

    Looks for: mistakes that show even without any failure; a server that does not learn operations from the other
    servers.
    """
    service = await Service.start(cluster, 3)
    ck = await service.clerk("ck-1", 0, 1, 2)
    at = await service.clerk_each()
    await service.append(ck, "app", "x")
    await service.append(ck, "app", "y")
    await service.check(ck, "app", "xy")
    await service.put(ck, "a", "aa")
    await service.check(ck, "a", "aa")
    await service.put(at[1], "a", "aaa")
    for other in (at[2], at[1], ck):
        await service.check(other, "a", "aaa", "it was put at kv-1")


async def concurrent_clients(cluster: Cluster, service: Service, know_all: bool) -> None:
    """In each round, let fifteen new clerks put or get one key at once. Then all servers must have the same value."""
    at = await service.clerk_each()
    random = cluster.random

    async def put_or_get(ck: Clerk) -> None:
        if random.random() < 0.5:
            await service.put(ck, "b", str(random.getrandbits(30)))
        else:
            await service.get(ck, "b")

    for turn in range(4 if cluster.world == "sim" else 20):
        known = [random.sample(range(3), 3 if know_all else 1) for _ in range(15)]
        clerks = await cluster.gather(*(service.clerk(f"ck-{client}-{turn}", *known[client]) for client in range(15)))
        await cluster.gather(*map(put_or_get, clerks))
        await service.check_same(at, "b")
        await service.dismiss(*clerks)


@graded(part="B", points=1, within=300.0, rules="B7 B2", unhurried=True, long=True, symptom="wrong")
async def test_concurrent_clients(cluster: Cluster) -> None:
    """Concurrent clients.

    Twenty times (four in the simulation), fifteen new clerks use the same key. Each of them knows only one server.
    Looks for: a server that answers a Get from its own data without an agreement; servers that execute operations in
    different orders.
    """
    service = await Service.start(cluster, 3)
    await concurrent_clients(cluster, service, know_all=False)


@graded(part="B", points=0.5, within=300.0, rules="B5 B8", unhurried=True, symptom="hang")
async def test_frees_log_memory(cluster: Cluster) -> None:
    """server frees Paxos log memory.

    A clerk puts twenty values of a megabyte to ten keys in turn, and other clerks read each of them. Then each server
    gets a few small requests. A second later, the servers may have grown by 20 MB on average. (Processes other than
    Python on Linux may keep freed memory. They get thirty more values first, and may grow by 40 MB.)
    """
    service = await Service.start(cluster, 3)
    ck = await service.clerk("ck-1", 0, 1, 2)
    at = await service.clerk_each()
    await service.put(ck, "a", "aa")
    await service.check(ck, "a", "aa")
    is_exact = await shows_freed_memory(cluster, "kv-0")
    before = await live_memory(cluster, service.servers)
    for number in range(0 if is_exact else 30):
        await service.put(ck, str(number % 10), random_text(cluster, MEGABYTE))
    for number in 2 * list(range(10)):
        value = random_text(cluster, MEGABYTE)
        await service.put(ck, str(number), value)
        await service.check(at[number % 3], str(number), value, "that was put last")
    for clerk in 2 * at:
        await service.put(clerk, "a", "aa")
        await service.check(clerk, "a", "aa")
    allowed = 10 * MEGABYTE + (10 * MEGABYTE if is_exact else slack(cluster))
    hint = "only ten values of a megabyte are needed"
    with catches(
        hang="a server that never calls Done(), or calls it much too late; a second log; old values that are kept in "
        "the duplicate table."
    ):
        await until_shrunk(cluster, before, allowed, 1.0, hint)


@graded(part="B", points=1, within=120.0, rules="B7 B2", unhurried=True)
async def test_no_partition(cluster: Cluster) -> None:
    """No partition.

    A clerk reads a key at one of five servers. Other clerks have written it at other servers. Looks for: a server that
    does not learn operations from the other servers.
    """
    service = await Service.start(cluster, 5)
    at = await service.clerk_each()
    await service.put(at[0], "1", "12")
    await service.put(at[2], "1", "13")
    await service.check(at[3], "1", "13")


@graded(part="B", points=1, within=120.0, rules="B10", unhurried=True, symptom="hang")
async def test_progress_in_majority(cluster: Cluster) -> None:
    """Progress in majority.

    Three of five servers can reach each other.
    """
    service = await Service.start(cluster, 5)
    at = await service.clerk_each()
    await service.put(at[2], "1", "13")
    service.part("234", "01")
    with catches(hang="servers that wait for replies from all others, although they are a majority."):
        await service.put(at[2], "1", "14")
    await service.check(at[4], "1", "14")


async def minority(
    cluster: Cluster, *groups: str
) -> tuple[Service, list[Clerk], asyncio.Task[None], asyncio.Task[str]]:
    """Start a Put at kv-0 and a Get at kv-1, which are cut off. Check that only the other three servers answer."""
    service = await Service.start(cluster, 5)
    at = await service.clerk_each()
    await service.put(at[2], "1", "13")
    service.part("234", *groups)
    await service.put(at[2], "1", "14")
    put, get = cluster.spawn(at[0].put("1", "15")), cluster.spawn(at[1].get("1"))
    hint = "kv-0 and kv-1 reach at most each other, and two of five are no majority"
    await service.unanswered(put, 'Put("1", "15") by ck-at-0', hint)
    await service.unanswered(get, 'Get("1") by ck-at-1', hint, within=0.0)
    await service.check(at[4], "1", "14", "the Put of 15 was sent to a minority, and is not answered")
    await service.put(at[3], "1", "16")
    await service.check(at[4], "1", "16")
    return service, at, put, get


@graded(part="B", points=1, within=120.0, rules="B7 B9", unhurried=True, symptom="wrong")
async def test_no_progress_in_minority(cluster: Cluster) -> None:
    """No progress in minority.

    Two of five servers can reach each other.
    """
    with catches(wrong="servers that answer reads or writes without an agreement by a majority."):
        _, _, put, get = await minority(cluster, "01")
    cluster.cancel(put, get)


@graded(part="B", points=1, within=300.0, rules="B9", unhurried=True)
async def test_completion_after_heal(cluster: Cluster) -> None:
    """Completion after heal.

    At first, kv-0 and kv-1 cannot reach any other server, and each has a waiting operation. Then kv-0 is connected to a
    majority, and later kv-1. The Put at kv-0 must then be answered within three seconds. The Get at kv-1 has ten,
    and must not be answered before.
    """
    # The two start apart. Otherwise kv-1 could pass its Get on to kv-0, and get the answer through that open call.
    service, at, put, get = await minority(cluster, "0", "1")
    service.part("0234", "1")
    with catches(hang="a server that gives up, or that does not catch up."):
        await service.finish(put, 'Put("1", "15") by ck-at-0, whose server had joined a majority,', within=3.0)
    await service.unanswered(get, 'Get("1") by ck-at-1', "kv-1 reaches no other server", within=0.0)
    for number in (4, 0):
        await service.check(at[number], "1", "15", "that was put last")
    service.part("012", "34")
    await service.finish(get, 'Get("1") by ck-at-1, whose server had joined a majority,', within=10.0)
    await service.check(at[1], "1", "15", "that was put last")


@graded(part="B", points=1, within=300.0, rules="B11", unhurried=True)
async def test_basic_unreliable(cluster: Cluster) -> None:
    """Basic put/get, unreliable.

    Requests and replies get lost. Looks for: a server that treats a lost message as a refusal; a clerk that does not
    retry.
    """
    service = await Service.start(cluster, 3)
    service.tap(UNRELIABLE)
    ck = await service.clerk("ck-1", 0, 1, 2)
    at = await service.clerk_each()
    await service.put(ck, "a", "aa")
    await service.check(ck, "a", "aa")
    await service.put(at[1], "a", "aaa")
    for other in (at[2], at[1], ck):
        await service.check(other, "a", "aaa", "it was put at kv-1")


@graded(part="B", points=1, within=300.0, rules="B7 B8", unhurried=True, symptom="wrong")
async def test_sequences_unreliable(cluster: Cluster) -> None:
    """Sequence of puts, unreliable.

    Six times, each of five new clerks appends to its own key and reads it twice, while requests and replies get lost.
    Also looks for: a Get that returns an old value.
    """
    service = await Service.start(cluster, 3)
    service.tap(UNRELIABLE)

    async def append_and_read(ck: Clerk, key: str) -> None:
        value = await service.get(ck, key)
        for digit in "012":
            await service.append(ck, key, digit)
        await cluster.sleep(0.1)
        for _ in range(2):
            await service.check(ck, key, value + "012", "no other client writes that key")

    with catches(twice="an Append that is executed again, by the same server or another one."):
        for turn in range(6):
            clerks = [await service.clerk(f"ck-{client}-{turn}") for client in range(5)]
            await cluster.gather(*(append_and_read(ck, str(client)) for client, ck in enumerate(clerks)))
            await service.dismiss(*clerks)


@graded(part="B", points=1, within=300.0, rules="B7 B8", unhurried=True, long=True, symptom="wrong")
async def test_concurrent_clients_unreliable(cluster: Cluster) -> None:
    """Concurrent clients, unreliable.

    Twenty times (four in the simulation), fifteen new clerks that know all servers use the same key, while requests and
    replies get lost. Looks for: a server that answers a Get from its own data without an agreement; a late copy of an
    old Put that is executed again.
    """
    service = await Service.start(cluster, 3)
    service.tap(UNRELIABLE)
    await concurrent_clients(cluster, service, know_all=True)


@graded(part="B", points=1, within=300.0, rules="B8 B2", unhurried=True, symptom="wrong")
async def test_concurrent_appends_unreliable(cluster: Cluster) -> None:
    """Concurrent Append to same key, unreliable.

    Five clerks send five Appends each, while requests and replies get lost. Looks for: Appends that are lost, executed
    twice, or executed in a different order by some servers.
    """
    service = await Service.start(cluster, 3)
    service.tap(UNRELIABLE)
    reader = await service.clerk("ck-reader", 0, 1, 2)
    clerks = [await service.clerk(f"ck-{client}") for client in range(5)]
    await service.put(reader, "k", "")
    appends = (append_tokens(ck, client, "k", 5) for client, ck in enumerate(clerks))
    await service.answer(cluster.gather(*appends), "one of the Appends of five clerks")
    value = await service.check_same([reader, *await service.clerk_each()], "k")
    with catches(twice="a retried Append that is executed again, by the same server or another one."):
        expect_tokens(reader, "k", value, [5] * 5)


@graded(part="B", points=1, within=300.0, rules="B2", unhurried=True, long=True, symptom="hang")
async def test_holes(cluster: Cluster) -> None:
    """Tolerates holes in paxos sequence.

    Ten clients keep kv-0 and kv-1 busy for three seconds. Then these two are cut off, so that some instances stay
    undecided. The other three servers must continue. After the partition, all five must answer again. The test does
    this five times; the simulation twice, with 0.3 s of load. Looks for: a server that waits for an instance in which
    nobody proposes any more.
    """
    rounds, seconds = (2, 0.3) if cluster.world == "sim" else (5, 3.0)
    service = await Service.start(cluster, 5)
    random = cluster.random

    async def put_and_get(key: str, clerks: list[Clerk], cut_at: float, over: asyncio.Event) -> None:
        last = ""
        await clerks[0].put(key, last)
        while not over.is_set():
            ck = random.choice(clerks)
            if random.random() < 0.5:
                last = str(random.getrandbits(30))
                await ck.put(key, last)
            else:
                expect_value(ck, key, await ck.get(key), last, "no other client writes that key")
            # The pauses save processor time. They are shortest at the cut, which must interrupt agreements.
            await cluster.sleep(random.uniform(0.0, min(0.3, abs(cut_at - cluster.now()))))

    for turn in range(rounds):
        ck = await service.clerk(f"ck-{turn}-at-2", 2)
        await service.put(ck, "q", "q")
        clients = [[await service.clerk(f"ck-{client}-{turn}-at-{at}", at) for at in (0, 1)] for client in range(10)]
        cut_at, over = cluster.now() + seconds, asyncio.Event()
        busy = [cluster.spawn(put_and_get(str(key), clerks, cut_at, over)) for key, clerks in enumerate(clients)]
        await cluster.sleep(seconds)
        service.part("234", "01")
        await service.check(ck, "q", "q")
        await service.put(ck, "q", "qq")
        await service.check(ck, "q", "qq")
        service.part("01234")
        over.set()
        for client, task in enumerate(busy):
            await service.finish(
                task, f"the last request of client {client} to kv-0 or kv-1, after the partition had ended,"
            )
        await service.check(ck, "q", "qq")
        await service.dismiss(ck, *(clerk for clerks in clients for clerk in clerks))


@graded(part="B", points=1, within=300.0, rules="B8 B2", unhurried=True, long=True)
async def test_many_clients_changing_partitions(cluster: Cluster) -> None:
    """Many clients, changing partitions.

    One Put comes first. Then for twenty seconds (five in the simulation), each of ten clerks appends to its own key and
    reads it, while messages get lost and the partition changes several times a second. Looks for: mistakes that show
    only rarely, such as Appends that are lost, or executed again by another server.
    """
    service = await Service.start(cluster, 5)
    clerks = [await service.clerk(f"ck-{client}") for client in range(10)]
    # A right solution may answer nothing during the partitions, and then sleep in a long back-off. This Put shows that
    # the service works, so that it does not get the short time limit of a service that has never answered.
    await service.put(clerks[0], "first", "1")
    service.tap(UNRELIABLE)
    seconds, pause = (5.0, 0.01) if cluster.world == "sim" else (20.0, 0.05)
    end = cluster.now() + seconds

    async def append_and_get(client: int, ck: Clerk) -> None:
        key, value = str(client), ""
        await ck.put(key, value)
        while cluster.now() < end:
            if cluster.random.random() < 0.5:
                more = str(cluster.random.getrandbits(20))
                await ck.append(key, more)
                value += more
            else:
                expect_value(ck, key, await ck.get(key), value, "no other client writes that key")
            await cluster.sleep(pause)

    busy = [cluster.spawn(append_and_get(client, ck)) for client, ck in enumerate(clerks)]
    await service.repartition(end - cluster.now())
    for client, task in enumerate(busy):
        await service.finish(task, f"the last request of ck-{client}, after the last partition had ended,")
