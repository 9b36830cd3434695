"""Sweeps of the sharded service with disks: each kind of message of a move is stopped in turn, and servers crash.

A server that crashes loses all that it has not synced, and restarts at once. All answers must be linearizable.
"""

from sharddurability_stage import DurableGroups
from shardkv_helpers import A, B

from labs.testing import Cluster, graded

SUITE = "sharddurability"


@graded(part="A+", points=1, within=120.0, rules="D2 D4 D8", episodes=9, long=True)
async def test_sweep_of_a_move_with_crashes(cluster: Cluster) -> None:
    """Servers may crash at each step of a move.

    The reply to an Append is lost, and its shard moves from group 100 to group 101. One group or all servers crash,
    and the shard may move back. Catches: a group that forgets a leaving shard, its executed requests, or that it has
    sent the shard.
    """
    stage = await DurableGroups.start(cluster, replicated=A)
    await stage.append_unheard()
    await stage.sweep(stage.move(), *stage.crashes, until=stage.until_moved)
    await stage.check()


@graded(part="A+", points=1, within=120.0, rules="D2 D6 D8", episodes=9, long=True)
async def test_sweep_of_a_large_move_with_crashes(cluster: Cluster) -> None:
    """Servers may crash at each step of the move of a large shard.

    The reply to an Append is lost, and its large shard moves from group 100 to group 101. One group or all servers
    crash, and the shard may move back. Catches: a shard or a part of it that is confirmed before it is synced; a group
    that forgets which shards must still arrive.
    """
    stage = await DurableGroups.start(cluster, replicated=B, large=True)
    await stage.append_unheard()
    await stage.sweep(stage.move(), *stage.crashes, until=stage.until_moved)
    await stage.check()
