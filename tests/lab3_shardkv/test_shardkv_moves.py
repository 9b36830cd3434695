"""Test moving shards in the simulation. The requirements are stricter than in the graded tests."""

from unittest.mock import patch

import pytest
from shardkv_helpers import KEYS, SETTLE_WITHIN, A, B, C, Reports, Service

from lab3_shardkv.shardkv import core, server
from labs.cluster import Clerk, Cluster
from labs.cluster.faults import EVIL, NONE

pytestmark = pytest.mark.simulated("lab3_shardkv")


def seeds(quick: int, full: int) -> pytest.MarkDecorator:
    """Run a test with `full` seeds, or with `quick` seeds under `--quick`."""
    slow = [pytest.param(seed, marks=pytest.mark.slow) for seed in range(quick, full)]
    return pytest.mark.parametrize("seed", [*range(quick), *slow])


async def start(cluster: Cluster, *gids: int) -> tuple[Service, Clerk]:
    """Start these groups of A, B and C, and let them join. All keys are written before the second group joins."""
    service = await Service.start(cluster, 3, asleep=tuple({A, B, C} - {*gids}))
    await service.join(gids[0])
    ck = await service.clerk("ck")
    await service.put_all(ck)
    await service.join(*gids[1:])
    await settle(service)
    return service, ck


async def settle(service: Service, within: float = SETTLE_WITHIN) -> None:
    """Wait until each running server has the newest configuration, and exactly its shards.

    `Service.settle` also accepts servers that are behind, or that keep old copies.
    """
    config = await service.config()

    def is_so(said: Reports) -> bool:
        return all(
            here.num == config.num
            and [shard.state for shard in here.shards]
            == ["serving" if owner == service.group_of(name) else "gone" for owner in config.shards]
            for name, here in said.items()
        )

    await service.until(is_so, f"shards as in {config}", within=within)


async def append_to_all(ck: Clerk) -> None:
    """Append a "+" to every key."""
    for key in KEYS:
        await ck.append(key, "+")


async def fill(ck: Clerk, shard: int, count: int) -> dict[str, str]:
    """Put this many keys into a shard, and return them with their values."""
    values = {f"{KEYS[shard]}{number}": "v" * 50 for number in range(count)}
    for key, value in values.items():
        await ck.put(key, value)
    return values


@seeds(2, 5)
async def test_a_group_that_never_started_does_no_harm_after_it_has_left(cluster: Cluster, seed: int) -> None:
    service, ck = await start(cluster, A, B)
    await service.join(C)
    await cluster.sleep(1.0)
    served = {key: key for key, gid in zip(KEYS, (await service.config()).shards, strict=True) if gid != C}
    assert len(served) == 7
    await service.check_all(ck, served, "shards that do not move must still be served")
    await service.leave(C)
    await settle(service)
    await append_to_all(ck)
    await service.check_all(ck, values := {key: key + "+" for key in KEYS})
    await service.start_group(C)
    await service.join(C)
    await settle(service)
    await service.check_all(ck, values)


async def test_dead_groups_that_have_left_are_not_called(cluster: Cluster) -> None:
    """All servers of group C are dead whenever it joins. After it has left, no other group may call it."""
    service, _ = await start(cluster, A, B)
    await service.start_group(C)
    for name in service.groups[C]:
        await cluster.kill(name)
        cluster.tap(name, NONE)
    for _ in range(5):
        await service.join(C)
        await cluster.sleep(0.5)
        await service.leave(C)
        await settle(service)
    await cluster.sleep(1.0)
    before = sum(map(cluster.calls, service.groups[C]))
    await cluster.sleep(3.0)
    assert sum(map(cluster.calls, service.groups[C])) == before > 0


async def test_a_group_that_starts_late_catches_up_quickly(cluster: Cluster) -> None:
    """The servers start after forty configurations. In half of them, the group owned shards."""
    service, ck = await start(cluster, A, B)
    for _ in range(20):
        await service.join(C)
        await service.leave(C)
    await service.join(C)
    await service.start_group(C)
    await settle(service, within=2.0)
    await service.check_all(ck)


@seeds(1, 3)
async def test_the_only_group_is_replaced_by_one_with_the_same_number(cluster: Cluster, seed: int) -> None:
    service, ck = await start(cluster, A)
    await service.leave(A)
    old = service.groups[B] = service.groups[A]  # group B does not run, so its entry lets `until` ask the old servers
    service.groups[A] = [f"{name}-new" for name in old]
    await service.start_group(A)
    await service.join(A)
    await service.check_all(ck)
    await service.until(
        lambda said: all(shard.state == "gone" for name in old for shard in said[name].shards),
        "the old servers to have no shards",
    )
    await cluster.gather(*map(cluster.kill, old))
    await append_to_all(ck)
    await service.check_all(ck, {key: key + "+" for key in KEYS})


@seeds(3, 6)
async def test_a_group_moves_its_shards_although_some_of_its_servers_are_cut_off(cluster: Cluster, seed: int) -> None:
    """Two of three servers can reach neither the masters nor the other group. The leader may be one of the two."""
    service, ck = await start(cluster, A, B)
    for name in service.groups[A]:
        if name != service.groups[A][seed % 3]:
            for other in (*service.masters, *service.groups[B]):
                cluster.cut(name, other)
    await service.leave(A)
    await settle(service)
    await service.check_all(ck)


@seeds(1, 5)
@patch.object(core, "MAX_PART", 500)
@pytest.mark.slow
async def test_servers_that_lose_their_memory_while_shards_move(cluster: Cluster, seed: int) -> None:
    """Unlike in the graded `test_server_without_memory`, the restarted servers must catch up."""
    service, ck = await start(cluster, A, B)
    values = await fill(ck, 0, 200)
    for name in (*service.groups[A], *service.groups[B]):
        cluster.tap(name, EVIL)
    for turn in range(6):
        await service.move(0, (A, B)[turn % 2])
        if turn in (1, 3):
            await cluster.sleep(0.05 * cluster.random.random())
            name = service.groups[(A, B)[turn // 2]][seed % 3]
            await cluster.kill(name)
            await cluster.restart(name)
        await append_to_all(ck)
    await settle(service)
    await service.check_all(ck, {key: key + 6 * "+" for key in KEYS})
    assert {key: await ck.get(key) for key in values} == values


@pytest.mark.parametrize("place", range(3))
@seeds(1, 3)
async def test_shards_move_although_one_server_of_each_group_is_dead(cluster: Cluster, seed: int, place: int) -> None:
    """If a dead server was the leader of its group, the others must notice its death within two seconds."""
    service, ck = await start(cluster, A, B)
    await cluster.kill(service.groups[B][place])
    await cluster.kill(service.groups[A][(place + seed) % 3])
    for shard in range(10):
        await service.move(shard, B)
    await settle(service, within=2.0)
    await service.check_all(ck)


@pytest.mark.parametrize(
    ("gid", "place", "seed"), [(gid, place, 10 * gid + place) for gid in (A, B) for place in range(3)]
)
@patch.object(core, "MAX_PART", 200)
@pytest.mark.sampled
async def test_a_server_dies_while_a_large_shard_is_on_its_way(
    cluster: Cluster, gid: int, place: int, seed: int
) -> None:
    service, ck = await start(cluster, A)
    values = await fill(ck, 0, 150)
    await service.start_group(B)
    await service.join(B)
    await service.move(0, B)

    async def some_of_it_is_there() -> bool:
        said = await service.look(*service.groups[A])
        return any(has.state == "arriving" and has.keys > 30 for here in said.values() for has in here.shards[:1])

    await cluster.until(some_of_it_is_there, within=5.0, what="a part of the shard to arrive", every=0.002)
    await cluster.kill(service.groups[gid][place])
    await settle(service, within=4.0)
    await service.check_all(ck)
    assert {key: await ck.get(key) for key in values} == values


@patch.object(core, "MAX_PART", 50)
@patch.object(server, "MOVE_RATE", 1_500)
async def test_only_one_replica_sends_a_large_shard(cluster: Cluster) -> None:
    """The other replicas must notice that the transfer makes progress. Otherwise all three would send the shard."""
    service, ck = await start(cluster, A, B)
    shard = await service.shard_at(A)
    await fill(ck, shard, 150)
    service.tap_between(A, B, NONE)
    await service.move(shard, B)
    began = cluster.now()
    await settle(service)
    assert cluster.now() - began > 5.0
    assert sum(cluster.calls(name) for name in service.groups[B]) < 1.5 * 150


@seeds(1, 3)
async def test_a_clerk_does_not_stay_with_a_server_that_is_behind(cluster: Cluster, seed: int) -> None:
    """The server has lost its memory and is cut off from its group, so it always answers that it lacks the shard."""
    service, _ = await start(cluster, A)
    first, *others = service.groups[A]
    await cluster.kill(first)
    service.part([first], others)
    await cluster.restart(first)
    newcomer = await service.clerk("newcomer")
    assert await service.answer(newcomer.get("0"), "Get", within=5.0) == "0"
