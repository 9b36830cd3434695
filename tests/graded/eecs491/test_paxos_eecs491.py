"""Tests of Paxos for a course in which no peer restarts, and a peer may propose in a decided instance."""

from test_paxos_added import check_silence
from test_paxos_sweeps import Agreement

from labs.testing import Cluster, graded

SUITE = "paxos"


@graded(part="A+", points=0.5, within=90.0, rules="A7 A12")
async def test_nothing_to_agree_on(cluster: Cluster) -> None:
    """Peers exchange no messages when there is nothing to agree on.

    Forty instances are decided, five of them with three proposers, and Done() is called for twenty. Then the peers must
    be silent, also when they get Status(), or Start() for the forgotten instances. Catches: a proposer that goes on
    after it has lost; a Status() that asks other peers; a Start() below Min() that opens the instance again.
    """
    await check_silence(cluster, also_start_decided=False)


@graded(part="A+", points=1, within=90.0, rules="A2 A3", episodes=45)
async def test_sweep_of_three_peers(cluster: Cluster) -> None:
    """Each step of an agreement of three peers may be stopped while the others go on.

    px-2 got the last instance decided, and px-0 proposes in the next one. Catches: a message from an old ballot that
    changes what an acceptor remembers; a proposer that counts a reply which is out of date.
    """
    stage = await Agreement.start(cluster, 3, first=2)
    await stage.sweep(stage.agree(), *stage.meanwhiles, until=stage.until_decided)
    await stage.check()
