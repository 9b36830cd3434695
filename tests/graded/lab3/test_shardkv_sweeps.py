"""Sweeps of the sharded service: each kind of message that your solution sends is stopped in turn.

A sweep first watches one action without faults. Then it plays episodes, each with new servers: it holds, loses or
repeats one message, or stalls a server from that message on. Shards move meanwhile, and then the messages go on. All
answers must be linearizable. There is one master, and only the group whose steps are swept has three servers.
"""

from lab3_parameters import calls_time_out, plain_changes
from shardkv_helpers import A, B
from shardkv_stage import Groups

from labs.testing import Cluster, graded

SUITE = "shardkv"


@graded(part="B+", points=1, within=90.0, rules="B2 B5", episodes=25, long=True)
async def test_sweep_of_an_append(cluster: Cluster) -> None:
    """Each step of an Append may be stopped while shards move.

    ck-1 appends to a large shard. Looks for: a request that is executed by a group that no longer has the shard; a
    table of executed requests that loses an entry when shards come and go.
    """
    stage = await Groups.start(cluster, replicated=A, large=True)
    await stage.sweep(stage.write(stage.ck, stage.key), *stage.during_an_operation)
    await stage.check()


@graded(part="B+", points=1, within=90.0, rules="B2 B1", episodes=13, long=True)
async def test_sweep_of_a_get(cluster: Cluster) -> None:
    """Each step of a Get may be stopped while shards move.

    ck-1 reads at group 100. Looks for: a Get that is answered from a copy that is old, deleted, or not there yet.
    """
    stage = await Groups.start(cluster, replicated=A)
    await stage.sweep(stage.read(stage.ck, stage.key), *stage.during_an_operation)
    await stage.check()


@graded(part="B+", points=1, within=90.0, rules="B3 B6 B7", episodes=30, long=True)
async def test_sweep_of_giving_a_shard(cluster: Cluster) -> None:
    """Each step of a shard's old group may be stopped while the shard moves on.

    A shard moves from group 100, which has three servers, to group 101. Meanwhile, all groups may also leave. Looks
    for: a server that falls behind and then answers, proposes or deletes something for a configuration that is long
    over; data that is lost when the last group leaves.
    """
    stage = await Groups.start(cluster, replicated=A)
    meanwhiles = stage.during_a_move
    if not plain_changes(cluster.parameters):
        meanwhiles.append(stage.the_last_group_leaves_and_one_joins)
    await stage.sweep(stage.move(), *meanwhiles, until=stage.until_moved)
    await stage.check()


@graded(part="B+", points=1, within=90.0, rules="B4 B8 B11", episodes=30, long=True)
async def test_sweep_of_receiving_a_shard(cluster: Cluster) -> None:
    """Each step of a shard's new group may be stopped while the shard moves on.

    A large shard moves from group 100 to group 101, which has three servers. Meanwhile, one of these may also restart.
    Looks for: data from an earlier move that is taken for the data of a later one; a server that confirms a shard which
    its group does not have yet.
    """
    stage = await Groups.start(cluster, replicated=B, large=True)
    meanwhiles = stage.during_a_move
    if calls_time_out(cluster.parameters):  # a restarted server need not answer
        meanwhiles.append(stage.a_server_restarts)
    await stage.sweep(stage.move(), *meanwhiles, until=stage.until_moved)
    await stage.check()


@graded(part="B+", points=0.5, within=120.0, rules="B4 B5 B8", episodes=2, long=True, unhurried=True)
async def test_sweep_with_a_long_wait(cluster: Cluster) -> None:
    """Each step of a move may be stopped for ten seconds.

    The reply to an Append of ck-1 is lost, and its shard moves from group 100 to group 101. Until the end, ck-1 reaches
    no group. Looks for: a group that gives up on a move, and then deletes the shard or serves it without its data; a
    clerk that gives up, or that begins again with a new request number.
    """
    stage = await Groups.start(cluster, replicated=A)
    await stage.append_unheard()
    await stage.sweep(stage.move(), *stage.long_meanwhiles, until=stage.until_moved)
    await stage.check()
