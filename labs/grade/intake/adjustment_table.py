"""Read a table of extensions or corrections.

The table may have the same file formats as a roster, and it names students with the same columns.

Invariant: each column that has content is either read or reported.
"""

import csv
import re
from collections.abc import Mapping, Sequence
from difflib import get_close_matches
from functools import lru_cache
from pathlib import Path
from typing import Final, NamedTuple

from labs.grade.intake import roster, spreadsheet
from labs.grade.intake.column_headings import (
    EXTENSION_HEADINGS,
    HAND_IN_TIME_HEADINGS,
    ID_HEADINGS,
    MAX_TITLE_ROWS,
    NAME_HEADINGS,
    NAME_PART_HEADINGS,
    TEAM_HEADINGS,
    key,
)
from labs.grade.intake.spreadsheet import Row, Sheet
from labs.support import input_size_limit
from labs.support.exit_status import BadUsage

HEADINGS: Final = {
    "extension": EXTENSION_HEADINGS,
    "handed in": HAND_IN_TIME_HEADINGS,
    "add": ("add", "add points", "points to add", "correction", "adjustment"),
    "reason": ("reason", "reasons", "grund"),
    "graded attempt": ("graded attempt",),
}
"""The meaning of each column that we read, with its usual names."""
_HEADING_KEYWORDS: Final = {
    "extension": r"exten|verläng|\b(ext|extra|grace|new date|due|deadline|until|days?|hours?|frist)\b",
    "handed in": r"\bhand|submi|turned|upload|receiv|abgabe|\blate|^(date|time)$",
    "add": r"\badd\b|point|\bpts|bonus|penalt|deduct|adjust|correct|punkte|percent",
    "reason": r"reason|\bwhy\b",
    "graded attempt": r"graded attempt",
}
"""For each meaning, the words that suggest that a column with an unknown heading has this meaning."""
_MIN_SIMILARITY: Final = 0.75
"""How close a heading must be to one of ours, from 0 to 1, to count as a misspelling."""
_TEAM_OR_GROUP_HEADINGS: Final = (*TEAM_HEADINGS, "group")
_EMAIL_HEADINGS: Final = ("email", "email address")
_PERSON_HEADINGS: Final = (*ID_HEADINGS, *NAME_HEADINGS, *NAME_PART_HEADINGS, *_TEAM_OR_GROUP_HEADINGS)


class StaffTableRow(NamedTuple):
    """A row that has an extension, a time or a correction for a student or a team."""

    line: int
    ids: list[str]
    others: list[str]
    """The student's names and email addresses. Those that fit no student are ignored. Empty in a row about a team."""
    team: str
    values: dict[str, str]
    """The cells that are not empty, by the meaning of their column."""


class StaffTable(NamedTuple):
    """The content of a file, and what staff must know about the rest."""

    entries: list[StaffTableRow]
    notes: list[str]
    doubts: list[str]
    """Notes about unread columns and sheets that seem to be meant for us. These need attention."""


def read(file: Path, required: Sequence[str], optional: Sequence[str] = ()) -> StaffTable:
    """Read the rows that have a value in at least one of the `required` columns. Also read the `optional` columns.

    Both parameters name columns by their keys in `HEADINGS`. Raises `BadUsage`.
    """
    value_headings = [name for meaning in required for name in HEADINGS[meaning]]
    sheet = _sheet(file, [_PERSON_HEADINGS, value_headings])
    if not sheet.rows:
        rows = _sheet(file, [_PERSON_HEADINGS]).rows
        names = [repr(name) for name in rows[0].cells if name.strip()] if rows else []
        instead = f", but has {', '.join(names)}" if names else ""
        wanted = " or ".join(map(repr, required))
        raise BadUsage(f"{file} needs a column 'student' or 'team', and a column {wanted}{instead}")
    head = sheet.rows[0].cells
    columns = _columns(file, head, (*required, *optional))
    people = _positions(head, _PERSON_HEADINGS)
    _check_cells(file, sheet, columns)
    rows = roster.Roster(sheet).rows
    entries = []
    for row in rows:
        entry = _entry(sheet, row, columns)
        if entry and any(meaning in entry.values for meaning in required):
            entries.append(entry)
    where = f"the sheet {sheet.title!r} of {file}" if sheet.workbook else str(file)
    table = StaffTable(entries, [f"Rows with a value in {where}: {len(entries)}"], [])
    for title in sheet.other_titles:
        table.doubts.append(f"The sheet {title!r} is not read. To use it, save the workbook while it is open")
    for position, name in enumerate(head):
        if position not in (*people, *columns.values()) and any(row.cells[position].strip() for row in rows):
            _report(table, name.strip() or f"number {position + 1}", (*required, *optional))
    return table


@lru_cache(maxsize=1024)
def _key(heading: str) -> str:
    """Like `column_headings.key`, but without any punctuation, as in "Student:" or "Add (%)"."""
    return re.sub(r"\W", "", key(re.sub(r"[:*?#%]|\(%\)", "", heading)))


def _positions(head: list[str], names: Sequence[str]) -> list[int]:
    keys = set(map(_key, names))
    return [position for position, heading in enumerate(head) if _key(heading) in keys]


def _sheet(file: Path, kinds: list[Sequence[str]]) -> Sheet:
    """Read a table, beginning at the first row that has a heading from each of the lists in `kinds`.

    This skips a title such as "Extensions" above the table, which fits only one of the lists.
    """

    def from_headings(rows: list[Row]) -> list[Row]:
        for number, row in enumerate(rows[:MAX_TITLE_ROWS]):
            if all(_positions(row.cells, names) for names in kinds):
                return rows[number:]
        return []

    try:
        return spreadsheet.read(input_size_limit.read(file), from_headings)
    except (OSError, ValueError, csv.Error) as error:
        raise BadUsage(f"{file} cannot be read: {error}") from None


def _columns(file: Path, head: list[str], meanings: Sequence[str]) -> dict[str, int]:
    """Return the position of the column for each meaning. A heading that is the meaning itself wins over synonyms."""
    columns = {}
    for meaning in meanings:
        positions = _positions(head, [meaning]) or _positions(head, HEADINGS[meaning])
        if len(positions) > 1:
            names = " and ".join(repr(head[position]) for position in positions)
            raise BadUsage(f"{file} has the columns {names}. Keep one, or rename the others")
        if positions:
            columns[meaning] = positions[0]
    return columns


def _check_cells(file: Path, sheet: Sheet, columns: Mapping[str, int]) -> None:
    """Raise `BadUsage` if a value would get lost."""
    head = sheet.rows[0].cells
    cells_in = dict(sheet.rows)
    for line, cells in sheet.rows:
        if any(map(str.strip, cells[len(head) :])):  # for example -1,5 without quotes
            raise BadUsage(
                f"{file}, line {line}: there are more cells than columns. Put quotes around text with commas"
            )
    for position in columns.values():
        lines = [line for line, column in sheet.formulas if column == position and line in cells_in]
        if lines and not any(cells_in[line][position] for line in lines):
            raise BadUsage(f"{file}: the formulas in {head[position]!r} have no results. Open the file, and save it")


def _entry(sheet: Sheet, row: Row, columns: Mapping[str, int]) -> StaffTableRow | None:
    """Return the content of a row, or None if it repeats the headings."""
    head = sheet.rows[0].cells
    if row.cells == head:
        return None

    def cells(names: Sequence[str]) -> list[str]:
        texts = (row.cells[position].strip() for position in _positions(head, names))
        return [cell for cell in texts if not roster.is_empty(cell)]

    team = next(iter(cells(_TEAM_OR_GROUP_HEADINGS)), "")
    # Here the column "student" counts as an id, and not as a name. Email addresses do not count as ids.
    id_headings = [heading for heading in (*ID_HEADINGS, "student") if heading not in _EMAIL_HEADINGS]
    ids = cells(id_headings)
    names = [*cells([name for name in NAME_HEADINGS if name != "student"]), " ".join(cells(NAME_PART_HEADINGS))]
    others = [name for name in names if name not in ("", team)]
    names_only_a_team = bool(team) and not ids and not others
    if not names_only_a_team:  # then an email address stands for a student, and is not just a team's contact
        others += cells(_EMAIL_HEADINGS)
    values = {}
    for meaning, position in columns.items():
        cell = row.cells[position].strip()
        if roster.is_empty(cell):
            continue
        if (row.line, position) in sheet.percentages:
            cell = f"{100 * float(cell):.10g}%"
        if "%" in head[position] and "%" not in cell:  # under a heading such as "Add (%)", 5 means 5%
            cell += "%"
        values[meaning] = cell
    return StaffTableRow(row.line, ids, others, team, values)


def _suggests(words: str, meaning: str) -> bool:
    """Whether the words of an unknown heading suggest that its column has this meaning."""
    return bool(
        re.search(_HEADING_KEYWORDS[meaning], words) or get_close_matches(words, [meaning], cutoff=_MIN_SIMILARITY)
    )


def _report(table: StaffTable, heading: str, meanings: Sequence[str]) -> None:
    """Add a line about a column that is not read."""
    words = " ".join(re.findall(r"[^\W_]+", heading.casefold()))
    like = [meaning for meaning in meanings if _suggests(words, meaning)]
    if re.fullmatch(r"(lab|assignment|project|homework|exercise|aufgabe)( name| id| number)?", words):
        advice = "Keep only the rows of this lab, and remove the column"
        table.doubts.append(f"The column {heading!r} is not read, so every row counts for this lab. {advice}")
    elif like:
        advice = f"If it is meant as {like[0]!r}, give it that name. Otherwise remove it"
        table.doubts.append(f"The column {heading!r} is not read. {advice}")
    elif _positions([heading], HEADINGS["add"]):
        table.notes.append(f"The column {heading!r} is not read. For corrections, name the file with --corrections")
    elif _positions([heading], (*EXTENSION_HEADINGS, *HAND_IN_TIME_HEADINGS)):
        table.notes.append(f"The column {heading!r} is not read. For times, name the file with --extensions")
    else:
        table.notes.append(f"The column {heading!r} is not read")
