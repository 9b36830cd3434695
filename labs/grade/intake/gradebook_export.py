"""Make the file that a gradebook imports.

Invariant: it has a row only for a final grade that the roster does not show yet, and each such row is announced.
"""

import re
from collections.abc import Iterator, Mapping
from typing import NamedTuple

from labs.grade.intake import spreadsheet
from labs.grade.intake.export_cells import (
    Cells,
    CellUpdate,
    decide,
)
from labs.grade.intake.manual_grades import ManualGrades
from labs.grade.intake.platforms.list_format import GradedRow
from labs.grade.intake.points_column import Column, column, is_blank, new_column
from labs.grade.intake.roster import IdIndex, Roster, canonical_id
from labs.grade.intake.spreadsheet import Row
from labs.grade.ledger.decisions import answer_for
from labs.grade.ledger.export_history import CellHistory
from labs.grade.ledger.grades import ClassResult, Grade, Question
from labs.support.exit_status import BadUsage

__all__ = ["CellUpdate", "Column", "ExportPlan", "column", "plan"]


class ExportPlan(NamedTuple):
    """An export, and what staff must know about it."""

    column: Column
    content: bytes
    """The CSV file. Empty if there is nothing to import."""
    workbook: bytes
    """Empty unless the roster is a workbook, and there is something to import."""
    changes: list[CellUpdate]
    """The final grades that the roster does not show."""
    lines: list[str]
    """Plain text for the terminal."""
    warnings: list[str]
    """Doubts about the roster or the column."""
    questions: dict[str, Question]
    """For each grade that would be final if the gradebook took it."""
    typed: ManualGrades
    table: Roster
    rows: dict[str, Row]
    """The row of each student, by id."""
    exported: set[str]
    """The students whose cell has their grade, or gets it with an import."""
    may_differ: bool
    """Whether the gradebook may lack a final grade, by the roster or by the files that were written since."""


def plan(
    table: Roster,
    result: ClassResult,
    wanted: str | None = None,
    histories: Mapping[str, CellHistory] | None = None,
    is_fresh: bool = True,
) -> ExportPlan:
    """Return the export of the final grades into the column `wanted`, or else into the lab's column.

    If the column is unclear, a new one is added. The tests have run by now, so it is too late to refuse.
    `histories` has the earlier exports of each student. Without them, every number in the column counts as typed.
    There is a file only if the roster `is_fresh`. An older one does not show what staff have typed or imported since.
    """
    grades, without_row, ungraded = _by_line(table, [each for each in result.submissions if each.is_student])
    table = table.as_given
    warnings = []
    try:
        target = column(table, result.lab, wanted)
    except BadUsage as error:
        target = new_column(table, result.lab)
        warnings.append(f"no existing column is written, because {error}")
    if ungraded:
        warnings.append(f"the folder lacks these students of the roster. Run lab grade: {'; '.join(ungraded)}")
    typed = ManualGrades(table, target, histories or {}, is_fresh)
    cells = decide(table, target, typed, grades)
    has_other_grades = typed.questions or any(not is_blank(each.old) for each in cells.changes)
    if has_other_grades and (own := _empty_own_column(table, result.lab)) not in ("", target.name):
        warnings.append(f"{target.name!r} has other grades already, and {own!r} is empty. Is --column right?")
    lines = list(_announcement(table, target, result, cells, histories or {})) if is_fresh else []
    lines += [f"Left unchanged ({why.value}): {'; '.join(students)}" for why, students in cells.kept.items()]
    content = workbook = b""
    if is_fresh and cells.changes:
        content, workbook, unmerged = _files(table, target, cells.changes, result)
        if unmerged:
            lines.append(f"Unmerged in import.xlsx, so that each grade has its own cell: {', '.join(unmerged)}")
    return ExportPlan(
        target,
        content,
        workbook,
        cells.changes,
        lines,
        warnings,
        questions=typed.questions | {each.id: _about_row(each) for each in without_row if each.points is not None},
        typed=typed,
        table=table,
        rows={grades[row.line].id: row for row in table.student_rows if row.line in grades},
        exported={each.grade.id for each in cells.exported},
        may_differ=bool(cells.changes) or not all(_was_exported(each, typed.histories) for each in cells.exported),
    )


def _was_exported(graded: GradedRow, histories: Mapping[str, CellHistory]) -> bool:
    """Whether the last export of a student had this number."""
    exports = histories.get(graded.grade.id, CellHistory()).exports
    return bool(exports) and exports[-1].number == graded.number


def _about_row(grade: Grade) -> Question:
    text = "the roster has no row for this work. Add one, and repeat your lab grade"
    return Question("gradebook", text, [answer_for(grade.id, "if it needs none", "--accept grade")], "no row")


def _announcement(
    table: Roster, target: Column, result: ClassResult, cells: Cells, histories: Mapping[str, CellHistory]
) -> Iterator[str]:
    """Yield what an import of the file does."""
    yield _summary(target, result, cells.changes)
    if not cells.changes:
        return
    if target.position is None and table.writer.new_column_advice:
        yield table.writer.new_column_advice
    for each in cells.changes:
        if not is_blank(each.old):
            yield f"Replaced for {each.grade.name_and_id}: {each.old} -> {each.new}"
    changed = {each.line for each in cells.changes}
    written = [each for each in cells.exported if each.row.line in changed]
    if repeated := sum(_was_exported(each, histories) for each in written):
        yield (
            f"An earlier import.csv had {repeated} of these grades, but this roster lacks them. That is right if you "
            "have not imported that file. Otherwise, export the roster again."
        )
    if names := [each.grade.name_and_id for each in written if each.grade.total > each.grade.max_points]:
        yield f"{table.writer.above_maximum}: {'; '.join(names)}"
    yield from table.writer.notes(written)


def _empty_own_column(table: Roster, lab: str) -> str:
    """Return the name of the lab's column if the list has one without any grades, or else ""."""
    try:
        own = column(table, lab)
    except BadUsage:
        return ""
    if own.position is None or not all(is_blank(row.cells[own.position]) for row in table.student_rows):
        return ""
    return own.name


def _summary(target: Column, result: ClassResult, changes: list[CellUpdate]) -> str:
    scale = f"out of {result.max_points:g}"
    if target.maximum not in (None, result.max_points):
        scale = f"scaled from {result.max_points:g} to {target.maximum:g} points"
    elif target.maximum is None and target.position is not None:
        scale += " (not scaled: the roster has no maximum)"
    count = "1 grade goes" if len(changes) == 1 else f"{len(changes)} grades go"
    kind = "new column" if target.position is None else "column"
    return f"{count} into the {kind} {target.name!r}, {scale}."


def _by_line(table: Roster, grades: list[Grade]) -> tuple[dict[int, Grade], list[Grade], list[str]]:
    """Return the grade for each line of the list, the work that belongs to no line, and the ids that have no grade."""
    ids = table.folder_ids([grade.id for grade in grades])
    index = IdIndex((name, line) for line, name in ids.items())
    exact = set(ids.values())
    by_line: dict[int, Grade] = {}
    strays = []
    # There may be a student 101 and an old submission "copy 101". The exact ids go first.
    for grade in sorted(grades, key=lambda each: each.id not in exact):
        line = index.find(grade.id if grade.outcome == "refused" else canonical_id(grade.id))
        if line is not None and line not in by_line:
            by_line[line] = grade
        elif grade.outcome != "missing":
            strays.append(grade)
    ungraded = [name for line, name in ids.items() if line not in by_line]
    return by_line, strays, ungraded


# --- the files -------------------------------------------------------------------------------------------------------


def _files(
    table: Roster, target: Column, changes: list[CellUpdate], result: ClassResult
) -> tuple[bytes, bytes, list[str]]:
    """Return the CSV file, the workbook, and the ranges that were unmerged in it."""
    cells = {each.line: each.new for each in changes}
    sheet, maximum_row = table.sheet, table.writer.maximum_row()
    rows = [sheet.rows[0], *([maximum_row] if maximum_row else []), *(table.rows_by_line[line] for line in cells)]
    position = target.position
    if position is None:
        position = len(table.head)
        cells[sheet.rows[0].line] = target.name
        if maximum_row:
            cells[maximum_row.line] = f"{result.max_points:g}"
    content = table.writer.write([_written(table, row, position, cells) for row in rows], position)
    if not sheet.workbook:
        return content, b"", []
    return content, *spreadsheet.as_workbook(sheet, position, cells, table.student_columns)


def _written(table: Roster, row: Row, position: int, cells: dict[int, str]) -> Row:
    written = list(_with_names_as_text(table, row))
    if position == len(written):  # a new column
        written.append("")
    written[position] = cells.get(row.line, written[position])
    return Row(row.line, written)


def _with_names_as_text(table: Roster, row: Row) -> Iterator[str]:
    for position, cell in enumerate(row.cells):
        is_formula = position in table.name_columns and re.search(r"(^|[;\t\r\n]) *[=+@-].", cell)
        yield spreadsheet.escape_formula(cell) if is_formula else cell
