"""Time limits do not count the time in which a command was stopped."""

import subprocess
import sys
import time
from itertools import count
from types import SimpleNamespace

import pytest

from labs.debugger.worker_client import DebugWorkerClient
from labs.simulation.job import SimJob
from labs.simulation.worker_pool import SimWorker
from labs.support import awake_clock
from tests.commands import ROOT

HOUR = 3600
SIMULATION = ROOT / "tests" / "simulation"
JOB = SimJob("echo_lab", str(SIMULATION / "given.py"), "test_passes", [1], [str(SIMULATION)])


@pytest.fixture
def stopped(monkeypatch):
    """Let the system's clock jump by an hour after each of its first readings, as between Ctrl-Z and `fg`."""
    real, readings = time.monotonic, count()
    monkeypatch.setattr(awake_clock, "_last_reading", (real(), 0.0))
    monkeypatch.setattr(time, "monotonic", lambda: real() + HOUR * min(next(readings), 4))


def test_short_gaps_count_in_full_and_long_ones_hardly(monkeypatch):
    readings = iter([0.0, 0.25, 0.5, HOUR, HOUR + 0.25])
    monkeypatch.setattr(awake_clock, "_last_reading", (0.0, 0.0))
    monkeypatch.setattr(awake_clock, "time", SimpleNamespace(monotonic=lambda: next(readings)))
    first, *later = (awake_clock.now() for _ in range(5))
    assert [each - first for each in later] == pytest.approx([0.25, 0.5, 1.0, 1.25])


def test_a_seed_survives_a_stop(stopped):
    with SimWorker() as worker:
        (outcome,) = worker.run(JOB)
    assert outcome.status == "passed", outcome.message


def test_a_stop_is_not_part_of_the_time_that_a_seed_has_used(monkeypatch):
    monkeypatch.setattr(awake_clock, "now", lambda: 5.0)
    with SimWorker() as worker:
        (outcome,) = worker.run(JOB)
    assert outcome.real_seconds == 0


def test_a_search_keeps_its_time_during_a_stop(stopped):
    with SimWorker() as worker:
        worker.deadline = awake_clock.now() + HOUR / 2
        assert [outcome.status for _, outcome in worker.run_jobs([JOB, JOB])] == ["passed", "passed"]


def test_a_run_of_the_debugger_survives_a_stop(stopped):
    with DebugWorkerClient(JOB) as client:
        assert client.record([]).outcome.status == "passed"


def test_a_program_survives_a_stop(stopped):
    assert awake_clock.check_output([sys.executable, "-c", "print('done')"], timeout=60) == b"done\n"


def test_a_program_that_fails_or_hangs_is_reported():
    with pytest.raises(subprocess.CalledProcessError) as failed:
        awake_clock.check_output([sys.executable, "-c", "exit('why')"], timeout=60)
    assert failed.value.stderr == b"why\n"
    with pytest.raises(subprocess.TimeoutExpired):
        awake_clock.check_output([sys.executable, "-c", "import signal; signal.pause()"], timeout=0.2)
