"""Grade on this machine: several submissions at the same time, as far as the CPUs have room for them."""

import time
from collections import deque
from collections.abc import Iterable
from typing import Final, Protocol

from labs.grade.ledger.facts import Work
from labs.grade.running.job import GRACE_PERIOD, GradingJob, GradingResult, RunningJob
from labs.machine.available_resources import cores
from labs.machine.load_throttle import is_overloaded
from labs.scoring.results import Attempt

POLL_INTERVAL: Final = 0.1
"""Seconds between two checks whether a submission is finished."""
PROGRESS_INTERVAL: Final = 1.0
"""Seconds between two reads of the results so far."""
MIN_JOBS_PER_CORE: Final = 2
"""This many jobs on each core start even on a crowded machine."""
WARM_UP_SECONDS: Final = 4.0
"""The seconds that we allow for the load of a new job to show.

Once `MIN_JOBS_PER_CORE` jobs run on each core, further jobs start slowly: at most one per core in this time.
"""


class JobSource(Protocol):
    """The interface of `grader.Grader`: it starts jobs, and receives their results."""

    def begin(self, work: Work, job: GradingJob, slot: int) -> RunningJob:
        """Start a job."""

    def progress(self, work: Work, attempts: list[Attempt]) -> None:
        """Receive the results so far."""

    def finish(self, work: Work, result: GradingResult, slot: int) -> bool:
        """Receive the result of a finished job. Return whether the job has to run once more."""


class JobThrottle:
    """Decides when one more job may start. A job that has not started yet does not use up its time limit."""

    def __init__(self) -> None:
        self._next_poll = 0.0

    def admits(self, running: int) -> bool:
        """Whether a job may start now, while this many others are running."""
        is_always_allowed = running < MIN_JOBS_PER_CORE * cores()
        if not is_always_allowed and time.monotonic() < self._next_poll:
            return False
        self._next_poll = time.monotonic() + WARM_UP_SECONDS / cores()
        return is_always_allowed or not is_overloaded()


def run(
    jobs: Iterable[tuple[Work, GradingJob]], at_once: int, source: JobSource, throttle: JobThrottle | None = None
) -> None:
    """Run all jobs, at most `at_once` of them together. If an exception interrupts this, stop all of them first."""
    waiting = deque(jobs)
    running: dict[int, tuple[Work, GradingJob, RunningJob]] = {}
    progress_at = time.monotonic()
    try:
        while waiting or running:
            for slot in range(at_once):
                if waiting and slot not in running and (throttle is None or throttle.admits(len(running))):
                    work, job = waiting.popleft()
                    running[slot] = (work, job, source.begin(work, job, slot))
            is_progress_due = time.monotonic() - progress_at >= PROGRESS_INTERVAL
            if is_progress_due:
                progress_at = time.monotonic()
            for slot, (work, job, started) in list(running.items()):
                result = started.poll()
                if result is not None:
                    del running[slot]
                    if source.finish(work, result, slot):
                        waiting.append((work, job))
                elif is_progress_due:
                    source.progress(work, started.attempts)
            time.sleep(POLL_INTERVAL)
    except BaseException:
        _end([started for _, _, started in running.values()])
        raise


def _end(running: list[RunningJob]) -> None:
    """Ask all jobs to stop, and kill those that do not."""
    for started in running:
        started.stop()
    deadline = time.monotonic() + GRACE_PERIOD
    while time.monotonic() < deadline and any(started.poll() is None for started in running):
        time.sleep(POLL_INTERVAL)
    for started in running:
        started.kill()
