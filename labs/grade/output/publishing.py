"""Write and print the grades. The terminal and all files show the same `ClassResult`."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from rich.console import Console
from rich.text import Text

from labs.grade.intake import roster
from labs.grade.intake.gradebook_export import ExportPlan, plan
from labs.grade.ledger import compute_grades, deadlines, points_scale
from labs.grade.ledger.export_history import CellHistory
from labs.grade.ledger.grades import FORMAT_VERSION, ClassResult, Grade, GradingStats
from labs.grade.ledger.journal import Journal, now
from labs.grade.ledger.staff_questions import grades_with_questions
from labs.grade.ledger.suggested_commands import CommandBuilder
from labs.grade.output import provenance, result_files, summary
from labs.support.exit_status import EXIT_INCONCLUSIVE, EXIT_PASSED
from labs.support.text import printable_line, truncate_middle


class Publication(NamedTuple):
    """All grades with their questions, and their export if there is a class list."""

    result: ClassResult
    export: ExportPlan | None

    @property
    def grades(self) -> dict[str, Grade]:
        """The grades by id."""
        return {grade.id: grade for grade in self.result.submissions}


def prepare(
    journal: Journal,
    ledger: compute_grades.Ledger,
    class_list: Path,
    column: str | None = None,
    cells: Mapping[str, CellHistory] | None = None,
) -> Publication:
    """Compute the grades of `ledger`, and compare them with the class list, if this file exists. Nothing is written.

    A dry run passes the `column` and the `cells` that it has not added to the journal.
    """
    result = _class_result(journal, ledger)
    if not class_list.is_file():
        return Publication(result, None)
    export = plan(roster.read(class_list), result, column or journal.column, cells or journal.cells)
    for grade in result.submissions:
        if question := export.typed.questions.get(grade.id):
            grade.questions.append(question)
    return Publication(result, export)


def write_class(journal: Journal, out: Path) -> Publication:
    """Record the export, and write the files about the whole class."""
    publication = prepare(journal, journal.ledger, out / result_files.ROSTER_FILE)
    if publication.export:
        journal.add_cells(publication.export.typed.histories)
    result_files.write_class(out, publication.result, publication.export)
    return publication


def _class_result(journal: Journal, ledger: compute_grades.Ledger) -> ClassResult:
    header = ledger.header
    assert header, "a folder gets its scale before anything is graded"
    return ClassResult(
        version=FORMAT_VERSION,
        lab=points_scale.name(journal.course, header),
        tests=len(header.catalogue),
        max_points=ledger.maximum,
        policy=header.settings.policy,
        grading_stats=journal.grading_stats,
        submissions=list(grades_with_questions(ledger).values()),
        original=header.selection is not None and header.selection.original,
        due=ledger.deadline.due_with_zone,
        late_rule=deadlines.describe_deadline(ledger.deadline) if ledger.deadline.due else "",
    )


def publish(
    console: Console,
    commands: CommandBuilder,
    journal: Journal,
    grading_stats: Sequence[GradingStats] = (),
    gradescope: Path | None = None,
    has_new_list: bool = False,
) -> int:
    """Write all files, and print a summary. Return the exit status. `grading_stats` has this command's timing."""
    out = commands.out
    result, export = write_class(journal, out)
    for grade in result.submissions:
        result_files.write_student(out, grade, gradescope, provenance.lab_of(journal))
        old = journal.ledger.students[grade.id].legacy_grade
        if old and (old.points, old.max_points) != (grade.points, grade.max_points):
            message = (
                f"{grade.id} had {old.points:g} of {old.max_points} points from an earlier release. "
                f"By today's rules, these are {grade.points:g} of {grade.max_points}"
            )
            console.print(Text(printable_line(message)), soft_wrap=True)
    if export and not has_new_list:
        export.lines.append(
            "The class list is from an earlier command. If grades were typed into the gradebook since then, grade "
            "again with a fresh --roster before you import."
        )
    summary.show(journal.course, console, result, commands, list(grading_stats), export)
    waiting = sorted(journal.ledger.students.keys() - {grade.id for grade in result.submissions})
    if waiting:
        message = (
            f"Not graded yet, and so in none of the files: {truncate_middle(', '.join(waiting))}. "
            f"To continue: {commands.resume()}"
        )
        console.print(Text(printable_line(message), "yellow"), soft_wrap=True)
    if overdue := _overdue(journal.ledger):
        message = (
            f"No grade for {truncate_middle(', '.join(overdue))}, whose due date has passed since the last "
            "download of the class. Grade a new one, or the same again if nothing new was handed in"
        )
        console.print(Text(printable_line(message), "yellow"), soft_wrap=True)
    grades = {grade.id: grade for grade in result.submissions}
    has_doubts = summary.show_decisions(console, commands, journal.last_listed, journal.ledger, grades)
    journal.mark_as_listed()
    needs_attention = any(grade.needs_attention for grade in result.submissions) or (export and export.needs_attention)
    return EXIT_INCONCLUSIVE if waiting or overdue or has_doubts or needs_attention else EXIT_PASSED


def _overdue(ledger: compute_grades.Ledger) -> list[str]:
    """Return the students whose work is still awaited, although their due date has passed by now."""
    return [
        name
        for name, student in ledger.students.items()
        if compute_grades.is_awaited(ledger, student)
        and not student.dropped
        and deadlines.days_late(deadlines.from_timestamp(now()), ledger.deadline, student.extension)
    ]
