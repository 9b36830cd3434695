"""A title that differs in EECS 491, and the sweep of a Get without restarts."""

import test_kvpaxos as mit
from replica_stage import CLERK
from test_kvpaxos_sweeps import Store

from labs.testing import Cluster, graded

SUITE = "kvpaxos"


@graded(part="B", points=0.5, within=300.0, rules="B5 B8", unhurried=True, symptom="hang")
async def test_frees_log_memory(cluster: Cluster) -> None:
    """Server frees Paxos log memory.

    A clerk overwrites ten keys with values of a megabyte. The steps and limits are in `test_kvpaxos.py`. Catches: a
    server that never calls Done(), or calls it much too late; a second log; old values in the duplicate table.
    """
    await mit.test_frees_log_memory(cluster)


@graded(part="B+", points=1, within=60.0, rules="B7", episodes=30)
async def test_sweep_of_a_get(cluster: Cluster) -> None:
    """Each step of a Get may be stopped while the other servers go on.

    ck-1 reads at kv-0. Catches: a Get that is answered from a state that is older than the Get.
    """
    stage = await Store.start(cluster)
    await stage.sweep(stage.read(CLERK), *stage.meanwhiles)
    await stage.check()
