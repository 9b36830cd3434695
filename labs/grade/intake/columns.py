"""Choose the column of a class list that gets the points, and find its maximum."""

import re
from typing import Final, NamedTuple

from labs.grade.intake.headings import FIRST_AND_LAST, IDS, NAMES, TEAMS, key, title
from labs.grade.intake.roster import Roster
from labs.grade.intake.spreadsheet import number
from labs.support.usage import BadUsage

END_OF_LINE: Final = "end-of-line indicator"
"""The last column of a list from Brightspace."""
AWAITS_GRADE: Final = re.compile(r"(?:needs grading|in progress) ?(?:\((.*)\))?", re.IGNORECASE)
"""Blackboard writes this if there is a new attempt. The grade of an earlier one follows in parentheses."""
_OWN: Final = ("grade", "total score")
"""The column of the grades in a list about one assignment, from Moodle or Gradescope."""
_NO_GRADES: Final = (*IDS, *NAMES, *FIRST_AND_LAST, *TEAMS, "path", "section", "status", "maximum grade", END_OF_LINE)
_NO_POINTS: Final = re.compile(
    r"( - (Max Points|Submission Time|Lateness.*)|\((Feedback|Letter)\)| (Scheme|Grade) Symbol| Weighted Grade.*)$"
)
_OTHER_WORK: Final = re.compile(
    r"check|milestone|report|write|quiz|part|bonus|extra|design|demo|review|survey|style|late|comment|pre\W?lab|\d[a-z]\b"
    r"|\d\.\d",
    re.IGNORECASE,
)


class Column(NamedTuple):
    """The column that gets the points."""

    name: str
    maximum: float | None
    """None if the list has no maximum. Then the points are not scaled."""
    position: int | None
    """From 0. None if the column is added to the list."""


def grade_in(cell: str) -> str:
    """Return the grade in a cell, or "". Moodle and Blackboard fill cells without a grade with a text."""
    waiting = AWAITS_GRADE.fullmatch(cell.strip())
    grade = ((waiting[1] or "") if waiting else cell).strip()
    return "" if grade == "-" else grade


def is_blank(cell: str) -> bool:
    """Whether a cell contains no grade."""
    return not grade_in(cell)


def column(table: Roster, lab: str, wanted: str | None = None) -> Column:
    """Return the column named `wanted`, or else the lab's column. Raises `BadUsage` instead of guessing."""
    usable = [position for position in range(len(table.head)) if _takes_points(table, position)]
    found = _named(table, usable, wanted) if wanted else _of_lab(table, usable, lab)
    new = new_column(table, lab)
    if not found and (not wanted or wanted in (lab, new.name)):
        return new
    names = " and ".join(repr(table.head[position]) for position in found)
    if not found:
        problem = f"the class list has no column {wanted!r} for points"
    elif len(found) > 1:
        problem = f"the columns {names} of the class list could each be meant for {lab}"
    elif not wanted and not _is_clear(table, found[0], lab):
        problem = f"the column {names} of the class list may be for other work than {lab}"
    elif table.is_worksheet and table.column("scale") is not None:
        raise BadUsage(f"this assignment uses a scale. Change it to points in Moodle, or pass --column {lab!r}")
    else:
        return Column(table.head[found[0]], _maximum(table, found[0]), found[0])
    choices = [repr(table.head[position]) for position in usable]
    choices += [] if _named(table, usable, lab) else [f"{lab!r} (a new column)"]
    raise BadUsage(f"{problem}. Choose one with --column: {', '.join(choices)}")


def new_column(table: Roster, lab: str) -> Column:
    """Return a column that is added for a lab."""
    return Column(lab if table.column(END_OF_LINE) is None else f"{lab} Points Grade", None, None)


def _takes_points(table: Roster, position: int) -> bool:
    heading = table.head[position].strip()
    is_computed = table.points_possible is not None and "(" in table.points_possible.cells[position]  # (read only)
    return bool(heading) and not (
        is_computed or position in map(table.column, _NO_GRADES) or _NO_POINTS.search(heading)
    )


def _named(table: Roster, usable: list[int], wanted: str) -> list[int]:
    exact = [position for position in usable if table.head[position].strip().lower() == wanted.strip().lower()]
    if exact or title(wanted) != wanted.strip():  # "Lab 1 (4711)" never stands for "Lab 1 (4712)"
        return exact
    return [position for position in usable if key(title(table.head[position])) == key(wanted)]


def _pattern(lab: str) -> re.Pattern[str]:
    """Match "Lab 1" and "lab_01" for lab1, but not "Lab 10"."""
    return re.compile("(?<![a-z])" + re.sub(r"(\d+)$", r"[\\W_]*0*\1(?!\\d)", re.escape(lab)), re.IGNORECASE)


def _own(table: Roster) -> int | None:
    """Return the column of the grades if the list is about one assignment. Elsewhere, a total is a sum of several."""
    return table.column("grade") if table.column("maximum grade") is None else table.column(*_OWN)


def _of_lab(table: Roster, usable: list[int], lab: str) -> list[int]:
    return [each for each in usable if each == _own(table) or _pattern(lab).search(title(table.head[each]))]


def _is_clear(table: Roster, position: int, lab: str) -> bool:
    """Whether a column is surely the lab's. With a longer name, such as "Lab 1: Replication", it must be empty."""
    name = title(table.head[position])
    if position == _own(table) or _pattern(lab).fullmatch(name):
        return True
    return not _OTHER_WORK.search(name) and all(is_blank(row.cells[position]) for row in table.student_rows)


def _maximum(table: Roster, position: int) -> float | None:
    heading = table.head[position].strip()
    if table.points_possible:
        return number(table.points_possible.cells[position]) or None
    if told := re.search(r"(?:MaxPoints:|\[[^\[\]:]+: )(\d[\d.,]*)", heading, re.IGNORECASE):
        return number(re.sub(r",(?=\d{3}$)", "", told[1])) or None
    if heading.endswith("(Percentage)"):
        return 100
    source = "maximum grade" if position == _own(table) else f"{heading} - max points"
    return next(filter(None, (number(table.cell(row, source)) for row in table.student_rows)), None)
