"""The course's original tests of the key/value service on Paxos.

The service must work with any majority of its servers. After each test, all requests and replies of its clerks are also
checked for linearizability.
"""

import asyncio

from labs.cluster import Clerk, Cluster
from labs.cluster.faults import UNRELIABLE
from labs.cluster.grading import (
    check_appends,
    expect_equal,
    graded,
    live_memory,
    random_text,
    until_freed,
)
from labs.cluster.operations import A_WHILE, ANSWER_WITHIN, append_tokens
from labs.services.kvpaxos import MEGABYTE, Service, slack

SUITE = "kvpaxos"


@graded(part="B", points=2, within=60.0, rules="B2 B7")
async def test_basic(cluster: Cluster) -> None:
    """Basic put/append/get.

    Catches: mistakes that show even without any failure; a server that does not learn operations from the other
    servers.
    """
    service = await Service.start(cluster, 3)
    ck = await service.clerk("ck-1")
    at = await service.clerk_each()
    await service.append(ck, "app", "x")
    await service.append(ck, "app", "y")
    await service.check(ck, "app", "xy")
    await service.put(ck, "a", "aa")
    await service.check(ck, "a", "aa")
    await service.put(at[1], "a", "aaa")
    for other in (at[2], at[1], ck):
        await service.check(other, "a", "aaa", "it was put at kv-1")


async def concurrent_clients(cluster: Cluster, service: Service, clerks: list[Clerk]) -> None:
    """Let all clerks put or get one key at once. Then all servers must have the same value. Do this eight times."""
    at = await service.clerk_each()

    async def put_or_get(ck: Clerk) -> None:
        if cluster.random.random() < 0.5:
            await ck.put("b", str(cluster.random.getrandbits(30)))
        else:
            await ck.get("b")

    for _ in range(8):
        await cluster.gather(*map(put_or_get, clerks))
        await service.check_same(at, "b")


@graded(part="B", points=1, within=90.0, rules="B2 B7")
async def test_concurrent_clients(cluster: Cluster) -> None:
    """Concurrent clients.

    Fifteen clerks use the same key, and each of them knows only one server. Catches: a server that answers a Get from
    its own data without an agreement; servers that execute operations in different orders.
    """
    service = await Service.start(cluster, 3)
    clerks = [await service.clerk(f"ck-{number}", cluster.random.randrange(3)) for number in range(15)]
    await concurrent_clients(cluster, service, clerks)


@graded(part="B", points=0.5, within=150.0, rules="B5 B8")
async def test_frees_log_memory(cluster: Cluster) -> None:
    """server frees Paxos log memory.

    A clerk puts many values of a megabyte to ten keys in turn, and other clerks read the last ten. Then each server
    gets a few small requests. No server may use much more memory than ten values need. Catches: a server that never
    calls Done(), or calls it much too late; a second log; old values that are kept in the duplicate table.
    """
    # A real process keeps some freed memory, so a leak is visible only after many values.
    count = 20 if cluster.world == "sim" else 50
    service = await Service.start(cluster, 3)
    ck = await service.clerk("ck-1")
    at = await service.clerk_each()
    for clerk in at:
        await service.put(clerk, "a", "aa")
    before = await live_memory(cluster, service.servers)
    values = [random_text(cluster, MEGABYTE) for _ in range(count)]
    for number, value in enumerate(values):
        await service.put(ck, str(number % 10), value)
    for number, value in list(enumerate(values))[-10:]:
        await service.check(at[number % 3], str(number % 10), value, "that was put last")
    for _ in range(2):
        for clerk in at:
            await service.put(clerk, "a", "aa")
            await service.check(clerk, "a", "aa")
    allowed = 10 * MEGABYTE + slack(cluster)
    await until_freed(
        cluster,
        before,
        allowed,
        f"{count} values of {MEGABYTE:,} bytes were put to 10 keys",
        "the old values are still in the Paxos log, in a copy of it, or in the duplicate table",
    )


@graded(part="B", points=1, within=60.0, rules="B2 B7")
async def test_no_partition(cluster: Cluster) -> None:
    """No partition.

    A clerk reads a key at one of five servers. Other clerks have written it at other servers. Catches: a server that
    does not learn operations from the other servers.
    """
    service = await Service.start(cluster, 5)
    at = await service.clerk_each()
    await service.put(at[0], "1", "12")
    await service.put(at[2], "1", "13")
    await service.check(at[3], "1", "13")


@graded(part="B", points=1, within=60.0, rules="B10")
async def test_progress_in_majority(cluster: Cluster) -> None:
    """Progress in majority.

    Three of five servers can reach each other. Catches: servers that wait for replies from all others, although they
    are a majority.
    """
    service = await Service.start(cluster, 5)
    at = await service.clerk_each()
    await service.put(at[0], "1", "13")
    service.part("234", "01")
    await service.put(at[2], "1", "14")
    await service.check(at[4], "1", "14")


async def minority(
    cluster: Cluster, *groups: str
) -> "tuple[Service, list[Clerk], asyncio.Task[None], asyncio.Task[str]]":
    """Start a Put at kv-0 and a Get at kv-1, which are cut off. Check that only the other three servers answer."""
    service = await Service.start(cluster, 5)
    at = await service.clerk_each()
    await service.put(at[2], "1", "14")
    service.part("234", *groups)
    put, get = cluster.spawn(at[0].put("1", "15")), cluster.spawn(at[1].get("1"))
    hint = "kv-0 and kv-1 reach at most each other, and two of five are no majority"
    await service.unanswered(put, 'Put("1", "15") by ck-at-0', hint)
    await service.unanswered(get, 'Get("1") by ck-at-1', hint, within=0.0)
    await service.check(at[4], "1", "14", "only a minority knows of Put 15")
    await service.put(at[3], "1", "16")
    await service.check(at[4], "1", "16")
    await service.unanswered(put, 'Put("1", "15") by ck-at-0', hint, within=0.0)
    await service.unanswered(get, 'Get("1") by ck-at-1', hint, within=0.0)
    return service, at, put, get


@graded(part="B", points=1, within=60.0, rules="B7 B9")
async def test_no_progress_in_minority(cluster: Cluster) -> None:
    """No progress in minority.

    Two of five servers can reach each other. Catches: servers that answer reads or writes without an agreement by a
    majority.
    """
    _, _, put, get = await minority(cluster, "01")
    cluster.cancel(put, get)


@graded(part="B", points=1, within=90.0, rules="B9")
async def test_completion_after_heal(cluster: Cluster) -> None:
    """Completion after heal.

    At first, kv-0 and kv-1 cannot reach any other server, and each has a waiting operation. Then kv-0 is connected to a
    majority, and later kv-1. Each operation must be answered when its server reaches a majority, and not before.
    Catches: a server that gives up, or that does not catch up.
    """
    service, at, put, get = await minority(cluster, "0", "1")
    service.part("0234", "1")
    await service.finish(put, 'Put("1", "15") by ck-at-0, whose server had joined a majority,')
    await service.unanswered(get, 'Get("1") by ck-at-1', "kv-1 reaches no other server", within=A_WHILE / 2)
    for number in (4, 0):
        await service.check(at[number], "1", "15", "that was put last")
    service.part("012", "34")
    await service.finish(get, 'Get("1") by ck-at-1, whose server had joined a majority,')
    await service.check(at[1], "1", "15", "that was put last")


@graded(part="B", points=1, within=90.0, rules="B11")
async def test_basic_unreliable(cluster: Cluster) -> None:
    """Basic put/get, unreliable.

    Requests and replies get lost. Catches: a server that treats a lost message as a refusal; a clerk that does not
    retry.
    """
    service = await Service.start(cluster, 3)
    service.tap(UNRELIABLE)
    ck = await service.clerk("ck-1")
    at = await service.clerk_each()
    await service.put(ck, "a", "aa")
    await service.check(ck, "a", "aa")
    await service.put(at[1], "a", "aaa")
    for other in (at[2], at[1], ck):
        await service.check(other, "a", "aaa", "it was put at kv-1")


@graded(part="B", points=1, within=120.0, rules="B7 B8")
async def test_sequences_unreliable(cluster: Cluster) -> None:
    """Sequence of puts, unreliable.

    Six times, each of five clients appends to its own key and reads it twice, while requests and replies get lost.
    Catches: an Append that is executed again, by the same server or another one; a Get that returns an old value.
    """
    service = await Service.start(cluster, 3)
    service.tap(UNRELIABLE)

    async def append_and_read(client: int) -> None:
        key, value = str(client), ""
        for turn in range(6):
            ck = await service.clerk(f"ck-{client}-{turn}")
            await service.check(ck, key, value, "no other client writes that key")
            for digit in "012":
                await ck.append(key, digit)
            value += "012"
            await cluster.sleep(0.1)
            for _ in range(2):
                await service.check(ck, key, value, "no other client writes that key")

    await cluster.gather(*map(append_and_read, range(5)))


@graded(part="B", points=1, within=120.0, rules="B7 B8")
async def test_concurrent_clients_unreliable(cluster: Cluster) -> None:
    """Concurrent clients, unreliable.

    Fifteen clerks that know all servers use the same key, while requests and replies get lost. Catches: a server that
    answers a Get from its own data without an agreement; a late copy of an old Put that is executed again.
    """
    service = await Service.start(cluster, 3)
    service.tap(UNRELIABLE)
    clerks = [await service.clerk(f"ck-{number}") for number in range(15)]
    await concurrent_clients(cluster, service, clerks)


@graded(part="B", points=1, within=120.0, rules="B2 B8")
async def test_concurrent_appends_unreliable(cluster: Cluster) -> None:
    """Concurrent Append to same key, unreliable.

    Five clerks send five Appends each, while requests and replies get lost. Catches: Appends that are lost, executed
    twice, or executed in a different order by some servers.
    """
    service = await Service.start(cluster, 3)
    service.tap(UNRELIABLE)
    clerks = [await service.clerk(f"ck-{client}") for client in range(5)]
    await service.put(clerks[0], "k", "")
    await cluster.gather(*(append_tokens(ck, client, "k", 5) for client, ck in enumerate(clerks)))
    at = await service.clerk_each()
    check_appends('Get("k") by ck-at-0', await service.check_same(at, "k"), [5] * 5)


@graded(part="B", points=1, within=120.0, rules="B2")
async def test_holes(cluster: Cluster) -> None:
    """Tolerates holes in paxos sequence.

    kv-0 and kv-1 are cut off while clerks keep them busy, so that some instances stay undecided. The other three
    servers must continue. After the partition, all five must answer again. Catches: a server that waits for an instance
    in which nobody proposes any more.
    """
    service = await Service.start(cluster, 5)
    ck = await service.clerk("ck-at-2", 2)
    clients = [[await service.clerk(f"ck-{client}-at-{number}", number) for number in (0, 1)] for client in range(5)]
    for _ in range(3):
        service.part("01234")
        await service.put(ck, "q", "q")
        over = asyncio.Event()

        async def put_and_get(client: int, over: asyncio.Event) -> None:
            key, last = str(client), ""
            await clients[client][0].put(key, last)
            while not over.is_set():
                ck = cluster.random.choice(clients[client])
                if cluster.random.random() < 0.5:
                    last = str(cluster.random.getrandbits(30))
                    await ck.put(key, last)
                else:
                    expect_equal(
                        f'Get("{key}") by {ck.name}', await ck.get(key), last, "no other client writes that key"
                    )
                await cluster.sleep(0.02)

        busy = [cluster.spawn(put_and_get(client, over)) for client in range(5)]
        await cluster.sleep(A_WHILE / 2)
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


@graded(part="B", points=1, within=150.0, rules="B2 B8")
async def test_many_clients_changing_partitions(cluster: Cluster) -> None:
    """Many clients, changing partitions.

    Each of ten clerks appends to its own key and reads it, while messages get lost and the partition changes several
    times a second. Catches: mistakes that show only rarely, such as Appends that are lost, or executed again by another
    server.
    """
    service = await Service.start(cluster, 5)
    service.tap(UNRELIABLE)
    clerks = [await service.clerk(f"ck-{client}") for client in range(10)]
    end = cluster.now() + 5.0

    async def append_and_get(client: int, ck: Clerk) -> None:
        key, value = str(client), ""
        await ck.put(key, value)
        while cluster.now() < end:
            if cluster.random.random() < 0.5:
                more = str(cluster.random.getrandbits(20))
                await ck.append(key, more)
                value += more
            else:
                expect_equal(f'Get("{key}") by {ck.name}', await ck.get(key), value, "no other client writes that key")
            await cluster.sleep(0.01)

    busy = [cluster.spawn(append_and_get(client, ck)) for client, ck in enumerate(clerks)]
    await service.repartition(end - cluster.now())
    for client, task in enumerate(busy):
        await service.finish(
            task, f"the last request of ck-{client}, after the last partition had ended,", 3 * ANSWER_WITHIN
        )
