"""Corrections by hand: from the options of `lab regrade`, or from a CSV file."""

import csv
import math
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from labs.grade.intake import roster, spreadsheet
from labs.grade.ledger.facts import Adjustment, reason_key
from labs.grade.ledger.grades import Grade
from labs.grade.ledger.rules import Ledger
from labs.grade.output.result_files import ROSTER
from labs.scoring.results import Points
from labs.support.usage import BadUsage

_AMOUNT: Final = re.compile(r"([-+]?(?:\d+[.,]?\d*|[.,]\d+)(?:e[-+]?\d+)?)\s*(%?)", re.IGNORECASE)


class Names:
    """Finds students by anything in the class list, and teams by their names."""

    def __init__(self, grades: Mapping[str, Grade], out: Path) -> None:
        self._grades = grades
        self._out = out
        self._names = {name: {name, grade.name} for name, grade in sorted(grades.items())}
        self._listed: set[str] = set()
        if (out / ROSTER).is_file():
            table = roster.read(out / ROSTER)
            for row, name in table.students([name] for name in grades):
                self._listed.add(name)
                self._names.get(name, set()).update(filter(None, (table.cell(row, column) for column in roster.IDS)))

    def ids(self, students: Iterable[str], teams: Iterable[str] = ()) -> tuple[str, ...]:
        """Return the ids of these students, and of the members of these teams. Raises `BadUsage`."""
        members = (name for team in teams for name in self._members(team))
        return tuple(dict.fromkeys([*map(self._id, students), *members]))

    def groups(self, students: Iterable[str], teams: Iterable[str]) -> Iterator[tuple[tuple[str, ...], str]]:
        """Yield the members of each team with its name, and then the single students with ""."""
        for members in map(self._members, teams):
            yield tuple(members), self._grades[members[0]].team
        yield self.ids(students), ""

    def of_row(self, row: Mapping[str, str]) -> tuple[tuple[str, ...], str]:
        """Like `groups`, for the student or else the team in a row of a file."""
        student, team = row.get("student") or row.get("id"), row.get("team")
        if not (student or team):
            raise BadUsage("this row needs a student or a team")
        return next(self.groups([student], []) if student else self.groups([], [team or ""]))

    def _id(self, student: str) -> str:
        called = [name for name, names in self._names.items() if student.casefold() in map(str.casefold, names)]
        called = [name for name in called if name in self._listed] or called  # others can choose any name for a folder
        if student in called or len(called) == 1:
            return student if student in called else called[0]
        problem = f"several students are called {student!r}" if called else f"{self._out} has no grade of {student!r}"
        choices = ", ".join(named(self._grades[name]) for name in called or self._names)
        raise BadUsage(f"{problem}. Choose one of {choices}")

    def _members(self, team: str) -> list[str]:
        members = [
            name for name, grade in self._grades.items() if grade.team and grade.team.casefold() == team.casefold()
        ]
        if not members:
            teams = ", ".join(sorted({grade.team for grade in self._grades.values() if grade.team}))
            raise BadUsage(
                f"{self._out} has no team {team!r}. " + (f"Choose one of {teams}" if teams else "Use --student")
            )
        return members


def named(grade: Grade) -> str:
    """Return the id of a student, and the name if it is known."""
    return grade.id if grade.name == grade.id else f"{grade.id} ({grade.name})"


def amount(text: str, maximum: Points) -> tuple[float, Points]:
    """Read an amount such as "-2.5" or "-10%". Return its points, and the maximum they refer to. Raises `BadUsage`."""
    found = _AMOUNT.fullmatch(text.strip().replace("\N{MINUS SIGN}", "-"))
    points = float(found[1].replace(",", ".")) if found else math.nan
    if not found or not math.isfinite(points):
        raise BadUsage(f"a correction needs a number of points, got {text}. Write it like -2.5 or -10%")
    return points, 100 if found[2] else maximum


def adjustment(grade: Grade, text: str, reason: str, team: str = "") -> Adjustment:
    """Return a correction by an `amount`. Raises `BadUsage`."""
    return Adjustment(grade.id, reason, *amount(text, grade.max_points), team)


def outdated_by(new: list[Adjustment], ledger: Ledger) -> list[Adjustment]:
    """Return corrections that remove other spellings of these reasons, and those of former members of these teams."""
    exact = {(each.student, each.reason) for each in new}
    students = {(each.student, reason_key(each.reason)) for each in new}
    teams = {(each.team, reason_key(each.reason)) for each in new if each.team}
    return [
        replace(old, points=0)
        for name, student in ledger.students.items()
        for reason, old in student.adjustments.items()
        if old.points and (name, reason) not in exact
        if (name, reason_key(reason)) in students or (old.team, reason_key(reason)) in teams
    ]


def from_file(file: Path, reason: str | None, grades: Mapping[str, Grade], names: Names) -> list[Adjustment]:
    """Read corrections from a CSV file. `reason` is for the rows without one. Raises `BadUsage`."""
    found: dict[tuple[str, str], Adjustment] = {}
    for line, row in rows(file, ("add",), "student (or team), add and reason"):
        with in_line(file, line):
            students, team = names.of_row(row)
            if not (why := row.get("reason") or reason):
                raise BadUsage("a correction needs a student or a team, and a reason. You can also add --reason TEXT")
            for name in students:
                if (name, reason_key(why)) in found:
                    raise BadUsage(
                        f"{name} has a second correction with the reason {why!r}. Keep one, or change a reason"
                    )
                found[name, reason_key(why)] = adjustment(grades[name], row["add"], why, team)
    return list(found.values())


@contextmanager
def in_line(file: Path, line: int) -> Iterator[None]:
    """Add the place in a file to the message of a `BadUsage`."""
    try:
        yield
    except BadUsage as error:
        raise BadUsage(f"{file}, line {line}: {error}. No grade has changed") from None


def rows(file: Path, values: tuple[str, ...], columns: str) -> Iterator[tuple[int, dict[str, str]]]:
    """Yield the line and the cells of each row that has one of these values. `columns` is for the error message."""
    try:
        sheet = spreadsheet.read(file.read_bytes(), partial(_from_head, values))
    except (OSError, ValueError, csv.Error) as error:
        raise BadUsage(f"{file} cannot be read: {error}") from None
    if sheet.workbook:  # it stores -10% as -0.1
        raise BadUsage(f"{file} is a workbook. Save it as CSV")
    if not sheet.rows:
        raise BadUsage(f"{file} needs the columns {columns}")
    head = [*map(_heading, sheet.rows[0].cells)]
    for line, cells in sheet.rows[1:]:
        if any(map(str.strip, cells[len(head) :])):  # for example -1,5 without quotes
            raise BadUsage(
                f"{file}, line {line}: there are more cells than columns. Put quotes around text with commas"
            )
        row = {name: cell.strip() for name, cell in zip(head, cells, strict=False)}
        if any(map(row.get, values)):
            yield line, row


def _heading(cell: str) -> str:
    return " ".join(re.findall(r"[^\W_]+", cell.lower()))


def _from_head(values: tuple[str, ...], rows: list[spreadsheet.Row]) -> list[spreadsheet.Row]:
    heads = (number for number, row in enumerate(rows) if {*values} & {*map(_heading, row.cells)})
    return rows[next(heads, len(rows)) :]
