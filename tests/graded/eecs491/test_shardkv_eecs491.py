"""The public tests of the sharded service in EECS 491, and one added test. None waits after a Join, Leave or Move."""

from shard_scenarios import GROUPS, moving_clients, read_without_first_group, rewrite
from shardkv_helpers import A, B, C, Service

from common.protocol import shard_of
from labs.testing import UNRELIABLE, Clerk, Cluster, Faults, about, catches, graded

SUITE = "shardkv"


async def put_random(service: Service, ck: Clerk, count: int) -> dict[str, str]:
    """Put random values to keys in random shards. Return them."""
    random = service.cluster.random
    values = {f"{random.choice(service.keys)}-{number}": str(random.getrandbits(30)) for number in range(count)}
    for key, value in values.items():
        await service.put(ck, key, value)
    return values


@graded(part="B", points=4, within=150.0, rules="B3 B4", unhurried=True)
async def test_basic_join_leave(cluster: Cluster) -> None:
    """Basic Join/Leave.

    Three groups join one after the other, then two of them leave. Right after each change, ten keys are read and
    written. Looks for: shards that are not handed over, or that arrive with old values.
    """
    service = await Service.start(cluster, GROUPS)
    await service.join(A)
    ck = await service.clerk("ck-1")
    await service.put(ck, "a", "x")
    await service.append(ck, "a", "b")
    await service.check(ck, "a", "xb")
    values = await put_random(service, ck, 10)
    for change, gid in ((service.join, B), (service.join, C), (service.leave, A), (service.leave, B)):
        await change(gid)
        await rewrite(service, ck, values)


@graded(part="B", points=4, within=120.0, rules="B2 B3 B4", essential=True, unhurried=True, long=True)
async def test_shards_really_move(cluster: Cluster) -> None:
    """Shards really move.

    A second group joins, and twenty keys are read at once. Then the first group becomes unreachable, and a new clerk
    asks for each key. After ten seconds, exactly the keys of the second group must be answered. The simulation waits
    less if they are. Looks for: a group that answers for all shards; shards that are never handed over.
    """
    service = await Service.start(cluster, GROUPS)
    await service.join(A)
    ck = await service.clerk("ck-1")
    values = await put_random(service, ck, 20)
    await service.join(B)
    await service.check_all(ck, values)
    config = await service.config()
    moved = sorted(key for key in values if config.shards[shard_of(key, service.shards)] == B)
    read = await read_without_first_group(service, values, enough=len(moved))
    for key in sorted(set(read) - set(moved)) or sorted(set(moved) - set(read)):
        outcome = "was answered" if key in read else "was not answered"
        owner = config.shards[shard_of(key, service.shards)]
        with about(asked=f"ck-at-{[*values].index(key)}", key=key):
            raise AssertionError(
                f'Get("{key}") {outcome} while group {A} was unreachable, although its shard belongs to group {owner}'
            )


@graded(part="B", points=3, within=150.0, rules="B3 B4 B8", unhurried=True)
async def test_dead_replicas(cluster: Cluster) -> None:
    """Reconfiguration with some dead replicas.

    In each of three groups, a random server is dead. Groups join and leave again, and twenty keys are read and written
    after each change. A group is killed as soon as its Leave returns. Looks for: a master or group that needs an answer
    from a certain server; a Leave that returns before the shards have moved.
    """
    service = await Service.start(cluster, GROUPS)
    await service.join(A)
    ck = await service.clerk("ck-1")
    await service.put(ck, "a", "b")
    await service.check(ck, "a", "b")
    for group in service.groups.values():
        await cluster.kill(cluster.random.choice(group))
    values = await put_random(service, ck, 20)
    for gid in (B, C):
        await service.join(gid)
        await rewrite(service, ck, values)
    for gid in (A, B):
        await service.leave(gid)
        await cluster.gather(*(cluster.kill(name) for name in service.groups[gid] if cluster.running(name)))
        await rewrite(service, ck, values)


async def run_clients(service: Service) -> None:
    """Run the clients of a concurrent test. As in the course's tests before 2025, a client has no time limit."""
    await service.cluster.gather(*await moving_clients(service, pause_first=True))


@graded(part="B", points=3, within=360.0, rules="B2 B3 B4", unhurried=True)
async def test_concurrent_moves(cluster: Cluster) -> None:
    """Concurrent Put/Get/Move.

    Each of eleven clients appends to its own key and reads it, and also moves random shards between three groups.
    Looks for: operations that are lost or get stuck when many changes happen at the same time.
    """
    await run_clients(await Service.start(cluster, GROUPS))


@graded(part="B", points=3, within=360.0, rules="B5 B8 B1", unhurried=True, long=True)
async def test_concurrent_moves_unreliable(cluster: Cluster) -> None:
    """Concurrent Put/Get/Move (unreliable).

    Like "Concurrent Put/Get/Move", while requests to the groups and their replies get lost. Also looks for: a shard
    that no group has, or two groups have, because a reply was lost.
    """
    service = await Service.start(cluster, GROUPS)
    service.tap(UNRELIABLE)
    with catches(twice="a retried Append that is executed again, by its own group or by the shard's new one."):
        await run_clients(service)


@graded(part="B+", points=1, within=90.0, rules="B3", symptom="hang")
async def test_change_is_complete_when_it_returns(cluster: Cluster) -> None:
    """A Join, Move or Leave is complete when it returns.

    Messages between two groups are slow. As soon as a change returns, the groups are cut off from each other, and a
    clerk reads a key in each shard.
    """
    service = await Service.start(cluster, 2, A)
    ck = await service.clerk("ck-1")
    await service.put_all(ck)
    service.tap_between(A, B, Faults(delay=0.05))

    async def check_apart() -> None:
        service.part_groups(A, B)
        await service.check_all(ck)
        service.part()

    await service.join(B)
    with catches(
        hang="a master that answers while shards are still on their way; a group that fetches a shard only when it is"
        " read."
    ):
        await check_apart()
        await service.move(await service.shard_at(A), B)
        await check_apart()
        await service.leave(A)
        await check_apart()
