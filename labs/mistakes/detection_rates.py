"""Put a mistake into a copy of the reference, and count how often graded tests notice it.

A pool of processes runs the jobs. In the simulation, each test starts with a few seeds. They show roughly how often the
test notices the mistake. If that is not certain enough, the test gets more seeds, up to the chosen number.
"""

import logging
import multiprocessing
import os
import signal
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Final, Literal

from labs.catalogue.course_overrides import course_tests
from labs.catalogue.discovery import graded_items
from labs.catalogue.graded_item import GradedItem
from labs.catalogue.name_resolution import resolve_name
from labs.catalogue.selection import select_one
from labs.course import Course, inherited_course
from labs.course.mistakes import Mistake, plant
from labs.mistakes import confidence_bounds
from labs.mistakes.trial import Trial, TrialRun, trial_of
from labs.processes import process_control
from labs.runner.options import TestOptions
from labs.sandbox.policy import Sandbox
from labs.simulation.job import MIN_SEEDS_FOR_REPEAT_CHECK
from labs.support.exit_status import BadUsage

World = Literal["sandbox", "sim", "process"]
"""Where the tests run: in real processes in the sandbox, as for a grade; in the simulation; or in plain processes."""

INITIAL_SEEDS: Final = 10
"""The number of seeds with which each test starts."""
MAX_SEEDS_PER_JOB: Final = 50
"""The maximum number of seeds in each later job."""
MAX_SUMMARY_LENGTH: Final = 300
"""The results keep at most this many characters of a failure's message."""


# --- tallies ---------------------------------------------------------------------------------------------------------


@dataclass(slots=True)
class DetectionCount:
    """How often one test noticed one mistake in one world."""

    test: str
    suite: str
    named: bool
    """Whether the table of mistakes lists this test for the mistake. If not, it gets only `INITIAL_SEEDS` seeds."""
    points: float = 0.0
    """The points of the test."""
    runs: int = 0
    caught: int = 0
    """The number of runs in which the test noticed the mistake."""
    seconds: float = 0.0
    """Real time until the test first noticed the mistake, or the time of all runs if it never did."""
    first: int | None = None
    """The seed with which the test first noticed the mistake."""
    message: str = ""
    """The first line of the failure's message with that seed."""
    is_added: bool = False
    """Whether the test's part has a plus."""

    @property
    def rate(self) -> float:
        """The share of runs in which the test noticed the mistake."""
        return self.caught / self.runs if self.runs else 0.0

    @property
    def probability(self) -> float:
        """The probability that the test notices the mistake in the runs that students are asked to do."""
        return confidence_bounds.detection_probability(self.caught, self.runs)

    def note(self, run: TrialRun) -> None:
        """Add a run. If it gave no verdict because the machine was too busy, only its time counts."""
        if self.first is None:
            self.seconds += run.seconds
        if run.status != "inconclusive":
            self.runs += 1
        if run.noticed:
            self.caught += 1
            if self.first is None:
                self.first, self.message = run.seed, message_summary(run.message)

    def add(self, later: DetectionCount) -> None:
        """Add later runs."""
        if self.first is None:
            self.seconds += later.seconds
            self.first, self.message = later.first, later.message
        self.runs += later.runs
        self.caught += later.caught


@dataclass(frozen=True, slots=True)
class MeasuringJob:
    """A few runs of one or more tests, either with one mistake or on the unchanged reference."""

    lab: str
    package: str
    mistake: Mistake | None
    tests: tuple[str, ...]
    """The keys of the tests, such as `kvpaxos::test_basic`."""
    world: World
    seeds: range


@dataclass(slots=True)
class MeasuredCase:
    """One thing to measure in one world: either a mistake with its tests, or one test on the unchanged reference.

    A case collects its results, and decides which jobs it needs next.
    """

    lab: str
    package: str
    mistake: Mistake | None
    """None for the unchanged reference, where no test may fail."""
    world: World
    seeds: int
    """Each test runs with at most this many seeds."""
    tallies: dict[str, DetectionCount]
    """The results of each test, by its key."""
    error: str = ""
    """Why the mistake could not be put into the code, or "" if it could."""
    suite: str = ""
    """The suite under which the mistake is listed."""
    all_tests: bool = False
    """Whether `tallies` has whole suites."""
    waiting: int = field(default=0, init=False)
    """The number of jobs that are not finished."""

    def begin(self) -> list[MeasuringJob]:
        """Return the first jobs.

        In the simulation, one job runs all tests, because each job has to import the lab. In real processes, each test
        is a job of its own.
        """
        tests = list(self.tallies)
        if not tests:
            jobs = []
        elif self.world == "sim":
            jobs = [self._job(tests, 0, INITIAL_SEEDS if self.mistake else MAX_SEEDS_PER_JOB)]
        else:
            jobs = [self._job([test], 0, self.seeds) for test in tests]
        self.waiting = len(jobs)
        return jobs

    def take(self, job: MeasuringJob, result: Sequence[DetectionCount] | str) -> list[MeasuringJob]:
        """Add the outcome of a job, and return the next jobs. `result` is the return value of `run_job`."""
        self.waiting -= 1
        if isinstance(result, str):
            self.error = result
            return []
        for test, tally in zip(job.tests, result, strict=True):
            self.tallies[test].add(tally)
        seeds_done = job.seeds.stop - 1
        if seeds_done >= self.seeds:
            return []
        unsettled = [test for test in job.tests if not self._is_settled(self.tallies[test])]
        if not unsettled:
            return []
        self.waiting += 1
        # Double the seeds, but add at most `MAX_SEEDS_PER_JOB`.
        return [self._job(unsettled, seeds_done, min(seeds_done, MAX_SEEDS_PER_JOB))]

    def _job(self, tests: list[str], before: int, count: int) -> MeasuringJob:
        """Return a job with up to `count` seeds, which follow the first `before` seeds."""
        seeds = range(before + 1, min(before + count, self.seeds) + 1)
        return MeasuringJob(self.lab, self.package, self.mistake, tuple(tests), self.world, seeds)

    def _is_settled(self, tally: DetectionCount) -> bool:
        """Whether a test needs no more seeds. The unchanged reference always gets all seeds."""
        if self.mistake is None:
            return False
        return not tally.named or confidence_bounds.has_enough_runs(tally.caught, tally.runs)


# --- in the worker processes -----------------------------------------------------------------------------------------


@contextmanager
def worker_pool(workers: int, folder: Path, sandbox: Sandbox | None = None) -> Iterator[ProcessPoolExecutor]:
    """Make a pool of processes that run trials inside `folder`. After an exception, their jobs are given up."""
    pool = ProcessPoolExecutor(
        workers, multiprocessing.get_context("spawn"), initializer=_prepare, initargs=(folder, os.getpid(), sandbox)
    )
    try:
        yield pool
    except BaseException:
        pool.shutdown(wait=False, cancel_futures=True)
        for process in multiprocessing.active_children():
            process.terminate()
        raise
    finally:
        pool.shutdown()


def _prepare(folder: Path, parent: int, sandbox: Sandbox | None) -> None:
    """Prepare this process for running jobs in `folder`. With a sandbox, it gets its own network, as in `lab grade`.

    Ctrl-C is ignored here, because the parent stops its workers itself.
    """
    global _folder, _sandbox
    _folder, _sandbox = folder, sandbox
    if sandbox is not None:
        sandbox.enter()
        sandbox.limit_own_memory()
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    logging.disable()  # otherwise asyncio reports every unfinished task of a failed test
    process_control.die_with_parent(parent)


_folder: Path | None = None
"""The folder for the copies of the reference. None means the system's folder for temporary files."""
_sandbox: Sandbox | None = None


def trial_in_worker(write: Callable[[Path], None] | None, world: World) -> AbstractContextManager[Trial]:
    """Return a `Trial` in this worker's folder and sandbox.

    `write` puts the solution into an empty folder. If it is None, the tests run on the unchanged reference.
    """
    options = TestOptions(course=inherited_course(), world="sim" if world == "sim" else "process")
    return trial_of(write, options, _folder, _sandbox)


def run_job(job: MeasuringJob) -> list[DetectionCount] | str:
    """Run a job, and return the result of each test.

    If the mistake cannot be planted, or a run says nothing about the test (`NoVerdict`), return the reason instead.
    """
    course = inherited_course()
    write = partial(plant, job.mistake, course.known[job.lab].solution / job.package) if job.mistake else None
    tallies = []
    try:
        with trial_in_worker(write, job.world) as planted:
            for test in job.tests:
                item = select_one(course, test)
                tally = DetectionCount(item.name, item.suite.name, named=False)
                for run in planted.run(item, job.seeds, first_twice=len(job.seeds) >= MIN_SEEDS_FOR_REPEAT_CHECK):
                    tally.note(run)
                tallies.append(tally)
    except ValueError as error:
        return str(error)
    return tallies


def message_summary(message: str) -> str:
    """Return the first line of a message."""
    first_line = message.strip().partition("\n")[0]
    return first_line[:MAX_SUMMARY_LENGTH]


# --- the cases to measure --------------------------------------------------------------------------------------------


def make_cases(
    course: Course, lab: str, mistakes: Sequence[Mistake], world: World, seeds: int, all_tests: bool
) -> list[MeasuredCase]:
    """Return a case for each mistake. For each of their tests, also return a case on the unchanged reference."""
    package = course.known[lab].package
    cases = []
    all_tallies: dict[str, DetectionCount] = {}
    for mistake in mistakes:
        suite = suite_of(course, lab, mistake)
        case = MeasuredCase(lab, package, mistake, world, seeds, {}, suite=suite, all_tests=all_tests)
        try:
            case.tallies = _tallies(course, lab, mistake, all_tests)
        except ValueError as error:
            case.error = str(error)
        cases.append(case)
        all_tallies |= case.tallies
    for test, tally in all_tallies.items():
        cases.append(MeasuredCase(lab, package, None, world, seeds, {test: replace(tally, named=True)}))
    return cases


def suite_of(course: Course, lab: str, mistake: Mistake) -> str:
    """Return the name of the suite under which a mistake is listed.

    This is `mistake.suite`, if the lab has such a suite. Otherwise it is the first suite with a test that must notice
    the mistake, or else the lab's first suite.
    """
    suites = course.known[lab].suites
    if any(suite.name == mistake.suite for suite in suites):
        return mistake.suite
    with_named_test = [suite for suite in suites if graded_items(course, suite).keys() & mistake.caught_by]
    return with_named_test[0].name if with_named_test else suites[0].name


def expected_tests(course: Course, lab: str, mistake: Mistake) -> list[GradedItem]:
    """Return the tests that must notice a mistake. Raises `ValueError` if a name means no test.

    A mistake may name a test without its suite, although several suites have a test of that name. So the search goes
    through the mistake's own suite first, then through its lab, and then through the lab's optional parts.
    """
    own_suite = suite_of(course, lab, mistake)
    suites = [suite for suite in course.suites if suite.package == course.known[lab].package]
    suites.sort(key=lambda suite: (suite.name != own_suite, suite.lab != lab))
    items = [item for suite in suites for item in graded_items(course, suite).values()]
    expected = []
    for test in mistake.caught_by:
        try:
            if "::" in test:
                expected += resolve_name(course, test)
            else:
                expected.append(next(item for item in items if item.is_called(test)))
        except BadUsage, StopIteration:
            raise ValueError(f"{lab} has no graded test {test}") from None
    return expected


def _tallies(course: Course, lab: str, mistake: Mistake, all_tests: bool) -> dict[str, DetectionCount]:
    """Return an empty count for each test that must notice the mistake.

    `all_tests` adds the other tests that the course has in their suites, and in the mistake's own suite.
    """
    tests = course_tests(course)
    expected = expected_tests(course, lab, mistake)
    own_suite = next(suite for suite in course.known[lab].suites if suite.name == suite_of(course, lab, mistake))
    suites = dict.fromkeys([own_suite, *(item.suite for item in expected)]) if all_tests else []
    others = [item for suite in suites for item in graded_items(course, suite).values() if not tests.is_left_out(item)]
    tallies = {}
    for item in expected + others:
        points = 0.0 if tests.is_left_out(item) else tests.grade(item).points
        tallies[item.key] = DetectionCount(
            item.name, item.suite.name, named=item in expected, points=points, is_added=not item.grade.is_original
        )
    return tallies
