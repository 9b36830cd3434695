"""Grade on this machine: a fixed number of submissions at the same time."""

import time
from collections import deque
from collections.abc import Iterable
from typing import Final, Protocol

from labs.grade.ledger.facts import Work
from labs.grade.running.job import GRACE, GradingJob, GradingResult, Running
from labs.scoring.results import Attempt

LOOK_EVERY: Final = 0.1
"""Seconds between two checks whether a submission is finished."""
TELL_EVERY: Final = 1.0
"""Seconds between two reads of the results so far."""


class JobSource(Protocol):
    """The interface of `grader.Grader`: it starts jobs, and receives their results."""

    def begin(self, entry: Work, job: GradingJob, slot: int) -> Running:
        """Start a job."""

    def progress(self, entry: Work, attempts: list[Attempt]) -> None:
        """Receive the results so far."""

    def finish(self, entry: Work, came: GradingResult, slot: int) -> bool:
        """Receive the result of a finished job. Return whether the job has to run once more."""


def run(work: Iterable[tuple[Work, GradingJob]], at_once: int, desk: JobSource) -> None:
    """Run all jobs. If an exception interrupts this, stop all running jobs first."""
    waiting = deque(work)
    running: dict[int, tuple[Work, GradingJob, Running]] = {}
    told = time.monotonic()
    try:
        while waiting or running:
            for slot in range(at_once):
                if waiting and slot not in running:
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
