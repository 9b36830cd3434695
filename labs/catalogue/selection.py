"""Select the tests of a command. Every command asks this module, and pytest only runs the result.

A target says which tests the user wants. It is a name as `name_resolution.py` describes them, such as `lab1` or
`pbservice::B5`. On a command line it can also be a file or a folder of tests, `FILE::TEST`, or a test without its
suite.
"""

import re
from collections.abc import Iterable, Sequence
from contextlib import suppress
from itertools import groupby
from pathlib import Path

from msgspec.structs import replace

from labs.catalogue.course_overrides import course_tests
from labs.catalogue.discovery import (
    check_stages,
    check_tests,
    graded_items,
    read_tests,
    replacements,
    warn_once,
    wrong_course_message,
)
from labs.catalogue.graded_item import GradedItem
from labs.catalogue.keyword_expression import InvalidExpression, evaluate, is_expression
from labs.catalogue.name_resolution import matching_tests, require_matches, resolve_name
from labs.catalogue.order import in_learning_order, ranks
from labs.course import Course
from labs.course.manifest import MANIFEST_FILE, Lab, Suite, suggestion
from labs.course.submission import CONFIG_FILE as LAB_TOML
from labs.course.submission import packages
from labs.scoring.results import Attempt
from labs.support import shell_words
from labs.support.exit_status import BadUsage
from labs.support.files import glob_files
from labs.support.paths import command, display_path, true_spelling
from labs.support.text import pluralize


def select(
    course: Course,
    targets: Sequence[str],
    keyword: str | None = None,
    original: bool = False,
    strict: bool = False,
    search: bool = False,
) -> list[GradedItem]:
    """Return the tests that the targets name, by default those of the main labs. There is at least one.

    Raises `BadUsage`. Grading uses `strict`. Then a target cannot be a folder, because a misspelt lab could be the name
    of a student's folder. Also, each test in the files must then be fit for grading (see `check_tests`).

    A `search` includes generated scenarios, and grading never does. Otherwise they are selected only by a target or a
    keyword that means nothing else.
    """
    names = targets or [lab.name for lab in course.main_labs]
    files: list[Path] = []
    by_id: dict[str, GradedItem] = {}
    asked_for: set[str] = set()
    for name in names:
        named_files, named_items = _resolve(course, name, strict)
        asked_for |= _if_all_generated(named_items)
        files += named_files
        by_id |= {item.id: item for item in named_items}
    check_tests(course, files, strict)
    items = list(by_id.values())
    if original:
        items = [item for item in items if item.grade.is_original]
    if keyword and keyword.strip():
        items = named_by_keyword(course, items, keyword) or _matching(course, items, keyword)
        asked_for |= _if_all_generated(items)
    if strict and asked_for:
        raise BadUsage("generated scenarios give no points, so they cannot be graded. Name other tests")
    items = [item for item in items if search or not item.is_generated or item.id in asked_for]
    if not items:
        raise BadUsage(_why_none(course, targets, keyword, original))
    return items


def _if_all_generated(items: Sequence[GradedItem]) -> set[str]:
    """Return the ids of these tests if all are generated scenarios, and else none."""
    return {item.id for item in items} if all(item.is_generated for item in items) else set()


def _why_none(course: Course, targets: Sequence[str], keyword: str | None, original: bool) -> str:
    """Return the message for a selection without tests. It lists all conditions that a test has to meet."""
    conditions = []
    if keyword:
        conditions.append(f"matches -k {keyword!r}")
    if original:
        conditions.append("is from the original course")
    if course.settings.leave_out or course.settings.without_rules or course.settings.edition:
        conditions.append("is in this course")
    scope = " ".join(targets) or "any lab"
    return f"no test of {scope} {' and '.join(conditions) or 'was found'}"


def titles(course: Course, items: Sequence[GradedItem]) -> list[str]:
    """Return the lines of `lab test --list`: each stage or suite, with its tests. Raises `BadUsage`."""
    items = in_learning_order(course, items)
    check_stages(course, dict.fromkeys(course.known[item.suite.lab] for item in items))
    width = max(len(item.grade.part) for item in items)

    def heading(item: GradedItem) -> str:
        lab, stage = course.known[item.suite.lab], item.position.stage
        return f"{lab.name}::{item.stage_name} ({lab.stages[stage - 1].title})" if stage else item.suite.name

    lines = []
    for name, tests in groupby(items, heading):
        grades = [item.grade for item in tests]
        lines.append(f"{name}: {pluralize(len(grades), 'test')}")
        lines += [f"  {grade.part:{width}}  {grade.title}" for grade in grades]
    return lines


def are_whole_labs(course: Course, items: Sequence[GradedItem]) -> bool:
    """Whether these are exactly the tests that the course has for their labs."""
    labs = {item.suite.lab for item in items}
    ids = {item.id for item in items}
    all_ids: set[str] = set()
    for suite in course.suites:
        if suite.lab in labs:
            all_ids |= {item.id for item in graded_items(course, suite).values() if is_in_course(course, item)}
            if not all_ids <= ids:  # the other suites need not be imported
                return False
    return ids == all_ids


def whole_original_labs(course: Course, items: Sequence[GradedItem]) -> set[str]:
    """Return the labs whose original tests are all among `items`. Omit a lab if an edition has replaced some tests."""
    changed_by_edition = {item.suite.lab for item in items if item.file.parent == item.suite.edition}
    labs = {item.suite.lab for item in items} - changed_by_edition
    incomplete = set()
    for suite in course.suites:
        if suite.lab not in labs:
            continue
        for item in graded_items(course, suite).values():
            is_wanted = item.grade.is_original and not course_tests(course).is_left_out(item)
            if is_wanted and item not in items:
                incomplete.add(item.suite.lab)
    return labs - incomplete


def select_one(course: Course, target: str) -> GradedItem:
    """Return the only test that a target names. Raises `BadUsage`."""
    _, items = _resolve(course, target, strict=False)
    if not items:
        items = select(course, [target])  # this raises `BadUsage` with the reason why there is no test
    if len(items) > 1:
        choices = ", ".join(item.key for item in items[:5]) + (", …" if len(items) > 5 else "")
        raise BadUsage(f"{target!r} names {pluralize(len(items), 'test')}. Choose one of {choices}")
    return items[0]


def catalogue(
    course: Course, targets: Sequence[str], keyword: str | None = None, original: bool = False
) -> list[Attempt]:
    """Return an empty result for each test that is selected for grading. Raises `BadUsage`."""
    items = select(course, targets, keyword, original, strict=True)
    rank_of = ranks(course, items)
    return [replace(course_tests(course).blank(item), rank=rank_of[item.id]) for item in items]


def is_in_course(course: Course, item: GradedItem) -> bool:
    """Whether a test runs if the user names its lab, file or folder. Plain pytest asks this, too."""
    return (
        item.suite in course.suites
        and item.name not in replacements(course, item.suite, item.file)
        and not course_tests(course).is_left_out(item)
    )


def default_labs(course: Course, submission: Path | None) -> list[Lab]:
    """Return the labs that are tested if the user names none. Raises `BadUsage`."""
    if submission is None:
        return list(course.main_labs)
    offered = packages(course, submission)
    return [lab for lab in course.labs if not lab.optional and lab.package in offered]


def check_path_in_course(course: Course, path: Path) -> None:
    """Raise `BadUsage` if the user has named a file or folder of tests that is not for this course."""
    if reason := wrong_course_message(course, path):
        raise BadUsage(reason)


def _resolve(course: Course, target: str, strict: bool) -> tuple[list[Path], list[GradedItem]]:
    """Return the tests that a target names, as a pair: the files to check, and the tests. Raises `BadUsage`."""
    tests = course_tests(course)
    if target in tests.checkpoints:
        return [item.file for item in tests.checkpoints[target]], tests.checkpoints[target]
    target = re.sub(r"(::test\w*)\[[\w-]+\]$", r"\1", target)  # the id of a result may end with its world
    target = tests.current_name(target)
    scope, _, word = target.partition("::")
    try:
        files = _files(course, target, strict)
    except BadUsage:
        if (item := _without_suite(course, target)) is None:
            raise
        return [item.file], [item]
    items = [item for file in files for item in read_tests(course, file).items.values()]
    # The test may have moved to another file of its suite.
    if word and not matching_tests(target, items) and len(files) == 1:
        suite = read_tests(course, files[0]).suite
        if files[0].resolve() in suite.files:
            items = list(graded_items(course, suite).values())
    # A test that the target names directly runs even if the course leaves it out. Grading needs this for late work: it
    # names the tests of its grading folder one by one, and the course may have left some of them out since then.
    kept = [item for item in tests.checkpoints.get(scope, items) if is_in_course(course, item)]
    items = [item for item in require_matches(target, items) if item.is_called(word) or item in kept]
    if word:
        files = [item.file for item in items]
    return files, items


def _without_suite(course: Course, name: str) -> GradedItem | None:
    """Return the test with this function name or title, from any suite, or None.

    Raises `BadUsage` if several tests have the name, or if it looks like a function's name but no test has it.
    """
    items = [item for suite in course.suites for item in graded_items(course, suite, generated=True).values()]
    found = [item for item in items if item.is_called(name)]
    if len(found) > 1:
        raise BadUsage(f"several suites have this test. Choose one of {', '.join(item.key for item in found)}")
    if not found and re.fullmatch(r"test_\w+", name):
        raise BadUsage(f"{name!r} names no test. {suggestion(name, (item.name for item in items))}")
    if in_stage := [item for item in items if not found and name and item.stage_name == name]:
        raise BadUsage(f"name the lab of this stage, as in {in_stage[0].suite.lab}::{name}")
    return found[0] if found else None


def _files(course: Course, target: str, strict: bool) -> list[Path]:
    """Return the files of tests that the part of a target before `::` means. Raises `BadUsage`."""
    scope, _, word = target.partition("::")
    path = true_spelling(Path(scope))
    if scope.endswith(".py") and path.is_file():  # a student could hand in a file called lab1
        check_path_in_course(course, path)
        return [path]
    try:
        suites: Iterable[Suite] = course.find_suites(scope)
    except BadUsage:
        if path.is_dir() and not strict:
            files = _in_folder(course, path)
            if files:
                return files
        # A suite may be named by one of its files or by its folder in a run, as in `pbservice_data::test_x`.
        stem = path.stem.removeprefix("test_").partition("_")[0]
        suites = [suite for suite in course.suites if word and suite.name == stem]
        names_a_folder = path.name != scope  # then that must be the suite's folder
        if not suites or (names_a_folder and path.parent.resolve() != suites[0].folder):
            if scope.endswith(".py"):
                raise BadUsage(f"there is no file {scope}") from None
            raise
    return [file for suite in suites for file in suite.files]


def _in_folder(course: Course, folder: Path) -> list[Path]:
    """Return the files of graded tests in a folder. Raises `BadUsage` if it has a submission, or only other tests."""
    if any((folder / name).exists() for name in (*course.packages, LAB_TOML)):
        offered = packages(course, folder)
        labs = " ".join(dict.fromkeys(suite.lab for suite in course.main_suites if suite.package in offered))
        suggested = f"{command()} test {labs} --submission {shell_words.quote(str(folder))}"
        raise BadUsage(f"{folder} is a folder. To test your code in it: {suggested}")
    if (folder / MANIFEST_FILE).is_file() and all(folder.resolve() != lab.folder for lab in course.labs):
        return []
    check_path_in_course(course, folder)
    files = [file for file in glob_files(folder, ["**/test_*.py"]).values() if not wrong_course_message(course, file)]
    graded = [file for file in files if b"SUITE" in file.read_bytes()]
    if files and not graded:
        raise BadUsage(f"{folder} has no graded tests, which need a line SUITE = …. Run unit tests with pytest")
    for file in files:
        if file not in graded:
            warn_once(f"Left out: {display_path(file)} has no SUITE. Run unit tests with pytest.")
    return graded


# --- -k --------------------------------------------------------------------------------------------------------------


def named_by_keyword(course: Course, items: Sequence[GradedItem], keyword: str) -> list[GradedItem]:
    """Return the tests that the value of `-k` names, if it is read as a name and not as an expression.

    A whole title is always a name. Other words are a part of a title only if they are no expression: `not slow` must
    not select the test that "does not slow down".
    """
    keyword = keyword.strip()
    scope, _, word = keyword.partition("::")
    with suppress(BadUsage):
        if word:
            suites = course.find_suites(scope)
            return matching_tests(keyword, [item for item in items if item.suite in suites])
    exact = [item for item in items if item.is_called(keyword)]
    if exact or " " not in keyword or is_expression(keyword):
        return exact
    return _with_title(items, keyword)


def _with_title(items: Sequence[GradedItem], part: str) -> list[GradedItem]:
    return [item for item in items if any(part.lower() in name.lower() for name in item.own_names)]


def _with_word(course: Course, items: Sequence[GradedItem], word: str) -> list[GradedItem]:
    """Return the tests for which one word of an expression is true.

    As in pytest, these are the tests that have the word in the name of their function, file, folder, lab or marks. If
    there are none, return the tests with the word in their titles. A word with `::` is a name as in
    `name_resolution.py`.
    """
    if "::" in word:
        return named_by_keyword(course, items, word) or resolve_name(course, word)
    by_name = []
    for item in items:
        names = " ".join([item.suite.lab, item.file.parent.name, item.file.name, item.name, *item.marks])
        if word.lower() in names.lower():
            by_name.append(item)
    return by_name or _with_title(items, word)


def _matching(course: Course, items: Sequence[GradedItem], expression: str) -> list[GradedItem]:
    """Return the tests for which an expression such as `basic and not lab1::A` is true. Raises `BadUsage`."""

    def ids_with(word: str) -> set[str]:
        return {item.id for item in _with_word(course, items, word)}

    with suppress(InvalidExpression):
        ids = evaluate(expression, {item.id for item in items}, ids_with)
        return [item for item in items if item.id in ids]
    if not items:  # the text may be the title of a test that was left out, so `select` gives the reason
        return []
    if by_title := _with_title(items, expression.strip()):  # such as `Put()s`
        return by_title
    raise BadUsage(
        f"-k {expression!r} is neither a test's title nor an expression such as 'basic and not unreliable'."
        f" `{command()} test --list` shows the titles"
    )
