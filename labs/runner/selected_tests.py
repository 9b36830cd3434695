"""The tests that the options of `lab test` select, and whether the submission can run them."""

from labs.building.go_simulation_build import toolchain
from labs.catalogue.course_overrides import load_course
from labs.catalogue.discovery import warn_once
from labs.catalogue.graded_item import GradedItem
from labs.catalogue.selection import default_labs, select
from labs.cluster.programs import is_program
from labs.course import Course
from labs.course.submission import CONFIG_FILE as LAB_TOML
from labs.course.submission import (
    check_given_files,
    check_runnable,
    commands,
    packages,
    unused_changes,
)
from labs.runner.open_failures import tests_with_failed_runs
from labs.runner.options import TestOptions
from labs.support import shell_words
from labs.support.exit_status import (
    BadUsage,
)
from labs.support.paths import command


def select_for(options: TestOptions, search: bool = False) -> list[GradedItem]:
    """Return the tests that the options of `lab test` name. Raises `BadUsage`."""
    course = options.course
    targets = options.targets or [lab.name for lab in default_labs(course, options.submission)]
    if not targets:
        names = ", ".join(lab.name for lab in course.labs)
        raise BadUsage(f"no lab of this course is tested by default here. Name one of {names}")
    names_program = is_program(options.episode or "")
    items = select(course, targets, options.keyword, options.original, search=search or names_program)
    if options.episode:
        items = [item for item in items if item.has_episodes and item.is_generated == names_program]
        if not items:
            kind = "a generated scenario" if names_program else "a test that stops each kind of message in turn"
            raise BadUsage(f"--episode needs {kind}, but none of these tests is one")
        for item in items:
            item.for_episode(options.episode)  # this checks the steps of a program
    return items


def selected(options: TestOptions, search: bool = False) -> list[GradedItem]:
    """Return the tests to run. Raises `BadUsage`, also if the submission cannot run them."""
    course, submission = options.course, options.submission
    offered = course.packages if submission is None else packages(course, submission)
    items = select_for(options, search)
    if not search:
        items += _failed_scenarios(options, items)
    if submission:
        for suite in dict.fromkeys(item.suite for item in items):
            if suite.package not in offered:
                check_given_files(course, submission, suite.package)
                raise BadUsage(
                    f"there is no {suite.package} in the submission {submission}. "
                    f"To begin with it: {command()} new {suite.lab} {shell_words.quote(str(submission))}"
                )
            check_runnable(course, submission, suite.package, options.world, options.sandbox)
            if unused := unused_changes(course, submission, suite.package):
                warn_once(unused)
    options.check()
    _check_language(options, items)
    load_course(course)
    return items


def _failed_scenarios(options: TestOptions, items: list[GradedItem]) -> list[GradedItem]:
    """Return the generated scenarios in which a search has found a failure, so that its program runs again."""
    if options.world != "sim" or options.out:
        return []
    others = tests_with_failed_runs(options) - {item.id for item in items}
    return [item for item in select_for(options, search=True) if item.id in others] if others else []


def _check_language(options: TestOptions, items: list[GradedItem]) -> None:
    """Raise `BadUsage` if an option does not work with the language of the submission, or with the installed Go."""
    offered = commands(options.course, options.submission) if options.submission else {}
    is_go = any(item.suite.package in offered and offered[item.suite.package].kit for item in items)
    if options.race and not is_go:
        raise BadUsage(f"--race is for solutions with the Go kit. Otherwise, add it to `build` in {LAB_TOML}")
    if options.coverage and is_go:
        raise BadUsage("--coverage works only for Python: leave it out for a solution in Go")
    if "sim" in options.worlds and is_go:
        toolchain(options.builds, warn_once, options.submission)


def all_tests_of(course: Course, name: str, original: bool = False) -> list[GradedItem]:
    """Return all tests of a lab or a suite, selected or not. If their files have an error, return none."""
    try:
        return select(course, [name], original=original)
    except BadUsage:
        return []
