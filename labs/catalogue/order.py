"""The order in which tests run. It never changes a result.

The simulation is used while the code is still wrong, so it follows the stages. A search with `--for` should find a
failure soon. In real processes, the whole run should end soon: if a long test started last, all other workers would
wait for it.
"""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from itertools import islice
from pathlib import Path
from typing import Final

import msgspec

from labs.catalogue.graded_item import GradedItem
from labs.cluster.grading import GradingInfo
from labs.course import Course
from labs.support import input_size_limit

ORDER_FILE: Final = "order.toml"
"""An optional file beside a lab's manifest. `lab mistakes --order` writes it."""


class _OrderFile(msgspec.Struct):
    tests: list[str]


def in_learning_order(course: Course, items: Iterable[GradedItem]) -> list[GradedItem]:
    """Sort tests into the order in which students should pass them.

    Tests that the stages do not order follow their suites and their parts. Within a part, scenarios come first, then
    sweeps, and then random faults. The order in `items` decides the rest.
    """
    labs = [lab.name for lab in (*course.labs, *course.known.values())]

    def key(item: GradedItem) -> tuple[object, ...]:
        suites = [suite.name for suite in course.known[item.suite.lab].suite_tables]
        # Split the part's name into numbers and single characters other than "+": "10A+" gives "10" and "A".
        pieces = re.findall(r"\d+|[^\d+]", item.grade.part)
        part = [(len(piece), piece) for piece in pieces]  # with the length first, "2" sorts before "10"
        kind = item.combines_faults, item.has_episodes
        return labs.index(item.suite.lab), item.position, suites.index(item.suite.name), part, kind

    return sorted(items, key=key)


def ranks(course: Course, items: Iterable[GradedItem]) -> dict[str, int]:
    """Number tests from 0, in learning order. The keys are the ids of the tests."""
    return {item.id: rank for rank, item in enumerate(in_learning_order(course, items))}


def quick_first[T](course: Course, tests: Mapping[T, GradedItem]) -> list[T]:
    """Order tests for a search: lab by lab, as in each lab's `order.toml`.

    Tests that the file does not list come first, except for long tests and sweeps.
    """
    labs = list(dict.fromkeys(item.suite.lab for item in tests.values()))
    files = (lab.folder / ORDER_FILE for lab in course.labs if lab.name in labs)
    places = {key: place for file in files for place, key in enumerate(_listed(file))}

    def rank(test: T) -> tuple[int, int]:
        item = tests[test]
        place_if_unlisted = len(places) if item.grade.long or item.grade.episodes else -1
        return labs.index(item.suite.lab), places.get(item.key, place_if_unlisted)

    return sorted(tests, key=rank)


def _listed(file: Path) -> list[str]:
    try:
        return msgspec.toml.decode(input_size_limit.read_text(file), type=_OrderFile).tests
    except OSError, ValueError, msgspec.DecodeError:  # the tests can run in any order
        return []


def essential_first_shares[T](
    tests: Sequence[T], grade_of: Callable[[T], GradingInfo | None], workers: int
) -> list[list[T]]:
    """Divide tests among workers. Each share begins with essential tests, and then long ones.

    Essential tests come first because grading has a time limit. If that limit is reached before an essential test has
    run, its suite gives at most half of its points.
    """

    def is_essential(test: T) -> bool:
        grade = grade_of(test)
        return grade is not None and grade.essential

    def comes_early(test: T) -> bool:
        grade = grade_of(test)
        return grade is not None and (grade.essential or grade.long)

    return long_first_shares(sorted(tests, key=lambda test: not is_essential(test)), comes_early, workers)


def long_first_shares[T](tests: Sequence[T], is_long: Callable[[T], bool], workers: int) -> list[list[T]]:
    """Divide tests among workers, so that each share begins with long ones. The others keep their order.

    Each worker then continues in another part of the list. So tests that mostly wait run beside tests that compute.

    If the tests do not divide evenly, the last shares have one test more. With `--dist worksteal`, pytest-xdist cuts a
    list into pieces of the same sizes.
    """
    long = [test for test in tests if is_long(test)]
    short = (test for test in tests if not is_long(test))
    shares: list[list[T]] = []
    tests_left = len(tests)
    for workers_left in range(workers, 0, -1):
        share = long[workers_left - 1 :: workers]  # deal out the long tests like cards
        share += islice(short, tests_left // workers_left - len(share))
        shares.append(share)
        tests_left -= len(share)
    return shares
