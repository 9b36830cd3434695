"""Let plain pytest collect the same graded tests as `lab test`. `discovery` and `selection` decide which these are."""

from dataclasses import replace
from pathlib import Path
from typing import NamedTuple, TypeGuard

import pytest

from labs.catalogue.discovery import replacements, tests_of, wrong_course_message
from labs.catalogue.graded_item import GradedItem
from labs.catalogue.selection import check_path_in_course, default_labs, is_in_course, named_by_keyword
from labs.cluster.grading import grading_info_of
from labs.course import Course
from labs.runner.options import TestOptions
from labs.support import shell_words
from labs.support.exit_status import BadUsage
from labs.support.paths import HARNESS_FOLDER, command, display_path, is_checkout, root


class _Target(NamedTuple):
    """An argument of pytest."""

    path: Path
    test: str
    """The name after `::`, without an ending such as `[sim]`. It is empty for a whole file or folder."""


class SelectionHooks:
    """The hooks that apply the course to pytest's collection.

    The arguments are checked at once, because an error in a worker of pytest-xdist would look like a crash.
    Raises `BadUsage` if one of them names tests that are not for this course.
    """

    def __init__(self, config: pytest.Config, options: TestOptions) -> None:
        self._options = options
        self._course = options.course
        if config.getoption("pyargs"):
            config.args[:] = map(_with_path, config.args)
        self._targets = {_target(config, argument) for argument in config.args}
        for path in sorted({target.path for target in self._targets if target.path.exists()}):
            check_path_in_course(self._course, path)
        for target in self._targets:
            _refuse_replaced(self._course, target)

    def pytest_ignore_collect(self, collection_path: Path) -> bool | None:
        """In a folder, pass over the files of other editions and labs. They may not even be importable."""
        if collection_path.match("test_*.py") and wrong_course_message(self._course, collection_path):
            return True
        return None  # False would overrule the other plugins

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_modifyitems(self, config: pytest.Config, items: list[pytest.Item]) -> None:
        """Keep only the course's tests. `--original` and a name or title in `-k` narrow the selection further."""
        graded = {item: graded_item(self._options, item) for item in items if is_graded(item)}
        wanted: dict[pytest.Item, GradedItem] = {item: test for item, test in graded.items() if self._is_wanted(test)}
        kept = [item for item in items if item in wanted or item not in graded]
        if named := named_by_keyword(self._course, list(wanted.values()), config.getoption("keyword")):
            kept = [item for item in kept if wanted.get(item) in named]
            config.option.keyword = ""
        dropped = set(items) - set(kept)
        config.hook.pytest_deselected(items=[item for item in items if item in dropped])
        items[:] = kept
        runs_whole_project = self._targets == {_Target(config.rootpath.resolve(), "")}
        if runs_whole_project:
            self._skip_other_labs(wanted)

    def _is_wanted(self, test: GradedItem) -> bool:
        if self._options.original and not test.grade.is_original:
            return False
        if test.episode and not test.has_episodes:
            return False
        if _Target(test.file.resolve(), test.name) in self._targets:
            return True
        if test.is_generated and _Target(test.file.resolve(), "") not in self._targets:
            return False
        return is_in_course(self._course, test)

    def _skip_other_labs(self, tests: dict[pytest.Item, GradedItem]) -> None:
        """Skip the labs that `lab test` runs only if they are named. An editor still lists them, and can run them."""
        submission = self._options.submission
        if submission is None:
            return
        usual = {lab.name for lab in default_labs(self._course, submission)}
        for item, test in tests.items():
            lab = self._course.known[test.suite.lab]
            if lab.name in usual or test.is_own():
                continue
            if lab.optional:
                reason = f"{lab.name} is optional. To run it: pytest {shell_words.quote(display_path(lab.tests))}"
            else:
                folder = shell_words.quote(display_path(submission))
                reason = f"you have no {lab.name} yet. To begin: {command()} new {lab.name} {folder}"
            item.add_marker(pytest.mark.skip(reason=reason))


def _with_path(argument: str) -> str:
    """Replace the name of a package or module of ours, such as `labs.graded.lab1`, by its path.

    `--pyargs` would not find the folders of graded tests, because they have no `__init__.py`.
    """
    name, colons, test = argument.partition("::")
    package, *parts = name.split(".")
    if package != "labs" or not parts:
        return argument
    top = root() / "tests" if is_checkout() and parts[0] == "graded" else HARNESS_FOLDER
    for path in (top.joinpath(*parts), top.joinpath(*parts[:-1], f"{parts[-1]}.py")):
        if path.exists():
            return f"{path}{colons}{test}"
    return argument  # pytest finds it, or reports the error


def _target(config: pytest.Config, argument: str) -> _Target:
    path, _, test = argument.partition("::")
    return _Target((config.invocation_params.dir / path).resolve(), test.partition("[")[0])


def _refuse_replaced(course: Course, target: _Target) -> None:
    """Raise `BadUsage` if the target is a test that the course's edition replaces."""
    if not (target.test and course.settings.edition):
        return
    for suite in course.suites:
        new_test = replacements(course, suite, target.path).get(target.test)
        if new_test and target.path in suite.files:
            raise BadUsage(
                f"this course has its own version of {new_test.name}. "
                f"Run {shell_words.quote(f'{display_path(new_test.file)}::{new_test.name}')}"
            )


def is_graded(item: pytest.Item) -> TypeGuard[pytest.Function]:
    """Whether pytest's item is a function with `@graded`."""
    return isinstance(item, pytest.Function) and grading_info_of(item.function) is not None


def graded_item(options: TestOptions, item: pytest.Function) -> GradedItem:
    """Return the graded test for pytest's item."""
    grade = grading_info_of(item.function)
    assert grade, "only graded tests are attempted"
    try:
        file = tests_of(options.course, item.module)
    except BadUsage as error:
        raise pytest.UsageError(str(error)) from None
    name, episode = item.originalname, options.episode or ""
    if name in file.items:
        return replace(file.items[name], episode=episode)
    # Plain pytest also finds tests that cannot give points, such as those in a class and those that are replaced.
    hints = options.course.settings.hints
    return GradedItem(name, item.path, item.function, grade, file.suite, item.nodeid, episode=episode, has_hints=hints)
