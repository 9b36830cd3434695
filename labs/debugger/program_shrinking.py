"""Shrink the failing program of a generated scenario by deleting steps.

The search tries to delete half of the steps, then each quarter, and so on, until no single step can go. By default, it
is limited only by the work of its runs, so a seed gives the same program on any machine.
"""

import math
import time
from collections.abc import Callable
from functools import partial
from typing import Final

from msgspec.structs import replace

from labs.cluster.programs import SEPARATOR
from labs.simulation.job import SimJob
from labs.simulation.worker_pool import SimWorker
from labs.support.text import pluralize
from labs.traces.findings import Finding

WORK_BUDGET: Final = 2_000_000
"""The limit for the work of all runs, in steps of the event loop."""
GO_WORK_BUDGET: Final = 800_000
"""The same for servers in Go, whose steps take longer."""
SEEDS_PER_TRY: Final = (1, 6)
"""The number of seeds with which a shorter program is tried, in the first pass and in the second.

Deleting a step shifts all later delays. So with one seed alone, a race would seem to need many unrelated steps.
"""


class ProgramShrinker:
    """The search for a shorter program that fails like `job.episode` has, with this `finding`."""

    def __init__(self, worker: SimWorker, job: SimJob, finding: Finding, progress: Callable[[str], object]) -> None:
        self.best = job
        """The job with the shortest program so far, and a seed with which it fails."""
        self.runs = 0
        self.interrupted = False
        self._worker = worker
        self._finding = finding
        self._progress = progress
        self._start, *self._steps = job.episode.split(SEPARATOR)
        self._work_left = GO_WORK_BUDGET if job.go else WORK_BUDGET
        self._max_runs = self._deadline = math.inf

    def shrink(self, max_runs: float = math.inf, max_seconds: float = math.inf) -> SimJob:
        """Search, and return `best`. Ctrl-C ends the search early."""
        self._max_runs, self._deadline = max_runs, time.monotonic() + max_seconds
        try:
            for seeds in SEEDS_PER_TRY:
                self._steps = delete_steps(self._steps, partial(self._fails, seeds))
        except KeyboardInterrupt:
            self.interrupted = True
        return self.best

    def _fails(self, seeds: int, steps: list[str]) -> bool:
        self._progress(f"shrinking the program: {pluralize(self.best.episode.count(SEPARATOR), 'step')} left")
        (first_seed,) = self.best.seeds
        for seed in range(first_seed, first_seed + seeds):
            if self._work_left <= 0 or self.runs >= self._max_runs or time.monotonic() >= self._deadline:
                break
            self.runs += 1
            job = replace(self.best, episode=SEPARATOR.join([self._start, *steps]), seeds=[seed])
            quick = replace(job, record_choices=False, digests=False, failed_twice=False, max_steps=self._work_left)
            (outcome,) = self._worker.run(quick)
            has_blocked = outcome.runaway or not outcome.steps  # a watchdog has waited for seconds
            self._work_left -= WORK_BUDGET // 10 if has_blocked else outcome.steps
            if outcome.status == "failed" and outcome.finding.is_like(self._finding):
                self.best = job
                return True
        return False


def delete_steps(steps: list[str], fails: Callable[[list[str]], bool]) -> list[str]:
    """Return some of the steps that still fail, and from which no single one can be deleted."""
    size = len(steps)
    while steps:
        before = steps
        for first in reversed(range(0, len(steps), size)):  # deleting a late step leaves the run before it unchanged
            kept = steps[:first] + steps[first + size :]
            if fails(kept):
                steps = kept
        if size == 1 and steps == before:
            break
        size = max(1, min(size, len(steps)) // 2)
    return steps
