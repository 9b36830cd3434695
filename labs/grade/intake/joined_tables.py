"""Join several tables about one class by student, such as a gradebook and a table of teams.

One table is the roster: it says who is in the class, and gets the points. The others only add cells to its rows.
"""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from contextlib import suppress
from os.path import abspath
from pathlib import Path
from typing import Final, NamedTuple

from labs.grade.intake import points_column, roster
from labs.grade.intake.column_headings import (
    EXTENSION_HEADINGS,
    HAND_IN_TIME_HEADINGS,
    ID_HEADINGS,
    TEAM_HEADINGS,
    key,
)
from labs.grade.intake.platforms.list_format import ListWriter
from labs.grade.intake.roster import Roster, Row, canonical_id, loose_id, unique_places
from labs.grade.intake.submission_owners import name_key
from labs.support.exit_status import BadUsage
from labs.support.text import pluralize, truncate_middle

AddedCells = dict[str, dict[int, str]]
"""Cells for a roster, by heading and line."""

_SAME_MEANING: Final = (TEAM_HEADINGS, EXTENSION_HEADINGS, HAND_IN_TIME_HEADINGS, ("path",), ("role",))
"""The columns in which the tables must agree, besides those with ids. Each entry has the headings of one column."""


class JoinedTables(NamedTuple):
    """A roster with the cells of further tables."""

    file: Path
    added: AddedCells
    notes: list[str]


class _Table(NamedTuple):
    file: Path
    roster: Roster

    def place(self, line: int) -> str:
        return f"{self.file}, line {line}"


def join(files: Sequence[Path], lab: str, column: str | None) -> JoinedTables:
    """Choose the roster among these tables, and add the others to it. Raises `BadUsage` if they do not fit together."""
    if len(files) == 1:
        return JoinedTables(files[0], {}, [])
    tables = [_Table(file, roster.read(file)) for file in dict.fromkeys(files)]
    main = max(tables, key=lambda table: _takes_points(table.roster, lab, column))
    cells = _Cells(main)
    notes = []
    for other in tables:
        if other is main:
            continue
        lines = _lines_in(main, other)
        if other.roster.team_column is not None:  # even an empty column replaces the teams of earlier rosters
            cells.add_column("team", "team")
        for row in other.roster.student_rows:
            if row.line in lines:
                cells.add(lines[row.line], other, row)
        count = pluralize(len(set(lines.values())), "student")
        notes.append(f"{other.file} adds to {count} of {main.file}")
        if other.roster.team_column is None:
            notes[-1] += ", but has no column 'team'"
        if rest := [str(row.line) for row in other.roster.student_rows if row.line not in lines]:
            notes[-1] += f". Its other lines fit nobody there, and are left out: {truncate_middle(', '.join(rest))}"
    return JoinedTables(main.file, cells.added, notes)


def _takes_points(table: Roster, lab: str, column: str | None) -> tuple[bool, bool, int]:
    """Return whether a table is a platform's own export, whether it has a column for the points, and its length."""
    has_column = False
    with suppress(BadUsage):  # the grader reports an unclear column
        has_column = bool(lab or column) and points_column.column(table, lab, column).position is not None
    return type(table.writer) is not ListWriter, has_column, len(table.student_rows)


# --- which rows belong together --------------------------------------------------------------------------------------


def _lines_in(main: _Table, other: _Table) -> dict[int, int]:
    """Return the line in the roster for each line of another table that has one. Raises `BadUsage`.

    The platforms' exports call the same ids by different headings. So the content decides which columns belong
    together. All ids of a row, and its name, must lead to the same student.
    """
    ours: dict[int | None, dict[str, int]]
    ours = {position: unique_places(_ids(main.roster, position)) for position in _id_positions(main.roster)}
    votes: dict[int, set[int]] = defaultdict(set)
    for position in _id_positions(other.roster):
        theirs = _ids(other.roster, position)
        matches = {
            each: {line: ids[name] for line, name in theirs.items() if name in ids} for each, ids in ours.items()
        }
        best = max(matches.values(), key=len, default={})
        has_same_heading = best is matches.get(main.roster.column(other.roster.head[position]))
        if has_same_heading or len(best) > min(len(theirs), len(main.roster.student_rows)) / 2:  # or it may be chance
            for line, main_line in best.items():
                votes[line].add(main_line)
    names = unique_places({row.line: name_key(main.roster.name(row)) for row in main.roster.student_rows})
    has_common_ids = bool(votes)
    for row in other.roster.student_rows:
        by_name = names.get(name_key(other.roster.name(row)))
        # A row whose ids are unknown is about somebody else, even if a student has the same name.
        if by_name and (row.line in votes or not (has_common_ids and other.roster.ids(row))):
            votes[row.line].add(by_name)
    for line, main_lines in votes.items():
        if len(main_lines) > 1:
            lines = " and ".join(map(str, sorted(main_lines)))
            raise BadUsage(f"{other.place(line)} fits different students, in lines {lines} of {main.file}. Correct it")
    if not votes:
        raise BadUsage(
            f"{other.file} and {main.file} have too few students in common. Give both a column with the same ids. "
            "If they list different students, put all rows into one table"
        )
    return {line: min(main_lines) for line, main_lines in votes.items()}


def _id_positions(table: Roster) -> list[int]:
    """Return the columns with ids, including those with headings such as canvas_user_id."""
    known = table.id_columns()
    others = [position for position, name in enumerate(table.head) if key(name).endswith(("userid", "loginid"))]
    return list(dict.fromkeys([*known, *others]))


def _ids(table: Roster, position: int) -> dict[int, str]:
    cells = {row.line: row.cells[position] for row in table.student_rows}
    return {line: loose_id(canonical_id(cell)) for line, cell in cells.items() if _has_value(cell)}


def _has_value(cell: str) -> bool:
    return not (roster.is_empty(cell) or roster.is_error(cell))


# --- what the other tables add ---------------------------------------------------------------------------------------


class _Cells:
    """The cells that the tables have for the rows of the roster, and where each is from."""

    def __init__(self, main: _Table) -> None:
        self.added: AddedCells = {}
        self._headings: dict[str, str] = {}
        """The heading that the joined table has for each meaning."""
        self._known: dict[tuple[int, str], tuple[str, str]] = {}
        """The cell and its place, by line and meaning."""
        self._has_names = bool(main.roster.name_columns)
        for position, heading in enumerate(main.roster.head):
            self._headings.setdefault(_meaning(main.roster, position), heading)
        for row in main.roster.student_rows:
            for meaning, _, cell in _filled_cells(main, row):
                self._known.setdefault((row.line, meaning), (cell, main.place(row.line)))

    def add_column(self, meaning: str, heading: str) -> dict[int, str]:
        """Return the added cells of a column. It gets this heading unless it has one already."""
        return self.added.setdefault(self._headings.setdefault(meaning, heading), {})

    def add(self, line: int, table: _Table, row: Row) -> None:
        """Add a row of another table to a line of the roster. Raises `BadUsage` if it contradicts what is known."""
        for meaning, heading, cell in _filled_cells(table, row):
            if self._has_names and table.roster.column(heading) in table.roster.name_columns:
                continue
            if (line, meaning) not in self._known:
                self._known[line, meaning] = cell, table.place(row.line)
                self.add_column(meaning, heading)[line] = cell
                continue
            known, place = self._known[line, meaning]
            if _must_agree(meaning) and loose_id(known) != loose_id(cell):
                raise BadUsage(
                    f"the tables contradict each other in the column {heading!r}: {place} has {known!r}, and "
                    f"{table.place(row.line)} has {cell!r}. Correct one of them"
                )


def _meaning(table: Roster, position: int) -> str:
    """Return the same text for the columns of different tables that say the same."""
    if position == table.team_column:
        return "team"
    heading = key(table.head[position])
    return next((key(names[0]) for names in _SAME_MEANING if heading in map(key, names)), heading)


def _must_agree(meaning: str) -> bool:
    """A bare "id" is not compared, because each table may mean another kind of id by it."""
    return meaning in map(key, (*(names[0] for names in _SAME_MEANING), *ID_HEADINGS[2:]))


def _filled_cells(table: _Table, row: Row) -> Iterator[tuple[str, str, str]]:
    """Yield the meaning, the heading and the text of each cell that says something."""
    for position, (heading, cell) in enumerate(zip(table.roster.head, row.cells, strict=True)):
        meaning = _meaning(table.roster, position)
        if meaning == "team":
            heading, cell = "team", table.roster.team(row) if position == table.roster.team_column else ""
        if heading.strip() and _has_value(cell):
            yield meaning, heading, abspath(table.file.parent / cell.strip()) if meaning == "path" else cell.strip()
