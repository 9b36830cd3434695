"""The tables in which staff answer one question for many students. `lab regrade --extensions` reads them."""

from collections.abc import Mapping
from pathlib import Path

from labs.grade.intake import adjustment_table, spreadsheet
from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.facts import by_team
from labs.grade.ledger.grades import Grade
from labs.grade.ledger.staff_questions import EXTENSIONS_TABLE, TIMES_TABLE
from labs.grade.output import result_files
from labs.support.exit_status import BadUsage


def write(out: Path, ledger: Ledger, grades: Mapping[str, Grade]) -> None:
    """Write the tables that the open questions name."""
    if without_time := _asked(grades, TIMES_TABLE):
        _write_times(out / TIMES_TABLE, [members[0] for members in by_team(without_time, lambda grade: grade)])
    rows = []
    for grade in _asked(grades, EXTENSIONS_TABLE):
        listed = ledger.students[grade.id].listed_extension
        rows.append([grade.id, grade.name, listed.until or f"{listed.days:.10g}"])
    if rows:
        result_files.write_table(out / EXTENSIONS_TABLE, ["student", "name", "extension"], rows)


def attempt_cell(grade: Grade) -> str:
    """Return the cell that names the attempt which counts, so that its time is not given to a later one."""
    label = grade.hand_ins[grade.number - 1].label if grade.number else ""
    return spreadsheet.escape_formula(f"attempt {grade.number} of {grade.id}: {label}").strip()


def _asked(grades: Mapping[str, Grade], table: str) -> list[Grade]:
    def is_asked(grade: Grade) -> bool:
        return any(answer.table == table for question in grade.questions for answer in question.answers)

    return list(filter(is_asked, grades.values()))


def _write_times(file: Path, grades: list[Grade]) -> None:
    """Write a row for each attempt. The times that staff have already filled in stay."""
    try:
        entries = adjustment_table.read(file, ("handed in",), ("graded attempt",)).entries if file.is_file() else []
    except BadUsage:  # staff learn what is wrong with their edit when they pass the file
        return
    filled = {entry.values.get("graded attempt"): entry.values["handed in"] for entry in entries}
    rows = [[grade.id, grade.name, attempt_cell(grade), filled.get(attempt_cell(grade), "")] for grade in grades]
    result_files.write_table(file, ["student", "name", "graded attempt", "handed in"], rows)
