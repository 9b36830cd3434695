"""A graded test that leaves a correct server little time must not blame it for the delays of a busy machine."""

import pytest

from common.protocol import PING_INTERVAL
from lab1_pbservice.pbservice import server
from labs.cluster import Cluster
from labs.processes.busyness import MOST_LAG
from labs.services.pbservice import Service
from labs.simulation.one_run import run
from labs.simulation.sim_cluster import SimCluster
from tests.graded.lab1 import test_pbservice_faults


@pytest.mark.parametrize(("late", "status"), [(0.0, "failed"), (0.01, "inconclusive")])
def test_a_server_that_seems_dead_is_blamed_only_on_a_calm_machine(
    monkeypatch: pytest.MonkeyPatch, late: float, status: str
) -> None:
    sleep = SimCluster.sleep
    monkeypatch.setattr(SimCluster, "sleep", lambda cluster, seconds: sleep(cluster, seconds + late))
    monkeypatch.setattr(server, "PING_INTERVAL", 4 * PING_INTERVAL)
    outcome = run(test_pbservice_faults.test_lost_pings, "lab1_pbservice", 1)
    assert outcome.status == status
    assert "dead" in outcome.message


def test_delays_do_not_add_up_while_the_backup_is_cut_off_from_the_view_service() -> None:
    """Neither delay is long enough to excuse a failure. But their sum would make the backup seem dead."""
    sleep, finishes = SimCluster.sleep, SimCluster.finishes

    async def kill_primary(cluster: Cluster) -> None:
        service = await Service.start(cluster, 3)
        service.make_unreliable()
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(SimCluster, "sleep", lambda self, seconds: sleep(self, seconds + MOST_LAG))
            patch.setattr(SimCluster, "finishes", lambda self, task, within: finishes(self, task, within + 0.04))
            await service.kill_primary("pb-1")

    for seed in range(50):
        outcome = run(kill_primary, "lab1_pbservice", seed)
        assert outcome.status == "passed", f"seed {seed}: {outcome.message}"
