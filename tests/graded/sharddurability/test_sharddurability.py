"""The sharded service with disks: the five tests with several groups of the course's lab on persistence.

They repeat the tests of lab 3 with servers that have disks. No server restarts, although some functions have such
names: stored grades refer to them. The tests with restarts are in the other files of this folder.
"""

from shard_scenarios import (
    GROUPS,
    append_and_move,
    join_and_leave,
    join_and_leave_with_dead_replicas,
    move_half,
)
from sharddurability_helpers import DurableShards

from labs.testing import UNRELIABLE, Cluster, graded

SUITE = "sharddurability"


@graded(part="A", points=1, within=150.0, rules="D5", unhurried=True)
async def test_join_leave_restart(cluster: Cluster) -> None:
    """Basic Join/Leave.

    Three groups join one after the other, then two of them leave. A second after each change, ten keys are read and
    written. Catches: shards that no longer move when the servers have disks; state that cannot be saved.
    """
    await join_and_leave(await DurableShards.start(cluster, GROUPS))


@graded(part="A", points=1, within=120.0, rules="D5", unhurried=True, long=True)
async def test_shards_move_and_stay(cluster: Cluster) -> None:
    """Shards really move.

    A second group joins, and has five seconds to take over half of the shards. Then the first group becomes
    unreachable. Of ten Gets, one in each shard, four or five must be answered within ten seconds. The simulation waits
    less if they are. Catches: data that stays with the first group; a group that serves another one's shards.
    """
    await move_half(await DurableShards.start(cluster, GROUPS))


@graded(part="A", points=1, within=150.0, rules="D5", unhurried=True, symptom="hang")
async def test_dead_replicas_return(cluster: Cluster) -> None:
    """Reconfiguration with some dead replicas.

    In each of three groups, the first server is dead. Groups join and leave again. Two seconds after its Leave, a group
    is killed. Catches: a group that needs all servers of another group, or a group that has left.
    """
    await join_and_leave_with_dead_replicas(await DurableShards.start(cluster, GROUPS))


@graded(part="A", points=1, within=240.0, rules="D5", unhurried=True, symptom="wrong")
async def test_moves_and_deaths(cluster: Cluster) -> None:
    """Concurrent Put/Get/Move.

    Each of eleven clients appends to its own key and reads it, and also moves random shards between three groups.
    Catches: an operation that is lost because its shard moved while the server waited for its disk.
    """
    await append_and_move(await DurableShards.start(cluster, GROUPS))


@graded(part="A", points=1, within=300.0, rules="D5", unhurried=True, symptom="wrong")
async def test_moves_and_deaths_unreliable(cluster: Cluster) -> None:
    """Concurrent Put/Get/Move (unreliable).

    Each of eleven clients appends to its own key and reads it, and also moves random shards between three groups.
    Meanwhile requests to the groups and their replies get lost. Catches: an Append that the shard's new group executes
    again.
    """
    service = await DurableShards.start(cluster, GROUPS)
    service.tap(UNRELIABLE)
    await append_and_move(service)
