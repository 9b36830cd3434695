"""The parts of a `Platform` that describe its rosters, and the file that it imports."""

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple, Protocol

from labs.grade.intake import spreadsheet
from labs.grade.intake.spreadsheet import Row, Sheet
from labs.grade.ledger.facts import LateMark
from labs.grade.ledger.grades import Grade


class Headings(NamedTuple):
    """The headings that a platform adds to the common ones in `intake.column_headings`. Write them in lower case."""

    ids: tuple[str, ...] = ()
    """Columns that identify a student better than a username does, the best first."""
    student_numbers: tuple[str, ...] = ()
    """Columns that identify a student, too, but rank below a username."""
    handed_in: tuple[str, ...] = ()
    """Columns with the time of the hand-in."""
    synonyms: Mapping[str, tuple[str, ...]] = {}
    """Other words for known headings, such as `{"full name": ("learner",), "team": ("squad",)}`.

    In a list about one assignment, the column "grade" gets the points, and "maximum grade" has their maximum.
    """
    decoration: str = ""
    """A regular expression for the text around an assignment's title, such as the " (4711)" in "Lab 1 (4711)"."""


class Placeholders(NamedTuple):
    """The texts that a platform writes into cells in place of real data."""

    test_students: tuple[str, ...] = ()
    """The names of dummy students. Their rows count only if there is a submission for them."""
    summary_rows: tuple[str, ...] = ()
    """The labels of rows that are about the whole class."""
    no_team: tuple[str, ...] = ()
    """The team names of students who are in no team."""
    no_work: tuple[str, ...] = ()
    """The statuses of students who have handed in nothing, in lower case."""
    awaits_grade: str = ""
    """A regular expression for the cell of work that is not graded yet. A group `grade` may hold an earlier grade."""


class ClassList(Protocol):
    """The members of `roster.Roster` that a platform may use. The position of a column counts from 0."""

    sheet: Sheet
    head: list[str]
    rows: list[Row]
    """All rows below the headings."""
    name_columns: set[int | None]
    student_columns: set[int]
    """The columns with the ids, names and teams."""

    @property
    def student_rows(self) -> list[Row]:
        """The rows about students."""

    @property
    def rows_by_line(self) -> dict[int, Row]:
        """All rows below the headings."""

    def column(self, *names: str) -> int | None:
        """Return the position of the first column with one of these names (in any spelling), or None."""

    def cell(self, row: Row, *names: str) -> str:
        """Return the cell of a row in the column with one of these names, or ""."""

    def name(self, row: Row) -> str:
        """Return the name of a student, or ""."""

    def labels(self, row: Row) -> list[str]:
        """Return the ids and names in a row."""

    def id_columns(self) -> list[int]:
        """Return the positions of the columns with ids."""

    def has_english_headings(self) -> bool:
        """Whether a column with ids or names has an English heading."""

    def add_alias(self, name: str, position: int) -> None:
        """Give a column a further name, unless the list has a column with that name."""


class ListReader:
    """Reads a platform's conventions in a roster. Override only the methods that the platform needs.

    Every reader is asked about every list. So a method must return its default, which means "I see nothing here",
    unless it finds the platform's own heading or text.
    """

    team_headings: tuple[str, ...] = ()
    """Ambiguous headings that mean a team in this one list. `find_columns` may set them."""

    def __init__(self, table: ClassList) -> None:
        self.table = table

    @staticmethod
    def recognises_rows(rows: list[Row]) -> bool:
        """Whether these rows are those of a roster, although the headings above them are unknown."""
        return False

    def find_columns(self) -> None:
        """Name columns with `table.add_alias`. This runs first, before the table knows its students and labels."""

    def ids(self, position: int | None, cells: list[str]) -> list[str] | None:
        """Return the ids in a column's cells, if the platform adds text to them. `position` is None for full names."""
        return None

    def excludes_column(self, position: int) -> bool:
        """Whether a column cannot take points, for example because the platform computes it."""
        return False

    def check_takes_points(self, lab: str) -> None:
        """Raise `BadUsage` if the list's assignment is not graded in points."""

    def maximum(self, position: int) -> float | None:
        """Return the maximum to which a column's points are scaled. 0 means that the column surely has none."""
        return None

    def assignments(self) -> list[str]:
        """Return the headings of the assignments that have late marks of their own.

        The parameter `assignment` of the methods below is the heading of the one that is being graded, or "".
        """
        return []

    def is_late(self, row: Row, assignment: str) -> bool:
        """Whether the student's work is marked as late."""
        return False

    def late_mark(self, row: Row) -> LateMark | None:
        """Return by how much the platform calls the work late, which may be 0 minutes. None if it does not say."""
        return None

    def is_reopened(self, row: Row) -> bool:
        """Whether the row's time and late mark are those of a new, empty attempt, and not of a hand-in."""
        return False

    def remark(self, row: Row) -> str:
        """Return what the row says about the student's work that belongs into the note of the grade, or ""."""
        return ""

    def time_column(self, assignment: str) -> int | None:
        """Return the position of the column with the times of this assignment's hand-ins."""
        return None

    def extension(self, row: Row) -> str:
        """Return the student's extension as it is written, if it is in no column such as `extension`."""
        return ""


class GradedRow(NamedTuple):
    """A student's row in the roster, with the grade."""

    row: Row
    grade: Grade
    number: float | None
    """The number for the cell: the points, scaled to the maximum of the column. None if the cell gets no number."""


class ListWriter:
    """Writes `import.csv`. If no platform recognises the roster, this class keeps its format.

    Invariant: importing the file sets the grades that the export has announced, and changes nothing else.
    """

    new_column_advice = ""
    """A line that staff see if a column is added for the lab."""
    above_maximum = "Above the maximum, which your gradebook may refuse"
    """The text before the names of the students with such a grade."""
    takes_above_maximum = True
    """If false, the maximum is exported in place of a higher grade."""

    def __init__(self, table: ClassList) -> None:
        self.table = table

    def recognises_list(self) -> bool:
        """Whether the roster is from this platform. Every subclass must override this."""
        return False

    def new_heading(self, lab: str) -> str:
        """Return the heading of a column that is added for a lab."""
        return lab

    def maximum_row(self) -> Row | None:
        """Return the row into which the maximum of an added column is written, or None."""
        return None

    def objections(self, rows: list[GradedRow], position: int | None) -> Iterator[tuple[GradedRow, str]]:
        """Yield the rows whose number the platform would not take as it is, each with the reason and the remedy.

        Each row has the number that it should have after the import, also if its cell is to stay as it is. `position`
        is the column of the points, or None for a new one.
        """
        return iter(())

    def notes(self, rows: list[GradedRow]) -> Iterator[str]:
        """Yield what staff should know before they import the grades of these rows."""
        return iter(())

    def write(self, rows: list[Row], position: int) -> bytes:
        """Return the file. `rows` are the headings and the rows with a new grade, which is in column `position`.

        In a list with semicolons, points may have a decimal comma. Leave out all that the platform would import besides
        the points, such as comments and the grades of other assignments.
        """
        table = self.table
        columns = {*table.student_columns, position, table.column("maximum grade")} - {None}
        cells = select_columns(rows, (each for each in range(len(rows[0].cells)) if each in columns))
        return spreadsheet.as_csv(cells, table.sheet.separator, table.sheet.encoding)


def select_columns(rows: list[Row], positions: Iterable[int | None]) -> list[list[str]]:
    """Return the rows with only these columns, in this order. None stands for a column that the list lacks."""
    present = [position for position in positions if position is not None]
    return [[row.cells[position] for position in present] for row in rows]


def maximum_in_heading(heading: str, prefix: str) -> float | None:
    """Return the number after the regular expression `prefix`. Return None if there is none, and 0 if unreadable."""
    match = re.search(rf"(?:{prefix})(?P<number>\d[\d.,]*)", heading, re.IGNORECASE)
    if not match:
        return None
    digits = re.sub(r",(?=\d{3}$)", "", match["number"])  # 1,000 is a thousand
    return spreadsheet.parse_number(digits) or 0


def maximum_in_column(table: ClassList, name: str) -> float | None:
    """Return the first number other than 0 that a student has in the column `name`, or None."""
    for row in table.student_rows:
        if maximum := spreadsheet.parse_number(table.cell(row, name)):
            return maximum
    return None
