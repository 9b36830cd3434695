"""`lab test --for TIME`: simulate the tests with new seeds, until one fails or the time is over.

The generated scenarios get half of the time. They begin when each ordinary test has had a turn, because a test that
was written for a bug explains it better.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from itertools import count, cycle
from pathlib import Path
from typing import Final

from labs.catalogue.discovery import warn_once
from labs.catalogue.graded_item import GradedItem
from labs.catalogue.order import quick_first
from labs.cluster.episodes import EpisodeCounts
from labs.cluster.outcome import Outcome
from labs.runner import disk_check
from labs.runner.built_programs import simulated_program
from labs.runner.options import TestOptions
from labs.runner.selected_tests import selected
from labs.runner.sim_jobs import job_for
from labs.simulation.job import SimJob
from labs.simulation.worker_pool import SimWorker

EXTRA_RUNS_PER_ROUND: Final = 3
"""The number of extra runs of each storm, attack and sweep in a round. More would delay the other tests too much."""
PROGRAMS_PER_SEED: Final = 1_000_000
"""A search plays far more programs than rounds. So each value of `--seed` has its own range of seeds for programs."""


def schedule_runs(
    tests: Sequence[str], first: int, sweeps: Collection[str] = (), storms: Collection[str] = ()
) -> Iterator[tuple[str, int]]:
    """Yield the test and the seed of each run, forever. The seeds of each test begin at `first`.

    In each round, all tests run once. The sweeps come last, because one seed of a sweep is many runs. Then the storms,
    attacks and sweeps run `EXTRA_RUNS_PER_ROUND` times more. Only such tests combine several faults, so only they
    notice some rare mistakes. Each test gets consecutive seeds, because the seed chooses a sweep's episodes, and none
    may be skipped.
    """
    tests = sorted(tests, key=lambda test: test in sweeps)
    repeated = [test for test in tests if test in storms or test in sweeps]
    one_round = tests + repeated * EXTRA_RUNS_PER_ROUND
    seeds = {test: count(first) for test in tests}
    return ((test, next(seeds[test])) for test in cycle(one_round))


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
        packages = dict.fromkeys(item.suite.package for item in self.items.values())
        self._go = {package: simulated_program(options, package, warn_once) for package in packages}
        self._code = [options.submission] if options.submission else []
        self._code += [Path(program.folder) for program in self._go.values() if program]
        self.first = options.seeds_from()[0]
        """The first seed."""
        self.newest = self.first
        """The highest seed that any test has been given so far."""
        self.tallies: defaultdict[str, EpisodeCounts] = defaultdict(EpisodeCounts)
        self._seconds = dict.fromkeys(self.items, 0.0)
        """The real time of each test's runs so far."""
        self.passed: list[str] = []
        """The test of each run that passed."""
        self.failed: tuple[GradedItem, Outcome] | None = None
        """The test that failed, and its failed run."""

    def run(self, until: float, on_pass: Callable[[], object]) -> None:
        """Run tests on all cores until one fails, or until `awake_clock` reaches `until`. Raises `FilesRemoved`."""
        with SimWorker(self._options.sim_workers) as workers:
            for job, outcome in workers.run_jobs(self._jobs()):
                disk_check.check_files(None, self._code)
                test = f"{job.file}::{job.test}"
                self.tallies[test] += outcome.tally
                self._seconds[test] += outcome.real_seconds
                if outcome.status != "passed":
                    self.failed = self.items[test], outcome
                    return
                self.passed.append(test)
                workers.deadline = until  # set only after a result, so that at least one run finishes
                on_pass()

    def _jobs(self) -> Iterator[SimJob]:
        graded = {test: item for test, item in self.items.items() if not item.is_generated}
        sweeps = [test for test, item in graded.items() if item.grade.episodes]
        storms = [test for test, item in graded.items() if item.combines_faults]
        graded_runs = schedule_runs(quick_first(self._options.course, graded), self.first, sweeps, storms)
        first_program = (self.first - 1) * PROGRAMS_PER_SEED + 1
        programs = {test: count(first_program) for test in self.items if test not in graded}
        for number in count():
            may_generate = number >= len(graded) - len(sweeps)
            test = next_generated(self._seconds, programs) if may_generate else None
            if test:
                seed = next(programs[test])
            else:
                test, seed = next(graded_runs)
                self.newest = max(self.newest, seed)
            item = self.items[test]
            yield job_for(item, self._options, [seed], go=self._go[item.suite.package])
