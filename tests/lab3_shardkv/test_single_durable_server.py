"""Groups of one server with a disk, in the simulation."""

import pytest
from sharddurability_helpers import DurableShards
from shardkv_helpers import KEYS, A, B

from labs.testing import Cluster, Stage

pytestmark = pytest.mark.simulated("lab3_shardkv")


async def test_a_single_server_serves_the_shard_that_it_confirmed_before_a_crash(cluster: Cluster) -> None:
    """Its disk has the vote for the shard, but not yet the decision."""
    service = DurableShards(cluster, 2)
    service.groups = {gid: names[:1] for gid, names in service.groups.items()}
    await service.start_all()
    await service.join(A, B)
    await service.settle()
    ck, shard = await service.clerk("ck-1"), await service.shard_at(A)
    await service.put(ck, KEYS[shard], "moved")
    cluster.trap(service.groups[A], service.groups[B]).close()  # taps the link
    confirmation = cluster.trap_if(lambda each: each.method == "Give" and each.is_reply)
    await service.move(shard, B)
    assert await confirmation.next(1.0)
    confirmation.release()
    await cluster.sleep(0.005)
    await Stage(cluster).crash(*service.groups[B])
    await service.check(ck, KEYS[shard], "moved")
