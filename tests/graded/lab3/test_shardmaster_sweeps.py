"""Sweeps of the shard master: each kind of message that your solution sends is stopped in turn.

A sweep first watches one request without faults. Then it plays episodes, each with new masters: it holds, loses or
repeats one message, or stalls a master from that message on. Other things happen meanwhile, and then the messages go
on. At the end, each master gets a Query. All answers must be linearizable.
"""

from shardmaster_helpers import NEWEST
from shardmaster_stage import Configurations

from common.protocol import Join, Leave, Move
from labs.testing import Cluster, graded

SUITE = "shardmaster"


@graded(part="A+", points=1, within=60.0, rules="A9", episodes=22)
async def test_sweep_of_a_move(cluster: Cluster) -> None:
    """Each step of a Move may be stopped while the other masters go on.

    ck-1 moves a shard, and another clerk may move it back. Looks for: a Move that is executed again, or that is
    answered although another operation has taken its place in the log.
    """
    stage = await Configurations.start(cluster)
    await stage.move_from_now_on()
    await stage.sweep(stage.ask(Move(0, 2), Move(0, 1)), *stage.meanwhiles)
    await stage.check()


@graded(part="A+", points=1, within=60.0, rules="A7 A9", episodes=22)
async def test_sweep_of_a_leave(cluster: Cluster) -> None:
    """Each step of a Leave that changes nothing may be stopped while the other masters go on.

    ck-1 lets group 99 leave, which does not exist. Another clerk may let it join. Looks for: a request that is executed
    again because it had no effect the first time.
    """
    stage = await Configurations.start(cluster)
    await stage.sweep(stage.ask(Leave(99), Join(99, ["kv-99"])), *stage.meanwhiles)
    await stage.check()


@graded(part="A+", points=1, within=60.0, rules="A5 A11", episodes=20)
async def test_sweep_of_a_query(cluster: Cluster) -> None:
    """Each step of a Query may be stopped while the other masters go on.

    ck-1 asks sm-0 for the newest configuration. Meanwhile, a master may also restart. Looks for: a Query that is
    answered from a state that is older than the Query; a master that votes although it has lost its memory.
    """
    stage = await Configurations.start(cluster)
    await stage.sweep(stage.ask(NEWEST), *stage.meanwhiles, *stage.restarts)
    await stage.check()


@graded(part="A+", points=0.5, within=120.0, rules="A9 A12", episodes=2, long=True, unhurried=True)
async def test_sweep_with_a_long_wait(cluster: Cluster) -> None:
    """Each step of a Join may be stopped for ten seconds.

    ck-1 lets group 99 join, and another clerk may let it leave. Looks for: a clerk or master that gives up after some
    tries, or that begins again with a new request number; a table of executed requests whose entries expire.
    """
    stage = await Configurations.start(cluster)
    await stage.sweep(stage.ask(Join(99, ["kv-99"]), Leave(99)), *stage.long_meanwhiles)
    await stage.check()
