"""Decide what a graded test is. Every command, and the pytest plugin, asks this module."""

import ast
import os
import re
import sys
from collections.abc import Iterable
from dataclasses import dataclass, field, replace
from functools import cache
from inspect import isclass, isfunction
from pathlib import Path
from types import ModuleType
from typing import Any

from labs.catalogue.graded_item import GradedItem
from labs.cluster.grading import grading_info_of
from labs.course import COURSE_FILE, Course, helper_imports, is_built_in
from labs.course.file_imports import load_tests
from labs.course.manifest import MANIFEST_FILE, Lab, Suite, suggestion
from labs.course.rule_statements import rule_statements
from labs.course.stages import position_of
from labs.course.tracebacks import user_traceback
from labs.support.exit_status import BadUsage
from labs.support.paths import display_path, editions, lab_folders


@dataclass(frozen=True, slots=True)
class GradedFile:
    """The content of a file of graded tests."""

    path: Path
    suite: Suite
    items: dict[str, GradedItem] = field(default_factory=dict)
    """The graded tests that run, by name."""
    skipped: dict[str, str] = field(default_factory=dict)
    """The graded tests that a mark of pytest turns off, each with the reason."""
    unusable: dict[str, str] = field(default_factory=dict)
    """Functions and classes that look like tests but cannot be graded, each with the reason."""


def read_tests(course: Course, file: Path) -> GradedFile:
    """Import a file of graded tests, once. Raises `BadUsage` if that fails, or if the file names a wrong suite."""
    file = Path(os.path.abspath(file))
    course.load_modules()
    if file.is_file() and b"SUITE" not in file.read_bytes() and _owner(course, file) is None:
        raise _no_suite(course, file)  # do not import the file: it may be a part of a submission
    try:
        module = load_tests(file)
    except KeyboardInterrupt:
        raise
    except BaseException as error:  # also `sys.exit` and `pytest.skip`
        raise BadUsage(f"cannot import {file}. These tests have an error:\n{user_traceback(error).strip()}") from None
    return tests_of(course, module)


@cache
def tests_of(course: Course, module: ModuleType) -> GradedFile:
    """Like `read_tests`, for a file that is imported already."""
    content = GradedFile(Path(str(module.__file__)), _suite_of(course, module))
    file_id = course.id_of_file(content.path)
    replaced = replacements(course, content.suite, content.path)
    lab = course.known[content.suite.lab]
    dropped, statements = course.dropped_rules(lab), rule_statements(course, lab)
    for name, value in vars(module).items():
        if name in replaced:
            continue
        if (grade := grading_info_of(value)) is None:
            if _looks_like_a_test(name, value):
                content.unusable[name] = "is not a function with @graded. Mark it, rename it, or run it with pytest"
            continue
        marks = _marks(module, value)
        if not name.startswith("test"):
            content.unusable[name] = "has @graded, so its name must begin with test_"
        elif disabling_marks := marks & {"skip", "skipif", "xfail"}:
            content.skipped[name] = f"is marked {min(disabling_marks)}"
        elif "parametrize" in marks:
            content.unusable[name] = "has parameters. Write one graded test for each case"
        else:
            item = GradedItem(name, content.path, value, grade, content.suite, f"{file_id}::{name}", marks)
            position = position_of(lab.stages, item.suite.name, item.names_in_stages)
            content.items[name] = replace(
                item, dropped_rules=dropped, position=position, statements=statements, has_hints=course.settings.hints
            )
    return content


def replacements(course: Course, suite: Suite, file: Path) -> dict[str, GradedItem]:
    """Return the tests that the course's edition has for this suite, by name.

    Each of them replaces the test of the same name in `file`, if there is one.
    The result is empty unless `file` is one of the lab's own files.
    """
    if not suite.edition or file.parent.resolve() != suite.folder:
        return {}
    items: dict[str, GradedItem] = {}
    for edition_file in suite.files_of_edition:
        items |= read_tests(course, edition_file).items
    return items


def wrong_course_message(course: Course, path: Path) -> str | None:
    """Return an error message if a file or folder of tests is not for this course, or else None. Imports nothing.

    Such tests belong to another edition, or to a lab that the course lacks. A handout contains tests of such a lab if
    one of its own labs reuses them.
    """
    path = path.resolve()
    folder = path if path.is_dir() else path.parent
    if folder not in (*course.helper_folders, *map(Path.resolve, lab_folders())):
        return None
    edition = editions().get(folder / COURSE_FILE)
    if edition and edition != course.settings.edition:
        return f"{display_path(path)} needs the rules of its edition. Run it with --edition {edition}"
    if path.is_dir():
        return None
    owner = _owner(course, path)
    if owner and owner not in course.suites:
        return _not_in_course(course, path, owner)
    if owner is None and path in _imported_files(course):
        return (
            f"the tests of this course only import {display_path(path)}. "
            f"Choose one of the suites {_suite_names(course)}"
        )
    return None


@cache
def _imported_files(course: Course) -> set[Path]:
    """Return the files of the course's tests, and all files that they import or reuse."""
    files = (file for suite in course.suites for file in suite.files)
    return {file.resolve() for file in helper_imports.needed_by(files, course.helper_folders)}


def _not_in_course(course: Course, file: Path, suite: Suite) -> str:
    return f"{file} tests {suite.name}, which is not in this course. Its suites are {_suite_names(course)}"


def _suite_names(course: Course) -> str:
    return ", ".join(suite.name for suite in course.suites)


def _looks_like_a_test(name: str, value: object) -> bool:
    if isclass(value):
        return any(
            grading_info_of(member) or (name.startswith("Test") and member_name.startswith("test"))
            for member_name, member in vars(value).items()
        )
    return name.startswith("test") and isfunction(value)


def _marks(*marked: object) -> frozenset[str]:
    """Return the names of pytest's marks on these modules and functions, except those whose condition is false."""
    marks = []
    for module_or_function in marked:
        declared = getattr(module_or_function, "pytestmark", [])
        marks += declared if isinstance(declared, list) else [declared]
    return frozenset(mark.name for mark in marks if _applies(mark))


def _applies(mark: Any) -> bool:
    """Whether a mark of pytest is in effect. Only `skipif` and `xfail` have conditions."""
    if mark.name not in ("skipif", "xfail"):
        return True
    if mark.args:
        return any(mark.args)
    return bool(mark.kwargs.get("condition", True))


def _suite_of(course: Course, module: ModuleType) -> Suite:
    """Return the suite that a file names in `SUITE = …`. Raises `BadUsage` if the manifests do not agree with it."""
    file = Path(str(module.__file__))
    declared = getattr(module, "SUITE", None)
    owner = _owner(course, file)
    if owner is None:
        if suite := course.suite_named(str(declared)):
            return suite
        raise _no_suite(course, file)
    if declared != owner.name and any(map(grading_info_of, vars(module).values())):
        problem = "has no SUITE" if declared is None else f'says SUITE = "{declared}"'
        raise BadUsage(
            f'{file} {problem}, but the manifest of {owner.lab} says "{owner.name}". Write SUITE = "{owner.name}"'
        )
    return owner


def _owner(course: Course, file: Path) -> Suite | None:
    """Return the suite to which a manifest assigns this file. Hidden tests and students' tests have none."""
    folder = file.parent.resolve()
    for lab in course.known.values():
        if folder in (lab.tests, lab.edition):
            for suite in lab.suites:
                if suite.name in file.name and folder / file.name in suite.files:
                    return suite
    return None


def _no_suite(course: Course, file: Path) -> BadUsage:
    example = course.suites[0].name
    return BadUsage(f'{file} is not a file of graded tests: it needs a line such as SUITE = "{example}"')


def check_tests(course: Course, paths: Iterable[Path], strict: bool) -> None:
    """Check these files before anything runs, and print a remark about each test that is left out.

    Raises `BadUsage`. Grading and handouts use `strict`. Then an unusable test (see `GradedFile`) is an error, and so
    are two tests with the same name.
    """
    distinct_paths = dict.fromkeys(Path(os.path.abspath(path)) for path in paths)
    files = [read_tests(course, path) for path in distinct_paths]
    for file in files:
        if file.suite not in course.suites:
            raise BadUsage(_not_in_course(course, file.path, file.suite))
        if strict and file.unusable:
            name, reason = next(iter(file.unusable.items()))
            raise BadUsage(f"{name} in {file.path} {reason}")
    if strict:
        _check_names(course, files)
    for file in files:
        for name, reason in (file.skipped | file.unusable).items():
            warn_once(f"Left out: {name} in {display_path(file.path)} {reason}.")


def check_stages(course: Course, labs: Iterable[Lab]) -> None:
    """Print a remark about each name in the stages of the staff's own labs that means no test.

    Our labs are not checked, because their stages also list the tests of all editions.
    """
    for lab in labs:
        if is_built_in(lab) or not lab.stages:
            continue
        items = [item for suite in lab.suites for item in graded_items(course, suite, generated=True).values()]
        names = {name.lower(): name for item in items for name in item.names_in_stages}
        for number, stage in enumerate(lab.stages, start=1):
            for name in stage.tests:
                if name.lower() not in names:
                    advice = suggestion(name, names.values())
                    warn_once(
                        f"{display_path(lab.folder / MANIFEST_FILE)}: "
                        f"{name!r} in stage {number} names no test. {advice}"
                    )


def _check_names(course: Course, files: list[GradedFile]) -> None:
    """Raise `BadUsage` if two tests of a suite, or two hidden tests, have the same name."""
    seen: dict[tuple[Suite | None, str], Path] = {}
    for file in files:
        owner = _owner(course, file.path)
        # If a file defines a name twice, the imported module has only the later function. So look at the source.
        source = file.path.read_bytes()
        for name in file.items:
            first = seen.setdefault((owner, name), file.path)
            if first != file.path or _is_defined_twice(name, source):
                where = str(first) if first == file.path else f"{first} and {file.path}"
                raise BadUsage(f"two tests in {where} are called {name}: rename one of them")


def _is_defined_twice(name: str, source: bytes) -> bool:
    if len(re.findall(re.escape(name.encode()) + rb"(?!\w)", source)) < 2:  # then the source need not be parsed
        return False
    return sum(isinstance(node, ast.AsyncFunctionDef) and node.name == name for node in ast.parse(source).body) > 1


@cache
def warn_once(text: str) -> None:
    """Print a remark once, however often a command lists the tests."""
    print(text, file=sys.stderr)


def graded_items(course: Course, suite: Suite, generated: bool = False) -> dict[str, GradedItem]:
    """Return the graded tests of a suite by name, in the order of their files. Raises `BadUsage`.

    With `generated`, also return its generated scenarios.
    """
    items: dict[str, GradedItem] = {}
    for file in suite.files:
        if file.is_file():
            items |= read_tests(course, file).items
    return {name: item for name, item in items.items() if generated or not item.is_generated}


def current_id(course: Course, test: str, suite: str) -> str | None:
    """Return the current id of a public test, given the id `test` from a stored result.

    The two ids differ if the test has moved to another file of its suite.
    Return None if the test no longer exists or is skipped. Raises `BadUsage` if a file of the suite has an error.
    """
    path, _, name = test.partition("::")
    old_file = course.locate(path)
    known_suite = course.suite_named(suite)
    if known_suite is None:
        return None
    for file in (old_file, *known_suite.files):
        is_in_same_folder = file.is_file() and file.parent.resolve() == old_file.parent.resolve()
        if is_in_same_folder and name in read_tests(course, file).items:
            return f"{Path(path).with_name(file.name)}::{name}"
    return None
