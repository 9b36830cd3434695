"""Protect the numbers that staff have typed into the gradebook, and hold back those that it would not take.

`ledger.export_history` has the invariant.
"""

import re
from collections.abc import Mapping

from labs.grade.intake.points_column import Column, number_in
from labs.grade.intake.roster import Roster
from labs.grade.ledger.decisions import answer_for
from labs.grade.ledger.export_history import CellComparison, CellHistory, ColumnFormat, ExportedGrade
from labs.grade.ledger.grades import Grade, Question


class ManualGrades:
    """Decides which numbers one export may replace, and collects the questions about the others."""

    def __init__(self, table: Roster, column: Column, histories: Mapping[str, CellHistory], is_written: bool) -> None:
        """`is_written` says whether staff get a file with this export."""
        self._is_written = is_written
        self._column = column
        self._format = ColumnFormat(column.maximum, _rounding_steps(table, column))
        self.histories = dict(histories)
        """The history of each student's cell, with this export."""
        self.comparisons: dict[str, CellComparison] = {}
        """For each student whose cell has a number or an objection."""
        self.questions: dict[str, Question] = {}
        """For each student whose cell needs an answer of staff."""

    def stays(self, student: str, listed: float | None) -> bool:
        """Whether a student's cell has a typed number that staff have not agreed to replace."""
        history = self.histories.get(student, CellHistory())
        if listed is None:
            return False
        if history.decided and history.decided.listed == listed:
            return history.keeps
        return history.origin(listed, self._format) is None

    def read(self, student: str, listed: float | None, computed: float) -> bool:
        """Note the number `listed` in a student's cell. Return whether this folder has exported it."""
        if listed is None or student not in self.histories:
            return False
        cell = CellComparison(self._column.name, listed, computed)
        history = self.histories[student] = self.histories[student].after_reading(cell, self._format)
        return history.origin(listed, self._format) is not None

    def offer(self, grade: Grade, listed: float | None, computed: float, objection: str = "") -> bool:
        """Offer the number `computed` for a cell that has `listed`, after `read`. Return whether the cell takes it.

        `objection` says why the platform would not take this number. Then staff have to decide.
        """
        history = self.histories.get(grade.id, CellHistory())
        cell = CellComparison(self._column.name, listed, computed, objection)
        is_taken = True
        if objection:
            self.comparisons[grade.id] = cell
            is_taken = history.decided == cell and not history.keeps
            if history.decided != cell:
                self._ask(grade, cell, objection)
        elif listed is not None:
            self.comparisons[grade.id] = cell
            is_taken = listed == computed or self._may_replace(grade, cell, history)
        if is_taken and self._is_written:
            history = history.after_export(ExportedGrade(grade.total, grade.max_points, computed))
        self.histories[grade.id] = history
        return is_taken

    def _may_replace(self, grade: Grade, cell: CellComparison, history: CellHistory) -> bool:
        assert cell.listed is not None
        numbers = f"the gradebook has {cell.listed:g}, and the grade here is {cell.computed:g}"
        if history.decided and not history.keeps:
            return True
        if history.decided:
            if (then := history.decided.computed) != cell.computed:
                self._ask(grade, cell, f"{numbers}. You kept {cell.listed:g} when the grade here was {then:g}")
            return False
        origin = history.origin(cell.listed, self._format)
        if origin is None:
            self._ask(grade, cell, f"{numbers}. Somebody seems to have entered {cell.listed:g} there")
            return False
        # Either the gradebook or staff may have rounded 12.5 to 13. So the 13 stays until the grade changes.
        return self._format.is_exact(cell.listed, origin) or origin.scaled(self._column.maximum) != cell.computed

    def _ask(self, grade: Grade, cell: CellComparison, text: str) -> None:
        answers = [
            answer_for(grade.id, "to leave the gradebook as it is", "--gradebook keep"),
            answer_for(grade.id, "to export the grade here", "--gradebook replace"),
        ]
        self.questions[grade.id] = Question("gradebook", text, answers, f"gradebook {cell.listed} {cell.computed}")


def _rounding_steps(table: Roster, column: Column) -> tuple[float, ...]:
    """Return the steps to which the gradebook may have rounded the numbers of a column.

    If it shows any decimals, it does not round to whole numbers. Nor would anybody round a column of 2 points that way.
    """
    if column.position is None:
        return ()
    cells = [row.cells[column.position] for row in table.student_rows]
    has_decimals = any(re.search(r"[.,]\d", cell) for cell in cells if number_in(cell, column) is not None)
    steps = (0.01, 0.1) if has_decimals else (0.01, 0.1, 1)
    return tuple(step for step in steps if column.maximum is None or 5 * step <= column.maximum)
