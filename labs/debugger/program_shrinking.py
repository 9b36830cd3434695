"""Shrink the failing program of a generated scenario by deleting steps.

The search tries to delete half of the steps, then each quarter, and so on, until no single step can go. It is limited
by the work of its runs and not by the clock, so a seed gives the same program on any machine.
"""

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
SEEDS_PER_TRY: Final = (1, 6)
"""The number of seeds with which a shorter program is tried, in the first pass and in the second.

Deleting a step shifts all later delays. So with one seed alone, a race would seem to need many unrelated steps.
"""


def shrink_program(worker: SimWorker, job: SimJob, finding: Finding, progress: Callable[[str], object]) -> SimJob:
    """Return the job with the shortest program found that fails like `job.episode`, and a seed with which it does."""
    start, *steps = job.episode.split(SEPARATOR)
    work_left = WORK_BUDGET

    def fails(seeds: int, kept: list[str]) -> bool:
        nonlocal job, work_left
        progress(f"shrinking the program: {pluralize(job.episode.count(SEPARATOR), 'step')} left")
        for seed in range(job.seeds[0], job.seeds[0] + seeds):
            if work_left <= 0:
                break
            shorter = replace(job, episode=SEPARATOR.join([start, *kept]), seeds=[seed])
            quick = replace(shorter, record_choices=False, digests=False, failed_twice=False, max_steps=work_left)
            (outcome,) = worker.run(quick)
            has_blocked = outcome.runaway or not outcome.steps  # a watchdog has waited for seconds
            work_left -= WORK_BUDGET // 10 if has_blocked else outcome.steps
            if outcome.status == "failed" and outcome.finding.is_like(finding):
                job = shorter
                return True
        return False

    for seeds in SEEDS_PER_TRY:
        steps = delete_steps(steps, partial(fails, seeds))
    return job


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
