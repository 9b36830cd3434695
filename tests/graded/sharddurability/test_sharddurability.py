"""The sharded service with disks: the five tests with several groups of the course's lab on persistence.

The course only ran the tests of lab 3 again. Here, masters and servers also die and restart.
"""

from common.protocol import DEFAULT_SHARDS, Move
from labs.cluster import Clerk, Cluster
from labs.cluster.faults import UNRELIABLE, Faults
from labs.cluster.grading import check_appends, graded, token
from labs.cluster.operations import A_WHILE, ANSWER_WITHIN
from labs.services.sharddurability import DurableShards
from labs.services.shardkv import KEYS, A, B, C

SUITE = "sharddurability"


@graded(part="A", points=2, within=150.0)
async def test_join_leave_restart(cluster: Cluster) -> None:
    """Basic Join/Leave.

    Three groups join one after the other, then two of them leave. After each answer, all masters and all servers die at
    once, and restart with their disks. Catches: configurations or shards that are not written to the disk; a shard that
    is lost because its move was not finished.
    """
    service = await DurableShards.start(cluster, 3, A)
    ck = await service.clerk("ck-1")
    await service.append_all(ck)
    for change, gid in ((service.join, B), (service.join, C), (service.leave, A), (service.leave, B)):
        await change(gid)
        await service.kill(*service.everybody)
        await service.restart(*service.everybody)
        await service.settle_alone()
        await service.check_values(ck, "all servers have restarted with their disks")
    await service.check_only_disks_are_needed()


@graded(part="A", points=2, within=120.0)
async def test_shards_move_and_stay(cluster: Cluster) -> None:
    """Shards really move.

    A second group joins and takes over half of the shards. Then all servers die, and only the second group and the
    masters restart. Only the keys in the second group's shards can be read, until the first group restarts, too.
    Catches: a group that has received a shard, but has not written it to its disks; a group that forgets which shards
    it has.
    """
    service = await DurableShards.start(cluster, 2, A)
    await service.append_all(await service.clerk("ck-1"))
    await service.join(B)
    config = await service.settle()
    await service.kill(*service.everybody)
    await service.restart(*service.masters, *service.groups[B])
    gets = [cluster.spawn((await service.clerk(f"ck-at-{shard}")).get(key)) for shard, key in enumerate(KEYS)]
    for shard, get in enumerate(gets):
        if config.shards[shard] == B:
            await service.finish(get, f'Get("{KEYS[shard]}"), whose shard {shard} belongs to group {B},')
    await cluster.sleep(A_WHILE)
    for shard, get in enumerate(gets):
        if config.shards[shard] == A:
            hint = f"its shard {shard} belongs to group {A}, which is dead"
            await service.unanswered(get, f'Get("{KEYS[shard]}")', hint, within=0.0)
    await service.restart(*service.groups[A])
    for shard, get in enumerate(gets):
        await service.finish(get, f'Get("{KEYS[shard]}"), after all servers had restarted,')
    await service.check_values(await service.clerk("ck-2"), "all servers have restarted with their disks")
    await service.check_only_disks_are_needed()


@graded(part="A", points=2, within=150.0)
async def test_dead_replicas_return(cluster: Cluster) -> None:
    """Reconfiguration with some dead replicas.

    One master and one server of each group are always dead. After each change of the configuration, they restart with
    their disks, and others die. Catches: a restarted server that does not learn which shards have moved; a group that
    needs answers from all servers of another group.
    """
    service = await DurableShards.start(cluster, 3, A)
    ck = await service.clerk("ck-1")
    await service.append_all(ck)
    changes = ((service.join, B), (service.join, C), (service.leave, A), (service.leave, B), (service.join, A))
    for number, (change, gid) in enumerate(changes):
        dead = [group[number % 3] for group in (service.masters, *service.groups.values())]
        await service.kill(*dead)
        await change(gid)
        await service.settle_alone()
        await service.check_values(ck, f"only {', '.join(dead)} are dead")
        await service.restart(*dead)
    await service.check_only_disks_are_needed()


async def append_and_move(cluster: Cluster, faults: Faults | None) -> None:
    """Let clients append to their own keys and move random shards. Meanwhile, whole groups die and restart."""
    service = await DurableShards.start(cluster, 3, A, B, C)
    if faults:
        service.tap(faults)
    clerks = [await service.clerk(f"ck-{client}") for client in range(6)]
    for client in range(len(clerks)):
        await service.master_clerk(f"mck-{client}")
    count = 8

    async def run(client: int, ck: Clerk) -> None:
        for number in range(count):
            await ck.append(str(client), token(0, number))
            move = Move(cluster.random.randrange(DEFAULT_SHARDS), cluster.random.choice([A, B, C]))
            await service.change(move, f"mck-{client}")
            await cluster.sleep(cluster.random.uniform(0.0, 0.1))

    busy = [cluster.spawn(run(client, ck)) for client, ck in enumerate(clerks)]
    for _ in range(4):
        await cluster.sleep(cluster.random.uniform(0.0, 0.3))
        group = cluster.random.choice([service.masters, *service.groups.values()])
        await service.kill(*group)
        await service.restart(*group)
    for client, task in enumerate(busy):
        await service.finish(task, f"a request of ck-{client} or mck-{client}", within=3 * ANSWER_WITHIN)
    await service.settle_alone()
    for client, ck in enumerate(clerks):
        check_appends(f'Get("{client}") by {ck.name}', await service.get(ck, str(client)), [count])
    await service.check_only_disks_are_needed()


@graded(part="A", points=2, within=180.0)
async def test_moves_and_deaths(cluster: Cluster) -> None:
    """Concurrent Put/Get/Move.

    Six clients append to their own keys, and also move random shards between three groups. Meanwhile, whole groups die
    and restart with their disks. Catches: operations that are lost, or executed again, because a group died during a
    move.
    """
    await append_and_move(cluster, None)


@graded(part="A", points=2, within=180.0)
async def test_moves_and_deaths_unreliable(cluster: Cluster) -> None:
    """Concurrent Put/Get/Move (unreliable).

    As before, but requests and replies get lost, too. Catches: an Append that the shard's new group executes again; a
    shard that no group has, or two groups have, because a group died before it got the reply to a transfer.
    """
    await append_and_move(cluster, UNRELIABLE)
