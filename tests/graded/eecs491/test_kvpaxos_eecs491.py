"""A title that differs in EECS 491, and the sweep of a Get without restarts."""

import test_kvpaxos as mit
from lab2_plain_sweeps import test_sweep_of_a_get

from labs.testing import Cluster, graded

__all__ = ["test_frees_log_memory", "test_sweep_of_a_get"]

SUITE = "kvpaxos"


@graded(part="B", points=0.5, within=300.0, rules="B5 B8", unhurried=True, symptom="hang")
async def test_frees_log_memory(cluster: Cluster) -> None:
    """Server frees Paxos log memory.

    A clerk overwrites ten keys with values of a megabyte. The steps and limits are in `test_kvpaxos.py`. Looks for: a
    server that never calls Done(), or calls it much too late; a second log; old values in the duplicate table.
    """
    await mit.test_frees_log_memory(cluster)
