"""Test the ids of runs, and the lock that lets one test run alone."""

import fcntl
import time
from pathlib import Path
from threading import Thread

from labs.support.run_folders import Run, RunLock

A_WHILE = 0.2
"""Seconds for which a test waits to see that nothing happens."""
SOON = 60.0


def wait_for_lock(turnstile: Path) -> None:
    """Wait until another thread has locked the turnstile, because its test has to run alone."""
    deadline = time.monotonic() + SOON
    while time.monotonic() < deadline:
        with turnstile.open("rb") as file:
            try:
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                return
        time.sleep(0.001)
    raise AssertionError("no thread has locked the turnstile")


def test_runs_that_begin_at_the_same_time_have_different_ids() -> None:
    """At its end, a run kills all processes with its id."""
    assert len({Run.begin("out").id for _ in range(5000)}) == 5000


def test_tests_run_in_parallel_unless_one_must_run_alone(tmp_path: Path) -> None:
    turns, order = RunLock(tmp_path), []

    def take(name: str, alone: bool) -> None:
        with turns.hold(alone):
            order.append(name)

    with turns.hold(), turns.hold():
        order.append("both")
        assert not turns.is_exclusive()
        one = Thread(target=take, args=("alone", True))
        one.start()
        wait_for_lock(tmp_path / ".gate")
        one.join(A_WHILE)
        assert order == ["both"], "it did not wait for the others, although it must run alone"
        assert turns.is_exclusive()
        late = Thread(target=take, args=("late", False))
        late.start()
        late.join(A_WHILE)
        assert order == ["both"], "it overtook the one that waits to run alone"
    one.join(SOON)
    late.join(SOON)
    assert order == ["both", "alone", "late"]


def test_no_other_test_runs_beside_one_that_runs_alone(tmp_path: Path) -> None:
    turns, order = RunLock(tmp_path), []

    def take() -> None:
        with turns.hold():
            order.append("other")

    with turns.hold(alone=True):
        assert turns.is_exclusive()
        other = Thread(target=take)
        other.start()
        other.join(A_WHILE)
        order.append("alone")
    other.join(SOON)
    assert order == ["alone", "other"]
