"""Run graded tests on a changed solution, until one of them fails. These functions run in a pool."""

import resource
import sys
import time
from collections import Counter
from collections.abc import Mapping
from functools import partial
from itertools import product
from pathlib import Path
from typing import Final, NamedTuple

import msgspec

from labs.catalogue.selection import select_one
from labs.cluster.outcome import Outcome
from labs.course import inherited_course
from labs.mistakes.detection_rates import message_summary
from labs.mistakes.mutated_solution import Solution
from labs.mistakes.trial import NoVerdict, trial_of
from labs.runner.options import TestOptions
from labs.runner.sim_jobs import job_for
from labs.simulation import determinism_guard, worker
from labs.simulation.job import SimJob
from labs.simulation.one_run import run
from labs.simulation.worker_pool import SimWorker
from labs.support.exit_status import BadUsage

MAX_SAME_RUNS: Final = 3
"""A test gets no more seeds when this many of its runs were the same with and without the change."""
LATER_LAB_SEEDS: Final = 2
"""The tests of later labs run only with this many seeds, because they rarely notice what all others missed."""
MAX_MEMORY_BYTES: Final = 2 * 2**30
"""The maximum address space of a run, in bytes."""


class BaselineRuns(NamedTuple):
    """What was measured when a test ran on the unchanged solution."""

    seconds: float
    """Real time of the first runs."""
    digests: list[str]
    functions: set[tuple[str, int]] | None
    """All functions that the test calls, each with its file and first line. None for a sweep, which may call any."""


class MutantJob(NamedTuple):
    """A change of one package, and the tests to run on it."""

    solution: Solution
    changed: Mapping[str, str]
    """The new text of each changed file."""
    package: str
    tests: Mapping[str, list[str]]
    """The key of each test, with the digests of its runs on the unchanged solution."""


class MutantVerdict(msgspec.Struct):
    """How a trial ended."""

    test: str
    """The test that failed, or an empty string if all passed."""
    seed: int
    message: str
    seconds: float = 0.0
    """Real time."""


def _run_unchanged(test: str, job: SimJob) -> list[Outcome]:
    """Run a test on the unchanged solution. Raises `BadUsage` if it fails."""
    with SimWorker() as simulation:
        outcomes = list(simulation.run(job))
    for outcome in outcomes:
        if outcome.status in ("failed", "error"):
            raise BadUsage(
                f"the unchanged solution fails {test} with seed {outcome.seed}. "
                f"Fix this first: {message_summary(outcome.message)}"
            )
    return outcomes


def observe(solution: Solution, test: str, seeds: int) -> BaselineRuns:
    """Run a test on the unchanged solution, with at most `MAX_SAME_RUNS` seeds. Raises `BadUsage`."""
    item = select_one(inherited_course(), test)
    options = TestOptions(course=inherited_course(), submission=solution.submission)
    job = job_for(item, options, range(1, min(seeds, MAX_SAME_RUNS) + 1))
    outcomes = _run_unchanged(test, job)
    functions: set[tuple[str, int]] = set()
    function, rules = worker.load(job)
    with determinism_guard.installed():
        sys.settrace(lambda frame, *_: functions.add((frame.f_code.co_filename, frame.f_code.co_firstlineno)))
        run(function, job, 1, rules)
        sys.settrace(None)
    seconds = sum(outcome.real_seconds for outcome in outcomes)
    return BaselineRuns(
        seconds, [outcome.sim.digest for outcome in outcomes], None if item.grade.episodes else functions
    )


def first_failure(job: MutantJob, seeds: int, inside: Path) -> MutantVerdict:
    """Run all tests with the first seed, then all with the second one, and so on, until one fails.

    Raises `BadUsage` if a submission fails this run without the change, too.
    """
    verdict = _try_tests(job, seeds, inside)
    if job.solution.submission and verdict.test and verdict.seed > len(job.tests[verdict.test]):
        options = TestOptions(course=inherited_course(), submission=job.solution.submission)
        item = select_one(options.course, verdict.test)
        _run_unchanged(verdict.test, job_for(item, options, [verdict.seed], digests=False))
    return verdict


def _try_tests(job: MutantJob, seeds: int, inside: Path) -> MutantVerdict:
    resource.setrlimit(resource.RLIMIT_AS, (MAX_MEMORY_BYTES, MAX_MEMORY_BYTES))
    course = inherited_course()
    began = time.monotonic()
    same: Counter[str] = Counter()
    items = [select_one(course, test) for test in job.tests]
    write = partial(job.solution.write, job.changed)
    with trial_of(write, TestOptions(course=course, world="sim"), inside) as planted:
        for seed, item in product(range(1, seeds + 1), items):
            if same[item.key] == MAX_SAME_RUNS or (item.suite.package != job.package and seed > LATER_LAB_SEEDS):
                continue
            try:
                (one,) = planted.run(item, [seed], digests=bool(job.tests[item.key]))
            except NoVerdict as error:
                return MutantVerdict(item.key, seed, f"BROKEN ({error.cause}): {str(error).splitlines()[-1]}")
            if one.noticed:
                return MutantVerdict(item.key, seed, message_summary(one.message), round(time.monotonic() - began, 2))
            if one.digest in job.tests[item.key]:
                same[item.key] += 1
    return MutantVerdict("", seeds, "", round(time.monotonic() - began, 2))
