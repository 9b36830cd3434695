"""Shrink the failing program of a generated scenario by deleting steps.

The search tries to delete half of the steps, then each quarter, and so on, until no single step can go. By default, it
is limited only by the work of its runs, so a seed gives the same program on any machine.
"""

from collections.abc import Callable
from functools import partial
from typing import Final

from msgspec.structs import replace

from labs.cluster.outcome import Outcome
from labs.cluster.programs import SEPARATOR
from labs.debugger.shrinking_state import Budget, Shrinker
from labs.simulation.job import SimJob
from labs.simulation.worker_pool import SimWorker
from labs.support.text import pluralize
from labs.traces.findings import Finding

WORK_BUDGET: Final = 2_000_000
"""The limit for the work of all runs, in steps of the event loop."""
GO_WORK_BUDGET: Final = 800_000
"""The same for servers in Go, whose steps take longer."""
SEEDS_PER_TRY: Final = (1, 6)
"""The number of seeds with which a shorter program is tried, in the first round and in the second.

Deleting a step shifts all later delays. So with one seed alone, a race would seem to need many unrelated steps.
"""


def shrink_program(
    worker: SimWorker, job: SimJob, finding: Finding, budget: Budget, progress: Callable[[str], object]
) -> SimJob:
    """Return a job with a shorter program than `job.episode`, and a seed with which it fails like `finding`.

    Ctrl-C ends the search early, and sets `budget.interrupted`.
    """
    max_work = GO_WORK_BUDGET if job.go else WORK_BUDGET
    start, *steps = job.episode.split(SEPARATOR)
    quick = replace(job, record_choices=False, digests=False, failed_twice=False)
    shrinker = Shrinker(worker, quick, finding.is_like, budget, _work_of)

    def fails(seed_count: int, kept: list[str]) -> bool:
        progress(f"shrinking the program: {pluralize(shrinker.job.episode.count(SEPARATOR), 'step')} left")
        program = SEPARATOR.join([start, *kept])
        (first_seed,) = shrinker.job.seeds
        for seed in range(first_seed, first_seed + seed_count):
            if shrinker.fails(replace(quick, episode=program, seeds=[seed], max_steps=max_work - budget.work)):
                return True
        return False

    with budget.until_interrupted(), budget.one_pass(max_work):
        for seed_count in SEEDS_PER_TRY:
            steps = delete_steps(steps, partial(fails, seed_count))
    return replace(job, episode=shrinker.job.episode, seeds=shrinker.job.seeds)


def _work_of(outcome: Outcome) -> int:
    has_blocked = outcome.sim.runaway or not outcome.sim.steps  # a watchdog has waited for seconds
    return WORK_BUDGET // 10 if has_blocked else outcome.sim.steps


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
