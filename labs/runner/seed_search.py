"""`lab test --for TIME`: simulate the tests with new seeds, until one fails or the time is over.

The generated scenarios get half of the time. They begin when each ordinary test has had a turn, because a test that
was written for a bug explains it better.

After a failure, the same test runs with the same seed once more, as an ordinary `lab test`, which explains the failure.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import count, cycle
from typing import Final

from rich.console import Console
from rich.text import Text

from labs.catalogue.discovery import warn_once
from labs.catalogue.graded_item import GradedItem
from labs.catalogue.order import quick_first
from labs.cluster.sweep_episode_loop import EpisodeCounts
from labs.machine import machine_limits
from labs.runner import points_summary, run_suites
from labs.runner.built_programs import simulated_program
from labs.runner.last_screen import Simplifier
from labs.runner.next_steps import NextSteps
from labs.runner.open_failures import Record
from labs.runner.options import TestOptions
from labs.runner.selected_tests import selected
from labs.runner.sim_jobs import job_for
from labs.simulation.job import SimJob
from labs.simulation.one_run import NOT_REPEATABLE, Outcome
from labs.simulation.worker_pool import MIN_SEEDS_FOR_REPEAT_CHECK, SimWorker
from labs.support import awake_clock
from labs.support.exit_status import EXIT_FAILED, EXIT_INTERRUPTED, EXIT_PASSED, BadUsage, interruptible
from labs.support.text import pluralize

EXTRA_RUNS_PER_ROUND: Final = 3
"""The number of extra runs of each storm, attack and sweep in a round. More would delay the other tests too much."""
PROGRAMS_PER_SEED: Final = 1_000_000
"""A search plays far more programs than rounds. So each value of `--seed` has its own range of seeds for programs."""


def search(options: TestOptions, seconds: float, simplify: Simplifier) -> int:
    """Look for a failure for this many seconds, and explain it. Return the exit status. Raises `BadUsage`."""
    _check(options)
    console = Console(highlight=False, soft_wrap=True)
    seed_search = _SeedSearch(options)
    try:
        with interruptible(), console.status("") as progress:
            seed_search.run(awake_clock.now() + seconds, progress.update)
    except KeyboardInterrupt:
        console.print(f"interrupted: {seed_search.summary()}")
        return EXIT_INTERRUPTED
    console.print(seed_search.summary())
    if seed_search.failed is None:
        for line in seed_search.open_failure():
            console.print(line)
        return EXIT_PASSED
    item, outcome = seed_search.failed
    if outcome.status == "error":
        machine_limits.raise_if_reached(outcome.message)
    # With only one seed, a run that cannot be repeated might pass.
    seeds = MIN_SEEDS_FOR_REPEAT_CHECK if outcome.finding == NOT_REPEATABLE else None
    again = replace(options, targets=(item.target,), keyword=None, seed=outcome.seed, seeds=seeds)
    again = replace(again, episode=outcome.episode or None)
    status = run_suites.run(again, simplify)
    if status == EXIT_PASSED:  # for example, another program has killed the worker
        console.print(f"The failure did not repeat. In the search, it was this:\n{outcome.message}", markup=False)
    return status or EXIT_FAILED


def _check(options: TestOptions) -> None:
    """Raise `BadUsage` if another option makes no sense together with `--for`."""
    if options.world != "sim":
        raise BadUsage("--for is for the simulation: use --world sim")
    if options.seeds is not None:
        raise BadUsage("choose either --seeds N or --for TIME")
    for option in ("json", "junit"):
        if getattr(options, option) is not None:
            raise BadUsage(f"--{option} does not work with --for, because the number of runs depends on the time")
    if options.episode:
        raise BadUsage("--for runs all episodes. To try one with many delays, use --episode with --seeds N")
    if options.coverage:
        raise BadUsage("--coverage does not work with --for: use --seeds N")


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


def not_reached(items: Sequence[GradedItem], reached: Collection[str]) -> str:
    """Return a line that names the tests that have not run, or "". `reached` has the keys of those that have run.

    If no test of a suite has run, the line names only the suite.
    """
    left = [item for item in items if item.key not in reached]
    if not left:
        return ""
    begun_suites = {item.suite for item in items if item.key in reached}
    names = dict.fromkeys(item.key if item.suite in begun_suites or item.is_own() else item.suite.name for item in left)
    return f"{len(left)} of the {len(items)} tests did not run, so give them more time: {' '.join(names)}"


class _SeedSearch:
    """The runs of a search, and their results so far."""

    def __init__(self, options: TestOptions) -> None:
        self._options = options
        self._items = {item.target: item for item in selected(options, search=True)}
        packages = dict.fromkeys(item.suite.package for item in self._items.values())
        self._go = {package: simulated_program(options, package, warn_once) for package in packages}
        self._record = Record(options)
        self._first = options.seeds_from()[0]
        """The first seed."""
        self._newest = self._first
        """The highest seed that any test has been given so far."""
        self._tallies: defaultdict[str, EpisodeCounts] = defaultdict(EpisodeCounts)
        self._seconds = dict.fromkeys(self._items, 0.0)
        """The real time of each test's runs so far."""
        self._passed: list[str] = []
        """The test of each run that passed."""
        self.failed: tuple[GradedItem, Outcome] | None = None
        """The test that failed, and its failed run."""

    def run(self, until: float, show_progress: Callable[[str], object]) -> None:
        """Run tests on all cores until one fails, or until `awake_clock` reaches `until`."""
        with SimWorker(self._options.sim_workers) as workers:
            for job, outcome in workers.run_jobs(self._jobs()):
                test = f"{job.file}::{job.test}"
                self._tallies[test].add(outcome.tally)
                self._seconds[test] += outcome.real_seconds
                if outcome.status != "passed":
                    self.failed = self._items[test], outcome
                    return
                self._passed.append(test)
                workers.deadline = until  # set only after a result, so that at least one run finishes
                show_progress(f"{len(self._passed):,} runs passed, {max(0.0, until - awake_clock.now()):.0f} s left")

    def _jobs(self) -> Iterator[SimJob]:
        graded = {test: item for test, item in self._items.items() if not item.is_generated}
        sweeps = [test for test, item in graded.items() if item.grade.episodes]
        storms = [test for test, item in graded.items() if item.combines_faults]
        graded_runs = schedule_runs(quick_first(self._options.course, graded), self._first, sweeps, storms)
        first_program = (self._first - 1) * PROGRAMS_PER_SEED + 1
        programs = {test: count(first_program) for test in self._items if test not in graded}
        for number in count():
            may_generate = number >= len(graded) - len(sweeps)
            test = next_generated(self._seconds, programs) if may_generate else None
            if test:
                seed = next(programs[test])
            else:
                test, seed = next(graded_runs)
                self._newest = max(self._newest, seed)
            item = self._items[test]
            yield job_for(item, self._options, [seed], go=self._go[item.suite.package])

    def open_failure(self) -> list[Text]:
        """Say so if one of the tests has an open failure, which the search has not found again."""
        steps = NextSteps(self._options, self._record)
        for item in self._items.values():
            if lines := steps.open_failure(item, "sim"):
                return lines
        return []

    def summary(self) -> str:
        """Say how many runs passed, with which seeds, and which tests did not run."""
        reached = {self._items[test].key for test in self._passed}
        tallies = self._tallies.values()
        sweeps = points_summary.sweeps(
            ran=sum(len(tally.ran) for tally in tallies),
            missed=sum(len(tally.missed) for tally in tallies),
            known=sum(tally.known for tally in tallies),
        )
        end = ", and one failed" if self.failed else ""
        seeds = f"seeds {self._first} to {self._newest}" if self._newest > self._first else f"seed {self._first}"
        runs = f"{len(self._passed):,} runs of {pluralize(len(reached), 'test')} passed{end}, with {seeds}."
        unreached = "" if self.failed else not_reached(list(self._items.values()), reached)
        if self.failed and self.failed[0].is_generated:  # its seed is not in that range
            runs = f"{len(self._passed):,} runs passed, and the generated program of seed {self.failed[1].seed} failed."
        # Suggest new seeds only if no test is still unreached. Such a test, if a sweep, would skip its first episodes.
        if not unreached:
            runs += f" To continue with new seeds, add --seed {self._newest + 1}."
        played = sum(self._items[test].is_generated for test in self._passed)
        programs = f"Generated programs among these runs: {played:,}." if played else ""
        return "\n".join(line for line in (runs, programs, sweeps, unreached) if line)
