"""The sharded service with disks: the five tests with several groups of the course's lab on persistence.

They repeat the tests of lab 3 with servers that have disks. No server restarts, although some functions have such
names: stored grades refer to them. The tests with restarts are in the other files of this folder.
"""

from labs.cluster import Cluster
from labs.cluster.faults import UNRELIABLE
from labs.cluster.grading import expect_equal, graded
from labs.cluster.operations import A_WHILE, ANSWER_WITHIN
from labs.services.sharddurability import DurableShards
from labs.services.shardkv import KEYS, A, B, C

SUITE = "sharddurability"


@graded(part="A", points=1, within=150.0, rules="D5")
async def test_join_leave_restart(cluster: Cluster) -> None:
    """Basic Join/Leave.

    Three groups join one after the other, then two of them leave, without any failure. After each change, ten keys are
    read and written. Catches: shards that no longer move when the servers have disks; state that cannot be saved.
    """
    service = await DurableShards.start(cluster, 3, A)
    ck = await service.clerk("ck-1")
    await service.put(ck, "a", "x")
    await service.append(ck, "a", "b")
    await service.check(ck, "a", "xb")
    await service.append_all(ck)
    for change, gid in ((service.join, B), (service.join, C), (service.leave, A), (service.leave, B)):
        await change(gid)
        await service.settle()
        await service.check_values(ck, "its value must move with its shard")


@graded(part="A", points=1, within=120.0, rules="D5")
async def test_shards_move_and_stay(cluster: Cluster) -> None:
    """Shards really move.

    A second group joins and takes over half of the shards. Then the first group dies. Only the keys in the second
    group's shards can be read. Catches: data that stays with the first group; a group that serves another one's shards.
    """
    service = await DurableShards.start(cluster, 2, A)
    ck = await service.clerk("ck-1")
    await service.put_all(ck)
    await service.join(B)
    config = await service.settle()
    expect_equal(f"counting the shards of group {B}", config.shards.count(B), len(KEYS) // 2)
    await service.check_all(ck)
    await service.kill(*service.groups[A])
    gets = [cluster.spawn((await service.clerk(f"ck-at-{shard}")).get(key)) for shard, key in enumerate(KEYS)]
    await cluster.sleep(A_WHILE)
    for key, gid, get in zip(KEYS, config.shards, gets, strict=True):
        what = f'Get("{key}"), whose shard belongs to group {gid},'
        if gid == B:
            expect_equal(what, await service.finish(get, what), key)
        else:
            await service.unanswered(get, what, "that group is dead", within=0.0)
            cluster.cancel(get)


@graded(part="A", points=1, within=150.0, rules="D5")
async def test_dead_replicas_return(cluster: Cluster) -> None:
    """Reconfiguration with some dead replicas.

    One server of each group is dead. Two groups join, and two leave. A group that has left and handed over its shards
    dies completely. Catches: a group that needs all servers of another group, or a group that has left.
    """
    service = await DurableShards.start(cluster, 3, A)
    ck = await service.clerk("ck-1")
    await service.put(ck, "a", "b")
    await service.kill(service.groups[A][1], service.groups[B][0], service.groups[C][2])
    await service.append_all(ck)
    for gid in (B, C):
        await service.join(gid)
        await service.settle()
        await service.check_values(ck, "each group has a majority")
    for gid in (A, B):
        await service.leave(gid)
        await service.settle()
        await service.kill(*service.groups[gid])
        await service.check_values(ck, f"group {gid} had handed over its shards before it died")


async def run_clients(service: DurableShards) -> None:
    """Let eleven clients append, read and move a shard, three times each."""
    busy = [service.cluster.spawn(service.append_and_move(client, 3)) for client in range(11)]
    for client, task in enumerate(busy):
        await service.finish(task, f"a request of ck-{client} or mck-{client}", within=12 * ANSWER_WITHIN)


@graded(part="A", points=1, within=180.0, rules="D5")
async def test_moves_and_deaths(cluster: Cluster) -> None:
    """Concurrent Put/Get/Move.

    Eleven clients append to their own keys, read them, and move random shards between three groups, without any
    failure. Catches: an operation that is lost because its shard moved while the server waited for its disk.
    """
    await run_clients(await DurableShards.start(cluster, 3, A, B, C))


@graded(part="A", points=1, within=180.0, rules="D5")
async def test_moves_and_deaths_unreliable(cluster: Cluster) -> None:
    """Concurrent Put/Get/Move (unreliable).

    As before, but requests to the groups and their replies get lost. Catches: an Append that the shard's new group
    executes again.
    """
    service = await DurableShards.start(cluster, 3, A, B, C)
    service.tap(UNRELIABLE)
    await run_clients(service)
