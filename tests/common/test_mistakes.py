"""Test when a process counts as blocked."""

import queue
import signal
import threading
from contextlib import suppress
from types import SimpleNamespace

import pytest

from common import mistakes


@pytest.fixture
def usage(monkeypatch):
    """The counters of the kernel, which the test sets."""
    counters = SimpleNamespace(seconds=0.0, ru_nvcsw=0)
    monkeypatch.setattr(mistakes, "process_time", lambda: counters.seconds)
    monkeypatch.setattr(mistakes, "resource", SimpleNamespace(getrusage=lambda _: counters))
    return counters


@pytest.mark.parametrize(
    ("seconds", "sleeps", "is_blocked"),
    [
        pytest.param(0.0001, 1, True, id="waits"),
        pytest.param(0.0001, 0, True, id="waits for a lock on macOS"),
        pytest.param(0.003, 25, True, id="polls"),
        pytest.param(0.003, 0, False, id="computes on a busy machine"),
        pytest.param(0.02, 2, False, id="computes between pauses"),
    ],
)
def test_code_at_one_line_is_blocked_only_if_it_waits(usage, seconds, sleeps, is_blocked):
    places = []
    with mistakes.watched(lambda: 0, places.append):
        for _ in range(10):
            mistakes.stop_timers()
            usage.seconds += seconds
            usage.ru_nvcsw += sleeps
            signal.raise_signal(signal.SIGALRM)
    assert bool(places) == is_blocked


def test_blocking_code_gets_time_to_unwind_before_it_is_reported_again(usage):
    """After a second report, the simulation ends its whole process."""
    places = []

    def reports_after(looks):
        for _ in range(looks):
            mistakes.stop_timers()
            usage.seconds += 0.6 * mistakes.MOST_COMPUTING
            signal.raise_signal(signal.SIGALRM)
        return len(places)

    with mistakes.watched(lambda: 0, places.append):
        assert any(reports_after(1) for _ in range(10))
        assert reports_after(1) == 1
        assert reports_after(2) == 2


def test_polling_a_queue_is_found_even_if_no_sleep_is_counted(usage, monkeypatch):
    def progress():
        usage.seconds += 0.002
        return 0

    monkeypatch.setattr(mistakes, "LOOK_EVERY", 0.01)
    monkeypatch.setattr(mistakes, "MOST_COMPUTING", float("inf"))
    places = []
    with mistakes.watched(progress, places.append):
        while not places and usage.seconds < 1:
            with suppress(queue.Empty):
                queue.Queue().get(timeout=0.1)
    assert places[0].f_code.co_filename == threading.__file__
