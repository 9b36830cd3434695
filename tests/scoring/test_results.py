"""Test how the runs of a test are combined into one result, and which line of a test a failure shows."""

from itertools import product
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from labs.catalogue.graded_item import GradedItem
from labs.cluster.grading import GradingInfo
from labs.course import inherited_course
from labs.runner.failures import line_of_test
from labs.runner.finished_run import FinishedRun
from labs.runner.options import TestOptions as Options
from labs.scoring.pass_rate import Policy, RunCounts
from labs.scoring.results import Attempt, Failure, Status, count_runs, folder_name, summarise
from labs.support.exit_status import EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_PASSED
from labs.traces.findings import Frame


def attempt(status: Status, seed: int = 1, message: str = "") -> Attempt:
    """Return the record of one run."""
    failure = Failure(message, seed, f"replay {seed}", "folder") if message else None
    seeds = [] if status == "passed" else [seed]
    return Attempt("test", "Title", "A", "paxos", "lab2", "process", 4, status, 1, 0.5, seeds, failure)


# --- many runs -------------------------------------------------------------------------------------------------------


def test_one_failed_run_of_many_fails_the_test() -> None:
    result = summarise(
        [attempt("passed"), attempt("failed", 3, "third"), attempt("passed"), attempt("failed", 2, "second")]
    )
    assert msgspec.to_builtins(result) == {
        "id": "test",
        "title": "Title",
        "suite": "paxos",
        "points": 0,
        "max_points": 4,
        "status": "failed",
        "runs": 4,
        "passes": 2,
        "pass_rate": 0.5,
        "interval": (0.15, 0.85),
        "decision": "",
        "starved": 0,
        "failed_seeds": [2, 3],
        "seconds": 2.0,
        "message": "third",
        "replay": "replay 3",
        "essential": False,
        "cause": "",
        "repeat": "",
        "stage": 0,
        "rank": 0,
    }


@pytest.mark.parametrize(
    ("policy", "status", "points"), [("all", "failed", 0), ("best", "passed", 4), ("weighted", "failed", 3)]
)
def test_the_policy_decides_the_points(policy: Policy, status: Status, points: float) -> None:
    attempts = [attempt("passed"), attempt("failed", 2, "wrong"), attempt("passed"), attempt("passed")]
    for each in attempts:
        each.policy = policy
    result = summarise(attempts)
    assert (result.status, result.points, result.message) == (status, points, "wrong" if status == "failed" else "")


def test_a_worker_s_death_counts_as_a_failure() -> None:
    died = attempt("error")
    died.runs, died.failed_seeds = 0, []  # a worker that dies reports no runs
    assert count_runs([attempt("passed"), died]) == RunCounts(1, 1)


def test_a_batch_can_fail_although_all_its_runs_passed() -> None:
    batch = attempt("failed", message="never")
    batch.world, batch.runs, batch.failed_seeds = "sim", 60, []
    result = summarise([batch])
    assert (result.status, result.points, result.passes, result.pass_rate) == ("failed", 0, 60, 1.0)


def test_points_are_rounded_to_two_decimals() -> None:
    attempts = [attempt("passed"), attempt("failed", 2, "wrong"), attempt("failed", 3, "wrong")]
    for each in attempts:
        each.policy = "weighted"
    assert summarise(attempts).points == 1.33


def test_inconclusive_runs_do_not_change_the_pass_rate() -> None:
    undecided = attempt("inconclusive", 2, "too busy")
    undecided.failed_seeds, undecided.undecided = [], 1
    result = summarise([attempt("passed"), undecided])
    assert (result.status, result.runs, result.passes, result.pass_rate) == ("inconclusive", 2, 1, 1.0)


def test_an_inconclusive_test_gives_no_points() -> None:
    result = summarise([attempt("passed"), attempt("inconclusive", 2, "too slow")])
    assert (result.status, result.points, result.message) == ("inconclusive", 0, "too slow")


def test_a_failure_outweighs_an_inconclusive_run() -> None:
    result = summarise([attempt("inconclusive", 1, "too slow"), attempt("failed", 2, "wrong")])
    assert (result.status, result.message) == ("failed", "wrong")


@pytest.mark.parametrize(
    ("statuses", "status"),
    [
        (["passed", "passed"], EXIT_PASSED),
        (["passed", "inconclusive"], EXIT_INCONCLUSIVE),
        (["failed", "inconclusive"], EXIT_FAILED),
        (["passed", "error"], EXIT_FAILED),
    ],
)
def test_exit_status(statuses: list[Status], status: int) -> None:
    attempts = [replace(attempt(each), test=str(number)) for number, each in enumerate(statuses)]
    assert FinishedRun(Options(course=inherited_course()), [], Path(), attempts).exit_status() == status


def test_every_item_has_a_folder_of_its_own() -> None:
    ids = [
        f"tests/graded/{file}::{name}{variant}"
        for file, name, variant in product(
            ("lab1/test_pbservice.py", "lab2/test_paxos.py"), ("test_a", "test_b"), ("", "[sim]", "[process-2]", "[2]")
        )
    ]
    folders = [folder_name(nodeid) for nodeid in ids]
    assert str(folders[2]) == "pbservice/test_a.process-2"
    assert len(set(folders)) == len(ids)


# --- a failure's text ------------------------------------------------------------------------------------------------


async def example_test(cluster: object) -> None:
    """This test is never run. Only its line numbers matter."""
    await helper()
    await helper(
        "a short statement",
    )
    if await helper():
        raise AssertionError(
            "a statement that is much too long for the line below the message, which a reader should be able to skip"
        )


async def helper(*_: object) -> None:
    """A function that the test calls."""


@pytest.mark.parametrize(
    ("offset", "text"),
    [(2, ": await helper()"), (3, ': await helper("a short statement")'), (6, ": if await helper():"), (7, "")],
)
def test_a_failure_in_a_helper_is_shown_with_the_whole_statement_of_the_test_or_none(offset, text):
    here = Path(__file__)
    item = GradedItem(
        "example_test", here, example_test, GradingInfo("Example", "A", 1, 1.0), inherited_course().main_suites[0], ""
    )
    line = example_test.__code__.co_firstlineno + offset
    frames = [Frame(str(here), line), Frame(str(here), helper.__code__.co_firstlineno + 1)]
    assert line_of_test(item, frames) == f"at test_results.py:{line}{text}"
