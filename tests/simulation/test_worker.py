"""Test the worker processes that run simulations, and the harness's connection to them."""

import linecache
import os
import subprocess
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path
from signal import SIGKILL, SIGTERM, SIGXCPU

import pytest

from labs.cluster.outcome import Outcome
from labs.simulation.job import SimJob
from labs.simulation.worker_pool import SimWorker

pytestmark = pytest.mark.usefixtures("new_workers")

HERE = Path(__file__).parent


@pytest.fixture
def worker() -> Iterator[SimWorker]:
    """A worker that is stopped after the test."""
    with SimWorker() as worker:
        yield worker


def job(test: str, seeds: Iterable[int], package: str = "echo_lab", **fields) -> SimJob:
    return SimJob(package, str(HERE / "given.py"), test, list(seeds), [str(HERE)], **fields)


def run(worker: SimWorker, test: str, seeds: Iterable[int], folder: Path | None = None) -> list[Outcome]:
    """Run one of the tests in `given.py`, and return its outcomes."""
    return list(worker.run(job(test, seeds, folder=folder and str(folder), first_twice=len(seeds) > 9)))


def test_each_seed_has_an_outcome(worker: SimWorker) -> None:
    outcomes = run(worker, "test_passes", range(20))
    assert [outcome.seed for outcome in outcomes] == list(range(20))
    assert {outcome.status for outcome in outcomes} == {"passed"}
    assert len({outcome.sim.digest for outcome in outcomes}) == 20
    assert outcomes[0].logs == {}
    assert run(worker, "test_passes", [5])[0].sim.digest == outcomes[5].sim.digest


def test_a_failure_shows_the_compared_values(worker: SimWorker, tmp_path: Path) -> None:
    outcomes = run(worker, "test_fails_for_odd_seeds", range(4), tmp_path)
    assert [outcome.status for outcome in outcomes] == ["passed", "failed", "passed", "failed"]
    assert outcomes[1].message == "assert 0 == 1"
    assert "assert counted == cluster.seed % 2" in linecache.getline(*outcomes[1].finding.frames[-1])
    assert "hello from a" in outcomes[1].logs["a"]
    assert sorted(path.relative_to(tmp_path).as_posix() for path in tmp_path.rglob("*.jsonl")) == [
        "1/trace.jsonl",
        "3/trace.jsonl",
    ]


def test_an_inconclusive_run_has_its_own_status(worker: SimWorker) -> None:
    (outcome,) = run(worker, "test_is_inconclusive", [1])
    assert outcome.status == "inconclusive"
    assert "too slow" in outcome.message


def test_a_run_that_cannot_be_repeated_is_an_error(worker: SimWorker) -> None:
    first, *_ = run(worker, "test_differs_in_every_run", range(10))
    assert first.status == "error"
    assert "the same seed led to a different run the second time" in first.message
    (failed,) = run(worker, "test_differs_in_every_run", [3])
    assert failed.status == "error"
    assert "assert 3 != 3" in failed.message


def test_the_guard_is_installed_before_the_test_is_imported(worker: SimWorker) -> None:
    (outcome,) = run(worker, "test_reads_the_real_clock", [1])
    assert outcome.status == "error"
    assert "NotSimulated: the test used time.monotonic() at " in outcome.message


@pytest.mark.slow
def test_a_seed_that_ends_the_worker_does_not_stop_the_others(worker: SimWorker) -> None:
    outcomes = run(worker, "test_ends_the_worker", [1, 2, 3, 4, 5])
    assert [outcome.status for outcome in outcomes] == ["passed", "error", "passed", "error", "passed"]
    assert "the simulation's process exited (exit status 7)" in outcomes[1].message


@pytest.mark.slow
@pytest.mark.parametrize(
    ("signals", "status", "unsent"),
    [([SIGKILL, SIGTERM], "passed", 0), ([SIGKILL] * 4, "error", 1), ([SIGXCPU] * 2, "error", 1)],
)
def test_a_seed_runs_again_if_its_worker_is_killed_but_not_for_ever(tmp_path, monkeypatch, signals, status, unsent):
    for index, number in enumerate(signals):
        (tmp_path / f"{index}.{number:d}").touch()
    monkeypatch.setenv("KILLS", str(tmp_path))
    with SimWorker() as worker:
        outcomes = run(worker, "test_is_killed", [1, 2, 3])
    assert [(each.seed, each.status) for each in outcomes] == [(1, "passed"), (2, status), (3, "passed")]
    assert len(list(tmp_path.iterdir())) == unsent


@pytest.mark.slow
def test_a_worker_that_always_ends_is_not_restarted_forever(worker: SimWorker) -> None:
    outcomes = run(worker, "test_ends_the_worker", range(0, 20, 2))
    assert [outcome.status for outcome in outcomes] == ["error"] * 10
    assert outcomes[-1].message == "not tried: 3 seeds in a row ended the simulation's process"


@pytest.mark.slow
def test_a_seed_that_takes_too_long_is_stopped() -> None:
    with SimWorker(real_limit=10.0) as worker:  # this includes the time to start its process
        outcomes = run(worker, "test_hangs", [1, 2])
        assert [outcome.status for outcome in outcomes] == ["error", "passed"]
        assert outcomes[0].message.startswith("this seed took more than 10 s of real time")


def test_a_failed_import_is_an_error(worker: SimWorker) -> None:
    (outcome,) = worker.run(job("test_passes", [1], "no_such_lab"))
    assert outcome.status == "error"
    assert "could not be imported" in outcome.message
    assert "No module named 'no_such_lab'" in outcome.message
    (outcome,) = worker.run(job("test_nothing", [1]))
    assert "has no attribute 'test_nothing'" in outcome.message
    assert run(worker, "test_passes", [1])[0].status == "passed"


@pytest.mark.slow
def test_several_processes_share_the_seeds() -> None:
    with SimWorker(processes=3) as workers, SimWorker() as one:
        outcomes = run(workers, "test_passes", range(50))
        assert sorted(outcome.seed for outcome in outcomes) == list(range(50))
        alone = {outcome.seed: outcome.sim.digest for outcome in run(one, "test_passes", range(50))}
        assert {outcome.seed: outcome.sim.digest for outcome in outcomes} == alone
        assert sum(process._process is not None for process in workers._processes) == 3


@pytest.mark.slow
def test_other_processes_continue_when_one_ends() -> None:
    with SimWorker(processes=2) as workers:
        outcomes = sorted(run(workers, "test_ends_the_worker", range(9)), key=lambda outcome: outcome.seed)
        assert [outcome.seed for outcome in outcomes] == list(range(9))
        assert [outcome.status for outcome in outcomes] == ["error", "passed"] * 4 + ["error"]
        assert sorted(outcome.seed for outcome in run(workers, "test_ends_the_worker", range(0, 80, 2))) == list(
            range(0, 80, 2)
        )


def test_closing_the_iterator_early_stops_the_worker(worker: SimWorker) -> None:
    outcomes = worker.run(job("test_passes", range(1000)))
    assert next(outcomes).seed == 0
    outcomes.close()  # type: ignore[attr-defined]
    assert [outcome.seed for outcome in run(worker, "test_passes", [7])] == [7]


@pytest.mark.slow
def test_a_worker_ends_with_its_input() -> None:
    worker = subprocess.run(
        [sys.executable, "-m", "labs.simulation.worker"],
        input=b"",
        capture_output=True,
        cwd=HERE.parents[1],
        env=os.environ | {"PYTHONHASHSEED": "random"},
        check=False,
    )
    assert worker.returncode == 0
    assert worker.stdout == b""
