"""The scale of an output folder: its tests, their points and their essential marks.

All grades of a folder use one scale, also if the tests have changed since. Only a full `lab regrade` changes it.
"""

import os
import shlex
from collections.abc import Iterable
from pathlib import Path

from msgspec.structs import replace

from labs.course import VARIABLE, Course
from labs.grade.ledger.commands import Commands
from labs.grade.ledger.facts import JournalHeader, Selection, Settings
from labs.grade.ledger.grades import catalogue_points, is_hidden
from labs.grade.ledger.journal import now
from labs.grade.ledger.old_suites import RELEASED_SIZES
from labs.runner.selection import catalogue
from labs.scoring.results import Attempt
from labs.support.paths import root, short
from labs.support.usage import BadUsage


def selected(course: Course, selection: Selection) -> list[Attempt]:
    """Return the tests that a selection means today. Raises `BadUsage`."""
    hidden = hidden_files(course, Path(selection.hidden) if selection.hidden else None)
    tests = catalogue(course, (*selection.labs, *hidden), selection.keyword, selection.original)
    return [test for test in tests if not selection.only or {test.suite, _name(test)}.intersection(selection.only)]


def today(course: Course, opened: JournalHeader, hidden: Path | None = None) -> JournalHeader:
    """Return the header of a folder with today's tests and points, and these hidden tests. Raises `BadUsage`."""
    selection = opened.selection or _inferred(opened.catalogue)
    selection = replace(selection, hidden=str(hidden.resolve())) if hidden else selection
    tests = selected(course, selection)
    if not tests:
        raise BadUsage("none of the graded tests exists any more. Grade the class into another --out")
    settings = replace(opened.settings, tests=tuple(test.test for test in tests))
    return JournalHeader(settings, tests, now(), selection, os.environ.get(VARIABLE, ""))


def _inferred(tests: list[Attempt]) -> Selection:
    """Return the selection of a release's folder: the suites that were graded as a whole, and the other tests."""
    whole = []
    for suite, sizes in RELEASED_SIZES.items():
        public = [test for test in tests if test.suite == suite and not is_hidden(test.test)]
        if len(public) >= max(sizes) or sizes.get(len(public)) == catalogue_points(public):
            whole.append(suite)
    hidden = next((str(Path(test.test).parent) for test in tests if is_hidden(test.test)), None)
    suites = tuple(dict.fromkeys(test.suite for test in tests))
    return Selection(suites, None, hidden, (*whole, *(_name(test) for test in tests if test.suite not in whole)))


def _name(test: Attempt) -> str:
    return f"{test.suite}::{test.test.rpartition('::')[2]}"


def check_same(course: Course, opened: JournalHeader, asked: JournalHeader, commands: Commands) -> None:
    """Raise `BadUsage` unless a call asks for the tests and options of this folder. Mention changed tests."""
    settings, out = asked.settings, commands.out
    if _selects_the_same(course, opened, asked):
        settings = replace(settings, tests=opened.settings.tests)
    if (
        opened.settings != settings
        and asked.selection
        and asked.selection.hidden
        and not any(map(is_hidden, opened.settings.tests))
    ):
        again = commands.regrade(f"--tests {shlex.quote(short(Path(asked.selection.hidden)))}")
        raise BadUsage(f"{out} was graded without these hidden tests. To add them for the whole class: {again}")
    if opened.settings != settings:
        raise BadUsage(
            f"the submissions in {out} are graded by other tests or options "
            f"({_differences(opened.settings, settings)}): use the same again, or another --out"
        )
    if differ(opened, asked):
        print(kept(opened, commands))


def _selects_the_same(course: Course, opened: JournalHeader, asked: JournalHeader) -> bool:
    old, new = set(opened.settings.tests), set(asked.settings.tests)
    if old == new or (opened.selection and opened.selection == asked.selection):
        return True
    if opened.selection is None and asked.selection and asked.selection.keyword and old < new:
        return True  # the -k of a release's folder is not known, and it may match more tests today
    return new == set(today(course, opened).settings.tests)


def differ(one: JournalHeader, other: JournalHeader) -> bool:
    """Whether two headers have different scales."""
    first, second = ({(test.test, test.points, test.essential) for test in each.catalogue} for each in (one, other))
    return first != second


def described(header: JournalHeader) -> str:
    """Return the size of a scale in words."""
    tests = header.catalogue
    return f"{len(tests)} test{'s' * (len(tests) != 1)} with {catalogue_points(tests)} points"


def kept(opened: JournalHeader, commands: Commands) -> str:
    """Explain that a folder keeps its scale."""
    return (
        f"The tests or their points have changed, but this folder keeps its {described(opened)}. "
        f"To bring the whole class to today's (with --points, no test runs again): {commands.regrade()}"
    )


def name(course: Course, header: JournalHeader) -> str:
    """Return the names of the graded labs, checkpoints, parts or rules, or else of the graded suites.

    The name chooses the column of the class list. So a part of a lab must never have the name of the lab.
    """
    selection, tests = header.selection or Selection(()), header.catalogue
    single = {word.lower() for test in tests for word in (test.title, test.test.rpartition("::")[2])}
    is_part = any(target.partition("::")[2].lower() not in ("", *single) for target in selection.labs)
    if is_part or any(target in course.settings.checkpoints for target in selection.labs):
        return " ".join(selection.labs)
    suites = {test.suite for test in tests}
    parts = {test.lab for test in tests if not suites.issuperset(suite.name for suite in course.find_suites(test.lab))}
    wholes = {*course.packages, *(name for lab in course.labs for name in lab.names)}
    if selection.keyword or not wholes.issuperset(selection.labs):
        parts |= {test.lab for test in tests if selection.keyword or test.lab not in selection.labs}
    names = " ".join(dict.fromkeys(test.suite if test.lab in parts else test.lab for test in tests))
    return " ".join(selection.labs) if names in parts else names  # a suite may have the name of its lab


def hidden_files(course: Course, folder: Path | None) -> list[str]:
    """Return the files of tests in this folder. Raises `BadUsage` if they cannot be used as hidden tests."""
    files = sorted(folder.resolve().glob("test_*.py")) if folder else []
    if folder and not folder.is_dir():
        raise BadUsage(f"the hidden tests in {folder} are gone. Name their new place with --tests")
    if folder and not files:
        raise BadUsage(f"there are no tests in {folder}: their files are called test_*.py")
    if any(file.resolve().is_relative_to(root().resolve()) for file in files):  # see `grades.is_hidden`
        raise BadUsage(
            f"move {folder} out of {root()}: tests in there are public, and students would see their messages"
        )
    if not all(is_hidden(course.id_of_file(file)) for file in files):
        raise BadUsage(f"{folder} has the public tests of a lab. Leave out --tests, or name a folder with other tests")
    return [str(file) for file in files]


def check_hidden(course: Course, tests: Iterable[Attempt]) -> None:
    """Raise `BadUsage` if one of these tests is hidden and no longer exists."""
    wanted = {test.test for test in tests if is_hidden(test.test)}
    there = catalogue(course, hidden_files(course, Path(min(wanted)).parent)) if wanted else []
    if missing := wanted - {test.test for test in there}:
        raise BadUsage(f"the hidden test {min(missing)} is gone. A full lab regrade brings the class to today's tests")


def _differences(old: Settings, new: Settings) -> str:
    told = []
    for name in old.__struct_fields__:
        before, after = getattr(old, name), getattr(new, name)
        if before != after:
            said = (f"{len(before)} tests", f"{len(after)}") if name == "tests" else (f"--{name} {before}", f"{after}")
            told.append(f"{said[0]} there, {said[1]} here")
    return "; ".join(told)
