"""Sweeps for a course in which no server restarts, the last group never leaves, and masters detect no duplicates.

An edition imports them into its files of tests. See test_shardkv_sweeps.py for how a sweep works.
"""

from shardkv_helpers import A, B
from shardkv_stage import Groups
from shardmaster_helpers import NEWEST
from shardmaster_stage import Configurations

from common.protocol import Join
from labs.testing import Cluster, graded


@graded(part="A+", points=1, within=60.0, rules="A5 A10", episodes=22)
async def test_sweep_of_a_join(cluster: Cluster) -> None:
    """Each step of a Join may be stopped while the other masters go on.

    ck-1 lets group 99 join, and other clerks let other groups join and leave. Looks for: a Join that is answered
    although another operation has taken its place in the log.
    """
    stage = await Configurations.start(cluster, last=1)
    await stage.sweep(stage.ask(Join(99, ["kv-99"])), *stage.meanwhiles)
    await stage.check()


@graded(part="A+", points=1, within=60.0, rules="A5", episodes=20)
async def test_sweep_of_a_query(cluster: Cluster) -> None:
    """Each step of a Query may be stopped while the other masters go on.

    ck-1 asks sm-0 for the newest configuration. Looks for: a Query that is answered from a state that is older than the
    Query.
    """
    stage = await Configurations.start(cluster)
    await stage.sweep(stage.ask(NEWEST), *stage.meanwhiles)
    await stage.check()


@graded(part="B+", points=1, within=90.0, rules="B3 B4", episodes=30, long=True)
async def test_sweep_of_giving_a_shard(cluster: Cluster) -> None:
    """Each step of a shard's old group may be stopped while the shard moves on.

    A shard moves from group 100, which has three servers, to group 101. Looks for: a server that falls behind and then
    answers or proposes something for a configuration that is long over.
    """
    stage = await Groups.start(cluster, replicated=A)
    await stage.sweep(stage.move(), *stage.during_a_move, until=stage.until_moved)
    await stage.check()


@graded(part="B+", points=1, within=90.0, rules="B4 B8", episodes=30, long=True)
async def test_sweep_of_receiving_a_shard(cluster: Cluster) -> None:
    """Each step of a shard's new group may be stopped while the shard moves on.

    A large shard moves from group 100 to group 101, which has three servers. Looks for: data from an earlier move that
    is taken for the data of a later one; a server that confirms a shard which its group does not have yet.
    """
    stage = await Groups.start(cluster, replicated=B, large=True)
    await stage.sweep(stage.move(), *stage.during_a_move, until=stage.until_moved)
    await stage.check()
