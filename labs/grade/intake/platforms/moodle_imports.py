"""Write the files that Moodle imports: the grading worksheet of one assignment, or the gradebook of a whole course.

Moodle skips a row of a worksheet without any message. `process_import_grades` in its `feedback/offline/locallib.php`
has the conditions.
"""

from collections.abc import Iterator
from contextlib import suppress
from typing import Final

from labs.grade.intake import dates
from labs.grade.intake.platforms.list_format import ClassList, GradedRow, ListWriter, select_columns
from labs.grade.intake.platforms.moodle_lists import CAN_BE_CHANGED, GRADED_AT, is_draft
from labs.grade.intake.spreadsheet import Row, as_csv, parse_number

_NO: Final = ("no", "nein", "non", "não", "nee")
_NEW_ZERO: Final = "0.000001"
"""For a student with a comment but no grade, Moodle skips a 0 as unchanged. It takes this number, and stores 0."""
_EXPORTED_AT: Final = "last downloaded from this course"
"""The last column of the gradebook's export. With it, Moodle refuses to overwrite newer grades."""


def writer(table: ClassList) -> ListWriter:
    """Return the writer that may recognise this list."""
    return _GradebookWriter(table) if table.column(GRADED_AT) is None else _WorksheetWriter(table)


class _WorksheetWriter(ListWriter):
    above_maximum = "Exported as the maximum, because Moodle's worksheet takes no more"
    takes_above_maximum = False

    def recognises_list(self) -> bool:
        return self.table.column(GRADED_AT) is not None

    def objections(self, rows: list[GradedRow], position: int | None) -> Iterator[tuple[GradedRow, str]]:
        for each in rows:
            if text := self._objection(each):
                yield each, text

    def _objection(self, graded: GradedRow) -> str:
        table, row = self.table, graded.row
        if table.cell(row, CAN_BE_CHANGED).casefold() in _NO:
            return (
                "Moodle skips a grade that is overridden or locked in its gradebook. "
                "Undo that in Grades > Edit mode > Cell actions, and grade with a fresh worksheet"
            )
        if not self._readable_time(table.cell(row, GRADED_AT)):
            return "Moodle cannot read its own times in this language, and skips the row. Use an English worksheet"
        return ""

    def _readable_time(self, cell: str) -> str:
        """Return a time in a form that Moodle reads back, or "". It writes times in any language, but reads English."""
        if cell == "-" or self.table.has_english_headings():
            return cell
        with suppress(dates.TimeParseError):
            return dates.parse_time(cell).iso
        return ""

    def notes(self, rows: list[GradedRow]) -> Iterator[str]:
        table = self.table
        if drafts := [each.grade.label for each in rows if each.grade.digest and is_draft(table, each.row)]:
            yield f"Graded, although Moodle has only a draft: {'; '.join(drafts)}"
        if any(table.cell(each.row, "marking workflow state") not in ("", "Released") for each in rows):
            yield "Moodle shows a student's grade and feedback only when you set the marking state to Released."

    def write(self, rows: list[Row], position: int) -> bytes:
        """The comments follow the time of the grade. They have lost their format, and would replace the real ones."""
        graded_at = self.table.column(GRADED_AT)
        assert graded_at is not None
        for line, cells in rows[1:]:
            cells[graded_at] = self._readable_time(cells[graded_at]) or cells[graded_at]
            cells[position] = self._number(cells[position], self.table.rows_by_line[line])
        columns = {*range(graded_at + 1), position, *self.table.id_columns()} - {self.table.column("feedback comments")}
        return as_csv(select_columns(rows, sorted(columns)), ",", "utf-8-sig")

    def _number(self, cell: str, row: Row) -> str:
        """Return a grade in a form that Moodle takes. In English, it would read 85,5 as 85."""
        may_have_comment = self.table.cell(row, GRADED_AT) != "-" and not self.table.cell(row, "grade")
        return _NEW_ZERO if may_have_comment and not parse_number(cell) else cell.replace(",", ".")


class _GradebookWriter(ListWriter):
    def recognises_list(self) -> bool:
        return self.table.column(_EXPORTED_AT) is not None

    def notes(self, rows: list[GradedRow]) -> Iterator[str]:
        yield (
            "Moodle's gradebook has no times and no maximum, and an import there overrides the assignment's grades. "
            "Prefer the assignment's grading worksheet as --roster."
        )

    def write(self, rows: list[Row], position: int) -> bytes:
        table = self.table
        columns = [*sorted({*table.student_columns, position}), table.column(_EXPORTED_AT)]
        return as_csv(select_columns(rows, columns), ",", "utf-8-sig")
