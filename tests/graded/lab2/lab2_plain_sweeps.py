"""Sweeps for a course in which no server restarts. An edition imports them into its files of tests."""

from replica_stage import CLERK
from test_kvpaxos_sweeps import Store
from test_paxos_sweeps import Agreement

from labs.testing import Cluster, graded


@graded(part="A+", points=1, within=90.0, rules="A2 A3", episodes=45)
async def test_sweep_of_three_peers(cluster: Cluster) -> None:
    """Each step of an agreement of three peers may be stopped while the others go on.

    px-2 got the last instance decided, and px-0 proposes in the next one. Looks for: a message from an old ballot that
    changes what an acceptor remembers; a proposer that counts a reply which is out of date.
    """
    stage = await Agreement.start(cluster, 3, first=2)
    await stage.sweep(stage.agree(), *stage.meanwhiles, until=stage.until_decided)
    await stage.check()


@graded(part="B+", points=1, within=60.0, rules="B7", episodes=30)
async def test_sweep_of_a_get(cluster: Cluster) -> None:
    """Each step of a Get may be stopped while the other servers go on.

    ck-1 reads at kv-0. Looks for: a Get that is answered from a state that is older than the Get.
    """
    stage = await Store.start(cluster)
    await stage.sweep(stage.read(CLERK), *stage.meanwhiles)
    await stage.check()
