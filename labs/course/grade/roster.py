"""Read class lists from Canvas, Moodle and Excel, and add the points, so that the lists can be imported there again."""

import codecs
import csv
import io
import math
import re
import unicodedata
from collections.abc import Collection, Iterable, Iterator
from itertools import chain
from pathlib import Path
from typing import Final, NamedTuple

from labs.course.grade.grades import ClassResult
from labs.support.usage import BadUsage

IDS: Final = (
    *("id", "identifier", "sis login id", "sis user id", "username", "id number", "student id", "student number"),
    *("email address", "email"),
)
"""The columns that may identify a student: our own, and those of Canvas and Moodle."""
NAMES: Final = ("name", "full name", "student", "student name")
FIRST_AND_LAST: Final = (("first name", "last name"), ("firstname", "lastname"))
LONGEST_ID: Final = 500
"""Longer cells are not converted. Students write some of them, and the time for this can grow quadratically."""
POINTS_POSSIBLE: Final = "Points Possible"
"""In a class list from Canvas, the row below the column names begins with this text."""
TEST_STUDENT: Final = "Student, Test"
"""Canvas adds this test student if staff have used the student view.

The row is ignored unless there is a submission for it.
"""


class Row(NamedTuple):
    """One line of a class list below the names of its columns."""

    line: int
    cells: list[str]


class Roster(NamedTuple):
    """A class list."""

    head: list[str]
    """The names of the columns."""
    rows: list[Row]
    separator: str
    encoding: str

    def column(self, *names: str) -> int | None:
        """Return the number of the first column with one of these names (in upper or lower case), or None."""
        heads = [head.strip().lower() for head in self.head]
        return next((heads.index(name) for name in names if name in heads), None)

    def cell(self, row: Row, *names: str) -> str:
        """Return the cell of a row in the column with one of these names, or "" if there is no such column."""
        column = self.column(*names)
        return "" if column is None else row.cells[column].strip()

    def name(self, row: Row) -> str:
        """Return the name of a student, or "" if the list has no names."""
        parts = (" ".join(self.cell(row, part) for part in both).strip() for both in FIRST_AND_LAST)
        return self.cell(row, *NAMES) or next(filter(None, parts), "")

    def students(self, known: Iterable[Iterable[str]]) -> Iterator[tuple[Row, str]]:
        """Yield the row and the id of each student. `known` has the names of each submission, such as id and full name.

        The ids are in the column that contains the most submissions. So these may be named by number, login, email
        address or name. If several columns are equally good, use the one whose name comes first in `IDS`.

        A column with empty or equal cells stops the grading. A student must not be able to choose it with the names of
        a few files. So it must contain more than half of the class, and its submissions count only half.
        """
        rows = [row for row in self.rows if self._is_student(row)]
        submissions = [set(map(same, names)) - {""} for names in known]
        preferred = [column for name in IDS if (column := self.column(name)) is not None]
        columns = [self._ids(rows, number) for number in [*preferred, *range(len(self.head)), None]]

        def rating(column: list[str]) -> float:
            everybody = set(column)
            found = sum(not names.isdisjoint(everybody) for names in submissions)
            cells = [cell for row, cell in zip(rows, column, strict=True) if self.name(row) != TEST_STUDENT]
            if column is columns[0] or len(set(cells) - {""}) == len(cells):
                return found
            return found / 2 if 2 * found > len(cells) else 0

        ids = max(columns, key=rating)
        for row, name in zip(rows, ids, strict=True):
            if self.name(row) != TEST_STUDENT or any(name in names for names in submissions):
                yield row, name

    def ids_like(self, earlier: Collection[str]) -> dict[int, str]:
        """Return the id in each line, from the column that has these earlier ids, or {} if there is no such column.

        Students must keep their ids, even if late work is named by number and the other submissions by login.
        Otherwise, each of them would get a second grade, for a missing submission.
        """
        ids = {row.line: name for row, name in self.students([name] for name in earlier)}
        names = set(ids.values()) - {""}
        return ids if len(names) == len(ids) and not names.isdisjoint(earlier) else {}

    def spellings(self, row: Row, name: str) -> set[str]:
        """Return the names that a submission may have if it belongs to this row, whose id is `name`.

        Participant 101 may hand in "101" or "Participant 101". But "eve 101" is somebody else's submission.
        """
        return {name, *(plain(cell) for cell in row.cells if same(cell) == name)}

    def _ids(self, rows: list[Row], column: int | None) -> list[str]:
        """Return the students' ids if these are in this column. None stands for the whole name.

        Students choose their names, so "Eve 101" does not stand for participant 101. Neither does the name "101",
        unless most of the names are numbers.
        """
        ids = [same(self.name(row) if column is None else row.cells[column]) for row in rows]
        if column is not None and self.head[column].strip().lower() not in (*NAMES, *chain(*FIRST_AND_LAST)):
            return ids
        ids = [self.name(row) if cell.isdigit() else cell for row, cell in zip(rows, ids, strict=True)]
        are_numbers = 2 * sum(map(str.isdigit, ids)) > len(ids)
        return [f"{name} (name)" if name.isdigit() and not are_numbers else name for name in ids]

    def _is_student(self, row: Row) -> bool:
        """Whether a row is about a student, and not about the assignments."""
        told = [self.cell(row, name) for name in (*IDS, "path")] + [self.name(row)]
        return any(told) and not _has_points_possible(row)


def _has_points_possible(row: Row) -> bool:
    """Whether this is the row that Canvas adds. A student could choose the same name, but would also have an id."""
    return row.cells[0].strip() == POINTS_POSSIBLE and not any(cell.strip() for cell in row.cells[1:2])


def same(name: str) -> str:
    """Convert an id to a form that does not depend on the program that wrote it.

    For example, 101 is "Participant 101" in Moodle, and may be 101.0 in a spreadsheet.
    """
    return plain(name) if len(name) > LONGEST_ID else re.sub(r"^(\D+ )?(\d+)(\.0)?$", r"\2", plain(name))


def plain(name: str) -> str:
    """Remove the spaces around a name, and choose one of the ways in which Unicode can write it."""
    return (name if len(name) > LONGEST_ID else unicodedata.normalize("NFKC", name)).strip()


def read(file: Path) -> Roster:
    """Read a class list. Its encoding, its separator and the line with the columns are detected. Raises `BadUsage`."""
    try:
        text, encoding = _decoded(file.read_bytes())
        told = re.match(r"sep=(.)\r?\n", text)  # Excel names the separator in the first line
        separator = max(told[1] if told else ",;\t", key=lambda each: _fit(_table(text, each, strict=False)[0]))
        head, *rows = _table(text, separator, strict=True)
    except (OSError, csv.Error) as error:
        raise BadUsage(f"cannot read the roster {file}: {error}") from None
    if not head.cells:
        raise BadUsage(f"expected the columns id, name and path (at least id) in the roster {file}, but it has no id")
    for line, cells in rows:
        if len(cells) != len(head.cells):
            columns = ", ".join(head.cells)
            raise BadUsage(f"{file}, line {line}: expected {len(head.cells)} cells ({columns}), got {len(cells)}")
    return Roster(head.cells, rows, separator, encoding)


def _fit(head: Row) -> tuple[float, int]:
    """Rate a separator by the column names that it leads to. Students write later lines, so the earliest wins."""
    return -(head.line or math.inf), len(head.cells)


def _decoded(raw: bytes) -> tuple[str, str]:
    if raw.startswith(b"PK"):
        raise BadUsage("the roster is an Excel workbook: save it as CSV, and pass that file")
    if raw.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return raw.decode("utf-16"), "utf-16"
    try:
        return raw.decode("utf-8-sig"), "utf-8-sig" if raw.startswith(codecs.BOM_UTF8) else "utf-8"
    except UnicodeDecodeError:  # Excel's older format
        return raw.decode("cp1252", errors="replace"), "utf-8-sig"


def _table(text: str, separator: str, strict: bool) -> list[Row]:
    """Return the line with the column names, and all lines below it. If there is no such line, return an empty one."""
    csv.field_size_limit(max(csv.field_size_limit(), len(text)))  # Moodle adds texts that students have written
    reader = csv.reader(io.StringIO(text, newline=""), delimiter=separator, strict=strict)
    rows = [Row(reader.line_num, cells) for cells in reader if any(cell.strip() for cell in cells)]
    for number, row in enumerate(rows):
        if {cell.strip().lower() for cell in row.cells} & {*IDS, "first name"}:
            return rows[number:]
    return [Row(0, [])]


# --- back to where it came from --------------------------------------------------------------------------------------


def with_points(roster: Roster, result: ClassResult) -> bytes:
    """Return the class list with the points of each student, for the program that it came from.

    The list may also contain other grades. Canvas would import them, too, although they may be out of date. So they are
    left out.
    """
    is_canvas = any(map(_has_points_possible, roster.rows))
    separator = "," if is_canvas and roster.separator == "\t" else roster.separator  # Canvas cannot read tabs
    # There may be a student 101 and an old submission "copy 101". The exact ids come last, and so replace the others.
    grades = sorted(result.submissions, key=lambda grade: grade.id == same(grade.id))
    graded = {same(grade.id): f"{grade.points:g}" for grade in grades}
    points = {row.line: graded[name] for row, name in roster.students([name] for name in graded) if name in graded}
    column = _points_column(roster.head, result.lab)
    shown = range((roster.column("section") or 0) + 1) if is_canvas else range(len(roster.head))
    text = io.StringIO()
    table = csv.writer(text, delimiter=separator, lineterminator="\r\n")
    for row in [Row(0, roster.head), *roster.rows]:
        line, cells = row
        if column is not None:
            cell = cells[column]
        elif line == 0:
            cell = result.lab
        else:
            cell = str(result.max_points) if _has_points_possible(row) else ""
        if line in points:
            cell = points[line].replace(".", "," if separator == ";" else ".")  # files with ";" use decimal commas
        written = [cell if number == column else cells[number] for number in shown]
        table.writerow(written if column in shown else [*written, cell])
    return text.getvalue().encode("utf-16" if roster.encoding == "utf-16" and not is_canvas else "utf-8-sig")


def _points_column(head: list[str], lab: str) -> int | None:
    """Return the number of the column for the points of a lab, such as "Lab 1 (4711)", or None if it is unclear."""
    pattern = re.sub(r"(\d+)$", r"\\W*\1(?!\\d)", re.escape(lab))
    found = [number for number, name in enumerate(head) if name.strip().lower() == "grade"]
    found = found or [number for number, name in enumerate(head) if re.search(pattern, name, re.IGNORECASE)]
    return found[0] if len(found) == 1 else None
