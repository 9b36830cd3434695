"""The names of tests. They mean the same in every command and in `course.toml`.

    lab1, pbservice, lab1_pbservice    a lab, a suite or a package; also a checkpoint of the course
    lab1::stage4                       the tests of one stage
    pbservice::B+                      the tests of one part of the assignment
    pbservice::B5                      the tests that need one rule of the assignment
    pbservice::test_basic              one test, by its function or its title

Upper and lower case are the same after `::`.
"""

from collections.abc import Iterator, Sequence

from labs.catalogue.discovery import graded_items
from labs.catalogue.graded_item import GradedItem
from labs.course import Course
from labs.course.manifest import suggestion
from labs.support.exit_status import BadUsage


def resolve_name(course: Course, name: str, generated: bool = False) -> list[GradedItem]:
    """Return the tests that a name means, also those that the course leaves out. Raises `BadUsage`."""
    suites = course.find_suites(name.partition("::")[0])
    return require_matches(name, [item for suite in suites for item in graded_items(course, suite, generated).values()])


def require_matches(name: str, items: Sequence[GradedItem]) -> list[GradedItem]:
    """Like `matching_tests`, but raise `BadUsage` with a suggestion if the name means none of the tests."""
    tests = matching_tests(name, items)
    if not tests and "::" in name:
        scope, _, word = name.partition("::")
        stages = sorted({item.position.stage for item in items} - {0})
        if stages and word.lower().removeprefix("stage").strip().isdigit():
            numbers = ", ".join(map(str, stages))
            raise BadUsage(f"{name!r} names no test. Write {scope}::stageN, where N is one of {numbers}")
        choices = (f"{scope}::{each}" for each in _choices(items))
        raise BadUsage(f"{name!r} names no test. {suggestion(name, choices)}")
    return tests


def matching_tests(name: str, items: Sequence[GradedItem]) -> list[GradedItem]:
    """Return the tests that a name means. `items` are all tests of the lab, suite or file before its `::`."""
    scope, is_narrower, word = name.partition("::")
    if not is_narrower:
        return list(items)
    word = word.lower()
    # A lab can have the same name as one of its suites. Then the test in that suite wins.
    in_suite = [item for item in items if item.is_called(word) and item.suite.name == scope]
    if in_suite:
        return in_suite
    by_name_or_part = [item for item in items if item.is_called(word) or item.grade.part.lower() == word]
    if by_name_or_part:
        return by_name_or_part
    in_stage = [item for item in items if word and item.stage_name == word]
    return in_stage or [item for item in items if word in map(str.lower, item.grade.rules)]


def _choices(items: Sequence[GradedItem]) -> Iterator[str]:
    """Yield all words that may follow `::` in a name of these tests."""
    yield from sorted({item.stage_name for item in items} - {""})
    for item in items:
        yield item.grade.part
    for item in items:
        yield item.name
        yield item.grade.title
        yield from item.grade.rules
