"""The journal of an output folder: its facts, and a few notes about each `lab grade` and `lab regrade`.

All other files are made from the journal. Lines are only added, and each is on the disk before the grader continues. So
after a grader was killed, the next one continues after the last complete line, and no finished result is lost. Events
that belong together share a line, so that either all of them count or none.
"""

import os
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from functools import cached_property
from pathlib import Path
from typing import Final

import msgspec

from labs.course import ENVIRONMENT_VARIABLE, Course
from labs.grade.ledger import compute_grades
from labs.grade.ledger.export_history import CellHistory, ExportedGrade
from labs.grade.ledger.facts import Fact, JournalHeader, ReferenceAdded, Regraded, TakenOver, Tested
from labs.grade.ledger.grades import RETRY_OUTCOMES, Grade, GradingStats, TestGrade
from labs.grade.ledger.grading_paths import GradingPaths, hidden_folder
from labs.support import jsonlines

JOURNAL_FILE: Final = "journal.jsonl"
FORMAT: Final = 3
"""Increase it when an event changes its meaning, and convert the lines of the old format in `labs.grade.upgrade`."""


class JournalFormat(msgspec.Struct, tag="format", tag_field="event", omit_defaults=True):
    """The lines from here on have this format. The other fields are for `labs.grade.upgrade`."""

    number: int
    hidden_digest: str = ""
    versions: dict[str, str] = {}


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
    """The versions of the graded suites."""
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


class GradesShown(msgspec.Struct, tag="shown", tag_field="event"):
    """Staff may have seen these grades, although no `ChangesListed` follows them."""

    grades: dict[str, ExportedGrade]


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
    | GradesShown
    | CellsChanged
    | GradingPaths
)
JournalEvent = Fact | JournalNote


class Batch(msgspec.Struct, tag="batch", tag_field="event"):
    """A line with several events."""

    events: list[JournalEvent]


class Journal:
    """All events in an output folder, from the current command and all earlier ones. `open_journal` reads one."""

    def __init__(self, course: Course, folder: Path, events: Sequence[JournalEvent] = ()) -> None:
        """Replay the `events` that the folder has. Raises `KeyError` if one names a student whom the others lack."""
        self.course = course
        self.folder = folder
        self.size = 0
        """The size that the file has unless another command has written to it."""
        self.removed: set[str] = set()
        """The ids of the tests that were graded here, and that no longer exist."""
        self._unsaved: list[JournalEvent] = []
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
        self._is_listed = False
        """Whether staff have seen the grades that follow from the newest fact."""
        self._cells: dict[str, CellHistory] | None = None
        """None until the first export is recorded."""
        self._events = events
        self._places = last_places(events)
        marks = (number for number, event in enumerate(events) if isinstance(event, ChangesListed))
        last_mark = max(marks, default=len(events))
        for event in events[:last_mark]:
            self._note(event)
        self.last_listed = self.ledger.after()
        """The ledger as it was when staff last saw the grades."""
        for event in events[last_mark:]:
            self._note(event)
        self.at_start = self.ledger.after()
        """The ledger as it was before the current command."""
        self.cells_at_start = self._cells
        self.earlier_commands = len(self.grading_stats)
        """How many of the `grading_stats` are not those of the current command."""
        self.was_listed = self._is_listed
        """Whether staff had seen the grades of `at_start`. They have not if the last command was killed."""

    def assume(self, events: Sequence[JournalEvent]) -> None:
        """Add events as if they had always been there. They are saved with the first new event."""
        self._unsaved += [*events, ChangesListed()] if self._is_listed else events
        for event in events:
            if isinstance(event, Fact):
                for ledger in (self.ledger, self.last_listed, self.at_start):
                    ledger.note(event)
            else:
                self._note(event)

    @property
    def header(self) -> JournalHeader | None:
        """The scale and the settings of the folder, or None if nothing was graded yet."""
        return self.ledger.header

    @property
    def grades(self) -> dict[str, Grade]:
        """The grades of `compute_grades`, which have no points."""
        return compute_grades.grades(self.ledger)

    @property
    def cells(self) -> dict[str, CellHistory]:
        """What is known about each student's cell in the gradebook."""
        return self._shown_grades if self._cells is None else self._cells

    @cached_property
    def _shown_grades(self) -> dict[str, CellHistory]:
        """Take each grade that staff have seen as exported: without a roster, they copy it from `grades.csv`."""
        cells: dict[str, CellHistory] = {}
        for name, export in _shown(self._events):
            cells[name] = cells.get(name, CellHistory()).after_export(export)
        return cells

    def note_cells(self, cells: Mapping[str, CellHistory]) -> None:
        """Note those of these histories that have changed."""
        known = self._cells or {}
        changed = {name: cell for name, cell in cells.items() if cell != known.get(name)}
        if changed or self._cells is None:
            self.note(CellsChanged(changed))

    def note_places(self) -> None:
        """Note where the course and the hidden tests are now, so that later commands find them."""
        assert self.header
        course = os.environ.get(ENVIRONMENT_VARIABLE, "")
        places = GradingPaths(str(self.folder.resolve()), course, hidden_folder(self.header))
        if (places.course or places.hidden or self._places.course) and places != self._places:
            self.note(places)

    def note_sources(self, sources: Iterable[Path]) -> None:
        """Note those of these folders and archives that are new."""
        if new := set(sources) - self.sources:
            self.note(SourcesFound(sorted(map(os.fsencode, new)), now()))

    def note(self, *events: JournalEvent) -> None:
        """Add events, but only in memory."""
        self._unsaved += events
        for event in events:
            self._note(event)

    def save(self, *events: JournalEvent) -> None:
        """Write these events and all noted ones as one line, and wait until it is on the disk."""
        file = self.folder / JOURNAL_FILE
        if line := [*self._unsaved, *events]:
            jsonlines.append(file, line[0] if len(line) == 1 else Batch(line), fsync=True)
            self._unsaved, self.size = [], file.stat().st_size
        for event in events:
            self._note(event)

    def mark_as_listed(self) -> None:
        """Record that staff have seen today's grades."""
        if not self._is_listed:
            self.save(ChangesListed())

    def _note(self, event: JournalEvent) -> None:
        match event:
            case GradingPaths() | JournalFormat() | GradesShown():
                pass  # these are read apart from the other events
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
                self._end_runs(list(self.begun) if isinstance(event, ReferenceAdded) else results_in(event))

    def _end_runs(self, students: Iterable[str]) -> None:
        for name in students:
            self.begun.pop(name, None)


def results_in(event: JournalEvent) -> dict[str, list[TestGrade]]:
    """Return the results of tests that an event has for each student."""
    match event:
        case Tested():
            return dict.fromkeys(event.students, event.results.tests)
        case Regraded():
            return {name: results.tests for name, results in event.results.items()}
        case TakenOver():
            return {event.work.id: event.results.tests}
    return {}


def exports(grades: Iterable[Grade]) -> dict[str, ExportedGrade]:
    """Return the numbers that staff would copy into a gradebook from these grades."""
    judged = (grade for grade in grades if grade.outcome not in (*RETRY_OUTCOMES, "held"))
    return {each.id: ExportedGrade(each.points or each.total, each.max_points) for each in judged}


def _shown(events: Iterable[JournalEvent]) -> Iterator[tuple[str, ExportedGrade]]:
    """Yield the grades at the end of each command, oldest first."""
    ledger = compute_grades.Ledger()
    for event in [*events, ChangesListed()]:
        if isinstance(event, ChangesListed):
            yield from exports(compute_grades.grades(ledger).values()).items()
        elif isinstance(event, GradesShown):
            yield from event.grades.items()
        elif isinstance(event, Fact):
            ledger.note(event)


def last_places(events: Iterable[object]) -> GradingPaths:
    """Return the places that the newest of these events have recorded."""
    places = GradingPaths()
    for event in events:
        header = event.header if isinstance(event, Regraded) else event
        if isinstance(header, JournalHeader):
            places = GradingPaths(places.out, header.course, hidden_folder(header))
        if isinstance(event, GradingPaths):
            places = event
    return places


def now() -> float:
    """Return the time in seconds since 1970."""
    return round(time.time(), 3)
