"""Test `Cluster.sometimes`: a test fails if a situation that it should cover does not happen with any of many seeds."""

from collections.abc import Iterator
from pathlib import Path

import given
import pytest
from echo_lab.roles import Echo, Insist, Relay
from plays import passes

from labs.catalogue.graded_item import GradedItem
from labs.cluster import Situation
from labs.cluster.faults import Faults
from labs.cluster.grading import GradingInfo
from labs.course import inherited_course
from labs.course.manifest import Suite
from labs.runner import options
from labs.runner.one_test import Runner
from labs.runner.parametrization import Case
from labs.simulation.sim_cluster import SimCluster
from labs.traces.history import History

HERE = Path(__file__).parent
pytestmark = pytest.mark.simulated("echo_lab")
ECHO = Suite("counter", "counter", "echo_lab", "Echoes", Path())  # the runner orders only suites of its course


@pytest.fixture
def runner() -> Iterator[Runner]:
    """A runner with two processes that share the seeds."""
    runner = Runner("test", options.TestOptions(course=inherited_course(), submission=HERE), sim_workers=2)
    yield runner
    runner.close()


def item(test: str) -> GradedItem:
    """Return one of the tests in `given.py` as a graded test."""
    return GradedItem(test, HERE / "given.py", getattr(given, test), GradingInfo(test, "A", 1, 10.0), ECHO, test)


def test_inconclusive_seeds_do_not_count_as_failures(runner: Runner, tmp_path: Path) -> None:
    report = runner.run(Case(item("test_is_inconclusive"), "sim", range(3), tmp_path))
    assert (report.status, report.runs, report.failed_seeds, report.undecided) == ("inconclusive", 3, [], 3)


def test_a_run_records_which_situations_happened() -> None:
    async def scenario(cluster: SimCluster) -> None:
        for happened in (False, True, False):
            cluster.sometimes("a", happened)
        cluster.sometimes("b", False, seeds=100)

    assert passes(scenario).sim.marks == {"a": Situation(True, 20), "b": Situation(False, 100)}


async def test_a_repetition_after_a_lost_reply_is_counted(cluster: SimCluster) -> None:
    await cluster.start("echo", "a")
    await cluster.start("echo", "b")
    cluster.tap("b", Faults(reply_lost=1.0))
    assert await cluster.call("a", Relay("b", "x")) == "failed"
    assert await cluster.call("a", Relay("b", "x")) == "failed"  # a new request by the test does not count as a retry
    assert cluster.seen.repeated == 0
    insists = cluster.spawn(cluster.call("a", Insist("b", "x"), timeout=None))
    await cluster.sleep(0.5)
    cluster.untap("b")
    assert await insists == "x"
    assert cluster.seen.repeated > 0
    assert cluster.seen.duplicates == 0


async def test_a_repetition_after_a_lost_request_is_not_counted(cluster: SimCluster) -> None:
    await cluster.start("echo", "a")
    await cluster.start("echo", "b")
    cluster.tap("b", Faults(request_lost=0.9))
    assert await cluster.call("a", Insist("b", "x"), timeout=None) == "x"
    assert cluster.seen.repeated == 0


async def test_duplicates_are_counted(cluster: SimCluster) -> None:
    await cluster.start("echo", "a")
    await cluster.start("echo", "b")
    cluster.tap("b", Faults(duplicate=1.0))
    for _ in range(3):
        await cluster.call("a", Relay("b", "x"))
    await cluster.call("b", Echo("x"))
    await cluster.sleep(0.1)
    assert cluster.seen.duplicates == 3


def test_a_history_returns_the_operations_in_progress() -> None:
    history = History()
    first = history.begin("ck-1", "get", "k", None, 1.0)
    second = history.begin("ck-2", "get", "k", None, 1.0)
    assert history.in_flight() == [first, second]
    history.end(first, "", 2.0)
    assert history.in_flight() == [second]


def test_a_test_fails_if_the_situation_happens_with_no_seed(runner: Runner, tmp_path: Path) -> None:
    report = runner.run(Case(item("test_should_sometimes_get_seed_11"), "sim", range(20), tmp_path))
    assert report.status == "passed"
    report = runner.run(Case(item("test_should_sometimes_get_seed_11"), "sim", range(100, 120), tmp_path))
    assert (report.status, report.runs, report.failed_seeds) == ("failed", 20, [])
    assert report.failure is not None
    assert "In none of 20 seeds did this happen" in report.failure.message
    assert "- the seed is 11" in report.failure.message
    assert "less than 1000" not in report.failure.message
    assert "--seed 100 " in report.failure.replay
    assert report.failure.replay.endswith(" --seeds 20")


def test_with_few_seeds_the_situation_need_not_happen(runner: Runner, tmp_path: Path) -> None:
    assert (
        runner.run(Case(item("test_should_sometimes_get_seed_11"), "sim", range(100, 119), tmp_path)).status == "passed"
    )


def test_a_failed_seed_is_reported_instead(runner: Runner, tmp_path: Path) -> None:
    report = runner.run(Case(item("test_should_sometimes_get_seed_11"), "sim", range(990, 1010), tmp_path))
    assert (report.status, report.runs, report.failed_seeds) == ("failed", 11, [1000])
    assert report.failure is not None
    assert report.failure.seed == 1000
