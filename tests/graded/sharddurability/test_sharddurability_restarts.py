"""The sharded service with disks: what masters and groups must have on their disks when they restart."""

from durability_helpers import expect_sync
from sharddurability_helpers import DurableShards
from shardkv_helpers import KEYS, A, B, about_config

from labs.testing import A_WHILE, ANSWER_WITHIN, UNRELIABLE, Clerk, Cluster, DiskFaults, graded

SUITE = "sharddurability"


@graded(part="A+", points=1, within=120.0, rules="D1 D6", essential=True)
async def test_only_disks_are_needed(cluster: Cluster) -> None:
    """Moved shards are on the disks of their new group.

    A second group joins and takes over half of the shards. A second later, all masters, servers and clerks die. Only
    the masters and the second group restart, and a new clerk reads the keys of that group. Catches: configurations or
    received shards that are only in memory; data that stays with the first group.
    """
    service = await DurableShards.start(cluster, 2)
    await service.join(A)
    await service.put_all(await service.clerk("ck-1"))
    await service.join(B)
    moved = [shard for shard, gid in enumerate((await service.config()).shards) if gid == B]
    with about_config():
        assert len(moved) == len(KEYS) // 2, f"group {B} got {len(moved)} of {len(KEYS)} shards, expected half"
    await service.settle()
    await cluster.sleep(A_WHILE)
    for name in service.everybody:  # so the result does not depend on luck
        cluster.disturb_disk(name, DiskFaults(loses_unsynced=True))
    await service.kill(*cluster.names)
    await service.restart(*service.masters, *service.groups[B])
    ck = await service.clerk("ck-after-restart")
    for shard in moved:
        await service.check(ck, KEYS[shard], KEYS[shard], f"its shard moved to group {B} before all servers died")


@graded(part="A+", points=1, within=60.0, rules="D1 D6", symptom="wrong")
async def test_answers_wait_for_syncs(cluster: Cluster) -> None:
    """Masters and groups sync before they answer.

    A Put must wait for the slow disks of its group, and a Leave for the slow disks of the masters. Catches: a master or
    a server that answers before the operation is in its durable log.
    """
    service = await DurableShards.start(cluster, 1, A)
    ck = await service.clerk("ck-1")
    await service.put(ck, "k", "fast")
    await expect_sync(cluster, service.groups[A], service.put(ck, "k", "slow"), 'Put("k", "slow") by ck-1')
    await expect_sync(cluster, service.masters, service.leave(A), f"Leave({A}) by mck")


@graded(part="A+", points=1, within=150.0, rules="D3 D6")
async def test_restart_after_each_change(cluster: Cluster) -> None:
    """All servers restart after each Join and Leave.

    A second group joins, and the first one leaves and joins again. After each answer, all masters and servers die at
    once, and restart with their disks. Catches: a server that forgets its configuration; a shard that is lost because
    its move was not finished.
    """
    service = await DurableShards.start(cluster, 2, A)
    ck = await service.clerk("ck-1")
    await service.append_all(ck)
    for change, gid in ((service.join, B), (service.leave, A), (service.join, A)):
        await change(gid)
        await service.kill(*service.everybody)
        await service.restart(*service.everybody)
        await service.settle()
        await service.check_values(ck, "all servers have restarted with their disks")


@graded(part="A+", points=1, within=150.0, rules="D6")
async def test_missed_moves(cluster: Cluster) -> None:
    """A restarted server learns which shards have moved.

    During each of three changes, one master and one server of each group are dead. Then they restart with their disks,
    and others die. Catches: a restarted server that stays with the configuration or the shards on its disk.
    """
    service = await DurableShards.start(cluster, 2, A)
    ck = await service.clerk("ck-1")
    await service.put_all(ck)
    for number, (change, gid) in enumerate(((service.join, B), (service.leave, A), (service.join, A))):
        dead = [group[number] for group in (service.masters, *service.groups.values())]
        await service.kill(*dead)
        await change(gid)
        await service.settle()
        await service.restart(*dead)
    await service.check_all(ck)


@graded(part="A+", points=1, within=180.0, rules="D2 D3 D4")
async def test_groups_die_under_load(cluster: Cluster) -> None:
    """Whole groups die while clients append and move shards.

    Four clients append to their own keys, read them, and move random shards. Requests and replies get lost. The masters
    die and restart once, and so does each group, and then one of the three again. Catches: operations that are lost or
    executed again; a shard that no group has, or two groups have, because a group died before it got the reply to a
    transfer.
    """
    service = await DurableShards.start(cluster, 2, A, B)
    service.tap(UNRELIABLE)
    busy = [cluster.spawn(service.append_and_move(client, 5)) for client in range(4)]
    groups = [service.masters, *service.groups.values()]
    for group in (*cluster.random.sample(groups, 3), cluster.random.choice(groups)):
        await cluster.sleep(cluster.random.uniform(0.0, 0.3))
        await service.kill(*group)
        await service.restart(*group)
    for client, task in enumerate(busy):
        await service.finish(task, f"a request of ck-{client} or mck-{client}", within=6 * ANSWER_WITHIN)
    await service.settle(within=6 * ANSWER_WITHIN)


@graded(part="A+", points=1, within=90.0, rules="D4", symptom="wrong")
async def test_duplicates_after_restart(cluster: Cluster) -> None:
    """A restarted group does not execute an Append again.

    The replies to an Append are lost, and then its clerk is cut off. Another clerk writes 400,000 bytes, so that the
    servers shorten their logs. The group dies and restarts, and gets the Append again. Catches: a snapshot without the
    duplicate tables.
    """
    service = await DurableShards.start(cluster, 1, A)
    ck, other = await service.clerk("ck-1"), await service.clerk("ck-2")
    append = await service.write_unheard(ck, A, "k", Clerk.append)
    service.corner(ck, *service.masters)
    for _ in range(10):
        await service.put(other, "long", "x" * 40_000)
    await service.kill(*service.groups[A])
    await service.restart(*service.groups[A])
    for name in service.groups[A]:
        cluster.untap(name)
    service.free(ck)
    await service.finish(append, 'Append("k", "D") by ck-1, after the group had restarted,')
    await service.check(other, "k", "D", "a Get had shown the one Append of ck-1 before the group died")
