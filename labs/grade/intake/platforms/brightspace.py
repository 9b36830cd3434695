"""The downloads and rosters of Brightspace.

In a download, `123-456 - Ann Lee - Mar 2, 2026 914 PM` is a folder, or the beginning of the name of a file.

The numbers are internal, so only the name leads to a row of the roster. Some sites put the student's id before the
name: `123-456 - N0042 - Ann Lee- 2 March 2026 2114`.
"""

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from typing import Final

from labs.grade.intake import dates
from labs.grade.intake.name_comparison import has_name_of
from labs.grade.intake.platforms.download_format import DownloadFormat, DownloadPart, FileReader, full_matches
from labs.grade.intake.platforms.list_format import Headings, ListReader, ListWriter, maximum_in_heading, select_columns
from labs.grade.intake.platforms.matcher import Matcher
from labs.grade.intake.platforms.record import Platform
from labs.grade.intake.spreadsheet import Row, as_csv
from labs.grade.intake.student_entry import StudentEntry

_NAME: Final = re.compile(r"(?P<id>\d+-\d+) - (?P<name>.+?) ?- (?P<time>((?!- ).)*\d{4}\S* \d.*?)( - .*)?")
_END_OF_LINE: Final = "end-of-line indicator"
"""The last column of a roster."""
_NO_POINTS: Final = re.compile(r" ((Scheme|Grade) Symbol|Weighted Grade.*)$")
"""Matches the heading of a column that belongs to an assignment, but does not take its points."""


def read(names: Sequence[str], _content: FileReader) -> Iterator[DownloadPart]:
    """Yield the parts of a download."""
    matches = full_matches(_NAME, names)
    for match in matches:
        time = _time(match["time"])
        yield DownloadPart(
            path=match[0],
            id=match["id"],
            name=match["name"],
            attempt=int(f"{time:%Y%m%d%H%M}") if time else None,
            time=str(time) if time else "",
            written_time=match["time"],
        )
    if matches and "index.html" in names:
        yield DownloadPart("index.html", "")


def _time(text: str) -> datetime | None:
    """Return the time, or None if it cannot be read. A file name has no colon, so 120 PM is 1:20."""
    with_colon, count = re.subn(r"(?<= )(\d\d?)[:_.]?(\d\d(\s?[AP]\.?\s?M\.?)?)$", r"\1:\2", text, flags=re.IGNORECASE)
    with suppress(dates.TimeParseError):
        if count or re.search(r"\d ?h ?\d\d$", text):
            return dates.parse_time(with_colon).clock
    return None


class _BrightspaceMatcher(Matcher):
    def known_as(self, work: StudentEntry) -> tuple[str, ...]:
        return ()

    def lines(self, work: StudentEntry) -> list[int]:
        return self.students.with_name(work.name) or self.students.with_team(work.name) or self._with_id_and_name(work)

    def _with_id_and_name(self, work: StudentEntry) -> list[int]:
        """Return the lines for a name such as "N0042 - Ann Lee". The list may lack the id or the name."""
        student_id, _, name = work.name.partition(" - ")
        lines = self.students.with_any_id(student_id) if name else []
        if not lines:
            return self.students.with_name(name)
        listed_name = self.table.name(self.students.rows[lines[0]])
        return lines if has_name_of(replace(work, name=name), listed_name) else []

    def advice(self) -> str:
        if self.table.name_columns:
            return super().advice()
        return "Brightspace's download has only names. Export the grades again, with Last Name and First Name"


class _BrightspaceReader(ListReader):
    def excludes_column(self, position: int) -> bool:
        return position == self.table.column(_END_OF_LINE) or bool(_NO_POINTS.search(self.table.head[position].strip()))

    def maximum(self, position: int) -> float | None:
        return maximum_in_heading(self.table.head[position], prefix="MaxPoints:")


class _BrightspaceWriter(ListWriter):
    above_maximum = 'Above the maximum, which Brightspace takes only if the grade item has "Can Exceed"'

    def recognises_list(self) -> bool:
        return self.table.column(_END_OF_LINE) is not None

    def new_heading(self, lab: str) -> str:
        return f"{lab} Points Grade"

    def write(self, rows: list[Row], position: int) -> bytes:
        table = self.table
        positions = [table.column("org defined id"), table.column("username"), position, table.column(_END_OF_LINE)]
        return as_csv(select_columns(rows, positions), table.sheet.separator, table.sheet.encoding)


PLATFORM: Final = Platform(
    name="Brightspace",
    download=DownloadFormat(read),
    matcher=_BrightspaceMatcher,
    headings=Headings(student_numbers=("org defined id",), decoration=r" (Points|Text) Grade( <.*)?$"),
    list_reader=_BrightspaceReader,
    list_writer=_BrightspaceWriter,
)
