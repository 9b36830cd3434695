"""The sweep of a Get, for a course in which no server restarts."""

from replica_stage import CLERK
from test_kvpaxos_sweeps import Store

from labs.testing import Cluster, graded

SUITE = "kvpaxos"


@graded(part="B+", points=1, within=60.0, rules="B7", episodes=30)
async def test_sweep_of_a_get(cluster: Cluster) -> None:
    """Each step of a Get may be stopped while the other servers go on.

    ck-1 reads at kv-0. Catches: a Get that is answered from a state that is older than the Get.
    """
    stage = await Store.start(cluster)
    await stage.sweep(stage.read(CLERK), *stage.meanwhiles)
    await stage.check()
