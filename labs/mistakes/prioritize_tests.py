"""`lab mistakes --order`: choose the order in which the simulation runs a lab's tests, and save it in `order.toml`.

The first tests should cover many topics in little time. The topics of a test are the mistakes that it must notice, its
rules, and its file. A topic is worth 1 for the first test that has it, 1/2 for the second, and so on. The next test is
always the one whose topics are worth most per second of CPU time on the reference solution.
"""

from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from typing import Final

import psutil
import tomli_w

from labs.catalogue.discovery import graded_items
from labs.catalogue.graded_item import GradedItem
from labs.catalogue.order import ORDER_FILE
from labs.course import Course
from labs.course.manifest import Lab
from labs.course.mistakes import Mistake, load_all
from labs.mistakes.detection_rates import expected_tests
from labs.runner.options import TestOptions
from labs.runner.sim_jobs import job_for
from labs.simulation.worker_pool import SimWorker
from labs.support.exit_status import EXIT_PASSED, BadUsage
from labs.support.paths import display_path

TEST_OVERHEAD_SECONDS: Final = 0.02
"""The seconds that each test costs outside of the simulation."""
FILE_HEADER: Final = "# The simulation runs the tests in this order. Written by `lab mistakes {} --order`.\n"


def run(course: Course, names: Sequence[str]) -> int:
    """Write the order of these labs. Return the exit status. Raises `BadUsage`."""
    labs = {lab.name: lab for lab in course.labs}
    if not names or any(name not in labs for name in names):
        raise BadUsage(f"--order needs the names of whole labs. Choose from {', '.join(labs)}")
    mistakes = load_all(course)
    for name in names:
        tests = _order(course, labs[name], mistakes.get(name, []))
        file = labs[name].folder / ORDER_FILE
        try:
            file.write_text(FILE_HEADER.format(name) + tomli_w.dumps({"tests": tests}), encoding="utf-8")
        except OSError as error:
            raise BadUsage(f"cannot write {display_path(file)}: {error.strerror}") from None
        print(f"wrote {display_path(file)}")
    return EXIT_PASSED


def best_first(topics: Mapping[str, Collection[str]], seconds: Mapping[str, float], first: Sequence[str]) -> list[str]:
    """Order the tests, given the topics and the time of each. The order begins with `first`."""
    order = list(first)
    seen = Counter(topic for test in order for topic in topics[test])

    def worth(test: str) -> float:
        return sum(1 / (1 + seen[topic]) for topic in topics[test]) / (seconds[test] + TEST_OVERHEAD_SECONDS)

    while left := [test for test in topics if test not in order]:
        order.append(max(left, key=worth))
        seen.update(topics[order[-1]])
    return order


def _order(course: Course, lab: Lab, mistakes: Sequence[Mistake]) -> list[str]:
    """Return the keys of a lab's tests, in order.

    The first test of each suite comes first. If nothing works yet, its failure is the easiest to read.
    """
    suites = [list(graded_items(course, suite).values()) for suite in lab.suites]
    items = [item for suite in suites for item in suite]
    topics = {item.key: [item.file.name, *item.grade.rules] for item in items}
    for mistake in mistakes:
        try:
            for item in expected_tests(course, lab.name, mistake):
                if item.key in topics:
                    topics[item.key].append(mistake.name)
        except ValueError as error:
            raise BadUsage(f"{mistake.name!r}: {error}") from None
    with SimWorker() as worker:
        seconds = {item.key: _seconds(course, worker, item) for item in items}
    return best_first(topics, seconds, [suite[0].key for suite in suites if suite])


def _seconds(course: Course, worker: SimWorker, item: GradedItem) -> float:
    """Measure the CPU time of one seed. The real time would depend on what else the machine is doing."""

    def cpu_seconds() -> float:
        return float(sum(child.cpu_times().user for child in psutil.Process().children()))

    before = cpu_seconds()
    (outcome,) = worker.run(job_for(item, TestOptions(course=course), [1], digests=False))
    if outcome.is_wrong:
        raise BadUsage(f"the reference solution fails {item.key} in the simulation. Correct that first")
    return cpu_seconds() - before
