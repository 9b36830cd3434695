"""Decide how many submissions and tests run at the same time, and explain afterwards what limited the speed."""

import math
from collections.abc import Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple

from labs.course import Course
from labs.course.submission import language_of
from labs.grade.ledger.grades import Grade
from labs.machine import available_resources
from labs.machine.available_resources import (
    TEST_PROCESSES,
    TESTS_PER_CORE,
    max_parallel_tests,
    processes_of_test,
)
from labs.support.exit_status import BadUsage

SUBMISSIONS_PER_CORE: Final = 6
"""Grade up to this many submissions at the same time on each core."""
CPU_SECONDS_PER_TEST: Final = 2.0
"""The CPU time of an average test of labs 1 to 3 in the sandbox, on a slow machine (`lab bench capacity`)."""
TIME_SAFETY_FACTOR: Final = 2.5
"""A submission should keep its time limit even if it needs this many times as much CPU time."""
CPU_BOUND_THRESHOLD: Final = 0.85
"""If the CPUs were busy for at least this share of the time, they were the bottleneck."""
MIN_SLOT_UTILIZATION: Final = 0.7
"""If on average less than this share of the slots was in use, grading had to wait for the last submissions.

Each slot grades one submission at a time.
"""


class Parallelism(NamedTuple):
    """How many submissions and tests run at the same time."""

    at_once: int
    """The number of submissions."""
    workers: int
    """The number of tests of each submission. Unless the user chose it, more run while the machine has room."""


def processes_of_tests(course: Course, submissions: Iterable[Path]) -> int:
    """Return how many processes and threads a test of one of these submissions may need."""
    languages = {"python"}
    for folder in submissions:
        with suppress(BadUsage):  # none of its tests will run, and its grade will show this error
            languages.add(language_of(course, folder))
    return max(map(processes_of_test, languages))


def choose_parallelism(
    submissions: int,
    at_once: int | None,
    workers: int | None,
    seconds_per_test: float = math.inf,
    processes: int = TEST_PROCESSES,
) -> Parallelism:
    """Decide how many submissions and tests run at the same time, unless the user chose that.

    Each extra worker for a submission costs CPU time. So first fill all slots with submissions. Only if there are
    fewer submissions than slots, run several tests of each.

    `seconds_per_test` is a submission's time limit, divided by its number of tests. The more submissions share the
    cores, the longer each one takes. So there are only as many slots as can keep this limit.

    A test may need this many `processes`.
    """
    tests = max_parallel_tests(TESTS_PER_CORE, processes)
    if at_once is None:
        at_once = max_parallel_tests(SUBMISSIONS_PER_CORE, processes) if workers is None else tests // workers
        max_slots = max(1, available_resources.cores() * seconds_per_test / (TIME_SAFETY_FACTOR * CPU_SECONDS_PER_TEST))
        if workers is None and max_slots < tests:  # four slots with two workers use the cores better than five with one
            max_slots = tests // math.ceil(tests / max_slots)
        at_once = int(min(at_once, max_slots))
    at_once = max(1, min(at_once, submissions))
    return Parallelism(at_once, workers or max(1, tests // at_once))


def describe_bottleneck(seconds: float, parallelism: Parallelism, busy: float | None, done: Sequence[Grade]) -> str:
    """Explain in one sentence what limited the speed. `busy` is None if it is not known, as on a cluster."""
    grading_seconds = sum(grade.seconds for grade in done)
    slots_in_use = grading_seconds / (seconds * parallelism.at_once) if seconds else 1.0
    if busy is not None and busy >= CPU_BOUND_THRESHOLD:
        return f"The CPUs were busy {busy:.0%} of the time."
    if len(done) > 1 and slots_in_use < MIN_SLOT_UTILIZATION:
        if busy is None:  # we do not know when each job ran, or whether workers were lost
            return f"The finished submissions used {slots_in_use:.0%} of the workers' time."
        slowest = max(done, key=lambda grade: grade.seconds)
        return (
            f"The slowest submission: {slowest.id} took {slowest.seconds:.0f} s of {seconds:.0f} s, and was still "
            f"running when most others were finished."
        )
    test_seconds = sum(test.seconds for grade in done for test in grade.tests)
    tests = round(test_seconds / seconds) if seconds else 1
    how_many = "One test ran at a time" if tests <= 1 else f"On average, {tests} tests ran at the same time"
    load = "" if busy is None else f", and the CPUs were busy {busy:.0%} of the time"
    return f"Waiting: tests spend most of their time waiting. {how_many}{load}."
