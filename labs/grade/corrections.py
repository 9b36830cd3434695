"""Corrections by hand: from the options of `lab regrade`, or from a CSV file."""

import csv
import math
import re
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Final

from labs.grade.intake import roster, spreadsheet
from labs.grade.ledger.facts import Adjustment
from labs.grade.ledger.grades import Grade
from labs.grade.output.result_files import ROSTER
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


def adjustment(grade: Grade, amount: str, reason: str) -> Adjustment:
    """Return a correction by an amount such as "-2.5", or "-10%" of the maximum. Raises `BadUsage`."""
    found = _AMOUNT.fullmatch(amount.strip().replace("\N{MINUS SIGN}", "-"))
    points = float(found[1].replace(",", ".")) if found else math.nan
    if not found or not math.isfinite(points):
        raise BadUsage(f"a correction needs a number of points, got {amount}. Write it like -2.5 or -10%")
    return Adjustment(grade.id, reason, points, 100 if found[2] else grade.max_points)


def from_file(file: Path, reason: str | None, grades: Mapping[str, Grade], names: Names) -> list[Adjustment]:
    """Read corrections from a CSV file. `reason` is for the rows without one. Raises `BadUsage`."""
    found: dict[tuple[str, str], Adjustment] = {}
    for line, row in _rows(file):
        student, team, why = row.get("student") or row.get("id"), row.get("team"), row.get("reason") or reason
        try:
            if not (student or team) or not why:
                raise BadUsage("a correction needs a student or a team, and a reason. You can also add --reason TEXT")
            for name in names.ids([student]) if student else names.ids([], [team or ""]):
                if (name, why) in found:
                    raise BadUsage(
                        f"{name} has a second correction with the reason {why!r}. Keep one, or change a reason"
                    )
                found[name, why] = adjustment(grades[name], row["add"], why)
        except BadUsage as error:
            raise BadUsage(f"{file}, line {line}: {error}. No grade has changed") from None
    return list(found.values())


def _rows(file: Path) -> Iterator[tuple[int, dict[str, str]]]:
    """Yield the line and the cells of each row that has an amount."""
    try:
        sheet = spreadsheet.read(file.read_bytes(), _from_head)
    except (OSError, ValueError, csv.Error) as error:
        raise BadUsage(f"{file} cannot be read: {error}") from None
    if sheet.workbook:  # it stores -10% as -0.1
        raise BadUsage(f"{file} is a workbook. Save it as CSV")
    if not sheet.rows:
        raise BadUsage(f"{file} needs the columns student (or team), add and reason")
    head = [cell.strip().lower() for cell in sheet.rows[0].cells]
    for line, cells in sheet.rows[1:]:
        if any(map(str.strip, cells[len(head) :])):  # for example -1,5 without quotes
            raise BadUsage(
                f"{file}, line {line}: there are more cells than columns. Put quotes around text with commas"
            )
        row = {name: cell.strip() for name, cell in zip(head, cells, strict=False)}
        if row.get("add"):
            yield line, row


def _from_head(rows: list[spreadsheet.Row]) -> list[spreadsheet.Row]:
    heads = (number for number, row in enumerate(rows) if "add" in (cell.strip().lower() for cell in row.cells))
    return rows[next(heads, len(rows)) :]
