"""Choose the column of a roster that gets the points, and find its maximum."""

import re
from typing import Final, NamedTuple

from labs.grade.intake.column_headings import ID_HEADINGS, NAME_HEADINGS, NAME_PART_HEADINGS, TEAM_HEADINGS, key, title
from labs.grade.intake.platforms import PLATFORMS
from labs.grade.intake.platforms.list_format import maximum_in_column
from labs.grade.intake.roster import Roster
from labs.grade.intake.spreadsheet import parse_number
from labs.support.exit_status import BadUsage

_NON_GRADE_HEADINGS: Final = (
    *ID_HEADINGS,
    *NAME_HEADINGS,
    *NAME_PART_HEADINGS,
    *TEAM_HEADINGS,
    "path",
    "section",
    "status",
    "maximum grade",
)
_OTHER_WORK_HEADING: Final = re.compile(
    r"check|milestone|report|write|quiz|part|bonus|extra|design|demo|review|survey|style|late|comment|pre\W?lab|\d[a-z]\b"
    r"|\d\.\d",
    re.IGNORECASE,
)
"""Matches a heading that may be for other work than the whole lab, such as "Lab 1 report" or "Lab 1a"."""


class Column(NamedTuple):
    """The column that gets the points."""

    name: str
    maximum: float | None
    """None if the list has no maximum. Then the points are not scaled."""
    position: int | None
    """The number of the column, from 0. None if the column is added to the list."""


def _awaits_grade(cell: str) -> re.Match[str] | None:
    """Return a match if the cell has a platform's text for work that is not graded yet, or else None."""
    for platform in PLATFORMS:
        pattern = platform.placeholders.awaits_grade
        if pattern and (match := re.fullmatch(pattern, cell, re.IGNORECASE)):
            return match
    return None


def grade_in(cell: str) -> str:
    """Return the grade in a cell, or "". If there is none, a platform may write a text such as "-"."""
    grade = cell.strip()
    if waiting := _awaits_grade(grade):
        earlier_grade = waiting.groupdict().get("grade") or ""
        grade = earlier_grade.strip()
    return "" if grade == "-" else grade


def number_in(cell: str, target: Column) -> float | None:
    """Return the grade in a cell as a number, or None. In a column out of 100, 80 may be written as "80.00 %"."""
    grade = grade_in(cell)
    return parse_number(grade.removesuffix("%") if target.maximum == 100 else grade)


def is_blank(cell: str) -> bool:
    """Whether a cell contains no grade."""
    return not grade_in(cell)


def column(table: Roster, lab: str, wanted: str | None = None) -> Column:
    """Return the column named `wanted`, or else the lab's column. Raises `BadUsage` instead of guessing."""
    usable = [position for position in range(len(table.head)) if _takes_points(table, position)]
    candidates = _named(table, usable, wanted) if wanted else _of_lab(table, usable, lab)
    new = new_column(table, lab)
    if not candidates and (not wanted or wanted in (lab, new.name)):
        return new
    names = " and ".join(repr(table.head[position]) for position in candidates)
    if not candidates:
        problem = f"the roster has no column {wanted!r} for points"
    elif len(candidates) > 1:
        problem = f"the columns {names} of the roster could each be meant for {lab}"
    elif not wanted and not _is_clear(table, candidates[0], lab):
        problem = f"the column {names} of the roster may be for other work than {lab}"
    else:
        for reader in table.readers:
            reader.check_takes_points(lab)
        position = candidates[0]
        return Column(table.head[position], _maximum(table, position), position)
    choices = [repr(table.head[position]) for position in usable]
    if not _named(table, usable, lab):
        choices.append(f"{lab!r} (a new column)")
    raise BadUsage(f"{problem}. Choose one with --column: {', '.join(choices)}")


def new_column(table: Roster, lab: str) -> Column:
    """Return a column that is added for a lab."""
    return Column(table.writer.new_heading(lab), maximum=None, position=None)


def _takes_points(table: Roster, position: int) -> bool:
    heading = table.head[position].strip()
    if not heading or any(reader.excludes_column(position) for reader in table.readers):
        return False
    return all(table.column(name) != position for name in _NON_GRADE_HEADINGS)


def _named(table: Roster, usable: list[int], wanted: str) -> list[int]:
    exact = [position for position in usable if table.head[position].strip().lower() == wanted.strip().lower()]
    if exact or title(wanted) != wanted.strip():  # "Lab 1 (4711)" never stands for "Lab 1 (4712)"
        return exact
    return [position for position in usable if key(title(table.head[position])) == key(wanted)]


def _pattern(lab: str) -> re.Pattern[str]:
    """Match "Lab 1" and "lab_01" for lab1, but not "Lab 10"."""
    # Allow separators and zeros before the lab's number, and no further digit after it.
    name = re.sub(r"(\d+)$", r"[\\W_]*0*\1(?!\\d)", re.escape(lab))
    return re.compile(f"(?<![a-z]){name}", re.IGNORECASE)


def _assignment_column(table: Roster) -> int | None:
    """Return the column of the grades if the list is about one assignment, or else None."""
    return table.column("grade")


def _of_lab(table: Roster, usable: list[int], lab: str) -> list[int]:
    """Return the columns that may be meant for a lab."""
    assignment = _assignment_column(table)
    pattern = _pattern(lab)
    return [position for position in usable if position == assignment or pattern.search(title(table.head[position]))]


def _is_clear(table: Roster, position: int, lab: str) -> bool:
    """Whether a column is surely the lab's. A column with a longer name, like "Lab 1: Replication", must be empty."""
    name = title(table.head[position])
    if position == _assignment_column(table) or _pattern(lab).fullmatch(name):
        return True
    return not _OTHER_WORK_HEADING.search(name) and all(is_blank(row.cells[position]) for row in table.student_rows)


def _maximum(table: Roster, position: int) -> float | None:
    for reader in table.readers:
        maximum = reader.maximum(position)
        if maximum is not None:
            return maximum or None
    return maximum_in_column(table, "maximum grade") if position == _assignment_column(table) else None
