"""Sweeps of servers with disks: each kind of message that your solution sends is stopped in turn, and servers crash.

A server that crashes loses all that it has not synced, and restarts at once. After each episode, the test reads at each
server, crashes all of them twice, and reads again. All answers must be linearizable.
"""

from durability_stage import DurableStore
from replica_stage import CLERK

from labs.testing import Cluster, graded

SUITE = "durability"


@graded(part="B+", points=1, within=90.0, rules="D1 D3 D16", episodes=36)
async def test_sweep_of_an_append_with_crashes(cluster: Cluster) -> None:
    """Servers may crash at each step of an Append.

    kv-1 has answered last, and ck-1 appends at kv-0. Meanwhile, one, two or all servers crash, or one loses its disk.
    Catches: a message that is sent before the sync that it relies on; a vote or an executed request that a restarted
    server has forgotten.
    """
    stage = await DurableStore.start(cluster, last=1)
    bad_disks = stage.a_rival_with_a_slow_disk_answers_and_crashes, stage.a_rival_answers_and_its_voter_loses_its_disk
    await stage.sweep(stage.write(CLERK), *stage.crashes, *bad_disks)
    await stage.check()


@graded(part="B+", points=1, within=90.0, rules="D7 D10", episodes=16)
async def test_sweep_of_a_recovery(cluster: Cluster) -> None:
    """Servers may crash at each step of a recovery.

    kv-2 is cut off while kv-0 answers an Append. It is connected again, and kv-0 loses its disk. While kv-0 recovers,
    one, two or all servers crash. Catches: a recovery that counts as complete too early, or that never ends after a
    crash; fetched data that is not saved.
    """
    stage = await DurableStore.start(cluster)
    cluster.partition(stage.names[:2], stage.names[2:])
    await stage.write(CLERK)
    await stage.finish_all()
    await cluster.kill("kv-0")
    cluster.lose_disk("kv-0")
    cluster.partition(stage.names)
    await stage.sweep(cluster.restart("kv-0"), *stage.crashes, until=stage.until_recovered)
    await stage.check()
