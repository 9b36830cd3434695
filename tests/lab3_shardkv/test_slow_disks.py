"""Liveness: masters and groups make progress, however slow their disks are."""

import pytest
from sharddurability_helpers import DurableShards
from shardkv_helpers import A, B

from common.protocol import DEFAULT_SHARDS, GetShards, Join, Leave
from labs.cluster.disks import DiskFaults


@pytest.mark.simulated("lab3_shardkv")
@pytest.mark.parametrize("delays", [(0, 1, 1), (2, 2, 2)], ids=str)
@pytest.mark.slow
async def test_shards_move_between_slow_disks(cluster, delays):
    service = await DurableShards.start(cluster, 2, A)
    ck = await service.clerk("ck")
    await service.put(ck, "k", "x")
    await service.master_clerk("mck-slow")
    for name, delay in zip(service.everybody, 3 * delays, strict=True):
        cluster.disturb_disk(name, DiskFaults(delay=delay))
    for change in (Join(B, service.groups[B]), Leave(A)):
        await cluster.call("mck-slow", change, timeout=120)
    await service.answer(ck.append("k", "y"), "Append", within=300)

    async def has_left():
        said = await cluster.call(service.groups[B][0], GetShards())
        return sum(shard.state == "serving" for shard in said.shards) == DEFAULT_SHARDS

    await cluster.until(has_left, 600, "the new group to serve all shards", every=1.0)
    assert await service.answer(ck.get("k"), "Get", within=120) == "xy"
