"""`lab test --for TIME`: simulate the tests with new seeds, until one fails or the time is over.

Each core has a thread with its own simulation process. When a run is over, the thread begins the next one. After a
failure, the same test runs with the same seed once more, as an ordinary `lab test`, which explains the failure.
"""

import os
import time
from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Sequence
from concurrent.futures import FIRST_COMPLETED, ThreadPoolExecutor, wait
from dataclasses import replace
from itertools import count, cycle
from threading import Lock
from typing import Final

from rich.console import Console

from labs.course.submission import module_path
from labs.processes import quota, system
from labs.runner import suites_run, summary
from labs.runner.discovery import read_tests
from labs.runner.display import Simplify
from labs.runner.in_simulation import Swept
from labs.runner.one_test import GradedItem
from labs.runner.options import TestOptions
from labs.simulation.one_run import NOT_REPEATABLE, Outcome
from labs.simulation.workers import MANY_SEEDS, SimWorker
from labs.support.text import counted
from labs.support.usage import FAILED, INTERRUPTED, PASSED, BadUsage, interruptible

PROGRESS_EVERY: Final = 0.2
"""Seconds between two updates of the progress."""
EXTRA: Final = 3
"""How often storms, attacks and sweeps run again in each round. More of them would delay the other tests too much."""


def search(options: TestOptions, seconds: float, simplify: Simplify) -> int:
    """Look for a failure for this many seconds, and explain it. Return the exit status. Raises `BadUsage`."""
    _check(options)
    console = Console(highlight=False, soft_wrap=True)
    found = _Search(options)
    try:
        with interruptible(), console.status("") as status:
            found.run(time.monotonic() + seconds, status.update)
    except KeyboardInterrupt:
        console.print(f"interrupted: {found.summary()}")
        return INTERRUPTED
    console.print(found.summary())
    if found.failed is None:
        return PASSED
    test, outcome = found.failed
    # With only one seed, a run that cannot be repeated might pass.
    seeds = MANY_SEEDS if outcome.message.startswith(NOT_REPEATABLE) else None
    again = replace(options, targets=(str(options.course.locate(test)),), keyword=None, seed=outcome.seed, seeds=seeds)
    again = replace(again, episode=outcome.episode or None)
    return suites_run.run(again, simplify) or FAILED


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
        raise BadUsage("--for plays all episodes. To try one with many delays, use --episode with --seeds N")
    if options.coverage:
        raise BadUsage("--coverage does not work with --for: use --seeds N")
    options.check()


def _selected(options: TestOptions) -> dict[str, GradedItem]:
    """Return the selected tests by their ids. Raises `BadUsage`."""
    found = {}
    for test in suites_run.selected(options)[1]:
        file, _, name = test.rpartition("::")
        found[test] = read_tests(options.course, options.course.locate(file)).items[name]
    return found


def turns(tests: Sequence[str], first: int, sweeps: Collection[str] = ()) -> Iterator[tuple[str, int]]:
    """Yield the test and the seed of each run, without an end.

    In each round, all tests run once, and then the storms, attacks and sweeps run `EXTRA` times more. Some rare
    mistakes are only noticed by these, because the others do not combine several faults. Each test counts its own
    seeds, so that a sweep skips no episode.
    """
    random = [test for test in tests if "storm" in test or "attack" in test or test in sweeps]
    seeds = {test: count(first) for test in tests}
    return ((test, next(seeds[test])) for test in cycle([*tests, *random * EXTRA]))


class _Search:
    """The runs of a search, and their results so far."""

    def __init__(self, options: TestOptions) -> None:
        self._options = options
        self._items = _selected(options)
        self._first = self._newest = options.seeds_from()[0]
        """The first seed, and the newest one."""
        sweeps = [test for test, item in self._items.items() if item.grade.episodes]
        self._turns = turns(list(self._items), self._first, sweeps)
        self._swept: defaultdict[str, Swept] = defaultdict(Swept)
        self._lock = Lock()
        """Held while a thread takes the next turn."""
        self._over = False
        self._passed: list[str] = []
        """The test of each run that passed."""
        self.failed: tuple[str, Outcome] | None = None
        """The test that failed, and its failed run."""

    def run(self, until: float, told: Callable[[str], object]) -> None:
        """Run tests on all cores until one fails, or until this time. `told` is called with the progress, in words."""
        workers = max(1, int(quota.cores()) if self._options.workers is None else self._options.workers)
        with ThreadPoolExecutor(workers) as pool:
            try:
                threads = [pool.submit(self._work) for _ in range(workers)]
                while time.monotonic() < until or not self._passed:
                    told(f"{len(self._passed):,} runs passed, {max(0.0, until - time.monotonic()):.0f} s left")
                    if wait(threads, PROGRESS_EVERY, FIRST_COMPLETED).done:
                        break
            finally:
                self._over = True
                for process in system.children(os.getpid()):  # so that the threads need not wait for their last runs
                    system.kill(process)
        for thread in threads:
            thread.result()  # raises the error if there was one in the harness

    def _work(self) -> None:
        """Run one test after the other, until one fails or the search is over."""
        with SimWorker() as worker:
            while not self._over:
                with self._lock:
                    test, seed = next(self._turns)
                    self._newest = max(self._newest, seed)
                outcome = self._simulate(worker, self._items[test], seed)
                if self._over:
                    return
                self._swept[test].add(outcome)
                if outcome.status == "passed":
                    self._passed.append(test)
                else:
                    self.failed = test, outcome
                    return

    def _simulate(self, worker: SimWorker, item: GradedItem, seed: int) -> Outcome:
        patience, package = self._options.patience, item.suite.package
        path = module_path(self._options.course, self._options.submission, package)
        limit = item.grade.within * patience
        (outcome,) = worker.run(item.file, item.name, package, [seed], path, patience, limit)
        return outcome

    def summary(self) -> str:
        """Say how many runs passed, and with which seeds."""
        number = len(set(self._passed))
        tests = counted(number, "test")
        end = ", and one failed" if self.failed else ""
        swept = summary.sweeps(each.counts for each in self._swept.values())
        return (swept and f"{swept}\n") + (
            f"{len(self._passed):,} runs of {tests} passed{end}, with seeds {self._first} to {self._newest}."
            f" To go on with new seeds, add --seed {self._newest + 1}."
        )
