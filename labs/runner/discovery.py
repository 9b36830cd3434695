"""Find graded tests without pytest, for commands that run them themselves."""

from pathlib import Path

from labs.cluster.grading import grade_of
from labs.runner.one_test import GradedItem
from labs.support.course import course
from labs.support.loading import load_tests
from labs.support.suites import Suite, find_suites, suite_files


def graded_items(suite: Suite) -> dict[str, GradedItem]:
    """Return the graded tests of a suite by name, in the order of their files."""
    return {name: item for file in suite_files(suite) if file.is_file() for name, item in items_in(file, suite).items()}


def items_in(file: Path, suite: Suite) -> dict[str, GradedItem]:
    """Return the graded tests in one file by name."""
    course().load_messages()
    return {
        name: GradedItem(name, file, function, grade, suite)
        for name, function in vars(load_tests(file)).items()
        if (grade := grade_of(function)) is not None
    }


def is_called(name: str, suite: str, test: str, title: str) -> bool:
    """Whether `name` means this test. It can be the test's function or title, with or without the suite before it."""
    return name.lower().removeprefix(f"{suite}::") in (test, title.lower())


def items_called(name: str, suite: Suite) -> list[GradedItem]:
    """Return the graded tests of a suite with this name or title."""
    return [item for item in graded_items(suite).values() if is_called(name, suite.name, item.name, item.grade.title)]


def find_item(lab: str, test: str) -> GradedItem:
    """Return the test of a lab's package with this name. Raises `ValueError` if there is none."""
    package = find_suites(lab)[0].package
    for suite in course().suites:
        if suite.package == package and test in graded_items(suite):
            return graded_items(suite)[test]
    raise ValueError(f"{lab} has no graded test {test}")
