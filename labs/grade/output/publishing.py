"""Write and print the grades. The terminal and all files show the same `ClassResult`."""

from collections.abc import Sequence
from pathlib import Path

from rich.console import Console
from rich.text import Text

from labs.grade.ledger import deadlines, rules, scale
from labs.grade.ledger.commands import Commands
from labs.grade.ledger.grades import VERSION, ClassResult, Effort
from labs.grade.ledger.journal import Journal, now
from labs.grade.ledger.questions import grades_with_questions
from labs.grade.output import provenance, result_files, summary
from labs.support.text import shortened, visible
from labs.support.usage import INCONCLUSIVE, PASSED


def class_result(journal: Journal) -> ClassResult:
    """Compute all grades of a folder."""
    header = journal.header
    assert header, "a folder gets its scale before anything is graded"
    return ClassResult(
        version=VERSION,
        lab=scale.name(journal.course, header),
        tests=len(header.catalogue),
        max_points=journal.ledger.maximum,
        policy=header.settings.policy,
        efforts=journal.efforts,
        submissions=list(grades_with_questions(journal.ledger).values()),
        original=header.selection is not None and header.selection.original,
        due=journal.ledger.deadline.due_with_zone,
        late_rule=deadlines.described(journal.ledger.deadline) if journal.ledger.deadline.due else "",
    )


def publish(
    console: Console,
    commands: Commands,
    journal: Journal,
    efforts: Sequence[Effort] = (),
    gradescope: Path | None = None,
) -> int:
    """Write all files, and print a summary. Return the exit status. `efforts` has this command's timing."""
    out, result = commands.out, class_result(journal)
    for grade in result.submissions:
        result_files.write_student(out, grade, gradescope, provenance.lab_of(journal))
        old = journal.ledger.students[grade.id].released
        if old and (old.points, old.max_points) != (grade.points, grade.max_points):
            message = (
                f"{grade.id} had {old.points:g} of {old.max_points} points from an earlier release. "
                f"By today's rules, these are {grade.points:g} of {grade.max_points}"
            )
            console.print(Text(visible(message)), soft_wrap=True)
    export = result_files.write_class(out, result, journal.column)
    summary.show(journal.course, console, result, commands, list(efforts), export)
    waiting = sorted(journal.ledger.students.keys() - {grade.id for grade in result.submissions})
    if waiting:
        message = (
            f"Not graded yet, and so in none of the files: {shortened(', '.join(waiting))}. "
            f"To go on: {commands.go_on()}"
        )
        console.print(Text(visible(message), "yellow"), soft_wrap=True)
    if overdue := _overdue(journal.ledger):
        message = (
            f"No grade for {shortened(', '.join(overdue))}, whose due date has passed since the last download of the "
            "class. Grade a new one, or the same again if nothing has come"
        )
        console.print(Text(visible(message), "yellow"), soft_wrap=True)
    grades = {grade.id: grade for grade in result.submissions}
    has_doubts = summary.show_decisions(console, commands, journal.last_listed, journal.ledger, grades)
    journal.mark_as_listed()
    needs_attention = any(grade.needs_attention for grade in result.submissions) or (export and export.needs_attention)
    return INCONCLUSIVE if waiting or overdue or has_doubts or needs_attention else PASSED


def _overdue(ledger: rules.Ledger) -> list[str]:
    """Return the students whose work is still awaited, although their due date has passed by now."""
    return [
        name
        for name, student in ledger.students.items()
        if rules.is_awaited(ledger, student)
        and not student.dropped
        and deadlines.days_late(deadlines.at(now()), ledger.deadline, student.extension)
    ]
