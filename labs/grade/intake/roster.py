"""Read a roster: the students, with their ids, names and teams.

`gradebook_export` writes it again with the points.
"""

import csv
import re
import unicodedata
from collections import Counter, defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from functools import cached_property, lru_cache
from itertools import chain
from pathlib import Path
from typing import Final

from labs.grade.intake import column_headings, spreadsheet
from labs.grade.intake.column_headings import (
    EXTENSION_HEADINGS,
    HAND_IN_TIME_HEADINGS,
    ID_HEADINGS,
    NAME_HEADINGS,
    NAME_PART_HEADINGS,
    SUBMITTED_AT_HEADINGS,
    TEAM_HEADINGS,
    key,
)
from labs.grade.intake.name_comparison import MAX_ID_LENGTH
from labs.grade.intake.platforms import PLATFORMS
from labs.grade.intake.platforms.list_format import ListReader, ListWriter
from labs.grade.intake.spreadsheet import Row, Sheet
from labs.grade.ledger.facts import LateMark
from labs.support import input_size_limit
from labs.support.exit_status import BadUsage

__all__ = ["ID_HEADINGS", "IdIndex", "Roster", "Row", "canonical_id", "loose_id", "normalize_name", "read"]

_PLACEHOLDERS: Final = [platform.placeholders for platform in PLATFORMS]
_TEST_STUDENTS: Final = tuple(chain.from_iterable(each.test_students for each in _PLACEHOLDERS))
_STAFF_ROLES: Final = ("teacher", "instructor", "hta", "ta")
"""The roles of staff in Classroom 50."""
_MISSING_STATUSES: Final = tuple(chain.from_iterable(each.no_work for each in _PLACEHOLDERS))
"""The statuses which say that nothing was handed in."""
_SUMMARY_LABEL: Final = re.compile(
    r"((grand |sub|class |overall )?(totals?|average)|sum|mean|median|count|summe|gesamt|mittelwert|moyenne)"
    r"( ?[:(].*)?",
    re.IGNORECASE,
)
_ERROR_VALUE: Final = re.compile(
    r"#[¡¿]?[^\W\d][\w/ .]{1,20}[!?]|#\w/\w\w?|#(NV|YOK|HIÁNYZIK|GETTING_DATA)|#{3,}|Err:\d{3}"
)
"""Matches what a spreadsheet writes for a failed formula, in any language: #N/A, #REF!, #NAME?, #NV."""
_NO_TEAM_VALUES: Final = (
    "",
    "none",
    "n/a",
    "no team",
    "solo",
    *chain.from_iterable(each.no_team for each in _PLACEHOLDERS),
)
_NO_TEAM_KEYS: Final = frozenset(map(key, _NO_TEAM_VALUES))


class IdIndex:
    """Finds the line of an id in constant time, however the id is spelled."""

    def __init__(self, ids: Iterable[tuple[str, int]]) -> None:
        self._exact: dict[str, set[int]] = defaultdict(set)
        self._loose: dict[str, set[int]] = defaultdict(set)
        for name, line in ids:
            if loose_id(name):
                self._exact[normalize_name(name)].add(line)
                self._loose[loose_id(name)].add(line)

    def find(self, spelling: str) -> int | None:
        """Return the only line with this id, or None. The exact spelling wins."""
        lines = self._exact.get(normalize_name(spelling)) or self._loose.get(loose_id(spelling), set())
        return next(iter(lines)) if len(lines) == 1 else None


class Roster:
    """A roster."""

    def __init__(self, sheet: Sheet, as_given: Roster | None = None) -> None:
        self.sheet = sheet
        self.as_given: Roster = as_given or self
        """The list without the columns that `with_columns` has added. Only this one is written again."""
        self.kept_headings: list[str] = []
        """The columns that it has from the earlier lists of an output folder."""
        self.remembered_ids: dict[int, str] = {}
        """The id that the student of each line had in that folder."""
        self.head = sheet.rows[0].cells
        width = len(self.head)
        self.rows = [Row(line, (cells + [""] * width)[:width]) for line, cells in sheet.rows[1:]]
        self._columns: dict[str, int] = {}
        for number, heading in enumerate(self.head):
            self._columns.setdefault(key(heading), number)
        self.readers: list[ListReader] = [platform.list_reader(self) for platform in PLATFORMS]
        for reader in self.readers:
            reader.find_columns()
        self.name_columns: set[int | None] = {self.column(name) for name in (*NAME_HEADINGS, *NAME_PART_HEADINGS)} - {
            None
        }
        self.team_column = self.column(
            *TEAM_HEADINGS, *chain.from_iterable(reader.team_headings for reader in self.readers)
        )
        id_columns = [self.column(name) for name in (*ID_HEADINGS, "path")]
        self.label_columns = {*id_columns, *self.name_columns} - {None}
        """The columns that identify the student of a row."""
        self.student_columns = {each for each in (*self.label_columns, self.team_column) if each is not None}

    @cached_property
    def writer(self) -> ListWriter:
        """The writer of the platform that this list is from, or else the default one."""
        writers = (platform.list_writer(self) for platform in PLATFORMS)
        return next((writer for writer in writers if writer.recognises_list()), ListWriter(self))

    @cached_property
    def rows_by_line(self) -> dict[int, Row]:
        """All rows below the headings."""
        return {row.line: row for row in self.rows}

    def with_columns(self, columns: Mapping[str, Mapping[int, str]]) -> Roster:
        """Return this list with further cells, given by heading and line. A heading that it lacks is a new column."""
        head = [*self.head, *(heading for heading in columns if heading not in self.head)]
        positions = {head.index(heading): cells for heading, cells in columns.items()}
        rows = [Row(self.sheet.rows[0].line, head)]
        for line, cells in self.rows:
            if cells != self.head:  # a list may repeat its headings
                row = Row(line, (cells + [""] * len(head))[: len(head)])
                for position, column in positions.items():
                    row.cells[position] = column.get(line, row.cells[position])
                rows.append(row)
        return Roster(self.sheet._replace(rows=rows), self.as_given)

    def add_alias(self, name: str, position: int) -> None:
        """Give a column a further name, unless the list has a column with that name."""
        self._columns.setdefault(key(name), position)

    def has_english_headings(self) -> bool:
        """Whether a column with ids or names has an English heading. "ID" is used in other languages, too."""
        english = (*ID_HEADINGS[1:], *NAME_HEADINGS, *NAME_PART_HEADINGS)
        return any(name.strip().lower() in english for name in self.as_given.head)

    def column(self, *names: str) -> int | None:
        """Return the number of the first column with one of these names (in any spelling), or None."""
        for name in names:
            column = self._columns.get(key(name))
            if column is not None:
                return column
        return None

    def cell(self, row: Row, *names: str) -> str:
        """Return the cell of a row in the column with one of these names, or "" if there is no such column."""
        column = self.column(*names)
        return "" if column is None else row.cells[column].strip()

    def name(self, row: Row) -> str:
        """Return the name of a student, or "" if the list has no names."""
        return self.cell(row, *NAME_HEADINGS) or " ".join(self.cell(row, part) for part in NAME_PART_HEADINGS).strip()

    def ids(self, row: Row) -> list[str]:
        """Return all ids of a student, such as number, login and email address."""
        ids = []
        for column in self.id_columns():
            ids += self._ids([row], column)
        return [name for name in ids if name]

    def team(self, row: Row) -> str:
        """Return the team of a student, or ""."""
        team = "" if self.team_column is None else normalize_name(row.cells[self.team_column])
        return "" if is_no_team(team) else team

    @cached_property
    def assignments(self) -> list[str]:
        """The headings of the assignments that have late marks of their own. Most lists have none."""
        return [name for reader in self.readers for name in reader.assignments()]

    def late(self, row: Row, assignment: str = "") -> bool:
        """Whether the list marks the student's work as late. `assignment` is one of `assignments`."""
        return not self._is_reopened(row) and any(reader.is_late(row, assignment) for reader in self.readers)

    def late_mark(self, row: Row) -> LateMark | None:
        """Return how late the list calls the student's work, or None if it does not say."""
        return next((mark for reader in self.readers if (mark := reader.late_mark(row))), None)

    def remark(self, row: Row) -> str:
        """Return what the list says about the student's work that belongs into the note of the grade, or ""."""
        return next((remark for reader in self.readers if (remark := reader.remark(row))), "")

    def _is_reopened(self, row: Row) -> bool:
        return any(reader.is_reopened(row) for reader in self.readers)

    def handed_in(self, row: Row, assignment: str = "") -> str:
        """Return the time of a student's hand-in as it is written, or ""."""
        columns = [reader.time_column(assignment) for reader in self.readers]
        columns.append(self.column(*HAND_IN_TIME_HEADINGS, *SUBMITTED_AT_HEADINGS))
        time = next((row.cells[column].strip() for column in columns if column is not None), "")
        return "" if is_empty(time) or self._is_reopened(row) else time

    def extension(self, row: Row) -> str:
        """Return a student's extension or own due date as it is written, or ""."""
        for reader in self.readers:
            if extension := reader.extension(row):
                return extension
        extension = self.cell(row, *EXTENSION_HEADINGS)
        return "" if is_empty(extension) else extension

    def shows_no_work(self, row: Row) -> bool:
        """Whether the list says that the student has handed in nothing so far."""
        return self._status(row) in _MISSING_STATUSES or self._is_reopened(row)

    def _status(self, row: Row) -> str:
        return self.cell(row, "status").casefold().partition(" -")[0]

    @cached_property
    def student_rows(self) -> list[Row]:
        """The rows about students, without those about the assignments or the whole class."""
        return [row for row in self.rows if self._is_student(row)]

    @cached_property
    def team_columns(self) -> list[int]:
        """The column of the teams, and the others in which only teammates share a value, such as their repository."""
        if self.team_column is None:
            return []
        columns = [self.team_column]
        for position in sorted(set(range(len(self.head))) - self.student_columns):
            teams = defaultdict(list)
            for row in self.student_rows:
                if row.cells[position].strip():
                    teams[row.cells[position].strip()].append(self.team(row))
            shared = [set(each) for each in teams.values() if len(each) > 1]
            if shared and all(len(each) == 1 and "" not in each for each in shared):
                columns.append(position)
        return columns

    def students(self, known: Iterable[Iterable[str]]) -> Iterator[tuple[Row, str]]:
        """Yield the row and the id of each student. `known` has the names of each submission, such as id and full name.

        The ids are taken from the column that matches the most submissions. So submissions may be named by number,
        login, email address or name. If several columns are equally good, use the one that comes first in
        `ID_HEADINGS`.

        If the chosen column has empty or equal cells, the grading may stop. A student must not be able to cause this by
        naming a few files after that column. So such a column must match the submissions of more than half of the
        class, and each of its matches counts only half. The best column according to `ID_HEADINGS` is exempt from this
        rule.

        A student with an empty cell, such as one who has no login yet, gets another id from the same row. So do
        students with the same name. The rows of staff are left out, unless there is a submission for them.
        """
        rows = self.student_rows
        submissions = [{loose_id(canonical_id(name)) for name in names} - {""} for names in known]
        preferred = self.id_columns()
        others = [number for number in range(len(self.head)) if number not in (*preferred, *self.team_columns)]
        columns = [self._ids(rows, number) for number in [*preferred, *others, None]]
        is_real = [
            self.name(row) not in _TEST_STUDENTS and self.cell(row, "role").lower() not in _STAFF_ROLES for row in rows
        ]

        def rating(column: list[str]) -> float:
            distinct = self._without_namesakes(rows, column)
            everybody = set(map(loose_id, distinct))
            namesakes = set(map(loose_id, column)) - everybody
            hits = sum(not names.isdisjoint(everybody) and names.isdisjoint(namesakes) for names in submissions)
            cells = [cell for cell, real in zip(distinct, is_real, strict=True) if real]
            is_complete_and_unique = len(set(cells) - {""}) == len(cells)
            if column is columns[0] or is_complete_and_unique:
                return hits
            return hits / 2 if hits > len(cells) / 2 else 0

        def has_submission(student: str) -> bool:
            if not student:
                return False
            ending = f"-{loose_id(student)}"  # a repository has a name such as lab-1-alee
            return any(f"-{name}".endswith(ending) for names in submissions for name in names)

        ids = self._without_namesakes(rows, max(columns, key=rating))
        for row, name, real in zip(rows, ids, is_real, strict=True):
            if real or has_submission(name):
                yield row, name or next(iter(self.ids(row)), "")

    def _without_namesakes(self, rows: list[Row], ids: list[str]) -> list[str]:
        """Return the `ids` of these rows, with another id in place of each name that several students have."""
        count = Counter(map(loose_id, ids))
        distinct = []
        for row, name in zip(rows, ids, strict=True):
            is_namesake = name and count[loose_id(name)] > 1 and name == normalize_name(self.name(row))
            distinct.append(self._other_id(row) if is_namesake else name)
        return distinct

    def _other_id(self, row: Row) -> str:
        return next(iter(self.ids(row)), f"{self.name(row)} (line {row.line})")

    def folder_ids(self, earlier: Collection[str]) -> dict[int, str]:
        """Return the id of each student's line in an output folder whose students have the `earlier` ids.

        Students keep their ids as long as their rows have them, even if a namesake has come or gone.
        """
        ids = {row.line: name for row, name in self.students([name] for name in earlier)}
        known = set(earlier)
        kept = {}
        for line, name in self.remembered_ids.items():
            row = self.rows_by_line[line]
            if line in ids and name in known and name in (normalize_name(self.name(row)), *self.ids(row)):
                kept[name] = line
        ids = {line: self._other_id(self.rows_by_line[line]) if name in kept else name for line, name in ids.items()}
        return ids | {line: name for name, line in kept.items()}

    def ids_like(self, earlier: Collection[str]) -> dict[int, str]:
        """Return the id in each line, taken from the same column as the `earlier` ids, or {} if no column fits.

        Students must keep their ids, even if late work is named by number and the other submissions by login.
        Otherwise, each of them would get a second grade, for a missing submission.
        """
        current = self.folder_ids(earlier)
        # A spreadsheet may have dropped the leading zeros since then.
        listed = IdIndex((name, line) for line, name in current.items())
        taken = set(earlier)
        ids = dict(current)
        for name in earlier:
            line = listed.find(name)
            if line and current[line] not in taken:
                ids[line] = name
        names = set(ids.values()) - {""}
        is_complete_and_unique = len(names) == len(ids)
        return ids if is_complete_and_unique and not names.isdisjoint(earlier) else {}

    def spellings(self, row: Row, name: str) -> set[str]:
        """Return the names that a submission may have if it belongs to this row, whose id is `name`.

        Participant 101 may hand in "101" or "Participant 101". But "eve 101" is somebody else's submission.
        """
        return {name, *(normalize_name(cell) for cell in row.cells if canonical_id(cell) == name)}

    def id_columns(self) -> list[int]:
        """Return the columns whose names are in `ID_HEADINGS`, the best first."""
        columns = [self.column(name) for name in ID_HEADINGS]
        return [column for column in columns if column is not None]

    def _ids(self, rows: list[Row], column: int | None) -> list[str]:
        """Return the id that each row has in this column. If `column` is None, use the student's whole name.

        Students choose their names, so "Eve 101" does not stand for participant 101. Neither does the name "101",
        unless most of the names are numbers.
        """
        ids = [canonical_id(self.name(row) if column is None else row.cells[column]) for row in rows]
        ids = ["" if is_error(name) else name for name in ids]
        for reader in self.readers:
            if bare_ids := reader.ids(column, ids):
                return bare_ids
        if column is not None and column not in self.name_columns:
            return ids
        ids = [self.name(row) if cell.isdigit() else cell for row, cell in zip(rows, ids, strict=True)]
        are_numbers = sum(name.isdigit() for name in ids) > len(ids) / 2
        return [f"{name} (name)" if name.isdigit() and not are_numbers else name for name in ids]

    def labels(self, row: Row) -> list[str]:
        """Return the cells that identify the student of a row, without the empty ones."""
        cells = [normalize_name(row.cells[column]) for column in self.label_columns if column is not None]
        return [cell for cell in cells if cell]

    def _is_student(self, row: Row) -> bool:
        labels = self.labels(row)
        is_about_class = len(labels) == 1 and is_summary(labels[0])
        return bool(labels) and not is_about_class and row.cells != self.head


def is_empty(cell: str) -> bool:
    """Whether a cell has nothing, or only a sign for nothing."""
    return cell.strip().casefold() in ("", "-", "\N{EN DASH}", "\N{EM DASH}", "n/a")


def is_error(cell: str) -> bool:
    """Whether a cell has the error value of a spreadsheet's formula."""
    return bool(_ERROR_VALUE.fullmatch(cell.strip()))


def is_no_team(cell: str) -> bool:
    """Whether this cell of a column of teams means that the student is in none."""
    return is_error(cell) or key(cell) in _NO_TEAM_KEYS


def is_summary(cell: str) -> bool:
    """Whether this is the label of a row about the whole class, such as "Total"."""
    return any(cell in each.summary_rows for each in _PLACEHOLDERS) or bool(_SUMMARY_LABEL.fullmatch(cell))


@lru_cache(maxsize=2**16)
def canonical_id(name: str) -> str:
    """Convert an id to a form that does not depend on the program that wrote it.

    For example, 101 is "Participant 101" in Moodle, and may be 101.0 in a spreadsheet.
    """
    if len(name) > MAX_ID_LENGTH:
        return normalize_name(name)
    return re.sub(r"^(\D+ )?(\d+)(\.0)?$", r"\2", normalize_name(name))


def normalize_name(name: str) -> str:
    """Remove the spaces around a name, and choose one of the ways in which Unicode can write it."""
    if len(name) > MAX_ID_LENGTH:
        return name.strip()
    return unicodedata.normalize("NFKC", name).strip()


@lru_cache(maxsize=2**16)
def loose_id(name: str) -> str:
    """Remove the differences in letter case, leading zeros, and the "#" that Brightspace puts before ids."""
    name = normalize_name(name).lstrip("#'").casefold()
    if name.isdigit():
        return name.lstrip("0") or "0"
    return name


def unique_places(values: Mapping[int, str]) -> dict[str, int]:
    """Return the place of each value that occurs once, and is not empty."""
    places = defaultdict(list)
    for place, value in values.items():
        places[value].append(place)
    return {value: found[0] for value, found in places.items() if value and len(found) == 1}


def read(file: Path) -> Roster:
    """Read a roster. Its format and the line with the columns are detected. Raises `BadUsage`."""
    try:
        sheet = spreadsheet.read(input_size_limit.read(file), column_headings.drop_title_rows)
    except (OSError, ValueError, csv.Error) as error:
        raise BadUsage(f"cannot read the roster {file}: {error}") from None
    if not sheet.rows:
        raise BadUsage(f"expected the columns id, name and path (at least id) in the roster {file}, but it has no id")
    table = Roster(sheet)
    width = len(table.head)
    for line, cells in sheet.rows:
        ends_with_status = (
            len(cells) - 1 == table.column("status") and cells[-1].strip().casefold() in _MISSING_STATUSES
        )
        lacks_cells = any(table.head[len(cells) :])
        is_too_short = lacks_cells and not _SUMMARY_LABEL.fullmatch(cells[0].strip()) and not ends_with_status
        is_too_long = any(cell.strip() for cell in cells[width:])
        if is_too_short or is_too_long:
            raise BadUsage(f"{file}, line {line}: expected {width} cells ({', '.join(table.head)}), got {len(cells)}")
    return table
