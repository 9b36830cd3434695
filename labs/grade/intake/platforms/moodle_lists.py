"""Read Moodle's rosters: the grading worksheet of one assignment, and the gradebook of a whole course."""

import re
from contextlib import suppress
from functools import cached_property
from typing import Final

from labs.grade.intake import dates
from labs.grade.intake.platforms.list_format import (
    ClassList,
    Headings,
    ListReader,
    Placeholders,
)
from labs.grade.intake.spreadsheet import Row
from labs.grade.ledger.facts import LateMark
from labs.support.exit_status import BadUsage

_HANDED_IN: Final = "last modified (submission)"
GRADED_AT: Final = "last modified (grade)"
CAN_BE_CHANGED: Final = "grade can be changed"
_DRAFT: Final = re.compile(r"draft|entwurf|brouillon|borrador|rascunho|bozza|concept", re.IGNORECASE)
_REOPENED: Final = re.compile(r"reopened|erneut geöffnet|r[oé]ouvert|reabiert|reabert|riapert|heropend", re.IGNORECASE)
_SUBMITTED: Final = "Submitted for grading"
_DELAY: Final = re.compile(r" - (?P<span>(\d{1,4} (day|hour|min|sec)s? )+)late\b")
_MINUTES_PER_UNIT: Final = {"day": 24 * 60, "hour": 60, "min": 1, "sec": 0}
_NO_WORK: Final = (
    "no submission", "keine abgabe", "pas de travail remis", "sin entrega", "nenhum envio",
    "nessuna consegna", "geen ingestuurde opdracht",
)  # fmt: skip
_LATE_STATUS: Final = re.compile(
    r"\b(late|später|zu spät|verspätet|retard|tarde?|ritardo|laat|atrasado)\b", re.IGNORECASE
)
_NO_TEAM: Final = (
    "default group", "default team", "not a member of any group, so unable to make submissions.",
    "member of more than one group, so unable to make submissions.", "standard-gruppe", "groupe par défaut",
    "grupo por defecto", "grupo predefinido", "grupo padrão", "gruppo di default", "standaardgroep", "standardgrupp",
    "grup per defecte", "grup bawaan", "группа по умолчанию", "デフォルトグループ",
)  # fmt: skip
"""Moodle puts all students without a team into a default group."""
_MAX_TIME_LENGTH: Final = 99
_MAXIMUM_SEARCH_START: Final = 3
"""In the worksheet, we look for the maximum from this column on."""

HEADINGS: Final = Headings(
    handed_in=(_HANDED_IN,),
    synonyms={_HANDED_IN: ("zuletzt geändert (abgabe)", "dernière modification (travail remis)")},
    decoration=r"^Assignment: | \(Real\)$",
)
PLACEHOLDERS: Final = Placeholders(no_team=_NO_TEAM, no_work=_NO_WORK)


class MoodleReader(ListReader):
    """Reads both lists.

    A status in the worksheet is "No submission", "Draft (not submitted)", "Submitted for grading" or "Reopened".
    Remarks follow it, each after " - ". We use "10 hours 1 min late" and "Extension granted until: DATE", the only one
    with a year. The others repeat what a column says, or have no effect on a grade.
    """

    _is_worksheet = False

    @staticmethod
    def recognises_rows(rows: list[Row]) -> bool:
        return _worksheet_maximum(rows) is not None

    def find_columns(self) -> None:
        """Moodle translates the headings of its worksheet, so we may have to guess its columns from their content."""
        table = self.table
        is_english = table.has_english_headings()
        has_maximum = table.column("maximum grade") is not None
        if (has_maximum or not is_english) and (guessed_maximum := _worksheet_maximum(table.rows)):
            self._add_worksheet_columns(guessed_maximum)
        # In a German worksheet, the identifier is called "ID".
        is_german = has_maximum and any(heading.lower() == "bewertung" for heading in table.head)
        self._is_worksheet = is_german or None not in (table.column("identifier"), table.column("grade"))
        if not self._is_worksheet:
            return
        self.team_headings = ("group",)
        maximum = table.column("maximum grade")
        if maximum and (times := _worksheet_times(table.rows, maximum)):
            table.add_alias(GRADED_AT, times[-1])
            if len(times) > 1:
                table.add_alias(_HANDED_IN, times[0])
            if times[0] > maximum + 1 and not is_english:
                table.add_alias(CAN_BE_CHANGED, times[0] - 1)

    def _add_worksheet_columns(self, maximum: int) -> None:
        """Recognise the columns of the worksheet by their positions, unless their headings are known already.

        `maximum` is the position of the column with the maximum grade.
        """
        positions = {"identifier": 0, "grade": maximum - 1, "maximum grade": maximum}
        is_second_column_taken = 1 in (self.table.column("status"), *self.table.id_columns())
        if maximum > 3 and not is_second_column_taken:  # anonymous grading leaves out the names
            positions["full name"] = 1
        for name, position in positions.items():
            self.table.add_alias(name, position)

    def ids(self, position: int | None, cells: list[str]) -> list[str] | None:
        if self._is_worksheet and position == self.table.column("identifier", "id"):
            return [re.sub(r"^\D+(?=\d+$)", "", cell) for cell in cells]  # translations have no space: Deelnemer101
        return None

    def excludes_column(self, position: int) -> bool:
        return self.table.head[position].strip().endswith(("(Feedback)", "(Letter)"))

    def check_takes_points(self, lab: str) -> None:
        if not self._is_worksheet:
            return
        advice = f"Change its grade type to points in Moodle, or pass --column {lab!r}"
        if self.table.column("scale") is not None:
            raise BadUsage(f"this assignment uses a scale. {advice}")
        if self.table.column(CAN_BE_CHANGED) is not None and self.table.column("maximum grade") is None:
            raise BadUsage(f"this assignment has no maximum grade. {advice}")

    def maximum(self, position: int) -> float | None:
        return 100 if self.table.head[position].strip().endswith("(Percentage)") else None

    def is_late(self, row: Row, assignment: str) -> bool:
        return bool(_LATE_STATUS.search(self.table.cell(row, "status")))

    def late_mark(self, row: Row) -> LateMark | None:
        status, is_extended = self.table.cell(row, "status"), bool(self.extension(row))
        if late := _DELAY.search(status):
            return LateMark(*_minutes(late["span"]), is_extended)
        # Since Moodle 4.5, a status ends with a dash in all languages.
        is_from_moodle = self._is_worksheet and (status.startswith(_SUBMITTED) or status.endswith(" -"))
        has_span = any(re.search(r"\d", remark) and not _has_year(remark) for remark in status.split(" - "))
        return LateMark(is_extended=is_extended) if is_from_moodle and not has_span else None

    def is_reopened(self, row: Row) -> bool:
        return self._is_worksheet and bool(_REOPENED.match(self.table.cell(row, "status")))

    def remark(self, row: Row) -> str:
        return "a draft, not submitted in Moodle" if self._is_worksheet and is_draft(self.table, row) else ""

    def extension(self, row: Row) -> str:
        return self._granted_extension(row) or self._override(row)

    def _granted_extension(self, row: Row) -> str:
        remarks = filter(_has_year, self.table.cell(row, "status").split(" - ")[1:])
        return re.sub(r"^\D*: ", "", next(remarks, "")).strip(" -")

    def _override(self, row: Row) -> str:
        due = self.table.cell(row, "due date") if self._is_worksheet else ""
        return "" if due in ("-", self._due_date_of_class) else due

    @cached_property
    def _due_date_of_class(self) -> str:
        """With one override, the worksheet shows everybody's due date. We take the earliest for that of the class."""
        cells = [due for row in self.table.rows if (due := self.table.cell(row, "due date"))]
        times = {}
        for due in cells if len(cells) > max(1, len(self.table.rows) / 2) else ():
            with suppress(dates.TimeParseError):
                times[due] = dates.parse_time(due).clock
        return min(times, key=times.__getitem__, default="")


def is_draft(table: ClassList, row: Row) -> bool:
    """Whether the student has uploaded files, but has not clicked "Submit assignment"."""
    return bool(_DRAFT.match(table.cell(row, "status")))


def _has_year(text: str) -> bool:
    return bool(re.search(r"\d{4}", text))


def _minutes(span: str) -> tuple[int, int]:
    """Return the least and the most minutes for a span such as "1 day 15 hours". Moodle cuts it off after two units."""
    parts = re.findall(r"(\d+) (day|hour|min|sec)", span)
    least = sum(int(number) * _MINUTES_PER_UNIT[unit] for number, unit in parts)
    return least, least + 59 if "day" in span else least


def _worksheet_maximum(rows: list[Row]) -> int | None:
    """If these rows come from Moodle's grading worksheet, return its column with the maximum grade. Else return None.

    Moodle translates the headings, but the order is the same in all languages: "Participant 101" comes first, the
    maximum follows the grade, and the time of the last grading (or "-") comes later.
    """
    rows = [row for row in rows if re.fullmatch(r"\D{3,}\d+", row.cells[0].strip())]
    words_before_number = {row.cells[0].strip().rstrip("0123456789") for row in rows}
    if len(words_before_number) != 1:
        return None
    cells = rows[0].cells
    times = [column for column, cell in enumerate(cells) if _is_time(cell)]
    last_time = max(times, default=0)
    for column in reversed(range(_MAXIMUM_SEARCH_START, last_time)):
        is_constant = all(row.cells[column : column + 1] == [cells[column]] for row in rows)
        if is_constant and re.fullmatch(r"\d+[.,]\d\d+", cells[column]):
            return column
    return None


def _worksheet_times(rows: list[Row], maximum: int) -> list[int]:
    """Return the worksheet's columns of times after the maximum: that of the submission, and then that of the grade.

    An assignment that takes no submissions has only the second.
    """
    if not rows:
        return []
    students = [row for row in rows if row.cells[maximum]]
    columns = range(maximum + 1, len(rows[0].cells))
    times = [column for column in columns if all(_is_time(row.cells[column]) for row in students)]
    return times[:2]


def _is_time(cell: str) -> bool:
    return cell == "-" or bool(re.search(r"\d{4}.* \d+[:.h]\d\d", cell[:_MAX_TIME_LENGTH]))
