"""The journal of an output folder: the submissions that were started, and their grades.

All other files are made from it. Lines are only added, and each is on the disk before the grader continues. So after a
grader was killed, the next one continues after the last complete line, and no finished grade is lost.
"""

import fcntl
import os
import re
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import msgspec

from labs.course.grade.grades import Effort, Grade, is_hidden
from labs.scoring.confidence import Policy
from labs.scoring.results import Attempt
from labs.support import jsonlines, space
from labs.support.course import VARIABLE, choose
from labs.support.suites import locate
from labs.support.usage import BadUsage

FILE: Final = "journal.jsonl"


class Settings(msgspec.Struct, frozen=True):
    """The settings that must be the same for all submissions in an output folder, so that grades are comparable."""

    tests: tuple[str, ...]
    """The ids of the graded tests."""
    repeat: int | None
    until_confident: bool
    policy: Policy
    patience: float
    reference: str | None = None
    """The lab whose reference solution the submissions may use."""


class Selection(msgspec.Struct, frozen=True):
    """How staff chose the tests. It can mean other tests later, when tests have been added or removed."""

    labs: tuple[str, ...]
    keyword: str | None = None
    hidden: str | None = None
    """The folder of `--tests`."""
    only: tuple[str, ...] = ()
    """If it is not empty, only these suites and tests are selected. A test is written as `suite::name`."""
    original: bool = False


class JournalHeader(msgspec.Struct, tag="opened", tag_field="event"):
    """The first line of a journal: how the submissions in this folder are graded."""

    settings: Settings
    catalogue: list[Attempt]
    """The tests, each with an empty result. All grades use these tests, points and essential marks."""
    time: float
    selection: Selection | None = None
    """None in the folders of releases that did not record it."""
    course: str = ""
    """The file of `--course`, if there was one."""


class Rescaled(msgspec.Struct, tag="rescaled", tag_field="event"):
    """The folder has other tests or points from now on. This is one line, so all grades change or none."""

    header: JournalHeader
    grades: list[Grade]


class ColumnChosen(msgspec.Struct, tag="column", tag_field="event"):
    """Staff have named the column of the class list that gets the points."""

    name: str
    time: float


class Withdrawn(msgspec.Struct, tag="withdrawn", tag_field="event"):
    """Work that matched no student is gone, or has found its student. Its grade no longer counts."""

    id: str
    time: float


class SourcesFound(msgspec.Struct, tag="found", tag_field="event"):
    """Submissions or a roster were found at these paths. Servers must not read them, also in later calls."""

    paths: list[bytes]
    """The paths are bytes, because a file name need not be valid text."""
    time: float


class GradingStarted(msgspec.Struct, tag="began", tag_field="event"):
    """The tests of a submission were started."""

    id: str
    digest: str
    run: str
    """The folder of the run, relative to the output folder, or "" if it ran on another machine."""
    time: float
    version: str = ""
    """The version of the tests and the harness."""


class Graded(msgspec.Struct, tag="graded", tag_field="event"):
    """A submission got a grade. The newest grade counts."""

    grade: Grade
    time: float


class GradingTime(msgspec.Struct, tag="worked", tag_field="event"):
    """A call of the command has ended. `effort` says how long it took and why."""

    effort: Effort
    time: float


Event = JournalHeader | Rescaled | ColumnChosen | Withdrawn | SourcesFound | GradingStarted | Graded | GradingTime


class Journal:
    """All events in an output folder, from this and earlier calls of the command."""

    def __init__(self, folder: Path) -> None:
        self._file = folder / FILE
        self.opened: JournalHeader | None = None
        self.column: str | None = None
        self.sources: set[Path] = set()
        """All folders and archives in which submissions were found, and all rosters."""
        self.grades: dict[str, Grade] = {}
        """The newest grade of each submission."""
        self.begun: dict[str, list[GradingStarted]] = {}
        """For each submission, the runs that began after its newest grade. They were interrupted, or are still
        running."""
        self.runs: dict[str, int] = {}
        """The number of runs of each submission."""
        self.efforts: list[Effort] = []
        self._ids: dict[str, str | None] = {}
        """The current id of each test in the file, or None if the test no longer exists."""
        try:
            for line in jsonlines.read(self._file, msgspec.Raw):
                self._note(self._with_current_ids(msgspec.json.decode(line, type=Event)))
        except msgspec.MsgspecError as error:
            raise BadUsage(f"{self._file} is no journal that this version can read: {error}") from None

    @property
    def removed(self) -> set[str]:
        """The ids of the tests that an earlier release has graded here, and that no longer exist."""
        graded = self.opened.settings.tests if self.opened else ()
        return {test for test in graded if self._ids.get(test, test) is None}

    def _with_current_ids(self, event: Event) -> Event:
        """Update the ids of tests that have moved to another file since the event was written."""
        match event:
            case JournalHeader():
                self._ids = {test.test: _current_id(test) for test in event.catalogue}
                for test in event.catalogue:
                    test.test = self._ids[test.test] or test.test
                tests = tuple(self._ids.get(old) or old for old in event.settings.tests)
                event.settings = msgspec.structs.replace(event.settings, tests=tests)
            case Rescaled():
                self._with_current_ids(event.header)
                for grade in event.grades:
                    self._with_current_ids(Graded(grade, event.header.time))
            case Graded():
                for result in event.grade.tests:
                    result.id = self._ids.get(result.id) or result.id
        return event

    def add(self, event: Event) -> None:
        """Add an event, and wait until it is on the disk."""
        jsonlines.append(self._file, event, lasting=True)
        self._note(event)

    def add_sources(self, paths: Iterable[Path]) -> None:
        """Record those of these folders and archives that are new."""
        if new := set(paths) - self.sources:
            self.add(SourcesFound(sorted(map(os.fsencode, new)), now()))

    def _note(self, event: Event) -> None:
        match event:
            case JournalHeader():
                self.opened = event
            case Rescaled():
                self.opened = event.header
                for grade in event.grades:
                    self._note(Graded(grade, event.header.time))
            case ColumnChosen():
                self.column = event.name
            case Withdrawn():
                self.grades.pop(event.id, None)
            case SourcesFound():
                self.sources.update(Path(os.fsdecode(path)) for path in event.paths)
            case GradingStarted():
                self.begun.setdefault(event.id, []).append(event)
                self.runs[event.id] = self.runs.get(event.id, 0) + 1
            case Graded():
                self.grades[event.grade.id] = event.grade
                self.begun.pop(event.grade.id, None)
            case GradingTime():
                self.efforts.append(event.effort)


def resume_course(folder: Path) -> None:
    """Use the course with which a folder was graded, unless the user has named one. Raises `BadUsage`."""
    opened = Journal(folder).opened if not os.environ.get(VARIABLE) and (folder / FILE).is_file() else None
    if opened and opened.course:
        if not os.path.isfile(opened.course):
            raise BadUsage(f"{folder} was graded with {opened.course}, which is gone. Name its new place with --course")
        choose(Path(opened.course))


def _current_id(test: Attempt) -> str | None:
    """Find a public test in the files of its suite, and return its id. Return None if it no longer exists."""
    if is_hidden(test.test):
        return test.test
    path, _, name = test.test.partition("::")
    old = locate(path)
    for file in (old, old.parent / f"test_{test.suite}.py", *old.parent.glob(f"test_{test.suite}_*.py")):
        if file.is_file() and re.search(rf"def {re.escape(name)}\b", file.read_text(encoding="utf-8")):
            return f"{Path(path).with_name(file.name)}::{name}"
    return None


def now() -> float:
    """Return the time in seconds since 1970."""
    return round(time.time(), 3)


@contextmanager
def locked(folder: Path) -> Iterator[None]:
    """Lock the output folder, so that no other command writes to it.

    Raises `BadUsage` if it is already locked, or if the disk becomes full.
    """
    with (folder / ".lock").open("a") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            raise BadUsage(f"another lab grade works in {folder}: wait for it, or use another folder") from None
        try:
            yield
        except OSError as error:
            if error.errno not in space.FULL:
                raise
            raise BadUsage(
                f"the disk is full, so the grading in {folder} has stopped. This costs nobody points. "
                "Free some space, and run the same command again"
            ) from None
