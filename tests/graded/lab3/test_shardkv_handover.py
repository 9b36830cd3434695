"""The sharded key/value service: failures in the middle of a move. No shard returns to a group that has had it."""

from collections.abc import Callable

from lab3_parameters import calls_time_out
from shardkv_helpers import A, B, Service, shards_of

from labs.testing import A_WHILE, Clerk, Cluster, Faults, catches, graded

SUITE = "shardkv"


async def move_during(service: Service, ck: Clerk, fault: str, end_fault: Callable[[], None]) -> None:
    """Move a shard of group A while a fault lasts, and append to it. Then end the fault, and check the value."""
    cluster = service.cluster
    shard = await service.shard_at(A)
    key = service.keys[shard]
    await service.begin_move(shard, B)
    await cluster.sleep(A_WHILE * 0.7)  # time for the steps that are possible
    append = cluster.spawn(ck.append(key, "+"))
    await cluster.sleep(A_WHILE * 0.3)
    end_fault()
    await service.finish(append, f'Append("{key}", "+") by {ck.name}, after a second in which {fault},')
    await service.settle()
    await service.check(ck, key, f"{key}+", f"{ck.name} did one Append, while {fault}")


async def move_without(service: Service, ck: Clerk, away: str) -> None:
    """Move a shard of group A and append to it, while a server of group B is cut off. Then read at this server."""
    shard = await service.shard_at(A)
    key = service.keys[shard]
    service.part([away], [*service.masters, *service.servers(away)])
    service.corner(ck, *service.masters, *service.servers(away))
    await service.move(shard, B)
    await service.settle(away)
    await service.append(ck, key, "+")
    service.part(service.groups[B])
    await service.cluster.sleep(A_WHILE / 2)  # so it gets the log of its group before it can ask anybody else
    service.reconnect_groups()
    await service.check_as_leader(ck, away, key, f"{key}+", f"{ck.name} did one Append, while {away} was cut off")


@graded(part="B+", points=1, within=120.0, rules="B4 B8 B3")
async def test_whoever_misses_a_step(cluster: Cluster) -> None:
    """A shard arrives with all writes, whoever misses a step of its move.

    Five shards move to group 101, one after the other, and each gets an Append during a fault. First the old group
    cannot reach the masters, and then the new group. Then all replies between the groups are lost. If your course
    demands timeouts, all calls between them hang. At last kv-101-2 is cut off, and must have the Append afterwards.
    """
    service = await Service.start(cluster, 2, A, B)
    ck = await service.clerk("ck-1")
    await service.put_all(ck)
    for gid in A, B:
        service.part(service.masters, service.groups[gid])
        with catches(lost="a group that expects the other group to know the configuration already."):
            await move_during(service, ck, f"group {gid} could reach no master", service.reconnect_groups)
    service.tap_between(A, B, Faults(reply_lost=1.0))
    with catches(
        lost="a group that takes a shard's data a second time.", hang="a group that hands a shard over only once."
    ):
        await move_during(service, ck, "the replies between the groups were lost", lambda: service.tap(Faults()))
    if calls_time_out(cluster.parameters):
        calls = service.hold_between(A, B)
        with catches(hang="a call to another group without a timeout."):
            await move_during(service, ck, "the calls between the groups got no answer", calls.close)
    with catches(lost="a server that takes a shard's data when it gets it, and not through the log."):
        await move_without(service, ck, service.groups[B][-1])


async def move_without_one(cluster: Cluster, gid: int) -> None:
    """Move three shards, each while another server of the group is paused. Then kill one while a large shard moves."""
    service = await Service.start(cluster, 2, A, B)
    ck = await service.clerk("ck-1")
    large, *small = shards_of(await service.config(), A, 4)[:4]
    values = {f"{service.keys[large]}-{number}": str(number) * 100_000 for number in range(8)}
    values |= {service.keys[shard]: "small" for shard in small}
    for key, value in values.items():
        await service.put(ck, key, value)

    async def begin(shard: int) -> None:
        service.part_groups(A, B)
        await service.begin_move(shard, B)
        await service.until_leaving(shard, A)

    if calls_time_out(cluster.parameters):
        for shard, name in zip(small, service.groups[gid], strict=True):
            await begin(shard)
            cluster.pause(name)
            service.part()
            await service.settle(name)
            cluster.resume(name)
    await begin(large)
    busiest = await service.start_slow_move(A, B, delay=0.05)
    await cluster.sleep(0.07)  # the first part arrives
    await cluster.kill(busiest[gid])
    await service.settle()
    await service.check_all(ck, values)


@graded(part="B+", points=0.5, within=150.0, rules="B4 B8")
async def test_giver_without_one(cluster: Cluster) -> None:
    """A group hands a shard over while one of its servers is paused or dies.

    If your course demands timeouts, each server of the old group is paused while one shard moves. Then a large shard
    moves, and in the middle, the server that sends it dies. Looks for: a move that never ends because the server that
    sent the shard has stopped; a shard that arrives only in part.
    """
    await move_without_one(cluster, A)


@graded(part="B+", points=0.5, within=150.0, rules="B4 B8")
async def test_receiver_without_one(cluster: Cluster) -> None:
    """A group takes a shard over while one of its servers is paused or dies.

    If your course demands timeouts, each server of the new group is paused while one shard moves. Then a large shard
    moves, and in the middle, the server that receives it dies. Looks for: a group that loses data because only the dead
    server had it; a group that keeps calling the same server of the other group.
    """
    await move_without_one(cluster, B)
