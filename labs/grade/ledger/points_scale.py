"""The scale of an output folder: its tests, their points and their essential marks.

All grades of a folder use one scale, also if the tests have changed since. Only a full `lab regrade` changes it.
"""

import os
from collections.abc import Iterable
from pathlib import Path

from msgspec.structs import replace

from labs.archives import unpacking
from labs.catalogue.selection import catalogue
from labs.course import ENVIRONMENT_VARIABLE, Course
from labs.grade.ledger.facts import GradingSettings, JournalHeader, Selection
from labs.grade.ledger.grades import catalogue_points, is_hidden, points_text
from labs.grade.ledger.journal import now
from labs.grade.ledger.suggested_commands import CommandBuilder
from labs.scoring.results import Attempt, Points
from labs.support import shell_words
from labs.support.exit_status import BadUsage
from labs.support.files import glob_files
from labs.support.moved_names import FORMER_TITLES
from labs.support.paths import display_path, root
from labs.support.text import pluralize


def selected(course: Course, selection: Selection) -> list[Attempt]:
    """Return the tests that a selection means today. Raises `BadUsage`."""
    hidden = hidden_files(course, Path(selection.hidden) if selection.hidden else None)
    tests = catalogue(course, (*selection.labs, *hidden), selection.keyword, selection.original)
    if not selection.only:
        return tests
    return [test for test in tests if test.suite in selection.only or short_name(test) in selection.only]


def current_header(course: Course, stored: JournalHeader, hidden: Path | None = None) -> JournalHeader:
    """Return the header of a folder with today's tests and points, and these hidden tests. Raises `BadUsage`."""
    selection = replace(stored.selection, is_inferred=False)
    if hidden:
        selection = replace(selection, hidden=str(hidden.resolve()))
    tests = selected(course, selection)
    if not tests:
        raise BadUsage("none of the graded tests exists any more. Grade the class into another --out")
    settings = replace(stored.settings, tests=tuple(test.test for test in tests))
    return JournalHeader(settings, tests, now(), selection, os.environ.get(ENVIRONMENT_VARIABLE, ""))


def short_name(test: Attempt) -> str:
    """Return the name of a test in `Selection.only`."""
    return f"{test.suite}::{test.test.rpartition('::')[2]}"


def check_same(course: Course, stored: JournalHeader, asked: JournalHeader, commands: CommandBuilder) -> str:
    """Raise `BadUsage` unless the header that a command has `asked` for has the tests and options of the `stored` one.

    If the selection is the same, but its tests or points have changed since, return a note. Otherwise return "".
    """
    settings, out = asked.settings, commands.out
    if _selects_the_same(course, stored, asked):
        settings = replace(settings, tests=stored.settings.tests)
    hidden = asked.selection.hidden
    had_hidden_tests = any(is_hidden(test) for test in stored.settings.tests)
    if stored.settings != settings and hidden and not had_hidden_tests:
        again = commands.regrade(f"--tests {shell_words.quote(display_path(Path(hidden)))}")
        raise BadUsage(f"{out} was graded without these hidden tests. To add them for the whole class: {again}")
    if stored.settings != settings:
        raise BadUsage(
            f"the submissions in {out} are graded by other tests or options "
            f"({_differences(stored.settings, settings)}): use the same again, or another --out"
        )
    return outdated_scale_message(stored, commands) if differ(stored, asked) else ""


def _selects_the_same(course: Course, stored: JournalHeader, asked: JournalHeader) -> bool:
    old, new = set(stored.settings.tests), set(asked.settings.tests)
    if old == new or stored.selection == asked.selection:
        return True
    if stored.selection.is_inferred and asked.selection.keyword and old < new:
        return True  # this may be the folder's own -k, which matches more tests today
    return new == set(current_header(course, stored).settings.tests)


def packages(course: Course, header: JournalHeader) -> set[str]:
    """Return the packages whose tests a folder has."""
    suites = [course.suite_named(name) for name in {test.suite for test in header.catalogue}]
    return {suite.package for suite in suites if suite}


def differ(one: JournalHeader, other: JournalHeader) -> bool:
    """Whether two headers have different scales."""
    return _scale_of(one) != _scale_of(other)


def _scale_of(header: JournalHeader) -> set[tuple[str, Points, bool]]:
    return {(test.test, test.points, test.essential) for test in header.catalogue}


def describe_scale(header: JournalHeader) -> str:
    """Return the size of a scale in words."""
    tests = header.catalogue
    noun = "test" if len(tests) == 1 else "tests"
    return f"{len(tests)} {noun} with {points_text(catalogue_points(tests))}"


def outdated_scale_message(stored: JournalHeader, commands: CommandBuilder) -> str:
    """Return the message that the tests have changed, but that the folder keeps its old scale."""
    return (
        f"The tests or their points have changed, but this folder keeps its {describe_scale(stored)}. "
        f"To bring the whole class to today's (with --points, no test runs again): {commands.regrade()}"
    )


def name(course: Course, header: JournalHeader) -> str:
    """Return the names of the graded labs, checkpoints, parts or rules, or else of the graded suites.

    This name decides which column of the roster gets the points. So if only a part of a lab was graded, the name
    must differ from that of the whole lab.
    """
    targets, tests = header.selection.targets, header.catalogue
    if _selects_part_or_rule(targets, tests) or any(target in course.settings.checkpoints for target in targets):
        return " ".join(targets)
    partial_labs = _partly_graded_labs(course, targets, tests)
    names = " ".join(dict.fromkeys(test.suite if test.lab in partial_labs else test.lab for test in tests))
    return " ".join(targets) if names in partial_labs else names  # a suite may have the name of its lab


def _selects_part_or_rule(targets: Iterable[str], tests: list[Attempt]) -> bool:
    """Whether a target like `suite::X` selects a part or a rule, which means that X is no test's title or name."""
    titles = {title.lower() for test in tests for title in (test.title, FORMER_TITLES.get(test.title, test.title))}
    names = {test.test.rpartition("::")[2].lower() for test in tests}
    endings = {target.partition("::")[2].lower() for target in targets}
    return bool(endings - titles - names - {""})


def _partly_graded_labs(course: Course, targets: tuple[str, ...], tests: list[Attempt]) -> set[str]:
    """Return the labs of these tests that may have been selected only in part."""
    labs = {test.lab for test in tests}
    suites = {test.suite for test in tests}
    partial = set()
    for test in tests:
        if any(suite.name not in suites for suite in course.find_suites(test.lab)):
            partial.add(test.lab)
    names_of_whole_labs = set(course.packages)
    for lab in course.labs:
        names_of_whole_labs.update(lab.names)
    if not names_of_whole_labs.issuperset(targets):
        partial |= labs - set(targets)
    return partial


def hidden_files(course: Course, folder: Path | None) -> list[str]:
    """Return the files of tests in this folder. Raises `BadUsage` if they cannot be used as hidden tests."""
    files = sorted(folder.resolve().glob("test_*.py")) if folder else []
    if folder and not folder.is_dir():
        raise BadUsage(f"the hidden tests in {folder} are gone. Name their new location with --tests")
    if folder and not files:
        raise BadUsage(f"there are no tests in {folder}: their files are called test_*.py")
    if any(file.resolve().is_relative_to(root().resolve()) for file in files):  # see `grades.is_hidden`
        raise BadUsage(
            f"move {folder} out of {root()}: tests in there are public, and students would see their messages"
        )
    if not all(is_hidden(course.id_of_file(file)) for file in files):
        raise BadUsage(f"{folder} has the public tests of a lab. Leave out --tests, or name a folder with other tests")
    return [str(file) for file in files]


def hidden_digest(folders: Iterable[Path], place: str = "") -> str:
    """Return a digest of the Python files in these folders, or "". It depends on their `place`, if they have moved."""
    files: dict[Path, Path] = {}
    for folder in folders:
        files |= {Path(place or folder, name): file for name, file in glob_files(folder, ["*.py"]).items()}
    return unpacking.checksum(files) if files else ""


def check_hidden(course: Course, tests: Iterable[Attempt]) -> None:
    """Raise `BadUsage` if one of these tests is hidden and no longer exists."""
    wanted = {test.test for test in tests if is_hidden(test.test)}
    existing = catalogue(course, hidden_files(course, Path(min(wanted)).parent)) if wanted else []
    if missing := wanted - {test.test for test in existing}:
        raise BadUsage(f"the hidden test {min(missing)} is gone. A full lab regrade brings the class to today's tests")


def _differences(old: GradingSettings, new: GradingSettings) -> str:
    differences = []
    for name in old.__struct_fields__:
        before, after = getattr(old, name), getattr(new, name)
        if before == after:
            continue
        if name == "tests":
            differences.append(f"{pluralize(len(before), 'test')} there, {len(after)} here")
        else:
            differences.append(f"--{name} {before} there, {after} here")
    return "; ".join(differences)
