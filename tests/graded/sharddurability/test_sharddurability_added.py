"""The sharded service with disks: rules that the course's original tests do not check."""

import asyncio

from durability_helpers import RECOVERY, drop_held, rage_with_deaths
from sharddurability_helpers import DurableShards, Stage
from shardkv_helpers import KEYS, SETTLE_WITHIN, A, B, change_at_random, state_of

from labs.testing import (
    A_WHILE,
    ANSWER_WITHIN,
    Attack,
    Cluster,
    DiskFaults,
    Faults,
    about,
    graded,
    token,
    use_shared_keys,
)

SUITE = "sharddurability"


@graded(part="A+", points=1, within=90.0, rules="D1", symptom="wrong")
async def test_masters_restart(cluster: Cluster) -> None:
    """Masters remember every configuration.

    After each Join, Leave and Move is answered, all masters die at once and restart with their disks. Then all earlier
    configurations must still be the same. Catches: a change that is answered before it is on a majority of the disks;
    masters that only save the newest configuration.
    """
    service = await DurableShards.start(cluster, 2, A)
    configs = [await service.config()]
    for number in range(6):
        if number % 3 == 0:
            await service.join(B)
        elif number % 3 == 1:
            await service.move(await service.shard_at(A), B)
        else:
            await service.leave(B)
        await service.kill(*service.masters)
        await service.restart(*service.masters)
        configs.append(await service.config())
        for num, config in enumerate(configs, configs[0].num):
            await service.check_config(num, config, "all masters have restarted with their disks")


# --- a shard on its way ----------------------------------------------------------------------------------------------


async def die_during_moves(cluster: Cluster, *, old: bool = False, new: bool = False) -> None:
    """Move a large shard back and forth. Its old group, its new group or both die, each time at a later stage."""
    service = await DurableShards.start(cluster, 2, A, B)
    ck, writer = await service.clerk("ck-1"), await service.clerk("ck-2")
    shard = await service.shard_at(A)
    values = {f"{KEYS[shard]}-{number}": str(number) * 50_000 for number in range(8)}
    for key, value in values.items():
        await service.put(ck, key, value)
    key, links = KEYS[shard], service.links_between(A, B)
    for number, stage in enumerate(Stage):
        source, target = (B, A) if number % 2 else (A, B)
        victims = (service.groups[source] if old else []) + (service.groups[target] if new else [])

        async def executed(text: str = token(0, number)) -> bool:
            return text in await service.get(ck, key)

        for name in service.servers():
            cluster.tap(name, Faults(reply_lost=1.0), sources=[writer.name])
        append = cluster.spawn(writer.append(key, token(0, number)))
        with about(asked=writer.name, key=key):
            what = f'a Get to show Append("{key}", …) by ck-2, whose replies are lost'
            await cluster.until(executed, ANSWER_WITHIN, what)
        service.corner(writer, *service.masters)
        for link in links:
            cluster.hold(*link)
        await service.move(shard, target)
        if stage in (Stage.PARTLY_THERE, Stage.DELETED):
            await service.advance(shard, source, target, Stage.PARTLY_THERE)
            await cluster.sleep(0.7 * A_WHILE)  # so idle servers write a snapshot in the middle of the move
        await service.advance(shard, source, target, stage)
        await service.kill(*victims)
        drop_held(cluster, *links)
        for name in service.servers():
            cluster.untap(name)
        await service.restart(*victims)
        await service.settle()
        service.free(writer)
        await service.finish(append, f'Append("{key}", …) by ck-2, after the dead servers had restarted,')
    await service.check_all(ck, values, "each server that died has restarted with its disk")
    await service.check_tokens(ck, key, [len(Stage)])


@graded(part="A+", points=0.5, within=180.0, rules="D2 D3")
async def test_old_group_dies_during_a_move(cluster: Cluster) -> None:
    """The old group of a shard dies during the move.

    A large shard moves four times, each time after an Append whose reply is lost. All servers of the old group die when
    the new group has nothing, a part, or all of the shard, and when they have deleted it. They restart with their
    disks. Catches: a group that forgets that it must still send a shard; a group that serves a shard again although it
    has already sent it.
    """
    await die_during_moves(cluster, old=True)


@graded(part="A+", points=0.5, within=180.0, rules="D2 D3 D4")
async def test_new_group_dies_during_a_move(cluster: Cluster) -> None:
    """The new group of a shard dies during the move.

    A large shard moves four times, each time after an Append whose reply is lost. All servers of the new group die when
    they have nothing, a part, or all of the shard, and when the old group has deleted it. They restart with their
    disks. Catches: a shard of which the new group has only a part; a duplicate table that is not saved with the shard.
    """
    await die_during_moves(cluster, new=True)


@graded(part="A+", points=1, within=180.0, rules="D2 D3")
async def test_both_groups_die_during_a_move(cluster: Cluster) -> None:
    """Both groups of a shard die during the move.

    A large shard moves four times, each time after an Append whose reply is lost. All servers of both groups die when
    the new group has nothing, a part, or all of the shard, and when the old group has deleted it. They restart with
    their disks. Catches: two groups that wait for each other after a restart; a shard that both groups serve, or none.
    """
    await die_during_moves(cluster, old=True, new=True)


@graded(part="A+", points=1, within=120.0, rules="D2")
async def test_kept_until_durable(cluster: Cluster) -> None:
    """A group keeps a shard until it is on the disks of the new group.

    The disks of the new group are slow. As soon as GetShards shows that the old group has deleted the shard, all
    servers die. Only the new group and the masters restart, with fast disks. Catches: a group that confirms a shard
    before it is on a majority of its disks; one that never reports it as gone (rules B6 and B9 of lab 3).
    """
    service = await DurableShards.start(cluster, 2, A, B)
    ck = await service.clerk("ck-1")
    await service.append_all(ck)
    shard = await service.shard_at(A)
    for name in service.groups[B]:
        cluster.disturb_disk(name, DiskFaults(delay=0.2, loses_unsynced=True))
    await service.move(shard, B)
    await service.until(
        lambda said: any(state_of(said[name], shard) == "gone" for name in service.groups[A] if name in said),
        f"group {A} to report shard {shard} as gone",
    )
    await service.kill(*service.everybody)
    for name in service.groups[B]:
        cluster.disturb_disk(name)
    await service.restart(*service.masters, *service.groups[B])
    await service.check(
        ck, KEYS[shard], service.values[KEYS[shard]], f"a server of group {A} reported its shard as gone"
    )


# --- lost disks, and everything at once ------------------------------------------------------------------------------


@graded(part="A+", points=1, within=120.0, rules="D7")
async def test_lost_disks(cluster: Cluster) -> None:
    """A server that loses its disk gets everything from its group.

    One master and one server of each group lose their disks while shards move. They have two seconds to recover. Then
    others lose their disks, until no server has its first disk. In the end, all servers die at once and restart.
    Catches: a restarted server that does not get all configurations, shards and duplicate tables from the others, or
    does not save them on its new disk.
    """
    service = await DurableShards.start(cluster, 2, A)
    ck = await service.clerk("ck-1")
    await service.append_all(ck)
    for number, change in enumerate((service.join, service.leave, service.join)):
        unlucky = [group[number] for group in (service.masters, *service.groups.values())]
        await service.kill(*unlucky, and_disk=True)
        await change(B)
        await service.restart(*unlucky)
        await cluster.sleep(RECOVERY * cluster.patience)
        await service.settle()
        await service.check_values(ck, "only one server of each group at a time has lost its disk")
    await service.kill(*service.everybody)
    await service.restart(*service.everybody)
    await service.check_values(ck, "only one server of each group at a time has lost its disk")


@graded(part="A+", points=1, within=180.0, rules="D2 D3 D4")
async def test_attack_on_shards_and_disks(cluster: Cluster) -> None:
    """No failure at any moment leads to a wrong answer, or to a loss.

    While shards move, a master or server loses its disk, and another one of its group dies. Before and after that, the
    seed chooses failures, several at the same time: masters and servers die, restart and are paused, links fail, and
    disks are slow, full or cannot sync. No answer may contradict an earlier one. After the failures, all requests must
    be answered, and each shard must be served by its group. Looks for: mistakes that need two failures at the same
    time.
    """
    random = cluster.random
    service = DurableShards(cluster, random.choice([2, 2, 3]))
    await service.start_all()
    await service.master_clerk("mck-1")
    await service.join(A)
    attack = Attack(cluster, service.everybody, lost_disks=1)
    over = asyncio.Event()
    busy = {name: cluster.spawn(change_at_random(service, name, over)) for name in ("mck", "mck-1")}
    for number in range(3):
        ck = await service.clerk(f"ck-{number}")
        busy[ck.name] = cluster.spawn(use_shared_keys(ck, over, KEYS[:4]))
    await rage_with_deaths(attack, service.masters, *service.groups.values())
    over.set()
    for name, task in busy.items():
        what = f"the last request of {name}, after all failures had ended,"
        await service.finish(task, what, within=3 * ANSWER_WITHIN)
    await service.settle(within=2 * SETTLE_WITHIN)
    clerks = [await service.clerk(f"reader-{number}") for number in range(2)]
    for key in KEYS[:4]:
        await service.check_same(clerks, key)
