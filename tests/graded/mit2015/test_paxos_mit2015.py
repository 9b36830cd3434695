"""The sweep of three peers, for a course in which no peer restarts."""

from test_paxos_sweeps import Agreement

from labs.testing import Cluster, graded

SUITE = "paxos"


@graded(part="A+", points=1, within=90.0, rules="A2 A3", episodes=45)
async def test_sweep_of_three_peers(cluster: Cluster) -> None:
    """Each step of an agreement of three peers may be stopped while the others go on.

    px-2 got the last instance decided, and px-0 proposes in the next one. Catches: a message from an old ballot that
    changes what an acceptor remembers; a proposer that counts a reply which is out of date.
    """
    stage = await Agreement.start(cluster, 3, first=2)
    await stage.sweep(stage.agree(), *stage.meanwhiles, until=stage.until_decided)
    await stage.check()
