"""Where the course and the tests of an output folder are, also after they have moved."""

import os
from pathlib import Path

import msgspec
from msgspec.structs import replace

from labs.catalogue.discovery import current_id
from labs.course import ENVIRONMENT_VARIABLE, Course, activate_course
from labs.grade.ledger.facts import JournalHeader
from labs.grade.ledger.grades import TestGrade, is_hidden
from labs.support import paths
from labs.support.exit_status import BadUsage


class GradingPaths(msgspec.Struct, frozen=True, tag="places", tag_field="event"):
    """The absolute paths of an output folder, of its course file, and of its folder of hidden tests.

    "" means that there is no such path, or that it is unknown.
    """

    out: str = ""
    course: str = ""
    hidden: str = ""

    def seen_from(self, out: Path) -> GradingPaths:
        """Return the places for the output folder at `out`.

        If a path has moved along with the folder, its new place is preferred to the recorded one.
        """
        here = str(out.resolve())

        def moved(path: str) -> str:
            if not path or not self.out:
                return path
            new_place = os.path.normpath(os.path.join(here, os.path.relpath(path, self.out)))
            return os.path.realpath(new_place) if os.path.exists(new_place) else path

        return GradingPaths(here, moved(self.course), moved(self.hidden))


def hidden_folder(header: JournalHeader) -> str:
    """Return the folder of the hidden tests, or "" if there is none."""
    for test in header.catalogue:
        if is_hidden(test.test):
            return os.path.dirname(test.test)
    return header.selection.hidden or ""


def resume_course(folder: Path, file: str) -> Course | None:
    """Choose the course `file` with which a folder was graded, unless the user has named one. Raises `BadUsage`."""
    if os.environ.get(ENVIRONMENT_VARIABLE) or not file:
        return None
    for edition in paths.editions():
        if edition.parts[-3:] == Path(file).parts[-3:]:  # a colleague may have graded it from another checkout
            return activate_course(edition)
    if not os.path.isfile(file):
        raise BadUsage(f"{folder} was graded with {file}, which is gone. Name its new location with --course")
    return activate_course(Path(file))


class MovedTests:
    """Updates the ids of a journal's tests, in the order of its lines. Hidden ones are in `hidden` today."""

    def __init__(self, course: Course, hidden: str) -> None:
        self._course = course
        self._hidden = hidden
        self._ids: dict[str, str] = {}
        """Today's id for each test of the last header whose id has changed."""
        self.removed: set[str] = set()
        """The tests of the last header that no longer exist."""

    def update_header(self, header: JournalHeader) -> None:
        """Change the ids in a header. The results after it are about its tests."""
        today = {test.test: self.current_id(test.test, test.suite) for test in header.catalogue}
        self.removed = {old for old, new in today.items() if new is None}
        self._ids = {old: new for old, new in today.items() if new and new != old}
        for test in header.catalogue:
            test.test = self._ids.get(test.test, test.test)
        header.settings = replace(
            header.settings, tests=tuple(self._ids.get(old, old) for old in header.settings.tests)
        )
        if header.selection.hidden:
            header.selection = replace(header.selection, hidden=self._hidden)

    def update_results(self, results: list[TestGrade]) -> None:
        """Change the ids in these results."""
        for result in results if self._ids or self._hidden else ():
            result.id = self._ids.get(result.id) or self._in_hidden_folder(result.id)

    def current_id(self, test: str, suite: str) -> str | None:
        """Return today's id of a test, or None if it no longer exists."""
        return self._in_hidden_folder(test) if is_hidden(test) else current_id(self._course, test, suite)

    def _in_hidden_folder(self, test: str) -> str:
        return f"{self._hidden}/{test.rpartition('/')[2]}" if is_hidden(test) and self._hidden else test
