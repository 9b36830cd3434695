"""The graded tests of transactions. After each test, all answers are also checked for strict serializability.

In most tests, the keys a, b and c belong to the groups A, B and C, and begin with the values 1, 2 and 3. Since
a < b < c, group A coordinates every operation on a.
"""

import asyncio
from functools import partial
from itertools import count
from typing import Any

from shardkv_helpers import A, B, C, state_of
from transactions_helpers import A_MOMENT, Gate, Store, expect_values, multi_get, multi_put, shard, start, swap

from labs.testing import (
    A_LONG_WHILE,
    A_WHILE,
    EVIL,
    NONE,
    Clerk,
    Cluster,
    Faults,
    about,
    graded,
    live_memory,
    random_text,
    until_freed,
)

SUITE = "transactions"


# --- part A: transactions without faults -----------------------------------------------------------------------------


async def use_every_operation(store: Store, a: str, b: str, c: str) -> None:
    """Mix all six operations, also with keys that were never written or are named twice."""
    await store.write({c: "z", a: "x", b: "y"})
    await store.expect({b: "y", a: "x", c: "z", c + "new": ""})
    await store.append(store.ck, b, "+")
    await store.swap(b, a)
    await store.check(store.ck, a, "y+")
    await store.put(store.ck, c, "w")
    await store.swap(b, c)
    await store.swap(b, b)
    keys = [a, b, c, b, a]
    expect_values(store.ck.name, keys, await store.read(*keys), ["y+", "w", "x", "w", "y+"])
    await store.swap(a, b + "new")
    await store.swap(a + "new", c)
    await store.expect({a: "", b + "new": "y+", a + "new": "x", c: ""})
    await store.until_unlocked()


@graded(part="A", points=4, within=60, rules="T1 T13", symptom="wrong")
async def test_one_group(cluster: Cluster) -> None:
    """Transactions within one group.

    Catches: wrong results, above all for a key that was never written or is named twice.
    """
    store, _ = await start(cluster, 1)
    await use_every_operation(store, "a", "b", "c")


@graded(part="A", points=6, within=60, rules="T1 T6")
async def test_three_groups(cluster: Cluster) -> None:
    """Transactions over three groups.

    Catches: a write that does not reach its group, and locks that stay.
    """
    store, keys = await start(cluster, 3)
    await use_every_operation(store, *keys)


@graded(part="A", points=4, within=90, rules="T2 T7 T8")
async def test_opposite_orders(cluster: Cluster) -> None:
    """Writers take the same keys in opposite orders, and a reader never sees half a write.

    Group A has the keys a and z. For a, b and z it coordinates, and locks z first. For b and z, group B locks b first.

    Catches: a deadlock, rivals that always retry at the same moment, and a MultiGet without locks.
    """
    store, (a, b) = await start(cluster)
    z = await store.key_at(A, "zyxwvutsrq")
    await store.write({b: "0", z: "0"})

    async def write(name: str, *keys: str) -> None:
        ck = await store.clerk(name)
        for number in range(8):
            await multi_put(ck, dict.fromkeys(keys, f"{name}:{number}"))

    async def read() -> None:
        for _ in range(12):
            one, other = await multi_get(store.ck, b, z)
            with about(asked=store.ck.name, key=b, values=[one, other]):
                assert one == other, f"a MultiGet gave {one!r} and {other!r}, but {b!r} and {z!r} are written together"

    store.tap_between(A, B, Faults(delay=0.01))
    await store.answer(cluster.gather(write("ck-1", a, z, b), write("ck-2", b, z), read()), "a transaction", 60)


@graded(part="A", points=4, within=90, rules="T2 T7")
async def test_concurrent_swaps(cluster: Cluster) -> None:
    """Concurrent Swaps lose no value.

    Catches: a Swap that writes values which are out of date, and attempts of two coordinators that are confused.
    """
    store, (a, b, c) = await start(cluster, 3)
    await store.put(store.ck, c + "2", "4")

    async def swaps(first: str, second: str) -> None:
        for _ in range(5):
            await swap(clerks[first, second], first, second)

    pairs = [(a, c), (c + "2", b), (b, a), (c, c + "2")]
    clerks = {pair: await store.clerk(f"ck-{number}") for number, pair in enumerate(pairs)}
    await store.answer(cluster.gather(*(swaps(*pair) for pair in pairs)), "a Swap", 60)
    await store.expect_in_any_order([a, b, c, c + "2"], ["1", "2", "3", "4"])


@graded(part="A", points=4, within=120, rules="T12 T13")
async def test_forgetting(cluster: Cluster) -> None:
    """Finished transactions are forgotten.

    Some attempts abort, because their key is locked. Others only read, and others write large values.

    Catches: a coordinator or participant that keeps a record, or the values, of each attempt.
    """
    store, (a, b) = await start(cluster)
    readers = [await store.clerk(f"reader-{number}") for number in range(4)]
    gate = Gate(store, "Commit")
    reading = cluster.spawn(cluster.gather(*(multi_get(ck, a + ck.name, b) for ck in readers)))
    await cluster.sleep(2 * A_MOMENT)
    gate.open()
    await store.finish(reading, "a MultiGet", 30)
    for name in store.servers():
        cluster.untap(name)
    for _ in range(8):
        await store.read(a, b)
    before = await live_memory(cluster, store.servers())
    for _ in range(40):
        await store.write({a: "large", b: random_text(cluster, 200_000)})
    for number in range(6):
        await store.write({a: "small", b: str(number)})
    await store.until_locks(store.servers(), lambda locks: locks.attempts <= 10, "records of at most 10 attempts")
    await until_freed(cluster, before, 6_000_000, "40 writes of 200 kB to one key", "these values are overwritten")


# --- part B: locks ---------------------------------------------------------------------------------------------------


@graded(part="B", points=4, within=60, rules="T5 T3")
async def test_separated_groups(cluster: Cluster) -> None:
    """Separated groups work alone, and commit together only after healing.

    Catches: a missing vote that counts as yes, an operation that is given up, and a group that needs the others.
    """
    store, (a, b) = await start(cluster)
    store.isolate_groups()
    for key in (a, b):
        await store.write({key + "1": "x", key + "2": "y"})
    writing = cluster.spawn(multi_put(store.ck, {a: "3", b: "4"}))
    await store.unanswered(writing, "a MultiPut over two groups", "they are separated", A_LONG_WHILE + A_WHILE)
    store.reconnect_groups()
    await store.finish(writing, "the MultiPut, after healing,")
    await store.expect({a: "3", b: "4", a + "1": "x", b + "2": "y"})


@graded(part="B", points=4, within=60, rules="T7 T9")
async def test_locks_until_decision(cluster: Cluster) -> None:
    """A participant keeps its locks until the decision arrives.

    Catches: locks that expire, a Get, Put or Append that ignores them, and a coordinator that stops sending Commit.
    """
    store, (a, b) = await start(cluster)
    reader, putter, appender = [await store.clerk(name) for name in ("reader", "putter", "appender")]
    gate = Gate(store, "Commit")
    writing = cluster.spawn(multi_put(store.ck, dict.fromkeys((a, b, b + "1", b + "2"), "x")))
    await gate.catch("Commit")
    rivals: dict[str, asyncio.Task[Any]] = {
        "a Get": cluster.spawn(reader.get(b)),
        "a Put": cluster.spawn(putter.put(b + "1", "y")),
        "an Append": cluster.spawn(appender.append(b + "2", "y")),
    }
    await cluster.sleep(A_LONG_WHILE + A_WHILE)
    for what, task in rivals.items():
        await store.unanswered(task, what, "its key must be locked", within=0)
    gate.open(lose=True)
    for what, task in {"the MultiPut": writing, **rivals}.items():
        await store.finish(task, what)
    await store.expect({a: "x", b: "x", b + "1": "y", b + "2": "xy"})


@graded(part="B", points=3, within=60, rules="T6 T7")
async def test_read_locks(cluster: Cluster) -> None:
    """A MultiGet locks its keys, and no others.

    Catches: a MultiGet without locks, and a lock on a whole shard or group.
    """
    store, (a, b) = await start(cluster)
    gate = Gate(store, "Commit")
    reading = cluster.spawn(multi_get(await store.clerk("reader"), a, b))
    await gate.catch("Commit")
    await store.put(store.ck, a + "1", "x")
    await store.put(store.ck, b + "1", "x")
    writing = cluster.spawn(multi_put(store.ck, {b: "y", b + "1": "y"}))
    await store.unanswered(writing, "a MultiPut", "a MultiGet must hold one of its keys locked")
    gate.open()
    expect_values("reader", [a, b], await store.finish(reading, "the MultiGet"), ["1", "2"])
    await store.finish(writing, "the MultiPut")


@graded(part="B", points=4, within=60, rules="T6 T8")
async def test_one_no(cluster: Cluster) -> None:
    """One no vote aborts an attempt in all groups.

    A Swap of b and c keeps c locked. A MultiPut over all three groups needs c too.

    Catches: a commit without all votes, an Abort that frees the locks of others, and locks that stay after an abort.
    """
    store, (a, b, c) = await start(cluster, 3)
    gate = Gate(store, "Commit")
    swapping = await store.begin_swap(b, c)
    await gate.catch("Commit")
    values = dict.fromkeys((a, b + "1", c + "1", c), "x")
    writing = cluster.spawn(multi_put(store.ck, values))
    await store.unanswered(writing, "a MultiPut", "one of its keys must be locked")
    senders = [each.src for each in gate.kept if each.src in store.groups[A]]
    with about(key=c, servers=senders):
        assert not senders, f"{senders[0]} sent Commit, although a Swap must still hold {c!r} locked"
    gate.open()
    await store.finish(swapping, "the Swap")
    await store.finish(writing, "the MultiPut")
    await store.expect({b: "3", **values})


# --- part C: servers fail --------------------------------------------------------------------------------------------


@graded(part="C", points=5, within=60, rules="T4", essential=True)
async def test_one_death_each(cluster: Cluster) -> None:
    """Transactions survive the death of one server in each group.

    Catches: data that is not replicated, and requests that always go to the same server.
    """
    store, (a, b, c) = await start(cluster, 3)
    await store.write({a: "x", b: "y", c: "z"})
    await store.until_unlocked()
    for index, gid in enumerate((B, A, C)):
        await cluster.kill(store.groups[gid][index])
    await store.swap(a, b)
    await store.swap(b, c)
    await store.expect({a: "y", b: "z", c: "x"})


@graded(part="C", points=3, within=60, rules="T9", symptom="hang")
async def test_coordinator_dies_undecided(cluster: Cluster) -> None:
    """A coordinator's server and the clerk die before the decision.

    The server's Prepare arrives after its death.

    Catches: an attempt that only one server knows, or that only the clerk's retry completes.
    """
    store, (a, b) = await start(cluster)
    gate = Gate(store, "Prepare")
    swapping = await store.begin_swap(a, b)
    prepare = await gate.catch("Prepare")
    await store.abandon(swapping)
    await cluster.kill(prepare.src)
    await gate.deliver(prepare)
    gate.open()
    await store.until_unlocked()
    await store.expect_in_any_order([a, b], ["1", "2"])


@graded(part="C", points=3, within=60, rules="T9")
async def test_coordinator_dies_committing(cluster: Cluster) -> None:
    """A coordinator's server and the clerk die when only one participant has the Commit.

    Catches: a decision that is lost or changed, and an attempt that is forgotten after the first confirmation.
    """
    store, keys = await start(cluster, 3)
    gate = Gate(store, "Commit")
    writing = cluster.spawn(multi_put(await store.clerk("writer"), dict.fromkeys(keys, "x")))
    commit = await gate.catch("Commit")
    await gate.deliver(commit)
    cluster.cancel(writing)
    await cluster.kill("writer")
    await cluster.kill(commit.src)
    gate.open(lose=True)
    await store.until_unlocked()
    await store.expect(dict.fromkeys(keys, "x"))


@graded(part="C", points=3, within=60, rules="T6 T8 T9", symptom="hang")
async def test_coordinator_dies_aborting(cluster: Cluster) -> None:
    """A yes vote is lost, and the coordinator's server dies while it aborts.

    Catches: an Abort that is sent only once, or only to participants whose vote has arrived.
    """
    store, (a, b) = await start(cluster)
    store.tap_between(A, B, Faults(reply_lost=1.0))
    gate = Gate(store, "Abort")
    swapping = await store.begin_swap(a, b)
    abort = await gate.catch("Abort")
    await cluster.kill(abort.src)
    store.tap_between(A, B, NONE)
    gate.open(lose=True)
    await store.finish(swapping, "the Swap")
    await store.expect({a: "2", b: "1"})


@graded(part="C", points=4, within=60, rules="T9")
async def test_decision_in_log(cluster: Cluster) -> None:
    """A coordinator's server that is cut off from its group decides nothing.

    It gets a yes vote. The other servers get none, and abort. Then it comes back, while the Abort is still on its way.

    Catches: a Commit or an answer before the decision is in the log, and a second decision that replaces the first.
    """
    store, (a, b) = await start(cluster)
    gate = Gate(store, "Prepare", "Commit", "Abort")
    swapping = await store.begin_swap(a, b)
    prepare = await gate.catch("Prepare")
    await cluster.cut_off(prepare.src, store.groups[A])
    await gate.deliver(prepare)
    await gate.catch("Abort")
    cluster.heal()
    why = "Abort was sent, and only one Prepare has arrived"
    await store.unanswered(swapping, "the Swap", why, 2 * A_WHILE)
    for commit in gate.named("Commit"):
        with about(servers=[commit.src, prepare.src]):
            raise AssertionError(f"{commit.src} sent Commit, though {why}")
    gate.open()
    await store.finish(swapping, "the Swap")
    await store.expect({a: "2", b: "1"})


async def participant_dies(cluster: Cluster, word: str) -> None:
    """Let a request of a Swap reach a server that is cut off from its group. Then kill that server."""
    store, (a, b) = await start(cluster)
    gate = Gate(store, word)
    swapping = await store.begin_swap(a, b)
    request = await gate.catch(word)
    await cluster.cut_off(request.dst, store.groups[B])
    await gate.deliver(request)
    await cluster.kill(request.dst)
    gate.open(lose=True)
    await store.finish(swapping, "the Swap")
    await store.expect({a: "2", b: "1"})


@graded(part="C", points=3, within=60, rules="T9 T4")
async def test_participant_dies_voting(cluster: Cluster) -> None:
    """A participant's server dies with a Prepare that it could not log.

    Catches: a yes vote before the locks are in the log.
    """
    await participant_dies(cluster, "Prepare")


@graded(part="C", points=3, within=60, rules="T9 T4")
async def test_participant_dies_committing(cluster: Cluster) -> None:
    """A participant's server dies with a Commit that it could not log.

    Catches: a confirmation before the Commit is in the log, and locks that only one server knows.
    """
    await participant_dies(cluster, "Commit")


# --- part D: late and doubled messages -------------------------------------------------------------------------------


@graded(part="D", points=4, within=60, rules="T10 T8", symptom="hang")
async def test_late_prepare(cluster: Cluster) -> None:
    """A Prepare that arrives after its Abort locks nothing.

    Its first copy arrives just after the Abort. The second arrives after further transactions.

    Catches: a participant that ignores the Abort of an unknown attempt, or that forgets it too early.
    """
    store, (a, b) = await start(cluster)
    gate = Gate(store, "Prepare", "Abort")
    swapping = await store.begin_swap(a, b)
    prepare = await gate.catch("Prepare")
    await store.abandon(swapping)
    await gate.catch("Abort")
    gate.stops = []
    await gate.deliver(*gate.named("Abort"))
    cluster.tap(prepare.dst, Faults(duplicate=1.0, copy_delay=2.0), sources=[prepare.src])
    await gate.deliver(prepare)
    second_copy = cluster.spawn(cluster.sleep(2.0))
    store.tap_between(A, B, NONE)
    gate.open(lose=True)
    await store.until_unlocked()
    for number in range(12):
        await store.write({a: f"a{number}", b: f"b{number}"})
    await second_copy
    await store.until_unlocked()


@graded(part="D", points=3, within=60, rules="T10")
async def test_late_abort(cluster: Cluster) -> None:
    """A late Abort does not end the next attempt of the same operation.

    Catches: attempts that are told apart only by the client's request, or by their keys.
    """
    store, (a, b) = await start(cluster)
    gate = Gate(store, "Prepare", "Abort")
    swapping = await store.begin_swap(a, b)
    abort = await gate.catch("Abort")
    gate.stops = ["Commit"]
    await gate.catch("Commit")
    await gate.deliver(abort)
    await store.until_locked(B, b)
    gate.open()
    await store.finish(swapping, "the Swap")
    await store.expect({a: "2", b: "1"})


@graded(part="D", points=4, within=60, rules="T3 T10")
async def test_doubled_requests(cluster: Cluster) -> None:
    """Late copies of an operation, its Prepare and its Commit change nothing.

    Catches: an old operation or Commit that overwrites newer values, and a Prepare that locks again.
    """
    store, (a, b) = await start(cluster)
    late = Faults(duplicate=1.0, copy_delay=1.5)
    store.tap_between(A, B, late)
    for name in store.groups[A]:
        cluster.tap(name, late, sources=["ck"])
    await store.write({a: "old", b: "old"})
    await store.until_unlocked()
    store.tap(NONE)
    await store.put(store.ck, a, "new")
    await store.put(store.ck, b, "new")
    await cluster.sleep(late.copy_delay + A_MOMENT)
    await store.until_unlocked()
    await store.expect({a: "new", b: "new"})


@graded(part="D", points=2, within=60, rules="T10", symptom="hang")
async def test_attempts_end_out_of_order(cluster: Cluster) -> None:
    """A late Prepare locks nothing, even while an older attempt is undecided.

    A Swap waits for group C. Meanwhile a MultiPut commits in group B, and then a copy of its Prepare arrives.

    Catches: a participant that only remembers the number below which all attempts have ended.
    """
    store, (a, b, c) = await start(cluster, 3)
    store.part_groups(A, C)
    swapping = await store.begin_swap(a, c)
    await cluster.sleep(A_MOMENT)
    gate = Gate(store, "Prepare")
    writing = cluster.spawn(multi_put(store.ck, {a + "1": "x", b: "y"}))
    prepare = await gate.catch("Prepare")
    cluster.tap(prepare.dst, Faults(duplicate=1.0, copy_delay=A_MOMENT), sources=[prepare.src])
    gate.open()
    store.tap_between(A, B, NONE)
    await store.finish(writing, "the MultiPut")
    await cluster.sleep(A_WHILE)
    cluster.heal()
    await store.finish(swapping, "the Swap")
    await store.until_unlocked()


@graded(part="D", points=2, within=60, rules="T3", symptom="wrong")
async def test_doubled_swap(cluster: Cluster) -> None:
    """A doubled Swap within one group is executed once, whichever key comes first.

    Catches: an operation that is recorded in one shard, and looked up in another.
    """
    store, _ = await start(cluster, 1)
    await store.write({"a": "1", "b": "2"})
    for name in store.groups[A]:
        cluster.tap(name, Faults(duplicate=1.0, copy_delay=A_MOMENT / 2), sources=["ck"])
    for first, second in "ba", "ab":
        await store.swap(first, second)
        await cluster.sleep(A_MOMENT)
        await store.expect({first: "1", second: "2"})


# --- part E: shards move ---------------------------------------------------------------------------------------------


@graded(part="E", points=2.5, within=60, rules="T11")
async def test_move_of_locked_key(cluster: Cluster) -> None:
    """A participant's shard waits for its locks before it moves, and grants no new ones.

    Catches: a shard that moves without a committed write, and a move that new transactions can delay forever.
    """
    store, (a, b) = await start(cluster)
    gate = Gate(store, "Commit")
    swapping = await store.begin_swap(a, b)
    await gate.catch("Commit")
    store.part(store.masters, store.groups[A])  # so group A still sends its Prepares for this shard to group B
    await cluster.sleep(A_MOMENT)
    await store.move(shard(b), A)
    await cluster.sleep(2 * A_WHILE * cluster.patience)
    writing = cluster.spawn(multi_put(store.ck, {a + "1": "x", b + "1": "y"}))
    await cluster.sleep(A_MOMENT)
    await store.until_locks(store.groups[B], lambda locks: set(locks.keys) == {b}, f"only {b!r} to be locked")
    cluster.heal()
    await cluster.sleep(A_WHILE)
    for name, said in (await store.look(*store.groups[B])).items():
        with about(asked=name, request="GetShards", key=b):
            assert state_of(said, shard(b)) != "serving", f"{name} serves {b!r} before group {B} has the Commit"
    gate.open()
    await store.finish(swapping, "the Swap")
    await store.finish(writing, "the MultiPut")
    await store.settle()
    await store.expect({a: "2", b: "1", a + "1": "x", b + "1": "y"})


@graded(part="E", points=2, within=90, rules="T11 T7")
async def test_coordinator_leaves(cluster: Cluster) -> None:
    """The coordinator leaves in the middle of a transaction.

    Catches: a coordinator whose locked keys move away, or that drops its attempts when it has no shards.
    """
    store, (a, b) = await start(cluster)
    gate = Gate(store, "Prepare", "Commit", "Abort")
    swapping = await store.begin_swap(a, b)
    await gate.catch("Prepare")
    await store.leave(A)
    await cluster.sleep(A_MOMENT)
    gate.stops.remove("Prepare")
    await gate.deliver(*gate.named("Prepare"))
    await cluster.sleep(A_WHILE)
    gate.open(lose=True)
    await store.finish(swapping, "the Swap")
    await store.settle()
    await store.expect({a: "2", b: "1"})


@graded(part="E", points=2.5, within=60, rules="T3", symptom="wrong")
async def test_retry_after_move(cluster: Cluster) -> None:
    """A Swap whose reply was lost is not executed again by the next coordinator.

    Catches: an executed operation that is not recorded in the shard of its smallest key.
    """
    store, (a, b, _) = await start(cluster, 3)
    ck = await store.clerk("swapper")
    for name in store.groups[A]:
        cluster.tap(name, Faults(reply_lost=1.0), sources=[ck.name])
    gate = Gate(store, "Commit")
    swapping = cluster.spawn(swap(ck, b, a))
    await gate.catch("Commit")
    store.corner(ck, *store.masters)
    gate.open()
    await store.expect({a: "2", b: "1"})
    await store.move(shard(a), C)
    await store.settle()
    store.tap(NONE)
    store.free(ck)
    await store.finish(swapping, "the Swap")
    await store.expect({a: "2", b: "1"})


@graded(part="E", points=1.5, within=60, rules="T8", symptom="wrong")
async def test_shard_on_its_way(cluster: Cluster) -> None:
    """A participant does not vote yes for a shard that has not arrived.

    Catches: a participant that looks only at the configuration, and reads an empty shard.
    """
    store, (a, b, _) = await start(cluster, 3)
    store.part_groups(B, C)
    await store.move(shard(b), C)
    await cluster.sleep(A_WHILE)
    swapping = await store.begin_swap(a, b)
    await cluster.sleep(A_WHILE)
    cluster.heal()
    await store.finish(swapping, "the Swap")
    await store.expect({a: "2", b: "1"})


@graded(part="E", points=1.5, within=60, rules="T11 T9", symptom="hang")
async def test_coordinator_leaves_and_dies(cluster: Cluster) -> None:
    """A coordinator that has left takes over the attempts of its dead server.

    Catches: servers that stop looking for unfinished attempts when their group has left.
    """
    store, (a, b) = await start(cluster)
    gate = Gate(store, "Commit")
    swapping = await store.begin_swap(a, b)
    commit = await gate.catch("Commit")
    await store.abandon(swapping)
    await store.leave(A)
    await cluster.sleep(A_MOMENT)
    await cluster.kill(commit.src)
    gate.open(lose=True)
    await store.until_unlocked()
    await store.expect({a: "2", b: "1"})


async def use_at_random(ck: Clerk, keys: list[str], over: asyncio.Event) -> None:
    """Do random operations on these keys until `over` is set. No value is written twice."""
    random, numbers = ck.cluster.random_of(ck.name), count()

    def draw() -> list[str]:
        kind = random.choice(["read", "read", "write", "write", "swap", "swap", "get", "append"])
        return [kind, *random.sample(keys, random.randint(2, 3))]

    while not over.is_set():
        value = f"{ck.name}:{next(numbers)}"
        operation: list[str] = ck.cluster.choose(ck.name, draw, [])
        match operation:
            case ["read", *chosen]:
                await multi_get(ck, *chosen)
            case ["write", *chosen]:
                await multi_put(ck, {key: f"{value}{key} " for key in chosen})
            case ["swap", first, second, *_]:
                await swap(ck, first, second)
            case ["get", key, *_]:
                await ck.get(key)
            case ["append", key, *_]:
                await ck.append(key, f"{value} ")
        await ck.cluster.sleep(random.uniform(0.01, 0.1))


async def disturb(store: Store, kind: str, name: str, key: str) -> None:
    """Cause one fault or change at a server or its group. Each group keeps a living majority, and group A stays."""
    cluster, gid = store.cluster, store.group_of(name)
    group = store.groups[gid]
    match kind:
        case "move":
            await store.move(shard(key), gid)
        case "leave or join" if gid != A:
            await (store.leave if gid in (await store.config()).groups else store.join)(gid)
        case "kill" if all(map(cluster.running, group)):
            await cluster.kill(name)
        case "pause" if cluster.running(name):
            cluster.pause(name)
            await cluster.sleep(A_WHILE)
            cluster.resume(name)
        case "cut server" | "cut group":
            away = [name] if kind == "cut server" else group
            store.part(away, store.servers(*away))
            await cluster.sleep(A_WHILE)
            cluster.heal()


@graded(part="E", points=4, within=180, rules="T2 T4 T11")
async def test_attack(cluster: Cluster) -> None:
    """An attack without rules.

    Four clients share eight keys. Messages to the groups are lost, late and doubled. In random order, and each at least
    once, shards move, a group leaves, a group is cut off, and servers are killed, paused and cut off. A group may also
    join again. When the faults end, everything must finish.

    Looks for: mistakes that need several faults at once.
    """
    store, _ = await start(cluster, 3)
    keys, over, random = list("stuvwxyz"), asyncio.Event(), cluster.random_of("faults")
    clerks = [await store.clerk(f"ck-{number}") for number in range(4)]
    for name in store.servers():
        outsiders = store.servers(*store.groups[store.group_of(name)])
        cluster.tap(name, EVIL, sources=[*outsiders, *(ck.name for ck in clerks)])
    clients = cluster.spawn(cluster.gather(*(use_at_random(ck, keys, over) for ck in clerks)))

    kinds = ["move", "move", "move", "leave or join", "kill", "pause", "cut server", "cut group"]
    kinds += random.sample(kinds, 2)
    random.shuffle(kinds)

    def draw(kind: str) -> list[str]:
        servers = store.servers(*store.groups[A]) if kind == "leave or join" else store.servers()
        return [kind, random.choice([name for name in servers if cluster.running(name)]), random.choice(keys)]

    for kind in kinds:
        await cluster.sleep(A_MOMENT)
        await disturb(store, *cluster.choose("faults", partial(draw, kind), ["nothing", store.groups[A][0], ""]))
    over.set()
    store.tap(NONE)
    await store.finish(clients, "an operation, after the faults had ended,", 30)
    await store.settle()
    await store.until_unlocked()
    await store.read(*keys)
