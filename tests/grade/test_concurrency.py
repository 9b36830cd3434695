"""Test `concurrency.py`: how many submissions and tests run at the same time, and what limited the speed."""

import re
from types import SimpleNamespace

import pytest

from labs.grade.ledger.grades import Grade
from labs.grade.running import concurrency
from labs.grade.running.concurrency import Parallelism
from labs.grade.running.grader import GradingResources
from labs.machine import available_resources


@pytest.mark.parametrize(
    ("options", "tests", "expected"),
    [
        ({}, 108, (12, 1)),  # one lab
        ({}, 324, (4, 2)),  # three labs would take more than an hour with twelve at once
        ({}, 3 * 92, (4, 2)),
        ({}, 10 * 324, (1, 8)),
        ({}, 0, (12, 1)),
        ({"seconds": 600}, 108, (2, 4)),
        ({"workers": 1}, 324, (4, 1)),
        ({"at_once": 12}, 324, (12, 1)),
        ({"cluster": "tcp://main:8786"}, 324, (12, 1)),
    ],
)
def test_only_as_many_submissions_share_the_cores_as_can_keep_their_time_limit(monkeypatch, options, tests, expected):
    monkeypatch.setattr(available_resources, "cores", lambda: 2)
    monkeypatch.setattr(available_resources, "memory", lambda: 2**40)
    assert GradingResources(**options).parallelism(100, tests) == expected


@pytest.mark.parametrize(("workers", "expected"), [(None, 1), (3, 3)])
def test_the_cores_of_this_machine_do_not_choose_the_workers_on_a_cluster(monkeypatch, workers, expected):
    monkeypatch.setattr(available_resources, "cores", lambda: 64)
    assert GradingResources(cluster="tcp://main:8786", workers=workers).parallelism(2, 100).workers == expected


@pytest.mark.parametrize(("processes", "expected"), [(60, (12, 1)), (300, (3, 1))], ids=["Python", "Go"])
def test_all_submissions_together_keep_the_limit_for_processes(monkeypatch, processes, expected):
    monkeypatch.setattr(available_resources, "cores", lambda: 2)
    monkeypatch.setattr(available_resources, "memory", lambda: 2**40)
    monkeypatch.setattr(available_resources, "process_limit", lambda: available_resources.ProcessLimit("", 1024, 24))
    assert GradingResources().parallelism(100, 108, processes) == expected


def test_submissions_run_in_parallel_before_tests_do(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(available_resources, "cores", lambda: 4)
    monkeypatch.setattr(available_resources, "memory", lambda: 2**40)
    monkeypatch.setattr(concurrency, "SUBMISSIONS_PER_CORE", 6)
    assert concurrency.choose_parallelism(30, None, None) == Parallelism(24, 1)
    assert concurrency.choose_parallelism(12, None, None) == Parallelism(12, 1)
    assert concurrency.choose_parallelism(5, None, None) == Parallelism(5, 3)
    assert concurrency.choose_parallelism(1, None, None) == Parallelism(1, 16)
    assert concurrency.choose_parallelism(0, None, None) == Parallelism(1, 16)
    assert concurrency.choose_parallelism(30, 3, None) == Parallelism(3, 5)
    assert concurrency.choose_parallelism(30, None, 4) == Parallelism(4, 4)
    assert concurrency.choose_parallelism(30, None, 99) == Parallelism(1, 99)
    assert concurrency.choose_parallelism(2, 8, 5) == Parallelism(2, 5)


def grade(name: str, seconds: float) -> Grade:
    """Return the grade of a submission whose grading took this long. Three of its tests ran at the same time."""
    tests = [SimpleNamespace(seconds=seconds)] * 3
    return Grade(
        id=name,
        name=name,
        folder=name,
        source="",
        outcome="graded",
        points=0,
        max_points=0,
        seconds=seconds,
        tests=tests,
    )


@pytest.mark.parametrize(
    ("busy", "seconds", "expected"),
    [
        (0.95, [100.0, 100.0], "The CPUs were busy 95% of the time."),
        (0.5, [100.0, 20.0], "The slowest submission: s0 took 100 s of 100 s"),
        (None, [100.0, 20.0], "The finished submissions used 60% of the workers' time."),
        (0.5, [100.0, 90.0], "Waiting: .* 6 tests ran at the same time, and the CPUs were busy 50% of the time."),
        (None, [100.0, 90.0], "Waiting: .* 6 tests ran at the same time.$"),
    ],
)
def test_the_bottleneck_is_explained(busy: float | None, seconds: list[float], expected: str) -> None:
    done = [grade(f"s{number}", each) for number, each in enumerate(seconds)]
    assert re.match(expected, concurrency.describe_bottleneck(100.0, Parallelism(2, 1), busy, done))
