"""The downloads and rosters of Canvas.

In a download, `leeann_LATE_123_45678_lab1.zip` is the file 45678 of the user 123.

The file of a group has the name of the group, and the id of one member.
"""

import re
from collections.abc import Iterator, Sequence
from functools import cached_property
from typing import Final

from labs.grade.intake.name_comparison import is_name_of
from labs.grade.intake.platforms import canvas_feedback
from labs.grade.intake.platforms.canvas_names import FILE_NAME
from labs.grade.intake.platforms.download_format import (
    DownloadFormat,
    DownloadPart,
    FileReader,
    LatenessSource,
    full_matches,
)
from labs.grade.intake.platforms.list_format import (
    ClassList,
    GradedRow,
    Headings,
    ListReader,
    ListWriter,
    Placeholders,
    select_columns,
)
from labs.grade.intake.platforms.record import Platform
from labs.grade.intake.spreadsheet import Row, as_csv, parse_number
from labs.grade.ledger.facts import by_team

_USER_ID: Final = re.compile(r"_\d+(?=_(?:\d{5,}_|text\.html|link\.html))", re.ASCII)
"""Matches each place in a name at which the id of the user could be."""
_REUPLOAD_SUFFIX: Final = re.compile(r"-\d+(?=(\.tar)?\.\w+$|$)")
"""Matches the number that Canvas adds to a repeated upload: the second `lab1.zip` is called `lab1-1.zip`."""
_POINTS_POSSIBLE: Final = "Points Possible"
"""In a roster, the row below the column names begins with this text."""
_STUDENT_COLUMNS: Final = (
    "student", "last name", "first name", "id", "sis user id", "sis login id", "integration id", "root account",
    "section",
)  # fmt: skip
"""The columns about the student, in the order that Canvas requires."""
_TOTAL_HEADING: Final = re.compile(r"(Current|Final) (Score|Points|Grade)|Override (Score|Grade|Status)")
"""Canvas takes a column whose heading contains these words for a total, and does not import it."""


def read(names: Sequence[str], _content: FileReader) -> Iterator[DownloadPart]:
    """Yield the parts of a download."""
    for match in full_matches(FILE_NAME, names):
        unclear = len(_USER_ID.findall(match[0])) > 1
        yield DownloadPart(
            path=match[0],
            id=match["id"],
            name=match["name"],
            late=bool(match["late"]) or (unclear and "_LATE_" in match[0]),
            attempt=int(match["upload"]) if match["upload"] else None,
            series=_REUPLOAD_SUFFIX.sub("", match["file"] or ""),
            unclear=unclear,
        )


def _points_possible(table: ClassList) -> Row | None:
    """Return the row with the maxima. A student with the same name would also have an id."""
    return next((row for row in table.rows if table.labels(row) == [_POINTS_POSSIBLE]), None)


class _CanvasReader(ListReader):
    @cached_property
    def _maxima(self) -> Row | None:
        return _points_possible(self.table)

    def excludes_column(self, position: int) -> bool:
        """Canvas marks a computed column with "(read only)"."""
        return self._maxima is not None and "(" in self._maxima.cells[position]

    def maximum(self, position: int) -> float | None:
        if self._maxima is None:
            return None
        return parse_number(self._maxima.cells[position]) or 0


class _CanvasWriter(ListWriter):
    above_maximum = "Above the maximum"

    def recognises_list(self) -> bool:
        return self.maximum_row() is not None

    def maximum_row(self) -> Row | None:
        return _points_possible(self.table)

    def objections(self, rows: list[GradedRow], position: int | None) -> Iterator[tuple[GradedRow, str]]:
        total = _TOTAL_HEADING.search(self.table.head[position]) if position is not None else None
        for members in by_team(rows, lambda each: each.grade):
            differs_in_group = len({each.number for each in members}) > 1 and not _is_of_member(members)
            for each in members:
                if total:
                    yield each, f"Canvas imports no column with {total[0]!r} in its title. Rename the assignment"
                elif position is not None and each.row.cells[position].strip() == "N/A":
                    yield each, "Canvas takes no grade for a cell with N/A. Assign the lab, or end anonymous grading"
                elif differs_in_group:
                    text = "the team's grades differ, but Canvas gives a group one grade. In the assignment's settings"
                    yield each, f'{text}, tick "Assign Grades to Each Student Individually"'

    def notes(self, rows: list[GradedRow]) -> Iterator[str]:
        if any(each.grade.penalty for each in rows):
            yield "The points include the late penalty. If Canvas has a late policy, too, it deducts again."

    def write(self, rows: list[Row], position: int) -> bytes:
        table = self.table
        if table.column("id") is None:  # it is not Canvas's own export
            return super().write(rows, position)
        cells = select_columns(rows, [*map(table.column, _STUDENT_COLUMNS), position])
        # Canvas can read neither tabs nor UTF-16, nor a byte order mark before "LastName".
        separator = table.sheet.separator.replace("\t", ",")
        encoding = "utf-8" if table.column("student") is None else "utf-8-sig"
        return as_csv(cells, separator, encoding)


def _is_of_member(members: list[GradedRow]) -> bool:
    """Whether no upload is named after a group. Canvas names it so if the group gets one grade."""
    uploads = (FILE_NAME.fullmatch(hand_in.label) for hand_in in members[0].grade.hand_ins)
    return all(any(is_name_of(upload["name"], each.grade.name) for each in members) for upload in uploads if upload)


PLATFORM: Final = Platform(
    name="Canvas",
    download=DownloadFormat(read, LatenessSource.MARK_IN_DOWNLOAD, has_only_files=True),
    feedback=canvas_feedback.FORMAT,
    headings=Headings(ids=("sis login id", "sis user id"), decoration=r" \(\d+\)$"),
    # Canvas adds the test student if staff have used the student view.
    placeholders=Placeholders(test_students=("Student, Test", "Test Student"), summary_rows=(_POINTS_POSSIBLE,)),
    list_reader=_CanvasReader,
    list_writer=_CanvasWriter,
)
