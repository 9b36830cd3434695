"""The sweep of three peers without restarts, and the test of Max() without forgotten instances."""

from lab2_plain_sweeps import test_sweep_of_three_peers
from paxos_ballots import isolated_peers
from test_paxos_instances import check_what_raises_max

from labs.testing import Cluster, graded

__all__ = ["test_max", "test_sweep_of_three_peers"]

SUITE = "paxos"


@graded(part="A+", points=0.5, within=90.0, rules="A10", symptom="wrong")
async def test_max(cluster: Cluster) -> None:
    """Max() counts decided instances, and no unused ones.

    The peers get Status() and Done() for unused instances. Then px-2 hears of an instance only when it is decided.
    Catches: a Max() that is 0 at the start, or rises with Status() or Done(); a Max() that ignores announcements.
    """
    await check_what_raises_max(await isolated_peers(cluster, count=3))
