"""Shrink the failing program of a generated scenario by deleting steps.

The search tries to delete half of the steps, then each quarter, and so on, until no single step can go. It is limited
by the work of its runs and not by the clock, so a seed gives the same program on any machine.
"""

from collections.abc import Callable
from typing import Final

from msgspec.structs import replace

from labs.cluster.programs import SEPARATOR
from labs.simulation.job import SimJob
from labs.simulation.worker_pool import SimWorker
from labs.support.text import pluralize
from labs.traces.findings import Finding

WORK_BUDGET: Final = 3_000_000
"""The limit for the work of all runs, in steps of the event loop."""


def shrink_program(worker: SimWorker, job: SimJob, finding: Finding, progress: Callable[[str], object]) -> str:
    """Return the shortest program found that fails like `job.episode`, with the job's seed."""
    job = replace(job, record_choices=False, digests=False, failed_twice=False)
    start, *steps = job.episode.split(SEPARATOR)
    work_left = WORK_BUDGET

    def fails(kept: list[str]) -> bool:
        nonlocal work_left
        if work_left <= 0:
            return False
        progress(f"shrinking the program: trying {pluralize(len(kept), 'step')}")
        (outcome,) = worker.run(replace(job, episode=SEPARATOR.join([start, *kept]), max_steps=work_left))
        has_blocked = outcome.runaway or not outcome.steps  # a watchdog has waited for seconds
        work_left -= WORK_BUDGET // 10 if has_blocked else outcome.steps
        return outcome.status == "failed" and outcome.finding.is_like(finding)

    return SEPARATOR.join([start, *delete_steps(steps, fails)])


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
