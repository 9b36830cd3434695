"""A graded test that leaves a correct server little time must not blame it for the delays of a busy machine."""

import pytest

from common.protocol import PING_INTERVAL
from lab1_pbservice.pbservice import server
from labs.simulation.sim_cluster import SimCluster
from tests.graded.lab1 import test_pbservice_faults
from tests.simulating import run


@pytest.mark.parametrize(("late", "status"), [(0.0, "failed"), (0.02, "inconclusive")])
def test_a_server_that_seems_dead_is_blamed_only_on_a_calm_machine(
    monkeypatch: pytest.MonkeyPatch, late: float, status: str
) -> None:
    sleep = SimCluster.sleep
    monkeypatch.setattr(SimCluster, "sleep", lambda cluster, seconds: sleep(cluster, seconds + late))
    monkeypatch.setattr(server, "PING_INTERVAL", 4 * PING_INTERVAL)
    outcome = run(test_pbservice_faults.test_lost_pings, "lab1_pbservice", 1)
    assert outcome.status == status
    assert ("the Pings of pb-1 were lost" if status == "failed" else "dead") in outcome.message
