"""The journal of an output folder: its facts, and a few notes about each `lab grade` and `lab regrade`.

All other files are made from the journal. Lines are only added, and each is on the disk before the grader continues. So
after a grader was killed, the next one continues after the last complete line, and no finished result is lost.
"""

import fcntl
import os
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from itertools import takewhile
from pathlib import Path
from typing import Final

import msgspec

from labs.catalogue.discovery import current_id
from labs.course import ENVIRONMENT_VARIABLE, Course, activate_course
from labs.grade.ledger import compute_grades, journal_format
from labs.grade.ledger.export_history import CellHistory, ExportedGrade
from labs.grade.ledger.facts import Fact, Graded, JournalHeader, ReferenceAdded, Regraded, Rescaled, Tested
from labs.grade.ledger.grades import RETRY_OUTCOMES, Grade, GradingStats, TestGrade, is_hidden
from labs.grade.ledger.grading_paths import GradingPaths
from labs.grade.ledger.journal_format import JournalFormat
from labs.scoring.results import Attempt
from labs.support import disk_space, file_locks, jsonlines, paths
from labs.support.exit_status import BadUsage

JOURNAL_FILE: Final = "journal.jsonl"


class ColumnChosen(msgspec.Struct, tag="column", tag_field="event"):
    """Staff have named the column of the roster that gets the points."""

    name: str
    time: float


class LimitsChosen(msgspec.Struct, tag="limits", tag_field="event"):
    """The newest `--limits` and the newest `--seconds` that staff have given. Later commands use them, too."""

    limits: str | None
    seconds: float | None


class SourcesFound(msgspec.Struct, tag="found", tag_field="event"):
    """Submissions or a roster were found at these paths. Servers must not read them, also in later commands."""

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
    """The versions of the graded suites. Earlier releases recorded that of the whole course."""
    hidden: str = ""
    """A digest of the hidden tests, or "" if there are none."""


class RunsDiscarded(msgspec.Struct, tag="discarded", tag_field="event"):
    """A regrade has thrown away the results of its runs for these students. A later one must not continue them."""

    ids: list[str]


class GradingTime(msgspec.Struct, tag="worked", tag_field="event"):
    """A `lab grade` or `lab regrade` has ended. `stats` says how long it took and why."""

    stats: GradingStats = msgspec.field(name="effort")
    time: float


class ChangesListed(msgspec.Struct, tag="listed", tag_field="event"):
    """Staff have been shown all changes of grades up to this line of the journal.

    If a command is killed before it writes this mark, the next command lists those changes.
    """


class CellsChanged(msgspec.Struct, tag="cells", tag_field="event"):
    """The new histories of these students' cells in the gradebook. It is recorded before an export is written."""

    cells: dict[str, CellHistory]


class RosterUsed(msgspec.Struct, frozen=True, tag="roster used", tag_field="event"):
    """Grades were offered for import with a roster. From then on, it no longer shows what the gradebook has."""

    saved_at: float
    """When its file was last changed, in seconds since 1970."""
    outdated_until: float
    """Any roster that was saved before this time is outdated, too."""
    path: bytes = b""


JournalNote = (
    JournalFormat
    | RosterUsed
    | ColumnChosen
    | LimitsChosen
    | SourcesFound
    | GradingStarted
    | RunsDiscarded
    | GradingTime
    | ChangesListed
    | CellsChanged
    | GradingPaths
)
JournalEvent = Fact | JournalNote


class Journal:
    """All events in an output folder, from the current command and all earlier ones."""

    def __init__(self, course: Course, folder: Path, hidden: Path | None = None) -> None:
        """`hidden` is the new place of the folder's hidden tests, if staff have named one."""
        self.course = course
        self.folder = folder
        self._file = folder / JOURNAL_FILE
        self.ledger = compute_grades.Ledger()
        self.column: str | None = None
        self.limits = LimitsChosen(None, None)
        self.used_rosters: list[RosterUsed] = []
        self.sources: set[Path] = set()
        """All folders and archives in which submissions were found, and all rosters."""
        self.begun: dict[str, list[GradingStarted]] = {}
        """For each submission, the runs that began after its newest results. They were interrupted, or are still
        running."""
        self.runs: dict[str, int] = {}
        """The number of runs of each submission."""
        self.grading_stats: list[GradingStats] = []
        self._ids: dict[str, str | None] = {}
        """The current id of each test in the file, or None if the test no longer exists."""
        self._is_listed = False
        """Whether staff have seen the grades that follow from the newest fact."""
        self._cells: dict[str, CellHistory] | None = None
        """None until the first export is recorded."""
        self.earlier_events = events = _events(self._file)
        self._places = _places(events)
        self._hidden = str(hidden.resolve()) if hidden else self._places.seen_from(folder).hidden
        self._unwritten: list[JournalEvent] = []
        """The events that go into the file before the first new one."""
        self.is_from_earlier_release = bool(events) and not any(isinstance(each, JournalFormat) for each in events)
        self._read_format(events)
        marks = (number for number, event in enumerate(events) if isinstance(event, ChangesListed))
        last_mark = max(marks, default=len(events))
        self._replay(events[:last_mark])
        self.last_listed = self.ledger.after()
        """The ledger as it was when staff last saw the grades."""
        self._replay(events[last_mark:])
        self.at_start = self.ledger.after()
        """The ledger as it was before the current command."""
        self.cells_at_start = self._cells
        self.was_listed = self._is_listed
        """Whether staff had seen the grades of `at_start`. They have not if the last command was killed."""

    def _read_format(self, events: list[JournalEvent]) -> None:
        """Add to the events of earlier releases what those did not record."""
        earlier = list(takewhile(lambda event: not isinstance(event, JournalFormat), events))
        format_ = next((event for event in events if isinstance(event, JournalFormat)), None)
        if format_ is None:
            tested = (test for event in earlier for tests in _results_in(event).values() for test in tests)
            format_ = journal_format.for_earlier_journal(self.course, self._hidden, self._places.hidden, tested)
            self._unwritten.append(format_)
        elif format_.number > journal_format.NUMBER:
            raise BadUsage(f"{self._file} is from a newer release. Update this installation")
        hidden_digest = ""
        for event in earlier:
            if isinstance(event, GradingStarted):
                hidden_digest = event.hidden
            elif isinstance(event, Tested | Regraded):
                event.replaces_verdicts = True
                for tests in _results_in(event).values():
                    format_.add_versions(tests, hidden_digest)

    def upgrade(self, events: Sequence[JournalEvent]) -> None:
        """Add events that describe what an earlier release has left. They are written with the first new event."""
        self._unwritten[:0] = events  # the format comes last, so that an interrupted upgrade is repeated
        for event in events:
            if isinstance(event, Fact):
                for ledger in (self.ledger, self.last_listed, self.at_start):
                    ledger.note(event)
            else:
                self._note(event)

    def _replay(self, events: list[JournalEvent]) -> None:
        try:
            for event in events:
                self._note(self._with_current_ids(event))
        except KeyError as error:
            raise _damaged(self._file, f"it names {error}, whose work it lacks") from None

    @property
    def header(self) -> JournalHeader | None:
        """The scale and the settings of the folder, or None if nothing was graded yet."""
        return self.ledger.header

    @property
    def grades(self) -> dict[str, Grade]:
        """The grades of `compute_grades`, which have no points. They are computed anew on each access."""
        return compute_grades.grades(self.ledger)

    @property
    def cells(self) -> dict[str, CellHistory]:
        """What is known about each student's cell in the gradebook."""
        return _unrecorded_exports(self.earlier_events) if self._cells is None else self._cells

    def add_cells(self, cells: Mapping[str, CellHistory]) -> None:
        """Record those of these histories that have changed."""
        known = self._cells or {}
        changed = {name: cell for name, cell in cells.items() if cell != known.get(name)}
        if changed or self._cells is None:
            self.add(CellsChanged(changed))

    @property
    def removed(self) -> set[str]:
        """The ids of the tests that an earlier release has graded here, and that no longer exist."""
        graded = self.header.settings.tests if self.header else ()
        return {test for test in graded if test in self._ids and self._ids[test] is None}

    def _with_current_ids(self, event: JournalEvent) -> JournalEvent:
        """Update the ids of tests that have moved to another file since the event was written."""
        match event:
            case JournalHeader():
                self._ids = {test.test: self._current_id(test) for test in event.catalogue}
                if event.selection and event.selection.hidden:
                    event.selection = msgspec.structs.replace(event.selection, hidden=self._hidden)
                for test in event.catalogue:
                    test.test = self._ids[test.test] or test.test
                tests = tuple(self._ids.get(old) or old for old in event.settings.tests)
                event.settings = msgspec.structs.replace(event.settings, tests=tests)
            case Rescaled() | Regraded() if event.header:
                self._with_current_ids(event.header)
        for results in _results_in(event).values():
            for result in results:
                result.id = self._ids.get(result.id) or self._moved(result.id)
        return event

    def _current_id(self, test: Attempt) -> str | None:
        """Return today's id of a test, or None if it no longer exists."""
        return self._moved(test.test) if is_hidden(test.test) else current_id(self.course, test.test, test.suite)

    def _moved(self, test: str) -> str:
        """Return the id that a hidden test has in today's folder of hidden tests. Other ids stay as they are."""
        if is_hidden(test) and self._hidden:
            return f"{self._hidden}/{test.rpartition('/')[2]}"
        return test

    def add_places(self) -> None:
        """Record where the course and the hidden tests are now, so that later commands find them."""
        assert self.header
        places = GradingPaths(
            str(self._file.parent.resolve()), os.environ.get(ENVIRONMENT_VARIABLE, ""), _hidden_of(self.header)
        )
        if (places.course or places.hidden or self._places.course) and places != self._places:
            self.add(places)

    def add(self, event: JournalEvent) -> None:
        """Add an event, and wait until it is on the disk."""
        while self._unwritten:
            jsonlines.append(self._file, self._unwritten.pop(0))
        jsonlines.append(self._file, event, fsync=True)
        self._note(event)

    def mark_as_listed(self) -> None:
        """Record that staff have seen today's grades."""
        if self._unwritten or not self._is_listed:
            self.add(ChangesListed())

    def add_sources(self, sources: Iterable[Path]) -> None:
        """Record those of these folders and archives that are new."""
        if new := set(sources) - self.sources:
            self.add(SourcesFound(sorted(map(os.fsencode, new)), now()))

    def _note(self, event: JournalEvent) -> None:
        match event:
            case GradingPaths() | JournalFormat():
                pass  # these are read before all other events
            case RosterUsed():
                self.used_rosters.append(event)
            case ChangesListed():
                self._is_listed = True
            case CellsChanged():
                self._cells = (self._cells or {}) | event.cells
            case ColumnChosen():
                self.column = event.name
            case LimitsChosen():
                self.limits = event
            case SourcesFound():
                self.sources.update(Path(os.fsdecode(path)) for path in event.paths)
            case GradingStarted():
                self.begun.setdefault(event.id, []).append(event)
                self.runs[event.id] = self.runs.get(event.id, 0) + 1
            case GradingTime():
                self.grading_stats.append(event.stats)
            case RunsDiscarded():
                self._end_runs(event.ids)
            case _:
                self._is_listed = False
                self.ledger.note(event)
                # An interrupted run may have failed for lack of a reference solution.
                self._end_runs(list(self.begun) if isinstance(event, ReferenceAdded) else _results_in(event))

    def _end_runs(self, students: Iterable[str]) -> None:
        for name in students:
            self.begun.pop(name, None)


def _results_in(event: JournalEvent) -> dict[str, list[TestGrade]]:
    """Return the results of tests that an event has for each student."""
    match event:
        case Tested():
            return dict.fromkeys(event.students, event.results.tests)
        case Regraded():
            return {name: results.tests for name, results in event.results.items()}
        case Graded():
            return {event.grade.id: event.grade.tests}
        case Rescaled():
            return {grade.id: grade.tests for grade in event.grades}
    return {}


def _unrecorded_exports(events: list[JournalEvent]) -> dict[str, CellHistory]:
    """Take each grade that staff have seen as exported.

    Earlier releases did not record their exports. And without a roster, staff copy the numbers of `grades.csv`.
    """
    cells: dict[str, CellHistory] = {}
    for grade in _published_grades(events):
        if grade.outcome not in (*RETRY_OUTCOMES, "held"):
            export = ExportedGrade(grade.total if grade.points is None else grade.points, grade.max_points)
            cells[grade.id] = cells.get(grade.id, CellHistory()).after_export(export)
    return cells


def _published_grades(events: list[JournalEvent]) -> Iterator[Grade]:
    """Yield the grades at the end of each command, oldest first."""
    ledger = compute_grades.Ledger()
    has_marks = False
    for event in [*events, ChangesListed()]:
        if isinstance(event, ChangesListed):
            has_marks = True
            yield from compute_grades.grades(ledger).values()
        elif isinstance(event, Fact):
            ledger.note(event)
            # The releases without `other_labs` did not mark the end of a command, so any fact may have been its last.
            if not has_marks and any(work.other_labs is None for work in ledger.works.values()):
                affected = ledger.of(_results_in(event)) if isinstance(event, Tested | Graded) else ledger
                for name, grade in compute_grades.grades(affected).items():
                    yield ledger.students[name].legacy_grade or grade
                    yield grade


def resume_course(folder: Path) -> Course | None:
    """Choose the course with which a folder was graded, if any, unless the user has named one. Raises `BadUsage`."""
    if os.environ.get(ENVIRONMENT_VARIABLE):
        return None
    file = _places(_events(folder / JOURNAL_FILE)).seen_from(folder).course
    file = _todays_edition(Path(file)) or file  # a colleague may have graded it from another checkout
    if file and not os.path.isfile(file):
        raise BadUsage(f"{folder} was graded with {file}, which is gone. Name its new location with --course")
    return activate_course(Path(file)) if file else None


def _todays_edition(file: Path) -> str:
    """If `file` is an edition's course file in another installation, return its path in ours. Otherwise return ""."""
    for edition in paths.editions():
        if edition.parts[-3:] == file.parts[-3:]:
            return str(edition)
    return ""


def _damaged(file: Path, why: str) -> BadUsage:
    return BadUsage(f"{file} has lost lines: {why}. Restore it from a backup, or grade the class into another --out")


def _events(file: Path) -> list[JournalEvent]:
    """Return the complete lines of a journal, or [] if there is none. Raises `BadUsage`."""
    try:
        events: list[JournalEvent] = jsonlines.read(file, JournalEvent) if file.is_file() else []  # type: ignore[arg-type]
    except msgspec.MsgspecError as error:
        raise BadUsage(f"{file} is not a journal that this version can read: {error}") from None
    first = next((event for event in events if isinstance(event, Fact)), None)
    if first and not isinstance(first, JournalHeader):
        raise _damaged(file, "it does not begin with its tests")
    return events


def _places(events: Iterable[JournalEvent]) -> GradingPaths:
    """Return the places that the newest of these events have recorded."""
    places = GradingPaths()
    for event in events:
        header = event.header if isinstance(event, Rescaled | Regraded) else event
        if isinstance(header, JournalHeader):
            places = GradingPaths(places.out, header.course, _hidden_of(header))
        if isinstance(event, GradingPaths):
            places = event
    return places


def _hidden_of(header: JournalHeader) -> str:
    """Return the folder of the hidden tests, or "" if there is none."""
    for test in header.catalogue:
        if is_hidden(test.test):
            return os.path.dirname(test.test)
    if header.selection and header.selection.hidden:
        return header.selection.hidden
    return ""


def now() -> float:
    """Return the time in seconds since 1970."""
    return round(time.time(), 3)


@contextmanager
def locked(folder: Path) -> Iterator[None]:
    """Lock the output folder, so that no other command writes to it.

    Raises `BadUsage` if it is already locked or cannot be locked, or if the disk becomes full.
    """
    with file_locks.lock_file(folder / ".lock") as lock:
        try:
            has_locks = file_locks.lock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise BadUsage(f"another lab grade works in {folder}: wait for it, or use another folder") from None
        if not has_locks:
            raise BadUsage(f"cannot lock {folder}, because its file system has no locks. Use a folder on a local disk")
        try:
            yield
        except OSError as error:
            if error.errno not in disk_space.DISK_FULL_ERRNOS:
                raise
            raise BadUsage(
                f"{disk_space.problem(error.errno)}, so the grading in {folder} has stopped. This costs nobody points. "
                "Free some space, and run the same command again"
            ) from None
