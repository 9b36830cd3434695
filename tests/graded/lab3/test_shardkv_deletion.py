"""The sharded key/value service: when a group may delete a shard, and when it may be switched off."""

import math

from lab3_parameters import calls_time_out
from shardkv_helpers import (
    UNHURRIED_WITHIN,
    A,
    B,
    C,
    Reports,
    Service,
    ServiceWithoutTies,
    expect_value,
    shards_of,
)

from common.protocol import Leave, Move, Shards
from labs.testing import A_WHILE, Clerk, Cluster, about, catches, graded

SUITE = "shardkv"


async def join_and_watch(service: Service) -> None:
    """Let group B join while it is cut off from group A. Each server that knows of this must report the move."""
    service.part_groups(A, B)
    await service.join(B)
    config = await service.config()
    shard = shards_of(config, B)[0]

    def all_know(said: Reports) -> bool:
        return all(report.num == config.num for report in said.values())

    await service.hope_for(all_know, A_WHILE, *service.groups[C])
    for name, report in (await service.look(*service.groups[C])).items():
        state = "leaving" if name in service.groups[A] else "arriving"
        found = [(has.state, has.since) for has in report.shards if has.shard == shard]
        if report.num == config.num and found != [(state, config.num)]:
            reported = " and ".join(f"{each} since configuration {since}" for each, since in found) or "missing"
            with about(asked=name, request="GetShards", shard=shard, rules="B9"):
                raise AssertionError(
                    f"{name} reports shard {shard} as {reported}, expected {state} since configuration {config.num}: "
                    f"the groups have been cut off from each other since before Join({B}, …)"
                )
    service.part()


async def confirm_to_a_dying_server(service: Service, shard: int, writer: Clerk, value: str) -> None:
    """Move a shard to group B. Only one server of A can hear that it has arrived. That server is cut off, and dies."""
    first, *others = service.groups[A]
    confirmations = await service.move_unconfirmed(shard, writer, value)
    service.part([first, *service.groups[B]], others)
    for trap in confirmations:
        for message in trap.held:
            if first in (message.src, message.dst):
                message.release()
        trap.drop()
    await service.cluster.sleep(A_WHILE / 2)
    await service.cluster.kill(first)
    service.part()


@graded(part="B+", points=0.5, within=150.0, rules="B6 B9 A14")
async def test_moved_shards_are_deleted(cluster: Cluster) -> None:
    """A shard that has moved is deleted from its old group.

    There are three keys in each shard. Two more groups join, and the first cannot get its shards for a moment. One
    shard moves on before its first group hears that it has arrived. Of another arrival, only kv-100-0 hears, and dies.
    Then group 100 leaves and is shut down, while one server of each group is dead or cut off. After each step,
    GetShards must show each key at only one group. Looks for: a group that keeps a copy of a shard, or that never hands
    over its last shards; a group that no longer confirms a shard in a later configuration; a deletion that waits for a
    certain server; a GetShards that needs the log, or that does not show a move.
    """
    service = await ServiceWithoutTies.start(cluster, 3)

    def are_empty(said: dict[str, Shards]) -> bool:
        return all(each.num == 0 and {has.state for has in each.shards} <= {"gone"} for each in said.values())

    await service.until(are_empty, "GetShards to show configuration 0, and each shard as gone")
    await service.join(A)
    ck = await service.clerk("ck-1")
    values = {key + more: key + more for key in service.keys for more in ("", "a", "b")}
    for key, value in values.items():
        await service.put(ck, key, value)
    counts = [3] * service.shards
    await service.expect_keys(counts)
    await (service.join(B) if service.masters_push else join_and_watch(service))
    await service.expect_keys(counts)
    await service.join(C)
    await service.expect_keys(counts)

    shard = await service.shard_at(A)
    confirmations = await service.move_unconfirmed(shard, ck, values[service.keys[shard]])
    await service.begin_move(shard, C)
    await service.until_arrived(shard, C, 2 * A_WHILE)
    await cluster.sleep(A_WHILE / 2)  # time for group 101 to delete its copy
    for trap in confirmations:
        trap.drop()
    await service.expect_keys(counts)

    shard = await service.shard_at(A)
    with catches(hang="a deletion that depends on the one server that has heard of the arrival."):
        await confirm_to_a_dying_server(service, shard, ck, values[service.keys[shard]])
        await service.expect_keys(counts)

    away, *others = service.groups[C]
    service.part([away], others)
    if not calls_time_out(cluster.parameters):
        service.part_one_way([ck.name, *service.masters, *service.servers(away)], [away])
    await cluster.kill(service.groups[B][0])
    await service.leave(A)
    await service.expect_keys(counts, away)
    await service.until(lambda said: away in said, f"{away} to answer GetShards without the rest of its group")
    for name in (away, *service.groups[A][1:]):
        await cluster.kill(name)
    await service.check_all(ck, values, f"the other groups reported all keys before group {A} was killed")


@graded(part="B+", points=1, within=90.0, rules="B4 B8")
async def test_kept_until_received(cluster: Cluster) -> None:
    """A group keeps a shard until a majority of the new group has it.

    A shard moves to group 101, which cannot reach the masters at first. Then a second shard moves there, but group 100
    can reach only kv-101-0, which is cut off from the rest of its group, and dies later. No value may be lost. If your
    course has the deletion of shards, group 100 may report one as gone only when group 101 can do without it.
    """
    cluster.lose_replies_at_cuts()
    service = await Service.start(cluster, 2, A, B)
    ck = await service.clerk("ck-1")
    await service.put_all(ck)
    early, shard, *_ = shards_of(await service.config(), A, 2)
    first, *others = service.groups[B]
    service.part(service.masters, service.groups[B])
    await service.begin_move(early, B)
    await service.until_leaving(early, A)
    if deleted := await service.deleted_at(early, A):  # group B may have logged the data ahead of the configuration
        service.reconnect_groups()
        service.part_groups(A, B)
        key = service.keys[early]
        hint = f"{deleted[0]} reported shard {early} as gone while group {B} could reach no master"
        with about(shard=early, rules="B6 B9"):
            value = await service.answer(ck.get(key), f'{hint}. Without group {A}, Get("{key}") by ck-1')
            expect_value(ck, key, value, key, hint)
    service.reconnect_groups()
    await service.settle()
    service.part_groups(A, B)
    await service.begin_move(shard, B)
    await service.until_leaving(shard, A)
    service.part([first, *service.groups[A]], others)
    await cluster.sleep(2 * A_WHILE)
    with catches(
        wrong="a group that takes a refusal for a confirmation; a server that confirms a shard before it is in its "
        "group's log."
    ):
        await service.expect_kept(shard, A, f"in group {B} it reaches only {first}, which is cut off")
    await cluster.kill(first)
    service.part()
    await service.finish_moves()
    await service.check_all(ck)


async def cut_off_a_calling_master(service: Service) -> None:
    """Cut off the first master while it moves a shard to group A. The other masters get the same Move."""
    cluster = service.cluster
    slow, *others = service.masters
    move = Move(await service.shard_at(B), A)
    await cluster.start("masterclerk", "mck-slow", servers=[slow])
    calls = cluster.trap(slow, service.servers(), count=math.inf)
    request = cluster.spawn(service.change(move, "mck-slow"))
    what = f"{slow} to call a group, or to answer Move({move.shard}, {A})"
    with about(asked="mck-slow"):
        await cluster.until(lambda: bool(calls.caught) or request.done(), UNHURRIED_WITHIN, what)
    service.part([slow], [*others, *service.servers(), service.mck])
    calls.drop()
    await service.move(move.shard, A)


async def leave_without(service: Service, away: str) -> None:
    """Let group A leave. A server of group B may begin to get the shards, but is cut off before it has any."""
    cluster = service.cluster
    others = [*service.masters, *service.servers(away)]
    calls = cluster.trap(others, away, count=math.inf, holds=False)
    service.part_groups(A, B)
    leave = cluster.spawn(service.change(Leave(A)))
    await cluster.sleep(A_WHILE / 2)  # time for both groups to learn of the change
    for name in others:  # one by one, because a master may be cut off from the others
        service.part([away], [name])
    await service.hang_up(calls)
    service.part(service.servers(away))
    await service.finish(leave, f"Leave({A}) by mck, while {away} was cut off,")
    if not service.masters_push:
        await service.settle(away)
        await service.hope_for(has_nothing, 2 * A_WHILE, *service.groups[B])


def has_nothing(said: Reports) -> bool:
    """Whether these servers report all shards as gone."""
    return all(has.state == "gone" for report in said.values() for has in report.shards)


@graded(part="B+", points=0.5, within=150.0, rules="B8 B4 B3", symptom="hang")
async def test_nobody_needs_a_group_that_has_left(cluster: Cluster) -> None:
    """A replica that is behind catches up without a group that has left.

    Group 100 leaves, and kv-101-0 is cut off before it has any of the data. When the rest of group 101 serves the
    shards, group 100 is switched off. Then kv-101-0 is connected again, and must answer for all of them.

    If your masters call the groups, sm-0 was cut off even earlier, while it was calling them to move a shard to group
    100. It returns, too. At last, each master must carry out a change with a third group.
    """
    service = await Service.start(cluster, 2, A, B)
    ck = await service.clerk("ck-1")
    await service.put_all(ck)
    key, away = service.keys[await service.shard_at(A)], service.groups[B][0]
    if service.masters_push:
        await cut_off_a_calling_master(service)
    await leave_without(service, away)
    for name in service.groups[A]:
        await cluster.kill(name)
    cluster.heal()
    with catches(hang="a server that needs the old group although its own group's log has the data."):
        await service.check_as_leader(ck, away, key, key, f"that was put before group {A} left")
        await service.check_all(ck)
    if service.masters_push:
        service.groups[C] = [f"kv-{C}-0"]
        await service.start_group(C)
        with catches(hang="a master that keeps calling a group for a move which another master has completed."):
            await service.change_at_each_master(service.masters, B, C)
