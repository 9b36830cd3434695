"""Decide which cells of the roster get their final grade, and why the others stay as they are."""

import re
from collections import defaultdict
from dataclasses import dataclass, field
from enum import Enum
from typing import NamedTuple

from labs.grade.intake.manual_grades import ManualGrades
from labs.grade.intake.platforms.list_format import GradedRow
from labs.grade.intake.points_column import Column, grade_in, is_blank, number_in
from labs.grade.intake.roster import Roster
from labs.grade.intake.spreadsheet import Row, parse_number
from labs.grade.ledger.export_history import ExportedGrade
from labs.grade.ledger.grades import Grade


class CellUpdate(NamedTuple):
    """A cell that gets a new grade."""

    line: int
    grade: Grade
    old: str
    new: str


class SkipReason(Enum):
    """Why a cell does not get a final grade."""

    EXCUSED = "excused"
    NO_WORK = "there is no work to grade"
    TYPED = "the number was entered or rounded in the gradebook"
    NOT_TAKEN = "the gradebook would not take the grade"


@dataclass
class Cells:
    """What becomes of the cells of one column."""

    exported: list[GradedRow] = field(default_factory=list)
    """The rows that get their grade, or have it already."""
    changes: list[CellUpdate] = field(default_factory=list)
    kept: dict[SkipReason, list[str]] = field(default_factory=lambda: defaultdict(list))
    """The students who do not get their final grade, with the text of their cells."""


def decide(table: Roster, target: Column, typed: ManualGrades, grades: dict[int, Grade]) -> Cells:
    """Decide about the cell of each line in `grades`."""
    graded = [(row, grades[row.line]) for row in table.student_rows if row.line in grades]
    rows = [GradedRow(row, grade, _number(table, target, grade)) for row, grade in graded]
    after_import = [each._replace(number=_number_after_import(table, target, typed, each)) for each in rows]
    objections = {each.row.line: text for each, text in table.writer.objections(after_import, target.position)}
    mark = _decimal_mark(table, target)
    cells = Cells()
    for (row, grade, new), after in zip(rows, after_import, strict=True):
        if new is None:
            continue
        old = _text(table, target, row)
        objection = objections.get(row.line, "") if after.number != number_in(old, target) else ""
        if why := _why_kept(grade, old, new, target, typed, objection):
            cells.kept[why].append(grade.name_and_id if is_blank(old) else f"{grade.name_and_id} keeps {old}")
            continue
        cells.exported.append(GradedRow(row, grade, new))
        if parse_number(old) != new:
            cells.changes.append(CellUpdate(row.line, grade, old, f"{new:.10g}".replace(".", mark)))
    return cells


def _text(table: Roster, target: Column, row: Row) -> str:
    if (row.line, target.position) in table.sheet.formulas:
        return "a formula"
    return "" if target.position is None else row.cells[target.position].strip()


def _number(table: Roster, target: Column, grade: Grade) -> float | None:
    """Return a grade as the column needs it, or None if it is pending."""
    if grade.points is None:
        return None
    number = ExportedGrade(grade.points, grade.max_points).scaled(target.maximum)
    return min(number, target.maximum) if target.maximum and not table.writer.takes_above_maximum else number


def _number_after_import(table: Roster, target: Column, typed: ManualGrades, graded: GradedRow) -> float | None:
    """Return the number that a cell should have after the import, or None if it should have none."""
    cell = _text(table, target, graded.row)
    listed = number_in(cell, target)
    stays = graded.number is None or _is_excused(cell) or typed.stays(graded.grade.id, listed)
    return listed if stays else graded.number


def _is_excused(cell: str) -> bool:
    return grade_in(cell).lower() in ("ex", "excused", "exempt")


def _why_kept(
    grade: Grade, cell: str, new: float, target: Column, typed: ManualGrades, objection: str
) -> SkipReason | None:
    """Return why a cell must not get the number `new`. `objection` is the platform's reason to refuse it, or ""."""
    listed = number_in(cell, target)
    is_ours = typed.read(grade.id, listed, new)
    if _is_excused(cell):
        return SkipReason.EXCUSED
    if not is_blank(cell) and not is_ours and not grade.has_work and not grade.points:
        return SkipReason.NO_WORK
    if not is_blank(cell) and listed is None:
        objection = objection or "the cell in the gradebook has a text or a formula"
    if typed.offer(grade, listed, new, objection):
        return None
    return SkipReason.NOT_TAKEN if objection else SkipReason.TYPED


def _decimal_mark(table: Roster, target: Column) -> str:
    """Return the decimal mark of the list's grades and maxima. If they have none, a file with ";" gets a comma."""
    positions = [each for each in (target.position, table.column("maximum grade")) if each is not None]
    for row in table.rows:
        for position in positions:
            if decimal := re.fullmatch(r"\d+([.,])\d\d?", row.cells[position].strip()):
                return decimal[1]
    return "," if table.sheet.separator == ";" else "."
