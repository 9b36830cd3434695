"""The course's original tests of the sharded key/value service."""

from shard_scenarios import (
    GROUPS,
    append_and_move,
    join_and_leave,
    join_and_leave_with_dead_replicas,
    move_half,
)
from shardkv_helpers import Service

from labs.testing import UNRELIABLE, Cluster, catches, graded

SUITE = "shardkv"


@graded(part="B", points=4, within=150.0, rules="B3 B4", unhurried=True)
async def test_basic_join_leave(cluster: Cluster) -> None:
    """Basic Join/Leave.

    Three groups join one after the other, then two of them leave. A second after each change, ten keys are read and
    written. Looks for: shards that are not handed over, or that arrive with old values.
    """
    await join_and_leave(await Service.start(cluster, GROUPS))


@graded(part="B", points=4, within=120.0, rules="B2 B4", essential=True, unhurried=True, long=True)
async def test_shards_really_move(cluster: Cluster) -> None:
    """Shards really move.

    A second group joins, and has five seconds to take over half of the shards. Then the first group becomes
    unreachable. Of ten Gets, one in each shard, four or five must be answered within ten seconds. The simulation waits
    less if they are. Looks for: a group that answers for all shards; shards that are never handed over.
    """
    await move_half(await Service.start(cluster, GROUPS))


@graded(part="B", points=3, within=150.0, rules="B4 B8", unhurried=True, symptom="hang")
async def test_dead_replicas(cluster: Cluster) -> None:
    """Reconfiguration with some dead replicas.

    In each of three groups, the first server is dead. Groups join and leave again. Two seconds after its Leave, a group
    is killed. Looks for: a group that needs answers from all servers of another group; a group that is still needed
    after it has left.
    """
    await join_and_leave_with_dead_replicas(await Service.start(cluster, GROUPS))


@graded(part="B", points=3, within=240.0, rules="B2 B3 B4", unhurried=True)
async def test_concurrent_moves(cluster: Cluster) -> None:
    """Concurrent Put/Get/Move.

    Each of eleven clients appends to its own key and reads it, and also moves random shards between three groups.
    Looks for: operations that are lost or get stuck when many changes happen at the same time.
    """
    await append_and_move(await Service.start(cluster, GROUPS))


@graded(part="B", points=3, within=300.0, rules="B5 B8 B1", unhurried=True, long=True)
async def test_concurrent_moves_unreliable(cluster: Cluster) -> None:
    """Concurrent Put/Get/Move (unreliable).

    Each of eleven clients appends to its own key and reads it, and also moves random shards between three groups.
    Meanwhile requests to the groups and their replies get lost. Also looks for: a shard that no group has, or two
    groups have, because the reply to its transfer was lost.
    """
    service = await Service.start(cluster, GROUPS)
    service.tap(UNRELIABLE)
    with catches(twice="a retried Append that is executed again, by its own group or by the shard's new one."):
        await append_and_move(service)
