"""The sharded service with disks: moves and executed requests after two restarts, or after lost disks."""

from durability_helpers import RECOVERY, drop_held, replace_disk, restart_twice
from sharddurability_helpers import DurableShards, Stage
from shardkv_helpers import KEYS, A, B

from common.protocol import Move
from labs.testing import A_WHILE, ANSWER_WITHIN, Clerk, Cluster, Faults, about, graded

SUITE = "sharddurability"


async def interrupt_moves(cluster: Cluster, *, back: bool) -> None:
    """Stop each move of a large shard one stage later, and restart both groups twice. With `back`, undo the move."""
    service = await DurableShards.start(cluster, 2, A, B)
    ck, writer = await service.clerk("ck-1"), await service.clerk("ck-2")
    shard = await service.shard_at(A)
    values = {f"{KEYS[shard]}-{number}": str(number) * 50_000 for number in range(7)}
    for key, value in values.items():
        await service.put(ck, key, value)
    links = service.links_between(A, B)
    source, target = A, B
    for stage in (Stage.OFFERED, Stage.PARTLY_THERE, Stage.THERE):
        for link in links:
            cluster.hold(*link)
        await service.move(shard, target)
        await service.until_leaving(shard, source)
        await service.advance(shard, source, target, stage)
        put = cluster.spawn(writer.put(KEYS[shard], stage.name)) if stage is Stage.THERE else None
        if put is not None:  # now the copy of the old group is out of date
            await cluster.finishes(put, A_WHILE)
        await restart_twice(cluster, *service.servers())
        if back:
            await service.move(shard, source)
        else:
            drop_held(cluster, *links)  # or requests from before the restarts could complete the move
            source, target = target, source
        await cluster.sleep(0.5)
        for link in links:
            cluster.release(*link)
        await service.settle()
        if put is not None:
            await service.finish(put, f'Put("{KEYS[shard]}", …) by ck-2')
            values[KEYS[shard]] = stage.name
        await service.check_all(ck, values, "both groups have restarted with their disks")
        values[KEYS[shard]] = f"after {stage.name}"
        await service.put(ck, KEYS[shard], values[KEYS[shard]])


@graded(part="A+", points=1, within=180.0, rules="D3 D8")
async def test_move_survives_two_restarts(cluster: Cluster) -> None:
    """A move continues after two restarts.

    While a large shard moves, its two groups are cut off from each other, and restart twice. When they are connected
    again, the move must end without any request. This happens three times: when the new group has nothing, a part, or
    all of the shard. Catches: a snapshot without the shards that are leaving or arriving; a transfer that starts only
    when its log entry is applied.
    """
    await interrupt_moves(cluster, back=False)


@graded(part="A+", points=1, within=180.0, rules="D2 D8", symptom="wrong")
async def test_move_back_after_two_restarts(cluster: Cluster) -> None:
    """A shard can move back after two restarts.

    While a large shard moves, its two groups are cut off from each other, and restart twice. The shard is moved back
    before they are connected again. This happens three times: when the new group has nothing, a part, or all of the
    shard, and has executed a Put. Catches: a group that forgets that it has sent a shard, and serves its old copy
    again.
    """
    await interrupt_moves(cluster, back=True)


@graded(part="A+", points=1, within=90.0, rules="D4 D8", symptom="wrong")
async def test_leaving_shard_keeps_its_requests(cluster: Cluster) -> None:
    """A leaving shard keeps its duplicate table through two restarts.

    The replies to an Append are lost. Its shard must move, but the old group cannot reach the new one, and restarts
    twice. After the move, the new group gets the Append. Catches: a snapshot with only the values of a leaving shard.
    """
    service = await DurableShards.start(cluster, 2, A, B)
    ck = await service.clerk("ck-1")
    shard = await service.shard_at(A)
    append = await service.write_unheard(ck, A, KEYS[shard], Clerk.append)
    service.corner(ck, *service.masters)
    service.part_groups(A, B)
    await service.move(shard, B)
    await service.until_leaving(shard, A)
    await restart_twice(cluster, *service.groups[A])
    service.part()
    await service.settle()
    service.corner(ck, *service.masters, *service.groups[B])
    await service.finish(append, f'Append("{KEYS[shard]}", "D") by ck-1, after the move,')
    await service.check(ck, KEYS[shard], "D", f"a Get had shown the one Append of ck-1 before group {A} died")


@graded(part="A+", points=1, within=120.0, rules="D4 D7 D8", symptom="wrong")
async def test_late_messages_on_new_disks(cluster: Cluster) -> None:
    """A group with new disks ignores a late shard and a late Append.

    The replies to an Append are lost. Its shard moves, and gets another Append. Each server of the new group in turn
    loses its disk, and the group restarts twice. Then it gets the first Append and the messages of the move again.
    Catches: a recovered server that does not know which shards and requests its group has already received.
    """
    service = await DurableShards.start(cluster, 2, A, B)
    ck, other = await service.clerk("ck-1"), await service.clerk("ck-2")
    shard = await service.shard_at(A)
    append = await service.write_unheard(ck, A, KEYS[shard], Clerk.append)
    service.corner(ck, *service.masters)
    late = 5 * RECOVERY * cluster.patience
    service.tap_between(A, B, Faults(duplicate=1.0, copy_delay=late))
    await service.move(shard, B)
    await service.settle()
    copies = cluster.spawn(cluster.sleep(late))
    await service.append(other, KEYS[shard], "E")
    for name in service.groups[B]:
        await replace_disk(cluster, name)
    await restart_twice(cluster, *service.groups[B])
    await copies
    for name in service.groups[A]:
        cluster.untap(name)
    service.free(ck)
    await service.finish(append, f'Append("{KEYS[shard]}", "D") by ck-1, after group {B} had restarted,')
    await service.check(other, KEYS[shard], "DE", "both Appends had taken effect before the disks were lost")


@graded(part="A+", points=1, within=120.0, rules="D1 D7 D8", symptom="wrong")
async def test_late_move_on_new_disks(cluster: Cluster) -> None:
    """Masters with new disks do not execute a Move again.

    The replies to a Move are lost, and another clerk moves the shard back. Each master in turn loses its disk, and all
    restart twice. Then they get the first Move again, and all configurations must be as before. Catches: a snapshot of
    the masters without the duplicate table, or without the older configurations.
    """
    service = DurableShards(cluster, 2)
    await service.start_all(asleep=(A, B))
    await service.join(A, B)
    await service.master_clerk("mck-1")
    shard = await service.shard_at(A)
    configs = [await service.config()]
    for name in service.masters:
        cluster.tap(name, Faults(reply_lost=1.0), sources=["mck-1"])
    move = cluster.spawn(service.change(Move(shard, B), "mck-1"))

    async def executed() -> bool:
        return (await service.config()).shards[shard] == B

    with about(asked="mck-1", request="Move", shard=shard):
        await cluster.until(executed, ANSWER_WITHIN, f"a Query to show Move({shard}, {B}), whose replies are lost")
    service.part_one_way(["mck-1"], service.masters)
    await service.move(shard, A)
    configs.append(await service.config())
    for name in service.masters:
        await replace_disk(cluster, name)
        cluster.untap(name)
    await restart_twice(cluster, *service.masters)
    service.part_one_way(["mck-1"], service.masters, up=True)
    await service.finish(move, f"Move({shard}, {B}) by mck-1, after the masters had restarted,")
    for num, config in zip((configs[0].num, -1), configs, strict=True):
        await service.check_config(num, config, "a Query gave that before the disks were lost")
