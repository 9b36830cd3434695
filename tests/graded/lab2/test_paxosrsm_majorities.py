"""An answered operation is known to a majority of the replicas. The scenarios are in majority_scenarios.py."""

from paxosrsm_helpers import Replicas

from labs.testing import Cluster, graded

SUITE = "paxosrsm"


@graded(part="B+", points=1.5, within=90.0, rules="B10", essential=True)
async def test_list_survives(cluster: Cluster) -> None:
    """The list survives the loss of any one replica.

    Each of three replicas in turn answers an operation, and is cut off a moment later. The other two get one more
    operation each, and must then have the whole list. Looks for: a list that only one replica has; one replica that
    orders the operations for all.
    """
    replicas = await Replicas.start(cluster, 3)
    for number, name in enumerate(replicas.names):
        await replicas.answer(number, f"at {name}")
        await cluster.sleep(0.2)  # late copies are a smaller mistake, which other tests look for
        await cluster.cut_off(name, replicas.names)
        await replicas.flush([other for other in replicas.names if other != name])
        await cluster.reconnect(name, replicas.names)


@graded(part="B+", points=1, within=90.0, rules="B1 A2")
async def test_overtaken_operation(cluster: Cluster) -> None:
    """An operation that loses its instance at the last moment gets another one.

    The Accepts of one replica are held back. Another replica answers an operation, and is cut off before it can
    announce the decision. Then the old Accepts arrive. Looks for: a replica that applies the operation that it proposed
    instead of the one that was decided, or does not propose its own again.
    """
    replicas = await Replicas.start(cluster, 3)
    await replicas.scenarios().old_leader()
    await replicas.flush()
