"""Write and print the grades. The terminal and all files show the same `ClassResult`."""

from collections.abc import Sequence
from pathlib import Path

from rich.console import Console
from rich.text import Text

from labs.grade.ledger import scale
from labs.grade.ledger.grades import VERSION, ClassResult, Effort
from labs.grade.ledger.journal import Journal
from labs.grade.ledger.questions import grades_with_questions
from labs.grade.output import result_files, summary
from labs.support.paths import command, short
from labs.support.text import shortened, visible
from labs.support.usage import INCONCLUSIVE, PASSED


def class_result(journal: Journal) -> ClassResult:
    """Compute all grades of a folder."""
    header = journal.opened
    assert header, "a folder gets its scale before anything is graded"
    return ClassResult(
        version=VERSION,
        lab=scale.name(journal.course, header),
        tests=len(header.catalogue),
        max_points=scale.maximum(header.catalogue),
        policy=header.settings.policy,
        efforts=journal.efforts,
        submissions=list(grades_with_questions(journal.ledger).values()),
        original=header.selection is not None and header.selection.original,
        due=journal.ledger.deadline.due and f"{journal.ledger.deadline.due} {journal.ledger.deadline.zone}",
    )


def publish(
    console: Console, out: Path, journal: Journal, efforts: Sequence[Effort] = (), gradescope: Path | None = None
) -> int:
    """Write all files, and print a summary. Return the exit status. `efforts` are those of this call."""
    result = class_result(journal)
    for grade in result.submissions:
        result_files.write_student(out, grade, gradescope)
        old = journal.ledger.students[grade.id].released
        if old and (old.points, old.max_points) != (grade.points, grade.max_points):
            told = (
                f"{grade.id} had {old.points:g} of {old.max_points} points from an earlier release. "
                f"By today's rules, these are {grade.points:g} of {grade.max_points}"
            )
            console.print(Text(visible(told)), soft_wrap=True)
    export = result_files.write_class(out, result, journal.column)
    summary.show(journal.course, console, result, out, list(efforts), export)
    waiting = sorted(journal.ledger.students.keys() - {grade.id for grade in result.submissions})
    if waiting:
        told = (
            f"Not graded yet, and so in none of the files: {shortened(', '.join(waiting))}. "
            f"To go on: {command()} grade SUBMISSIONS --out {short(out)}"
        )
        console.print(Text(visible(told), "yellow"), soft_wrap=True)
    summary.show_decisions(console, out, journal.at_start, journal.ledger, result.submissions)
    needs_attention = any(grade.needs_attention for grade in result.submissions) or (export and export.needs_attention)
    return INCONCLUSIVE if waiting or needs_attention else PASSED
