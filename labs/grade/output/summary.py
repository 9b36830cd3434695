"""The lines that `lab grade` and `lab regrade` print at the end."""

import shlex
import statistics
from collections.abc import Iterable, Iterator
from pathlib import Path

from rich.console import Console
from rich.text import Text

from labs.course import Course
from labs.course.version import version
from labs.grade.intake.export import Plan
from labs.grade.ledger.falls import falls
from labs.grade.ledger.grades import ClassResult, Effort, Grade
from labs.grade.ledger.rules import Ledger
from labs.grade.output import result_files
from labs.sandbox import layers
from labs.scoring.points import percent
from labs.support.paths import command, short
from labs.support.text import counted, printable, shortened, visible


def show(
    course: Course, console: Console, result: ClassResult, out: Path, efforts: list[Effort], export: Plan | None
) -> None:
    """Print a summary in a few lines. `efforts` is empty if this call of the command has run no tests."""
    count, all_points = len(result.submissions), sorted(result.handed_in_points)
    if all_points:
        middle = statistics.median(all_points)
        told = f"{counted(count, 'submission')}, {counted(result.tests, 'test')}: "
        told += f"{all_points[0]:g} to {all_points[-1]:g} of"
        console.print(f"{told} {result.max_points} points, median {middle:g}", highlight=False, soft_wrap=True)
        if result.original:
            low, median, high = (percent(each, result.max_points) for each in (all_points[0], middle, all_points[-1]))
            told = f"out of 100: {low:g} to {high:g}, median {median:g}. See the column percent of the grades"
            console.print(told, highlight=False, soft_wrap=True)
    for effort in efforts:
        console.print(Text(f"took {effort.seconds:.0f} s. {effort.limit}"), soft_wrap=True)
    missing = sorted({layer for grade in result.submissions for layer in grade.missing_layers})
    if missing:
        named = ", ".join(f"{layer} ({layers.MEANING[layer]})" for layer in missing)
        told = f"the sandbox of this machine lacks {named}: {layers.consequence(missing)}. See docs/staff/sandbox.md"
        console.print(told, style="yellow", soft_wrap=True)
    older = sum(bool(grade.digest) and not grade.version.endswith(version(course)) for grade in result.submissions)
    if older:
        again = f"{command()} regrade {short(out)} --dry-run"
        told = f"{older} of {count} grades are from an older version. To see whose would change: {again}"
        console.print(told, soft_wrap=True)
    unclear = sum(bool(grade.unclear) for grade in result.submissions)
    if unclear:
        again = f"{command()} regrade {short(out)} --only inconclusive"
        console.print(
            f"{counted(unclear, 'submission')} had inconclusive tests. To run these again: {again}",
            style="yellow",
            soft_wrap=True,
        )
    if failed := [grade.id for grade in result.submissions if grade.harness_failed]:
        told = (
            f"The harness failed for {shortened(', '.join(failed))}, so their points may be too low. The errors are in "
            f"their results. To grade again: {command()} regrade {short(out)}"
        )
        console.print(Text(printable(told), "red"), soft_wrap=True)
    for line in _not_built(result):
        console.print(Text(printable(line), "yellow"), soft_wrap=True)
    if export:
        console.print(Text("\n".join(map(visible, export.lines)), "yellow" * export.needs_attention), soft_wrap=True)
    elif unmatched := [grade.id for grade in result.submissions if grade.unmatched]:
        console.print(Text(visible(f"Not matched to one student: {', '.join(unmatched)}"), "yellow"), soft_wrap=True)
    files = {"grades": result_files.GRADES, "import": result_files.IMPORT, "page": result_files.CLASS_PAGE}
    if export and export.workbook:
        files["Excel"] = result_files.IMPORT_WORKBOOK
    for what, name in files.items():
        if (out / name).is_file():
            console.print(f"{what:<8}{short(out / name)}", soft_wrap=True)


def show_decisions(console: Console, out: Path, before: Ledger, after: Ledger, grades: Iterable[Grade]) -> None:
    """Print what staff have to decide, and then the grades that fall. Every command ends with these lines."""

    def say(text: str, style: str = "") -> None:
        console.print(Text(visible(text), style), soft_wrap=True)

    regrade = f"{command()} regrade {shlex.quote(short(out))}"
    if (deadline := after.deadline).due:
        limit = (
            ""
            if deadline.most_days is None
            else f", and work more than {counted(deadline.most_days, 'day')} late gives 0"
        )
        say(f"Due {deadline.due} {deadline.zone}. Each day late costs {100 * deadline.penalty:.3g}%{limit}.")
    for grade in grades:
        for question in grade.questions:
            say(f"Please decide: {grade.id}: {question.text}", "yellow")
            say(f"    {regrade} {question.answer}")
    if fallen := list(falls(before, after)):
        say(f"{counted(len(fallen), 'lower grade')}:", "bold red")
    for old, new, reason, undo in fallen:
        scale = f" of {old.max_points}" * (old.max_points != new.max_points)
        say(f"  {new.id}: from {old.points:g}{scale} to {new.points:g} of {new.max_points}: {reason}")
        for options in undo:
            say(f"    to undo: {regrade} {options}")


def _not_built(result: ClassResult) -> Iterator[str]:
    """Name the work that was not built, with what staff can do."""
    students: dict[str, list[str]] = {}
    for grade in result.submissions:
        if grade.outcome == "not built":
            students.setdefault(grade.note, []).append(grade.id)
    for note, names in students.items():
        yield f"No grade for {shortened(', '.join(names))}: {note}"
    if students:
        yield "Install what is missing, or correct the submission. Then run the same lab grade again."
    if failed := [grade.id for grade in result.submissions if grade.not_loaded]:
        yield f"Did not build or import: {shortened(', '.join(failed))}. If it works at home, compare the versions."
