"""Decide how many processes share the tests of `lab test`."""

import os
from typing import NamedTuple

from labs.course.submission import language_of
from labs.machine import available_resources
from labs.machine.available_resources import TESTS_PER_CORE, processes_of_test
from labs.machine.spare_capacity import PACE_VARIABLE, SpareCapacity
from labs.runner.options import TestOptions


class WorkerCounts(NamedTuple):
    """How many processes share the work."""

    tests: int
    """The usual number of workers, which each run one test at a time. If 0, this process runs all tests."""
    seeds: int
    """Each of them has this many child processes, which share the seeds of a simulated test."""

    @property
    def parallel(self) -> int:
        """The total number of processes."""
        return max(1, self.tests) * self.seeds


def worker_counts(options: TestOptions, cases: int) -> WorkerCounts:
    """Decide how many processes share this many cases.

    Tests in real processes mostly wait, so several of them run on each core. The processes of the simulation share
    the first seeds of all tests, and then the other seeds of each test. So even a single test uses all cores.
    """
    cores = max(1, int(available_resources.cores()))
    if options.world == "sim":
        return WorkerCounts(tests=0, seeds=options.sim_workers)
    workers = options.workers
    if workers is None:
        wanted = min(cases, available_resources.max_parallel_tests(TESTS_PER_CORE, _processes(options)))
        workers = wanted if wanted > 1 else 0
    if options.world != "both":
        return WorkerCounts(tests=workers, seeds=1)
    cores_per_worker = cores // max(1, workers)
    return WorkerCounts(tests=workers, seeds=max(1, cores_per_worker))


def spare_capacity(options: TestOptions) -> SpareCapacity | None:
    """Return what admits extra tests, or None if the user has chosen their number, or waits for the first failure."""
    if pace_file := os.environ.pop(PACE_VARIABLE, None):  # `lab grade` has chosen -n, as the least number
        return SpareCapacity(int(pace_file), _processes(options))
    return SpareCapacity(None, _processes(options)) if options.workers is None and not options.first else None


def _processes(options: TestOptions) -> int:
    return processes_of_test(language_of(options.course, options.submission))
