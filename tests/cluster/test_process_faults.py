"""A cluster knows the faults of its processes from the events that it records."""

from labs.cluster import hang_report, recording
from labs.traces.kinds import KINDS, PROCESS_CHANGES, KindInfo
from tests.simulating import run

LAB = "echo_lab"


def test_a_new_kind_of_fault_is_reported_until_an_event_ends_it(play, monkeypatch):
    monkeypatch.setitem(KINDS, "slow", KindInfo("fault", "server", sign="~", state="slow", ended_by=("kill",)))
    monkeypatch.setattr(recording, "PROCESS_CHANGES", PROCESS_CHANGES | {"slow"})

    async def scenario(cluster):
        await cluster.start("echo", "a")
        cluster.record("slow", "a")
        cluster.pause("a")
        assert cluster.faults_of("a") == ["slow", "paused"]
        cluster.resume("a")
        assert "slow: a" in await hang_report.describe(cluster)
        await cluster.kill("a")
        assert cluster.faults_of("a") == []

    play(scenario)


def test_a_simulated_crash_ends_a_fault():
    faults = []

    async def scenario(cluster):
        await cluster.start("echo", "a")
        cluster.pause("a")
        cluster.network.processes["a"].exit_unexpectedly("gone", "gone")
        faults.append(cluster.faults_of("a"))

    run(scenario, LAB, 0)
    assert faults == [[]]
