"""The key/value service on Paxos: rules that the course's original tests do not check."""

import asyncio
import math
from functools import partial

from catching_up import catches_up
from kvpaxos_helpers import MEGABYTE, Service, expect_tokens, expect_value, slack
from lab2_recovery import check_servers
from paxos_helpers import leak_limits, small_slack

from labs.testing import (
    A_LONG_WHILE,
    A_WHILE,
    ANSWER_WITHIN,
    EVIL,
    Attack,
    Clerk,
    Cluster,
    Faults,
    NotInTime,
    Storm,
    about,
    catches,
    graded,
    growth,
    live_memory,
    random_text,
    token,
    until_freed,
    use_shared_keys,
)

SUITE = "kvpaxos"


# --- servers that die, hang, are paused, or come back ----------------------------------------------------------------


@graded(part="B+", points=0.5, within=120.0, rules="B8 B10 B11")
async def test_servers_die(cluster: Cluster) -> None:
    """Two of five servers die under load.

    Five clerks append to one key. Meanwhile kv-0, which has proposed first, is killed. Later a second server is killed.
    Looks for: an operation that was answered, but is lost when its server dies; a clerk or server that waits for a dead
    server.
    """
    service = await Service.start(cluster, 5)
    await service.put(await service.clerk("ck-at-0", 0), "k", "")
    clerks = [await service.clerk(f"ck-{client}") for client in range(5)]
    counts = [0] * 5
    over = asyncio.Event()

    async def append(ck: Clerk, client: int) -> None:
        while not over.is_set():
            await ck.append("k", token(client, counts[client]))
            counts[client] += 1
            await cluster.sleep(0.04)

    busy = [cluster.spawn(append(ck, client)) for client, ck in enumerate(clerks)]
    await cluster.sleep(cluster.random.uniform(0.2, 0.6))
    await cluster.kill("kv-0")
    await cluster.sleep(cluster.random.uniform(0.5, 1.5))
    dead = cluster.random.randrange(1, 5)
    await cluster.kill(f"kv-{dead}")
    await cluster.sleep(A_WHILE)
    over.set()
    for client, task in enumerate(busy):
        await service.finish(task, f"an Append by ck-{client}, while all servers but kv-0 and kv-{dead} were alive,")
    alive = [number for number in range(1, 5) if number != dead]
    readers = [await service.clerk(f"ck-at-{number}", number) for number in alive]
    expect_tokens(readers[0], "k", await service.check_same(readers, "k"), counts)


@graded(part="B+", points=1, within=60.0, rules="B9 A8", symptom="wrong")
async def test_dead_majority(cluster: Cluster) -> None:
    """One of three servers alone answers nothing.

    kv-0 dies. Then kv-1 hangs for five seconds, and dies, too.
    """
    service = await Service.start(cluster, 3)
    ck = await service.clerk("ck-1", 2)
    other = await service.clerk("ck-2", 2)
    await service.put(ck, "a", "1")
    await cluster.kill("kv-0")
    await service.put(ck, "a", "2")
    cluster.pause("kv-1")
    put, get = cluster.spawn(ck.put("a", "3")), cluster.spawn(other.get("a"))
    with catches(
        wrong="a server that accepts its own vote as a majority when the others are dead; a server that takes a "
        "timeout for a vote."
    ):
        await service.unanswered(put, 'Put("a", "3") by ck-1', "kv-0 is dead and kv-1 hangs", within=A_LONG_WHILE)
        await cluster.kill("kv-1")
        await service.unanswered(put, 'Put("a", "3") by ck-1', "two of three servers are dead", within=2 * A_WHILE)
        await service.unanswered(get, 'Get("a") by ck-2', "two of three servers are dead", within=0.0)
    cluster.cancel(put, get)


@graded(part="B+", points=1.5, within=60.0, rules="B9 A8", symptom="wrong")
async def test_two_halves_answer_nothing(cluster: Cluster) -> None:
    """Half of the servers are no majority.

    Four servers are split into two halves, and each half gets an Append. Both must wait until the partition ends.
    """
    service = await Service.start(cluster, 4)
    clerks = [await service.clerk(f"ck-at-{number}", number) for number in (0, 2)]
    await service.put(clerks[0], "k", "")
    service.part("01", "23")
    appends = [cluster.spawn(ck.append("k", token(client, 0))) for client, ck in enumerate(clerks)]
    await cluster.sleep(A_WHILE)
    with catches(wrong="a majority that is rounded the wrong way, so that each half has its own data."):
        for ck, append in zip(clerks, appends, strict=True):
            await service.unanswered(append, f'Append("k", …) by {ck.name}', "two of four are no majority", within=0.0)
    service.part("0123")
    for ck, append in zip(clerks, appends, strict=True):
        await service.finish(append, f'Append("k", …) by {ck.name}, after the partition had ended,')
    expect_tokens(clerks[0], "k", await service.check_same(clerks, "k"), [1, 1])


@graded(part="B+", points=0.5, within=60.0, rules="B11 A13 A8", symptom="hang")
async def test_clerk_asks_others(cluster: Cluster) -> None:
    """When a server does not answer, the clerk asks another one.

    One of five servers is dead and one hangs (SIGSTOP), and the clerk asks these two first.
    """
    service = await Service.start(cluster, 5)
    dead, hanging, *others = order = cluster.random.sample(range(5), 5)
    ck = await service.clerk("ck-1", *order)
    await service.put(ck, "a", "1")
    await cluster.kill(service.servers[dead])
    with catches(
        hang="a clerk that keeps asking the same server, or waits forever for a reply; a server that waits for the "
        "hanging server."
    ):
        await service.put(ck, "a", "2")
        cluster.pause(service.servers[hanging])
        new = await service.clerk("ck-2", *order)
        await cluster.gather(*(service.append(clerk, "a", "2") for clerk in (new, ck)))
        for clerk in (new, ck):
            await service.check(
                clerk, "a", "222", f"{', '.join(f'kv-{number}' for number in sorted(others))} are a majority"
            )
    cluster.resume(service.servers[hanging])
    for number in (*others, hanging):
        await service.check(await service.clerk(f"ck-at-{number}", number), "a", "222", "both clerks have read that")


@graded(part="B+", points=0.25, within=90.0, rules="B10 A8 A13")
async def test_any_server_may_hang(cluster: Cluster) -> None:
    """Whichever server hangs, each of the others answers.

    Each of three servers in turn is paused (SIGSTOP) for a while. Clerks that know only one server ask the other two.
    The server that is paused next is always asked first, so that it is likely to be the leader. Looks for: data that
    only one server has; a server that passes all requests to a leader, and does not notice that the leader hangs.
    """
    service = await Service.start(cluster, 3)
    at = await service.clerk_each()
    value = "0"
    await service.put(at[0], "k", value)
    for hanging in range(3):
        await cluster.sleep(A_WHILE / 5)  # with no agreement under way, only a request can show that the server hangs
        cluster.pause(service.servers[hanging])
        awake = [(hanging + 1) % 3, (hanging + 2) % 3]
        for number in awake:
            await service.append(at[number], "k", str(number))
            value += str(number)
        await service.check(at[awake[0]], "k", value, f"kv-{awake[0]} and kv-{awake[1]} are a majority")
        cluster.resume(service.servers[hanging])
        await service.check(at[hanging], "k", value, f"kv-{hanging} has resumed")


@graded(part="B+", points=1, within=60.0, rules="B7 B9", symptom="wrong")
async def test_server_that_was_cut_off(cluster: Cluster) -> None:
    """A server that was cut off returns no old values.

    At first, kv-0 answers all requests. Then it is cut off while it executes a Get, and a=2 is written at the other
    servers. After that, kv-0 gets another Get, which must wait until kv-0 is connected again.
    """
    service = await Service.start(cluster, 3)
    old, new = await service.clerk("ck-old", 0), await service.clerk("ck-new", 1, 2)
    earlier = await service.clerk("ck-earlier", 0)
    await service.put(old, "a", "1")
    await service.check(old, "a", "1")
    for name in ("kv-1", "kv-2"):
        cluster.tap(name, Faults(reply_lost=1.0, silent=cluster.parameters.get("timeouts", True)), sources=["kv-0"])
    first = cluster.spawn(earlier.get("a"))
    await cluster.sleep(A_WHILE / 5)
    service.part("0", "12")
    await service.put(new, "a", "2")
    get = cluster.spawn(old.get("a"))
    with catches(
        wrong="a server that answers Gets from its own data because it has been the only proposer for a long time."
    ):
        await service.unanswered(get, 'Get("a") by ck-old', "kv-0 reaches no other server", within=1.5 * A_WHILE)
    for name in ("kv-1", "kv-2"):
        cluster.untap(name)
    service.part("012")
    value = await service.finish(get, 'Get("a") by ck-old, whose server is no longer cut off,')
    with catches(lost="a Get that is answered from the server's own data, or with the result of an earlier Get."):
        expect_value(old, "a", value, "2", "the Get started after Put 2 was answered")
    await service.finish(first, 'Get("a") by ck-earlier')


@graded(part="B+", points=1, within=60.0, rules="B7", symptom="wrong")
async def test_server_that_slept(cluster: Cluster) -> None:
    """A server that was paused returns no old values.

    At first, kv-0 answers all requests. Then it is paused (SIGSTOP) for three seconds, and a=2 is written at the other
    servers. So is a new key. When kv-0 resumes, a Get of each is waiting for it, and the other servers cannot call it
    yet.
    """
    service = await Service.start(cluster, 3)
    old, new = await service.clerk("ck-old", 0), await service.clerk("ck-new", 1, 2)
    second = await service.clerk("ck-old-2", 0)
    await service.put(old, "a", "1")
    await service.check(old, "a", "1")
    for name in ("kv-1", "kv-2"):
        cluster.cut(name, "kv-0")  # so that their calls fail at once: other tests are about waiting for a paused server
    if not cluster.parameters.get("timeouts", True):
        await cluster.sleep(A_WHILE / 5)  # a call that is under way would hang for the whole pause
    cluster.pause("kv-0")
    await service.put(new, "a", "2")
    await service.put(new, "new", "1")
    await cluster.sleep(3 * A_WHILE)
    cluster.spawn(second.get("new"))  # the check of the history judges any answer
    get = cluster.spawn(old.get("a"))
    await cluster.sleep(A_WHILE / 5)
    cluster.resume("kv-0")
    await cluster.finishes(get, A_WHILE)
    for name in ("kv-1", "kv-2"):
        cluster.join(name, "kv-0")
    value = await service.finish(get, 'Get("a") by ck-old, whose server had resumed,')
    with catches(lost="a server that answers from its own data because it does not notice the pause."):
        expect_value(old, "a", value, "2", "the Get started after Put 2 was answered")


@graded(part="B+", points=1, within=60.0, rules="B6", symptom="wrong")
async def test_server_that_lost_its_memory(cluster: Cluster) -> None:
    """A server that lost its memory does not count towards a majority.

    kv-0 and kv-2 write a=2 while kv-1 is cut off. Then kv-2 restarts without memory, and kv-0 is cut off. Neither kv-1
    nor kv-2 knows about a=2. In the end, a new clerk asks kv-2 first. Also looks for: a clerk that stays with a
    restarted server that refuses.
    """
    service = await Service.start(cluster, 3)
    at = await service.clerk_each()
    await service.put(at[1], "a", "1")
    service.part("02", "1")
    await service.put(at[0], "a", "2")
    await cluster.kill("kv-2")
    service.part("12", "0")
    await cluster.restart("kv-2")
    get = cluster.spawn(at[1].get("a"))
    with catches(lost="a server that votes again in an instance where it may have voted before its restart."):
        if await cluster.finishes(get, 2 * A_WHILE):
            expect_value(
                at[1], "a", get.result(), "2", "Put 2 was answered while kv-1 was cut off, and then kv-2 restarted"
            )
        service.part("012")
        value = await service.finish(get, 'Get("a") by ck-at-1, after the partition had ended,')
        expect_value(at[1], "a", value, "2", "the Get started after Put 2 was answered")
    has_timeouts = cluster.parameters.get("timeouts", True)
    await service.put(await service.clerk("ck-1", 2, 1, 0) if has_timeouts else at[1], "a", "3")
    await service.check(at[0], "a", "3")


@graded(part="B+", points=0.5, within=90.0, rules="B6 B8", symptom="wrong")
async def test_server_that_restarted_with_much_to_learn(cluster: Cluster) -> None:
    """If a restarted server answers, the answer is right.

    One of five servers, kv-4, restarts. Meanwhile eight values change, each of half a megabyte. Then a clerk sends kv-4
    an Append that was already executed, and another clerk reads all values there.
    """
    service = await Service.start(cluster, 5)
    ck, other = await service.clerk("ck-1", 0, 4), await service.clerk("ck-2", 0, 1)
    values = {f"k{number}": str(number) * 500_000 for number in range(8)}
    for key, value in values.items():
        await service.put(other, key, value)
    service.corner(ck, 0)
    cluster.tap("kv-0", Faults(reply_lost=1.0), sources=[ck.name])
    append = cluster.spawn(ck.append("k", "D"))

    async def executed() -> bool:
        return await other.get("k") == "D"

    what = 'Get("k") by ck-2 to give "D", which ck-1 appends while its replies are lost'
    with about(asked=other.name, key="k", servers=[ck.name], values=["D"]):
        await cluster.until(executed, ANSWER_WITHIN, what)
    await cluster.kill("kv-4")
    for name in service.servers[:4]:  # so that values change between any two calls of kv-4
        cluster.tap(name, Faults(delay=A_WHILE / 20), sources=["kv-4"])
    await cluster.restart("kv-4")
    for turn in range(10):
        for key in values:
            await service.append(other, key, str(turn))
            values[key] += str(turn)
            await cluster.sleep(A_WHILE / 100)
    for name in service.servers[:4]:
        cluster.tap(name, sources=["kv-4"])
    cluster.cut("kv-4", "kv-0")  # kv-4 cannot forward requests to kv-0
    service.corner(ck, 4)
    await cluster.finishes(append, 3 * A_WHILE)
    reader = await service.clerk("ck-at-4", 4)
    with catches(
        lost="a server that mixes older and newer data.",
        twice="a server that gets the data from others but not the duplicate table.",
    ):
        for key, value in {"k": "D", **values}.items():
            get = cluster.spawn(reader.get(key))
            if not await cluster.finishes(get, 3 * A_WHILE):
                cluster.cancel(get)
                break  # a restarted server does not have to answer
            expect_value(
                reader, key, get.result(), value, "kv-4 has restarted, and must answer correctly or not at all"
            )
    cluster.cancel(append)


@graded(part="B+", points=0.5, within=60.0, rules="B10 B2", symptom="hang")
async def test_deaf_server(cluster: Cluster) -> None:
    """A server that the others cannot call still serves its clerks.

    kv-0 can call the others, but they cannot call it.
    """
    service = await Service.start(cluster, 3)
    at = await service.clerk_each()
    for name in ("kv-1", "kv-2"):
        cluster.cut(name, "kv-0")
    with catches(hang="a server that waits for messages about decisions, instead of asking for them."):
        for number in range(5):
            await service.append(at[1], "k", str(number))
            await service.check(at[0], "k", "a".join(map(str, range(number + 1))), "kv-0 can ask the others")
            await service.append(at[0], "k", "a")
    await service.check(at[2], "k", "0a1a2a3a4a")
    await service.read_at_each_server("k")


# --- catching up -----------------------------------------------------------------------------------------------------


@graded(part="B+", points=0.5, within=60.0, rules="B9 A15 B11", long=True)
async def test_heal_is_noticed(cluster: Cluster) -> None:
    """When a partition ends, waiting operations are answered within three seconds.

    Each of five servers is cut off from all others and gets an operation. After twelve seconds the partition ends.
    During these twelve seconds, three other clerks reach no server at all. Two other services, kx and ky, are split for
    twelve and eight seconds, and get only one operation each. Looks for: a server or clerk that retries without a
    pause, or with pauses that keep growing.
    """
    most = 400
    service = await Service.start(cluster, 5)
    at = await service.clerk_each()
    lost = [await service.clerk("ck-lost-0", 0), await service.clerk("ck-lost-1"), await service.clerk("ck-lost-2")]
    for name in service.servers:
        cluster.tap(name, Faults(request_lost=1.0), sources=[clerk.name for clerk in lost])
    for clerk in at:
        await service.append(clerk, "a", "1")
    # The first server that retries can wake all others of its service. And a pause that keeps doubling may happen to
    # end soon after twelve seconds, or soon after eight, but not both.
    kx, ky = [await Service.start(cluster, 3, prefix=prefix) for prefix in ("kx", "ky")]
    at_kx, at_ky = await kx.clerk("ck-at-kx", 0), await ky.clerk("ck-at-ky", 0)
    service.part("0", "1", "2", "3", "4")
    kx.part("0", "1", "2")
    appends = {at_kx.name: cluster.spawn(at_kx.append("x", "2"))}
    began = cluster.now()
    for clerk in (*lost, *at):
        appends[clerk.name] = cluster.spawn(clerk.append("a" if clerk in at else "b", "2"))
        await cluster.sleep(0.5)
    ky.part("0", "1", "2")
    appends[at_ky.name] = cluster.spawn(at_ky.append("y", "2"))
    await cluster.sleep(12.0 - 8 * 0.5)
    calls, seconds = cluster.calls("kv-0", lost[0].name), cluster.now() - began
    if calls > most * seconds:
        with about(servers=[lost[0].name]):
            raise AssertionError(
                f"{lost[0].name}, which reaches no server, sent {calls} requests in {seconds:.1f} s, "
                f"expected {most} a second at most"
            )
    service.part("01234")
    kx.part("012")
    ky.part("012")
    for name in service.servers:
        cluster.untap(name)

    def waiting() -> list[str]:
        return [name for name, append in appends.items() if not append.done()]

    def what() -> str:
        return f"ten Appends to be answered after all links were repaired (still waiting: {', '.join(waiting())})"

    with catches(hang="a server or clerk that gives up, or whose pauses keep growing."):
        try:
            await cluster.until(lambda: not waiting(), 3.3, what)  # the rule says three seconds
        except NotInTime:
            with about(servers=waiting()):
                raise
    await service.check(at[0], "a", "1111122222")
    await service.read_at_each_server("a", "b")


@graded(part="B+", points=0.5, within=90.0, rules="B8 B9", symptom="hang")
async def test_many_wait_at_one_server(cluster: Cluster) -> None:
    """Many clients wait at a server that is cut off, and all are answered when it is back.

    kv-2 is cut off and misses forty operations, while ten clerks wait for its answers.
    """
    service = await Service.start(cluster, 3)
    ck = await service.clerk("ck-1", 0, 1)
    waiting = [await service.clerk(f"ck-at-2-{client}", 2) for client in range(10)]
    service.part("01", "2")
    appends = [cluster.spawn(clerk.append("k", token(client, 0))) for client, clerk in enumerate(waiting)]
    for number in range(40):
        await service.append(ck, "k", token(10, number))
    service.part("012")
    with catches(hang="a server that loses waiting requests while it catches up, or that catches up too slowly."):
        for client, append in enumerate(appends):
            await service.finish(append, f'Append("k", …) by ck-at-2-{client}, after the partition had ended,')
    expect_tokens(ck, "k", await service.get(ck, "k"), [1] * 10 + [40])
    await service.read_at_each_server("k")


@graded(part="B+", points=0.5, within=120.0, rules="B4 B5 A14", symptom="hang")
async def test_lagging_server_catches_up(cluster: Cluster) -> None:
    """A server that was cut off catches up without any requests.

    kv-2 is cut off and misses ten or more Puts of a megabyte, which the other two servers must keep for it. Then it is
    connected again, and no clerk sends it a request. kv-2 must still catch up soon, so that the others can forget the
    Puts. In real processes, that counts only for Python on Linux. In the end, a clerk reads the last value at kv-2.
    Looks for: a server that catches up only when it gets a request; servers that never forget.
    """
    service = await Service.start(cluster, 3)
    ck = await service.clerk("ck-1", 0, 1)
    await service.put(ck, "a", "x" * MEGABYTE)
    await cluster.sleep(A_WHILE)
    count, allowed = await leak_limits(cluster, "kv-0", 10, slack(cluster))
    await cluster.collect_garbage("kv-0")
    before = cluster.memory("kv-0")
    service.part("01", "2")
    for _ in range(count):
        last = random_text(cluster, MEGABYTE)
        await service.put(ck, "a", last)
    service.part("012")

    async def is_freed() -> bool:
        await cluster.collect_garbage("kv-0")
        return growth(before, cluster.memory("kv-0")) <= allowed

    async def put_at(*numbers: int) -> None:
        at = await service.clerk_each()
        for number in 2 * numbers:
            await service.put(at[number], "b", "")

    if not await catches_up(cluster, "kv-2", ["kv-0", "kv-1"], is_freed, lambda: put_at(0, 1)):
        grown, kept = growth(before, cluster.memory("kv-0")), cluster.describe_memory("kv-0")
        await put_at(0, 1, 2)  # to see whether requests help
        await cluster.sleep(A_WHILE)
        later = "It freed them only after kv-2 got requests" if await is_freed() else "Later requests did not free them"
        with about(servers=["kv-0", "kv-2"], memory=kept):
            raise NotInTime(
                f"long after the partition, kv-0 used {grown:,} bytes more than before it, expected {allowed:,} more "
                f"at most. {later}"
            )
    await service.check(await service.clerk("ck-2", 2), "a", last, "that was put last")


@graded(part="B+", points=0.5, within=120.0, rules="B5 B8", symptom="wrong")
async def test_memory_grows_with_clients_only(cluster: Cluster) -> None:
    """What a server remembers does not grow with the number of operations.

    Four clerks send four hundred Puts to four keys, and as many Gets. To recognise a retry, a server needs only the
    last request number of each client. Only the simulation can measure a leak of a few bytes for each request, so such
    a leak costs no points, and real processes get a tenth of these requests. Then a clerk appends to a value of a
    megabyte and reads it: forty times, or eight in the simulation.
    """
    service = await Service.start(cluster, 3)
    clerks = [await service.clerk(f"ck-{client}", client % 3) for client in range(4)]

    async def put(ck: Clerk, number: int) -> None:
        await ck.put(ck.name, f"{number:5}")
        await ck.get(ck.name)

    async def work(count: int) -> None:
        # The clerks keep in step, because a server whose clerks finish early may fall hundreds of instances behind.
        # It may then catch up with a goroutine for each instance, and Go never frees their records. That is no leak.
        for number in range(count):
            await cluster.gather(*(put(ck, number) for ck in clerks))
        for ck in 2 * clerks:  # each server applies everything, and then tells the others that it is done
            await service.put(ck, "last", "")
        await cluster.sleep(A_WHILE)

    count = 100 if cluster.world == "sim" else 10
    await work(count // 2)
    before = await live_memory(cluster, service.servers)
    await work(count)
    allowed = small_slack(cluster) if cluster.world == "sim" else slack(cluster)
    with catches(
        wrong="a server that stores all requests or replies forever; forgotten instances that are not completely "
        "deleted."
    ):
        await until_freed(
            cluster,
            before,
            allowed,
            f"the last {4 * count} Puts and Gets by 4 clients",
            "there are no new clients or keys",
        )
    await service.check(clerks[0], clerks[1].name, f"{count - 1:5}", f"{clerks[1].name} put that last")

    reads = 8 if cluster.world == "sim" else 40
    value = random_text(cluster, MEGABYTE)
    await service.put(clerks[0], "long", value)

    async def read_often() -> None:
        nonlocal value
        for _ in range(reads):
            await service.append(clerks[0], "long", "x")  # so that no two replies can share their memory
            value += "x"
            await service.check(clerks[0], "long", value, "no other client writes that key")

    if not (await cluster.snapshot("kv-0")).tasks:  # only Python reports them
        await read_often()  # the harness cannot collect the garbage of other languages, so let their heaps grow first
    before = await live_memory(cluster, service.servers)
    await read_often()
    for ck in 2 * clerks:
        await service.put(ck, "last", "")
    since = f"{reads} Gets of {MEGABYTE:,} bytes by one client"
    await until_freed(cluster, before, slack(cluster), since, "only its last reply can be needed again")


# --- at most once ----------------------------------------------------------------------------------------------------


@graded(part="B+", points=1, within=60.0, rules="B8")
async def test_late_retry_at_another_server(cluster: Cluster) -> None:
    """A retry that comes seconds later, to another server, is still a duplicate.

    kv-0 executes a Get, an Append and a Put while kv-2 is cut off, but its replies are lost. Four seconds and many
    operations later, the clerks send the Put again to kv-2, and the others to kv-1.
    """
    service = await Service.start(cluster, 3)
    appender, putter = await service.clerk("ck-1", 0, 1), await service.clerk("ck-2", 0, 2)
    reader = await service.clerk("ck-reader", 0, 1)
    others = [await service.clerk(f"ck-{number}", number % 2) for number in range(3, 9)]
    await others[0].put("p", "old")
    await others[0].put("g", "constant")
    service.part("01", "2")
    for ck in (reader, appender, putter):
        service.corner(ck, 0)
    cluster.tap("kv-0", Faults(reply_lost=1.0), sources=[reader.name, appender.name, putter.name])
    get = cluster.spawn(reader.get("g"))
    late = [cluster.spawn(appender.append("k", "D")), cluster.spawn(putter.put("p", ""))]

    async def executed() -> bool:
        return await others[0].get("k") == "D" and await others[0].get("p") == ""

    what = 'ck-3 to read k="D" and p="", which ck-1 and ck-2 write while their replies are lost'
    with about(asked=others[0].name, servers=[appender.name, putter.name]):
        await cluster.until(executed, ANSWER_WITHIN, what)
    for ck in (reader, appender, putter):
        service.corner(ck)
    for _ in range(4):
        for other in others:
            await other.append("k", "e")
            await other.put("p", "new")
    service.part("012")
    end = cluster.now() + 4.0
    while cluster.now() < end:
        await others[0].put("other", "1")
        await cluster.sleep(A_WHILE / 50)
    service.corner(reader, 1)
    for ck, operation, number in zip((appender, putter), late, (1, 2), strict=True):
        service.corner(ck, number)
        await service.finish(operation, f"the request that {ck.name} first sent to kv-0, and now to kv-{number},")
    value = await service.finish(get, "the request that ck-reader first sent to kv-0, and now to kv-1,")
    with catches(lost="a repeated Get that is answered without its value."):
        expect_value(reader, "g", value, "constant", "a repeated Get must return the value, too")
    with catches(
        twice="a server that forgets executed requests too early, or knows only those that it got from the clerk "
        "itself."
    ):
        await service.check(others[0], "k", "D" + 24 * "e", "ck-1 appended D once, and ck-3 had read it before every e")
    with catches(lost="a server that recognises repeated Appends, but not repeated Puts."):
        await service.check(others[0], "p", "new", 'ck-2 put "" once, and ck-3 had read it before "new" was put')
    await service.read_at_each_server("k", "p")


@graded(part="B+", points=1, within=90.0, rules="B8", symptom="wrong")
async def test_two_servers_propose_one_operation(cluster: Cluster) -> None:
    """An operation that two servers propose is executed once.

    kv-0 is cut off. A clerk sends it an Append, gets no answer, and then asks kv-1, which answers. This happens three
    times. Then kv-0 is connected again and gets the fourth Append, while it still has to propose the first three. The
    test does all of this twice. Only the first call to kv-0 has to time out; the others fail soon. At last, kv-0 gets
    late copies of a Get, an Append and a Put, after their clerk has written and read again. Also looks for: a Get that
    lowers or deletes its client's number in the duplicate table; a Put that changes nothing and is not recorded.
    """
    service = await Service.start(cluster, 3)
    ck, other = await service.clerk("ck-1", 0, 1), await service.clerk("ck-2", 0)
    # In a course without rule A13, a clerk asks another server only when its call has failed.
    has_timeouts = cluster.parameters.get("timeouts", True)
    requests = cluster.trap(ck.name, "kv-0", count=math.inf, holds=False)
    with catches(
        twice="a server that looks for duplicates only when a request arrives, or compares it only with the previous "
        "one."
    ):
        for number in range(8):
            if number % 4 == 0:
                service.part("0", "12")
            service.corner(ck, 0)
            append = cluster.spawn(ck.append("k", token(0, number)))
            await cluster.sleep(cluster.random.uniform(0.1, 0.5))
            if number % 4 < 3:
                service.corner(ck, 1)
                if number > 0 or not has_timeouts:
                    for request in requests.caught:
                        request.hang_up()
            else:
                service.part("012")
            await service.finish(append, 'Append("k", …) by ck-1, which could reach a server in a majority,')
            if number % 4 == 3:
                await service.get(other, "k")
                await cluster.sleep(A_WHILE / 2)
                expect_tokens(other, "k", await service.get(other, "k"), [number + 1])
    await service.read_at_each_server("k")
    with catches(lost="a late copy of an earlier request that is executed again."):
        await propose_late_copies(service)


async def propose_late_copies(service: Service) -> None:
    """Let kv-1 answer requests of each kind while kv-0 is cut off. Then kv-0 gets them, too, and is connected again.

    The newer requests go only to kv-1. If kv-0 repeated these as well, they would hide the effect of the older ones.
    """
    cluster = service.cluster
    ck = await service.clerk("ck-3", 0, 1)
    service.part("0", "12")
    requests = cluster.trap(ck.name, "kv-0", count=math.inf)
    for operation in (partial(ck.get, "a"), partial(ck.append, "a", "once"), partial(ck.put, "p", "old")):
        service.corner(ck, 0)
        task = cluster.spawn(operation())
        await requests.next(A_WHILE)
        service.corner(ck, 1)
        for request in requests.held:
            request.hang_up()
        await service.finish(task, "a request of ck-3, which could reach a server in a majority,")
    await service.put(ck, "p", "new")
    await service.check(ck, "p", "new")
    for request in requests.held:
        request.release()
        await cluster.sleep(A_WHILE / 50)  # so that they arrive in this order
    service.part("012")
    at = await service.clerk_each()
    await service.put(at[0], "last", "")  # kv-0 catches up, and proposes the copies
    for reader in at:
        await service.check(reader, "a", "once", "ck-3 sent its only Append to two servers")
        await service.check(reader, "p", "new", 'ck-3 sent its Put of "old" to two servers, and then put "new"')
    await service.check_late_copies(at[2], at[1], ["kv-2"], "c")


@graded(part="B+", points=1, within=60.0, rules="B8 B3")
async def test_equal_appends(cluster: Cluster) -> None:
    """Identical Appends are all executed, also those of a clerk that restarted."""
    service = await Service.start(cluster, 3)
    clerks = [await service.clerk(f"ck-{number}") for number in range(4)]

    async def append(ck: Clerk) -> None:
        for _ in range(3):
            await ck.append("k", "z")

    await cluster.gather(*map(append, clerks))
    for _ in range(2):
        await cluster.kill(clerks[0].name)
        await cluster.restart(clerks[0].name)
        await service.append(clerks[0], "k", "z")
    at = await service.clerk_each()
    with catches(
        lost="a server that recognises repeated requests by their text; a restarted clerk that numbers its requests "
        "from 1 again."
    ):
        for ck in at:
            await service.check(ck, "k", 14 * "z", "fourteen Appends were answered")


@graded(part="B+", points=0.5, within=60.0, rules="B12")
async def test_any_text(cluster: Cluster) -> None:
    """Keys and values may be any text of any length.

    Clerks write the empty string, line ends, letters of several scripts, and a megabyte at two servers, and read them
    at all three.
    """
    service = await Service.start(cluster, 3)
    at = await service.clerk_each()
    values = {
        "": "no key",
        "empty": "",
        "ends": "a\nb\r\n\0",
        "日本 🦜": '"ключ" = {value}',
        "long": "0123456789" * 100_000,
        "Empty": "another letter",
        " empty": "a space",
        "empty\n": "a line end \n",
        "\u00e9": "one letter",
        "e\u0301": "two that look like it",
        "k" * 10_000: "ten thousand",
        "k" * 10_000 + "!": "and one",
    }
    for key, value in values.items():
        await service.put(at[0], key, value)
        await service.append(at[1], key, " and more")
    with catches(
        wrong="messages that are built by joining strings, so that special characters break them; different keys that"
        " are treated as the same."
    ):
        for key, value in values.items():
            for ck in reversed(at):
                await service.check(ck, key, value + " and more")
    await service.check(at[2], "never written", "", "a key that was never written holds the empty string")


# --- everything at once ----------------------------------------------------------------------------------------------


@graded(part="B+", points=0.5, within=120.0, rules="B7 B8", symptom="wrong")
async def test_shared_keys_evil(cluster: Cluster) -> None:
    """Clients that share keys; lost, doubled and reordered messages.

    Five clerks read and write three keys at three servers. Looks for: answers that are not linearizable, for example
    because a server returns old values or executes an old request again.
    """
    service = await Service.start(cluster, 3)
    service.tap(EVIL)
    clerks = [await service.clerk(f"ck-{client}") for client in range(5)]
    over = asyncio.Event()
    busy = [cluster.spawn(use_shared_keys(ck, over)) for ck in clerks]
    await cluster.sleep(4.0)
    over.set()
    for ck, task in zip(clerks, busy, strict=True):
        await service.finish(task, f"the last request of {ck.name}", within=3 * ANSWER_WITHIN)
    service.tap(Faults())
    await service.read_at_each_server(*"abc")


@graded(part="B+", points=0.5, within=180.0, rules="B7 B8 B10")
async def test_servers_in_a_storm(cluster: Cluster) -> None:
    """The service stays linearizable, whatever happens to five servers of which two die.

    Clerks that share keys continue while links, messages and servers fail in many ways. Then all surviving servers
    recover, and every request must be answered. Looks for: mistakes that no other test looks for.
    """
    service = await Service.start(cluster, 5)
    storm = Storm(cluster, service.servers, deaths=2)
    clerks = [await service.clerk(f"ck-{client}") for client in range(5)]
    over = asyncio.Event()
    busy = [cluster.spawn(use_shared_keys(ck, over)) for ck in clerks]
    await storm.rage(6.0)
    over.set()
    await check_servers(service, busy, "abc")
    cluster.sometimes("a request is sent again after its reply was lost", cluster.seen.repeated > 0)
    cluster.sometimes("a request reaches a server twice", cluster.seen.duplicates > 0)
    cluster.sometimes("two servers die", len(storm.survivors) == 3)


@graded(part="B+", points=0.5, within=150.0, rules="B6 B7 B8")
async def test_attack_on_servers(cluster: Cluster) -> None:
    """No failure at any moment leads to a wrong answer.

    Servers die, restart and are paused, and links fail. Several of these failures happen at the same time. No answer
    may contradict an earlier one. Then all failures end. If a majority never died, every request must be answered.
    Looks for: mistakes that need two failures at the same time; a late or duplicated message that is mistaken for a new
    one.
    """
    random = cluster.random
    service = await Service.start(cluster, random.choice([3, 3, 5]))
    attack = Attack(cluster, service.servers)
    clerks = [await service.clerk(f"ck-{client}") for client in range(3)]
    over = asyncio.Event()
    busy = [cluster.spawn(use_shared_keys(ck, over)) for ck in clerks]
    await attack.rage(3.0 * 10 ** random.uniform(-1.0, 0.0))
    over.set()
    await check_servers(service, busy, "abc")
