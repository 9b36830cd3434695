"""Tests of `run_with_limits`: if the separate process crashes, the caller survives and gets a `SubmissionRefused`."""

import mmap
import os
import signal
import time

import pytest

from labs.archives import limited_process
from labs.archives.limited_process import MAX_EXTRA_MEMORY_BYTES, SubmissionRefused, map_with_limits, run_with_limits
from labs.support import awake_clock


def test_the_result_is_returned() -> None:
    assert run_with_limits(sorted, [2, 1]) == [1, 2]


@pytest.mark.parametrize(
    ("work", "argument", "reason"),
    [
        (int, "x", "cannot be read .invalid literal"),
        (bytearray, 2**40, "too much memory"),
        (os._exit, 0, "too much memory"),
        (signal.raise_signal, signal.SIGKILL, "too much memory"),
    ],
)
def test_a_failure_is_raised_with_its_reason(work: type, argument: object, reason: str) -> None:
    with pytest.raises(SubmissionRefused, match=reason):
        run_with_limits(work, argument)


def test_work_that_takes_too_long_is_refused(monkeypatch):
    monkeypatch.setattr(limited_process, "WALL_CLOCK_TIMEOUT", 0.01)
    with pytest.raises(SubmissionRefused, match="too much memory or time"):
        run_with_limits(time.sleep, 3600)


def test_the_time_of_a_pause_does_not_count(monkeypatch):
    monkeypatch.setattr(limited_process, "WALL_CLOCK_TIMEOUT", 1)
    monkeypatch.setattr(awake_clock, "now", lambda: 0.0)  # this clock stands still during a pause
    assert run_with_limits(time.sleep, 1.2) is None


def test_the_memory_of_the_grader_does_not_count_towards_the_limit() -> None:
    """Otherwise, all submissions would be refused once the grades of a class need much memory."""
    with mmap.mmap(-1, MAX_EXTRA_MEMORY_BYTES, flags=mmap.MAP_PRIVATE):
        assert run_with_limits(lambda: len(bytes(MAX_EXTRA_MEMORY_BYTES // 4))) == MAX_EXTRA_MEMORY_BYTES // 4


def double_unless_harmful(number: int) -> int | None:
    try:
        return run_with_limits(lambda: os._exit(1) if number == 3 else 2 * number // (number != 20))
    except SubmissionRefused:
        return None


def test_a_harmful_item_costs_the_others_in_its_batch_nothing() -> None:
    expected = [None if number in (3, 20) else 2 * number for number in range(24)]
    assert list(map_with_limits(double_unless_harmful, range(24))) == expected
