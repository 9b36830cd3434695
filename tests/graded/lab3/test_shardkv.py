"""The course's original tests of the sharded key/value service."""

from common.protocol import DEFAULT_SHARDS, Move
from labs.cluster import Clerk, Cluster
from labs.cluster.faults import UNRELIABLE, Faults
from labs.cluster.grading import expect_equal, graded
from labs.cluster.operations import A_WHILE, ANSWER_WITHIN
from labs.services.shardkv import KEYS, SETTLE_WITHIN, A, B, C, Service

SUITE = "shardkv"


async def rewrite(service: Service, ck: Clerk, values: dict[str, str]) -> None:
    """Check that each key still has its value, and then write a new value."""
    for key, value in values.items():
        await service.check(ck, key, value, "that value was put before the last change of the configuration")
        values[key] = str(service.cluster.random.getrandbits(30))
        await service.put(ck, key, values[key])


async def put_random(service: Service, ck: Clerk, count: int) -> dict[str, str]:
    """Put random values to `count` random keys. Return them."""
    random = service.cluster.random
    values = {str(random.getrandbits(30)): str(random.getrandbits(30)) for _ in range(count)}
    for key, value in values.items():
        await service.put(ck, key, value)
    return values


@graded(part="B", points=4, within=120.0, rules="B3 B4")
async def test_basic_join_leave(cluster: Cluster) -> None:
    """Basic Join/Leave.

    Three groups join one after the other, then two of them leave. After each change, all keys are read and written.
    Catches: shards that are not handed over, or that arrive with old values.
    """
    service = await Service.start(cluster, 3)
    await service.join(A)
    ck = await service.clerk("ck-1")
    await service.put(ck, "a", "x")
    await service.append(ck, "a", "b")
    await service.check(ck, "a", "xb")
    values = {"a": "xb"} | await put_random(service, ck, 10)
    for gid in (B, C):
        await service.join(gid)
        await service.give_time(A_WHILE)
        await rewrite(service, ck, values)
    for gid in (A, B):
        await service.leave(gid)
        await service.give_time(A_WHILE)
        await rewrite(service, ck, values)


@graded(part="B", points=4, within=90.0, rules="B2 B4", essential=True)
async def test_shards_really_move(cluster: Cluster) -> None:
    """Shards really move.

    A second group joins and takes over half of the shards. Then the first group becomes unreachable, so only the keys
    in the second group's shards can be read. Catches: a group that answers for all shards; shards that are never handed
    over.
    """
    service = await Service.start(cluster, 2)
    await service.join(A)
    await service.put_all(await service.clerk("ck-1"))
    await service.join(B)
    await service.give_time(SETTLE_WITHIN)
    config = await service.config()
    await service.check_all(await service.clerk("ck-2"))
    for name in service.groups[A]:
        cluster.deafen(name)
    gets = [cluster.spawn((await service.clerk(f"ck-at-{shard}")).get(key)) for shard, key in enumerate(KEYS)]
    for shard, (key, get) in enumerate(zip(KEYS, gets, strict=True)):
        if config.shards[shard] == B:
            value = await service.finish(get, f'Get("{key}"), whose shard {shard} belongs to group {B},')
            expect_equal(f'Get("{key}")', value, key)
    await cluster.sleep(2 * A_WHILE)
    for shard, (key, get) in enumerate(zip(KEYS, gets, strict=True)):
        if config.shards[shard] == A:
            hint = f"its shard {shard} belongs to group {A}, which cannot be reached"
            await service.unanswered(get, f'Get("{key}")', hint, within=0.0)
            cluster.cancel(get)


@graded(part="B", points=3, within=150.0, rules="B6 B8")
async def test_dead_replicas(cluster: Cluster) -> None:
    """Reconfiguration with some dead replicas.

    In each of three groups, the first server is dead. Groups join and leave again. When a group has handed over all its
    shards, it is killed. Catches: a group that needs answers from all servers of another group; a group that is still
    needed after it has left.
    """
    service = await Service.start(cluster, 3)
    await service.join(A)
    ck = await service.clerk("ck-1")
    await service.put(ck, "a", "b")
    await service.check(ck, "a", "b")
    for group in service.groups.values():
        await cluster.kill(group[0])
    values = {"a": "b"} | await put_random(service, ck, 10)
    for gid in (B, C):
        await service.join(gid)
        await service.give_time(A_WHILE)
        await rewrite(service, ck, values)
    for gid in (A, B):
        await service.leave(gid)
        await service.give_time(SETTLE_WITHIN)
        for name in service.groups[gid]:
            if cluster.running(name):
                await cluster.kill(name)
        await rewrite(service, ck, values)


async def append_and_move(cluster: Cluster, faults: Faults | None) -> None:
    """Let each of eleven clients append to its own key and read it, while they also move random shards."""
    service = await Service.start(cluster, 3)
    await service.join(A, B, C)
    if faults:
        service.tap(faults)
    clerks = [await service.clerk(f"ck-{client}") for client in range(11)]
    for client in range(11):
        await service.master_clerk(f"mck-{client}")

    async def run(client: int, ck: Clerk) -> None:
        key, value = str(client), ""
        for _ in range(3):
            more = str(cluster.random.getrandbits(20))
            await ck.append(key, more)
            value += more
            expect_equal(f'Get("{key}") by {ck.name}', await ck.get(key), value, "no other client writes that key")
            move = Move(cluster.random.randrange(DEFAULT_SHARDS), cluster.random.choice([A, B, C]))
            await service.change(move, f"mck-{client}")
            await cluster.sleep(cluster.random.uniform(0.0, 0.03))

    busy = [cluster.spawn(run(client, ck)) for client, ck in enumerate(clerks)]
    for client, task in enumerate(busy):
        await service.finish(task, f"a request of ck-{client} or mck-{client}", within=3 * ANSWER_WITHIN)


@graded(part="B", points=3, within=150.0, rules="B2 B3 B4")
async def test_concurrent_moves(cluster: Cluster) -> None:
    """Concurrent Put/Get/Move.

    Each of eleven clients appends to its own key and reads it, and also moves random shards between three groups.
    Catches: operations that are lost or get stuck when many changes happen at the same time.
    """
    await append_and_move(cluster, None)


@graded(part="B", points=3, within=150.0, rules="B1 B5 B8")
async def test_concurrent_moves_unreliable(cluster: Cluster) -> None:
    """Concurrent Put/Get/Move (unreliable).

    Each of eleven clients appends to its own key and reads it, and also moves random shards between three groups.
    Meanwhile requests and replies get lost. Catches: an Append that the shard's new group executes again; a shard that
    no group has, or two groups have, because the reply to its transfer was lost.
    """
    await append_and_move(cluster, UNRELIABLE)
