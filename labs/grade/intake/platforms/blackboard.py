"""The downloads and rosters of Blackboard.

In a download, `Lab 1_alee_attempt_2026-03-02-21-14-03_lab1.zip` belongs to the user or group alee.

Each attempt also has a receipt, whose name ends with the time and `.txt`.
"""

import re
from collections.abc import Iterator, Sequence
from datetime import datetime
from itertools import takewhile
from typing import Final

from labs.grade.intake.platforms.download_format import DownloadFormat, DownloadPart, FileReader, full_matches
from labs.grade.intake.platforms.list_format import (
    Headings,
    ListReader,
    ListWriter,
    Placeholders,
    maximum_in_heading,
    select_columns,
)
from labs.grade.intake.platforms.record import Platform
from labs.grade.intake.spreadsheet import Row, as_csv

_NAME: Final = re.compile(r"(?P<head>[^_]*_.+?)_[^\W\d_]+_(?P<time>\d{4}(-\d\d){5})(_.*|\.txt)")
_GRADES: Final = re.compile(r"\|\d+$")
"""In a roster, the heading of each column with grades ends with a number such as "|4711"."""


def read(names: Sequence[str], _content: FileReader) -> Iterator[DownloadPart]:
    """Yield the parts of a download.

    A file's name begins with the assignment's title and the username, and both may contain `_`. We take the beginning
    that all names have in common as the title. But if the only users are `a_lee` and `a_kim`, that includes `a_`. So
    each possible username becomes an alias, the longest first: `a_lee`, then `lee`.
    """
    matches = full_matches(_NAME, names)
    columns = zip(*(match["head"].split("_")[:-1] for match in matches), strict=False)
    common_words = list(takewhile(lambda column: len(set(column)) == 1, columns))
    title_words = max(1, len(common_words))
    for match in matches:
        words = match["head"].split("_")
        users = tuple("_".join(words[start:]) for start in range(1, title_words + 1))
        yield DownloadPart(
            path=match[0],
            id=users[-1],
            name=users[-1],
            attempt=int(match["time"].replace("-", "")),
            aliases=users,
            time=_time(match["time"]),
            written_time=match["time"],
        )


def _time(text: str) -> str:
    try:
        return str(datetime.strptime(text, "%Y-%m-%d-%H-%M-%S"))
    except ValueError:
        return ""


class _BlackboardReader(ListReader):
    def maximum(self, position: int) -> float | None:
        """The heading contains "[Total Pts: 20", or a translation of it."""
        return maximum_in_heading(self.table.head[position], prefix=r"\[[^\[\]:]+: ")


class _BlackboardWriter(ListWriter):
    new_column_advice = "Blackboard adds a new column as text, which counts in no total. Change it to a score there."

    def recognises_list(self) -> bool:
        if all(self.table.column(name) is not None for name in ("username", "last access", "availability")):
            return True
        return any(_GRADES.search(heading) for heading in self.table.head)

    def write(self, rows: list[Row], position: int) -> bytes:
        """The columns about the student come first. Each column of grades may be followed by its comments."""
        head = self.table.head
        first_grades = next((each for each, heading in enumerate(head) if _GRADES.search(heading)), len(head))
        cells = select_columns(rows, sorted({*range(first_grades), *self.table.student_columns, position}))
        # Blackboard takes tabs only in a file whose name ends in .xls.
        return as_csv(cells, ",", "utf-8-sig", quoted=True)


PLATFORM: Final = Platform(
    name="Blackboard",
    download=DownloadFormat(read),
    headings=Headings(decoration=r" ?(\[[^\[\]]*\] ?)?\|\d+$| \[Total Pts.*"),
    # Blackboard writes this if there is a new attempt. The grade of an earlier one follows in parentheses.
    placeholders=Placeholders(awaits_grade=r"(?:needs grading|in progress) ?(?:\((?P<grade>.*)\))?"),
    list_reader=_BlackboardReader,
    list_writer=_BlackboardWriter,
)
