"""Test moving shards in the simulation. The requirements are stricter than in the graded tests."""

from typing import Final
from unittest.mock import patch

import pytest

from common.protocol import Config, GetShards, Join, Leave, Move, Query, shard_of
from lab3_shardkv.shardkv import core, server
from labs.cluster import Clerk, Cluster
from labs.cluster.faults import EVIL, NONE

pytestmark = pytest.mark.simulated("lab3_shardkv")

MASTERS: Final = ["sm-0", "sm-1", "sm-2"]
KEYS: Final = "0123456789"
SETTLED_WITHIN: Final = 20.0


def servers_of(gid: int, incarnation: str = "") -> list[str]:
    """Return the names of a group's servers."""
    return [f"kv-{gid}-{number}{incarnation}" for number in range(3)]


class Service:
    """The masters and the groups of a test, with one clerk for each of the two services."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.clerk = Clerk(cluster, "ck")
        self.expected = dict.fromkeys(KEYS, "")

    async def start(self, *gids: int) -> None:
        """Start these groups, and let them join in this order. All keys are written before the second group joins."""
        for name in MASTERS:
            await self.cluster.start("shardmaster", name, servers=MASTERS)
        await self.cluster.start("masterclerk", "mck", servers=MASTERS)
        await self.cluster.start("clerk", "ck", masters=MASTERS)
        for gid in gids:
            await self.start_group(gid)
            await self.join(gid)
            if gid == gids[0]:
                await self.write()
        await self.settle(*gids)

    async def start_group(self, gid: int, incarnation: str = "") -> None:
        """Start the servers of a group."""
        servers = servers_of(gid, incarnation)
        for name in servers:
            await self.cluster.start("shardkv", name, gid=gid, masters=MASTERS, servers=servers)

    async def join(self, gid: int, incarnation: str = "") -> None:
        """Let a group join."""
        await self.cluster.call("mck", Join(gid, servers_of(gid, incarnation)))

    async def write(self) -> None:
        """Append an "x" to every key."""
        for key in KEYS:
            await self.clerk.append(key, "x")
            self.expected[key] += "x"

    async def check(self) -> None:
        """Check that every key has the value that was written."""
        for key in KEYS:
            assert await self.clerk.get(key) == self.expected[key]

    async def config(self) -> Config:
        """Return the newest configuration."""
        return await self.cluster.call("mck", Query(-1))

    async def settle(self, *gids: int, without: tuple[str, ...] = (), within: float = SETTLED_WITHIN) -> None:
        """Wait until each of these groups has exactly the shards that it owns in the newest configuration."""
        config = await self.config()
        names = [(gid, name) for gid in gids for name in servers_of(gid) if name not in without]

        async def is_so() -> bool:
            for gid, name in names:
                here = await self.cluster.call(name, GetShards())
                wanted = ["serving" if owner == gid else "gone" for owner in config.shards]
                if here.num != config.num or [shard.state for shard in here.shards] != wanted:
                    return False
            return True

        await self.cluster.until(is_so, within=within, what=f"shards as in {config}")


@pytest.mark.parametrize("seed", range(5))
async def test_a_group_that_never_started_does_no_harm_after_it_has_left(cluster: Cluster, seed: int) -> None:
    service = Service(cluster)
    await service.start(100, 101)
    await service.join(102)  # the servers of group 102 do not run
    await cluster.sleep(1.0)
    config = await service.config()
    served = [key for key in KEYS if config.shards[shard_of(key, 10)] != 102]
    assert len(served) == 7
    for key in served:
        assert await service.clerk.get(key) == "x", "shards that do not move must still be served"
    await cluster.call("mck", Leave(102))
    await service.settle(100, 101)
    await service.write()
    await service.check()
    await service.start_group(102)
    await service.join(102)
    await service.settle(100, 101, 102)
    await service.check()


async def test_dead_groups_that_have_left_are_not_called(cluster: Cluster) -> None:
    """All servers of group 102 are dead whenever it joins. After it has left, no other group may call it."""
    service = Service(cluster)
    await service.start(100, 101)
    await service.start_group(102)
    for name in servers_of(102):
        await cluster.kill(name)
        cluster.tap(name, NONE)

    def calls() -> int:
        return sum(cluster.calls(name) for name in servers_of(102))

    for _ in range(5):
        await service.join(102)
        await cluster.sleep(0.5)
        await cluster.call("mck", Leave(102))
        await service.settle(100, 101)
    assert calls() > 0
    await cluster.sleep(1.0)
    before = calls()
    await cluster.sleep(3.0)
    assert calls() == before


async def test_a_group_that_starts_late_catches_up_quickly(cluster: Cluster) -> None:
    """The servers start after forty configurations.

    In half of them, the group owned shards, which went to other groups later.
    """
    service = Service(cluster)
    await service.start(100, 101)
    for _ in range(20):
        await service.join(102)
        await cluster.call("mck", Leave(102))
    await service.join(102)
    await service.start_group(102)
    await service.settle(100, 101, 102, within=2.0)
    await service.check()


@pytest.mark.parametrize("seed", range(3))
async def test_the_only_group_is_replaced_by_one_with_the_same_number(cluster: Cluster, seed: int) -> None:
    service = Service(cluster)
    await service.start(100)
    await cluster.call("mck", Leave(100))
    await service.start_group(100, "-new")
    await service.join(100, "-new")
    await service.check()

    async def old_ones_are_empty() -> bool:
        said = [await cluster.call(name, GetShards()) for name in servers_of(100)]
        return all(shard.state == "gone" for here in said for shard in here.shards)

    await cluster.until(old_ones_are_empty, within=SETTLED_WITHIN, what="the old servers to have no shards")
    for name in servers_of(100):
        await cluster.kill(name)
    await service.write()
    await service.check()


@pytest.mark.parametrize("seed", range(6))
async def test_a_group_moves_its_shards_although_some_of_its_servers_are_cut_off(cluster: Cluster, seed: int) -> None:
    """Two of three servers can reach neither the masters nor the other group. The leader may be one of the two."""
    service = Service(cluster)
    await service.start(100, 101)
    alone = [name for number, name in enumerate(servers_of(100)) if number != seed % 3]
    for name in alone:
        for other in (*MASTERS, *servers_of(101)):
            cluster.cut(name, other)
    await cluster.call("mck", Leave(100))
    await service.settle(100, 101)
    await service.check()


@pytest.mark.parametrize("seed", range(5))
@patch.object(core, "MAX_PART", 500)
@pytest.mark.sampled
async def test_servers_that_lose_their_memory_while_shards_move(cluster: Cluster, seed: int) -> None:
    service = Service(cluster)
    await service.start(100, 101)
    for number in range(200):
        await service.clerk.put(f"0{number}", "v" * 50)
    shard = shard_of("0", 10)
    for name in (*servers_of(100), *servers_of(101)):
        cluster.tap(name, EVIL)
    restarted = [servers_of(gid)[seed % 3] for gid in (100, 101)]
    for round_number in range(6):
        await cluster.call("mck", Move(shard, 100 + round_number % 2), timeout=None)
        if round_number in (1, 3):
            await cluster.sleep(0.05 * cluster.random.random())
            name = restarted[round_number // 2]
            await cluster.kill(name)
            await cluster.restart(name)
        await service.write()
    await service.settle(100, 101)
    await service.check()
    for number in range(200):
        assert await service.clerk.get(f"0{number}") == "v" * 50


@pytest.mark.parametrize("place", range(3))
@pytest.mark.parametrize("seed", range(3))
async def test_shards_move_although_one_server_of_each_group_is_dead(cluster: Cluster, seed: int, place: int) -> None:
    """If a dead server was the leader of its group, the others must notice its death within two seconds."""
    service = Service(cluster)
    await service.start(100, 101)
    dead = servers_of(101)[place], servers_of(100)[(place + seed) % 3]
    for name in dead:
        await cluster.kill(name)
    for shard in range(10):
        await cluster.call("mck", Move(shard, 101))
    await service.settle(100, 101, without=dead, within=2.0)
    await service.check()


@pytest.mark.parametrize(
    ("gid", "place", "seed"), [(gid, place, 10 * gid + place) for gid in (100, 101) for place in range(3)]
)
@patch.object(core, "MAX_PART", 200)
async def test_a_server_dies_while_a_large_shard_is_on_its_way(
    cluster: Cluster, gid: int, place: int, seed: int
) -> None:
    service = Service(cluster)
    await service.start(100)
    for number in range(150):
        await service.clerk.put(f"0{number}", "v" * 50)
    await service.start_group(101)
    shard = shard_of("0", 10)
    await service.join(101)
    await cluster.call("mck", Move(shard, 101))

    async def half_of_it_is_there() -> bool:
        here = [(await cluster.call(name, GetShards())).shards[shard] for name in servers_of(101)]
        return any(each.state == "arriving" and each.keys > 30 for each in here)

    await cluster.until(half_of_it_is_there, within=5.0, what="a part of the shard to arrive", every=0.002)
    dead = servers_of(gid)[place]
    await cluster.kill(dead)
    await service.settle(100, 101, without=(dead,), within=4.0)
    await service.check()
    assert [await service.clerk.get(f"0{number}") for number in range(150)] == ["v" * 50] * 150


@patch.object(core, "MAX_PART", 50)
@patch.object(server, "MOVE_RATE", 1_500)
async def test_only_one_replica_sends_a_large_shard(cluster: Cluster) -> None:
    """The other replicas must notice that the transfer makes progress. Otherwise all three would send the shard."""
    service = Service(cluster)
    await service.start(100, 101)
    shard = (await service.config()).shards.index(100)
    key = next(key for key in KEYS if shard_of(key, 10) == shard)
    for number in range(150):
        await service.clerk.put(f"{key}{number}", "v" * 50)
    for name in servers_of(101):
        cluster.tap(name, NONE, sources=servers_of(100))
    await cluster.call("mck", Move(shard, 101))
    began = cluster.now()
    await service.settle(100, 101)
    assert cluster.now() - began > 5.0
    assert sum(cluster.calls(name) for name in servers_of(101)) < 1.5 * 150


@pytest.mark.parametrize("seed", range(3))
async def test_a_clerk_does_not_stay_with_a_server_that_is_behind(cluster: Cluster, seed: int) -> None:
    """The server has lost its memory and is cut off from its group, so it always answers that it lacks the shard."""
    service = Service(cluster)
    await service.start(100)
    first, *others = servers_of(100)
    await cluster.kill(first)
    cluster.partition([first], others)
    await cluster.restart(first)
    await cluster.start("clerk", "newcomer", masters=MASTERS)
    newcomer = Clerk(cluster, "newcomer")
    reading = cluster.spawn(newcomer.get("0"))
    assert await cluster.finishes(reading, within=5.0)
    assert reading.result() == "x"
