"""Grade on this machine: several submissions at the same time, as far as the processors have room for them."""

import time
from collections import deque
from collections.abc import Iterable
from typing import Final, Protocol

from labs.grade.ledger.facts import Work
from labs.grade.running.job import GRACE, GradingJob, GradingResult, Running
from labs.processes.crowding import is_crowded
from labs.processes.quota import cores
from labs.scoring.results import Attempt

LOOK_EVERY: Final = 0.1
"""Seconds between two checks whether a submission is finished."""
TELL_EVERY: Final = 1.0
"""Seconds between two reads of the results so far."""
ALWAYS_PER_CORE: Final = 2
"""This many jobs on each core start even on a crowded machine."""
WARM_UP: Final = 4.0
"""Further jobs start one by one, one for each core in this many seconds. A new job needs time until its load shows."""


class JobSource(Protocol):
    """The interface of `grader.Grader`: it starts jobs, and receives their results."""

    def begin(self, entry: Work, job: GradingJob, slot: int) -> Running:
        """Start a job."""

    def progress(self, entry: Work, attempts: list[Attempt]) -> None:
        """Receive the results so far."""

    def finish(self, entry: Work, came: GradingResult, slot: int) -> bool:
        """Receive the result of a finished job. Return whether the job has to run once more."""


class Pace:
    """Decides when one more job may start. Here a job can wait without using up its time limit."""

    def __init__(self) -> None:
        self._next_look = 0.0

    def admits(self, running: int) -> bool:
        """Whether a job may start now, beside so many others."""
        is_needed = running < ALWAYS_PER_CORE * cores()
        if not is_needed and time.monotonic() < self._next_look:
            return False
        self._next_look = time.monotonic() + WARM_UP / cores()
        return is_needed or not is_crowded()


def run(work: Iterable[tuple[Work, GradingJob]], at_once: int, desk: JobSource, pace: Pace | None = None) -> None:
    """Run all jobs, at most `at_once` of them together. If an exception interrupts this, stop all of them first."""
    waiting = deque(work)
    running: dict[int, tuple[Work, GradingJob, Running]] = {}
    told = time.monotonic()
    try:
        while waiting or running:
            for slot in range(at_once):
                if waiting and slot not in running and (pace is None or pace.admits(len(running))):
                    entry, job = waiting.popleft()
                    running[slot] = (entry, job, desk.begin(entry, job, slot))
            tell = time.monotonic() - told >= TELL_EVERY
            told = time.monotonic() if tell else told
            for slot, (entry, job, one) in list(running.items()):
                came = one.poll()
                if came is not None:
                    del running[slot]
                    if desk.finish(entry, came, slot):
                        waiting.append((entry, job))
                elif tell:
                    desk.progress(entry, one.attempts)
            time.sleep(LOOK_EVERY)
    except BaseException:
        _end([one for _, _, one in running.values()])
        raise


def _end(running: list[Running]) -> None:
    """Ask all jobs to stop, and kill those that do not."""
    for one in running:
        one.stop()
    deadline = time.monotonic() + GRACE
    while time.monotonic() < deadline and any(one.poll() is None for one in running):
        time.sleep(LOOK_EVERY)
    for one in running:
        one.kill()
