"""`lab test --for TIME`: simulate the tests with new seeds, until one fails or the time is over.

A search skips the seeds that have passed with this code, so several short searches add up to a long one. The graded
tests that have not run come first, because a test that was written for a bug explains it better. Then come the
generated scenarios, which get half of the time.
"""

import heapq
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping
from itertools import repeat
from pathlib import Path
from typing import Final

from labs.catalogue.discovery import warn_once
from labs.catalogue.graded_item import GradedItem
from labs.catalogue.order import quick_first
from labs.cluster.outcome import Outcome
from labs.runner import disk_check
from labs.runner.built_programs import simulated_program
from labs.runner.open_failures import Record
from labs.runner.options import TestOptions
from labs.runner.selected_tests import selected
from labs.runner.sim_jobs import job_for
from labs.simulation.job import SimJob
from labs.simulation.worker_pool import SimWorker

FAVOURED_SEEDS: Final = 4
"""A storm, an attack or a sweep gets this many seeds for each seed of another test."""
PROGRAMS_PER_SEED: Final = 1_000_000
"""A search plays far more programs than seeds of a test. So each value of `--seed` has its own range for programs."""


def schedule_runs(
    seeds: Mapping[str, Iterator[int]], first: int, favoured: Collection[str] = ()
) -> Iterator[tuple[str, int]]:
    """Yield the test and the seed of each run. `seeds` has the rising seeds of each test, none below `first`.

    The test with the lowest seed is next, and the order of `seeds` breaks ties. The `favoured` tests advance faster.
    Only they combine several faults, so only they notice some rare mistakes.
    """

    def progress(run: tuple[str, int]) -> float:
        test, seed = run
        return (seed - first) / (FAVOURED_SEEDS if test in favoured else 1)

    return heapq.merge(*(zip(repeat(test), own_seeds) for test, own_seeds in seeds.items()), key=progress)


def next_generated(seconds: Mapping[str, float], generated: Collection[str]) -> str | None:
    """Return the generated scenario that has had the least time, or None if it is the turn of the other tests.

    `seconds` has the time that each test of the search has had.
    """
    others = [spent for test, spent in seconds.items() if test not in generated]
    if others and sum(others) < sum(seconds[test] for test in generated):
        return None
    return min(generated, key=lambda test: seconds[test], default=None)


class SeedSearch:
    """The runs of a search, and their results so far."""

    def __init__(self, options: TestOptions) -> None:
        self._options = options
        self.items = {item.target: item for item in selected(options, search=True)}
        self.record = Record(options, self.items.values())
        packages = dict.fromkeys(item.suite.package for item in self.items.values())
        self._go = {package: simulated_program(options, package, warn_once) for package in packages}
        self._code = [options.submission] if options.submission else []
        self._code += [Path(program.folder) for program in self._go.values() if program]
        self._first = options.seeds_from()[0]
        self._seconds = dict.fromkeys(self.items, 0.0)
        """The real time of each test's runs so far."""
        self.passed: defaultdict[str, list[int]] = defaultdict(list)
        """The seeds with which each test has passed in this search."""
        self.failed: tuple[GradedItem, Outcome] | None = None
        """The test that failed, and its failed run."""

    @property
    def runs(self) -> int:
        """The number of runs that have passed."""
        return sum(map(len, self.passed.values()))

    def run(self, until: float, on_pass: Callable[[], object]) -> None:
        """Run tests on all cores until one fails, or until `awake_clock` reaches `until`. Raises `FilesRemoved`."""
        try:
            with SimWorker(self._options.sim_workers) as workers:
                for job, outcome in workers.run_jobs(self._jobs()):
                    disk_check.check_files(None, self._code)
                    test = f"{job.file}::{job.test}"
                    self._seconds[test] += outcome.real_seconds
                    if outcome.status != "passed":
                        self.failed = self.items[test], outcome
                        return
                    self.passed[test].append(outcome.seed)
                    workers.deadline = until  # set only after a result, so that at least one run finishes
                    on_pass()
        finally:
            self.record.add_passed_seeds((self.items[test], seeds) for test, seeds in self.passed.items())

    def _jobs(self) -> Iterator[SimJob]:
        graded = {test: item for test, item in self.items.items() if not item.is_generated}
        # The sweeps come last, because one seed of a sweep is many runs.
        order = sorted(quick_first(self._options.course, graded), key=lambda test: graded[test].has_episodes)
        favoured = {test for test, item in graded.items() if item.has_episodes or item.combines_faults}
        graded_runs = schedule_runs({test: self._new_seeds(test, self._first) for test in order}, self._first, favoured)
        for item in graded.values():
            if self._first not in self.record.passed_seeds(item):  # these are the first runs of the schedule
                yield self._job(*next(graded_runs))
        first_program = (self._first - 1) * PROGRAMS_PER_SEED + 1
        programs = {test: self._new_seeds(test, first_program) for test in self.items if test not in graded}
        while True:
            test = next_generated(self._seconds, programs)
            yield self._job(test, next(programs[test])) if test else self._job(*next(graded_runs))

    def _new_seeds(self, test: str, first: int) -> Iterator[int]:
        return self.record.passed_seeds(self.items[test]).others_from(first)

    def _job(self, test: str, seed: int) -> SimJob:
        item = self.items[test]
        return job_for(item, self._options, [seed], go=self._go[item.suite.package])
