"""Write and print the grades. The terminal and all files show the same `ClassResult`."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from rich.console import Console
from rich.text import Text

from labs.course import Course
from labs.grade.intake import kept_columns, roster_age
from labs.grade.intake.gradebook_export import ExportPlan, plan
from labs.grade.intake.roster import Roster
from labs.grade.intake.roster_age import GivenRoster
from labs.grade.ledger import deadlines, finality, points_scale, shared_questions
from labs.grade.ledger.compute_grades import Ledger
from labs.grade.ledger.export_history import CellHistory
from labs.grade.ledger.facts import GradebookCompared, Published
from labs.grade.ledger.grades import FORMAT_VERSION, ClassResult, Grade, points_text
from labs.grade.ledger.journal import Journal, now
from labs.grade.ledger.suggested_commands import CommandBuilder
from labs.grade.output import answer_tables, feedback, provenance, result_files, summary
from labs.grade.output.already_shown import AlreadyShown
from labs.support.exit_status import EXIT_INCONCLUSIVE, EXIT_PASSED
from labs.support.paths import display_path
from labs.support.text import printable_line
lazy from labs.grade.output import class_page


@dataclass
class Publication:
    """All grades of a ledger, and their export if there is a roster."""

    ledger: Ledger
    result: ClassResult
    export: ExportPlan | None

    @cached_property
    def grades(self) -> dict[str, Grade]:
        """The grades by id."""
        return {grade.id: grade for grade in self.result.submissions}

    @cached_property
    def returned_pages(self) -> feedback.FeedbackPlan:
        """The pages that may be sent."""
        return feedback.plan(self.ledger, self.grades, self.export)


def prepare(
    journal: Journal,
    ledger: Ledger,
    table: Roster | None = None,
    cells: Mapping[str, CellHistory] | None = None,
    is_fresh: bool = False,
) -> Publication:
    """Compute the grades of `ledger`, and compare them with the roster if there is one. Nothing is written.

    The folder's own roster and cells are used, unless others are given as `table` and `cells`.
    """
    if table is None and (journal.folder / result_files.ROSTER_FILE).is_file():
        table = kept_columns.read_copy(journal.folder)
    ledger = ledger.after(GradebookCompared({}))
    result = _class_result(journal, ledger)
    if table is None:
        return Publication(ledger, result, None)
    export = plan(table, result, journal.column, cells or journal.cells, is_fresh)
    if export.questions:
        ledger.note(GradebookCompared(export.questions))
        result = _class_result(journal, ledger)
    return Publication(ledger, result, export)


def _class_result(journal: Journal, ledger: Ledger) -> ClassResult:
    header = ledger.header
    assert header, "a folder gets its scale before anything is graded"
    return ClassResult(
        version=FORMAT_VERSION,
        lab=points_scale.name(journal.course, header),
        tests=len(header.catalogue),
        max_points=ledger.maximum,
        policy=header.settings.policy,
        grading_stats=journal.grading_stats,
        submissions=list(finality.grades(ledger, now()).values()),
        original=header.selection.original,
        due=ledger.deadline.due_with_zone,
        late_rule=deadlines.describe_deadline(ledger.deadline) if ledger.deadline.due else "",
    )


def write_files(journal: Journal, commands: CommandBuilder, fresh: GivenRoster | None = None) -> Publication:
    """Record the comparison with the roster, and write all files. Only a `fresh` roster gets a file to import."""
    out, lab = commands.out, provenance.lab_of(journal)
    publication = prepare(journal, journal.ledger, is_fresh=fresh is not None)
    ledger, export = publication.ledger, publication.export
    if ledger.gradebook_questions != journal.ledger.gradebook_questions:
        journal.note(GradebookCompared(dict(ledger.gradebook_questions)))
    published = Published(frozenset(name for name, grade in publication.grades.items() if grade.points is None))
    if published != journal.ledger.published:
        journal.note(published)
    journal.save()
    questions = shared_questions.share(ledger, {name: grade.questions for name, grade in publication.grades.items()})
    result_files.write_class(out, publication.result, class_page.page(publication.result, questions, commands))
    answer_tables.write(out, ledger, publication.grades)
    for grade in publication.result.submissions:
        result_files.write_student(out, grade, lab)
    feedback.write(out, publication.returned_pages, ledger, export, lab)
    if export:  # last, so that a command that is killed before does not use up its roster
        journal.note_cells(export.typed.histories)
        journal.save(*([roster_age.use(fresh)] if fresh and export.exported else []))
    result_files.write_import(out, export)
    return publication


def publish(
    console: Console,
    commands: CommandBuilder,
    journal: Journal,
    roster: GivenRoster | None = None,
    is_routine: bool = False,
) -> int:
    """Write all files, and print a summary. Return the exit status.

    `roster` is the command's `--roster`. A routine step, such as a correction, prints only what it has changed.
    """
    shown = _already_shown(journal, commands) if is_routine and journal.was_listed else None
    fresh = roster if roster and roster_age.is_fresh(roster, journal.used_rosters) else None
    old_feedback = _feedback_stamp(commands.out)
    publication = write_files(journal, commands, fresh)
    grades, export = publication.grades, publication.export
    all_notes = list(_notes(journal.course, publication, commands))
    if shown:
        _say(console, notes := shown.new_notes(all_notes, grades))
    else:
        _say(console, summary.overview(publication.result, journal.grading_stats[journal.earlier_commands :]))
        _say(console, notes := all_notes)
        _say(console, summary.files(commands.out, publication.returned_pages))
    is_open = summary.show_decisions(console, commands, journal.last_listed, journal.ledger, grades, shown=shown)
    needs_attention = is_open or bool(export and export.warnings)
    if shown and _feedback_stamp(commands.out) not in (None, old_feedback):
        _say(console, [Text(f"To upload: {display_path(commands.out / result_files.FEEDBACK_FILE)}")])
    if export and export.may_differ and not fresh:
        _say(console, [_ask_for_roster(commands, roster_age.last_path(roster, journal.used_rosters))])
    has_old_warnings = any(note.style and note not in notes for note in all_notes)
    if shown and needs_attention and (reminder := shown.reminder(grades, has_old_warnings)):
        _say(console, [Text(f"{reminder} To see all: {commands.resume()}", "yellow")])
    journal.mark_as_listed()
    return EXIT_INCONCLUSIVE if needs_attention else EXIT_PASSED


def _ask_for_roster(commands: CommandBuilder, path: Path) -> Text:
    message = (
        f"There is no {result_files.IMPORT_FILE}, because the gradebook may have changed since the roster was saved. "
        f"To import the final grades, export the roster again as {display_path(path)}, and run: {commands.export(path)}"
    )
    return Text(printable_line(message), "yellow")


def _say(console: Console, lines: Iterable[Text]) -> None:
    for line in lines:
        console.print(line, soft_wrap=True)


def _already_shown(journal: Journal, commands: CommandBuilder) -> AlreadyShown:
    earlier = prepare(journal, journal.at_start, cells=journal.cells_at_start)
    return AlreadyShown(earlier.grades, _notes(journal.course, earlier, commands))


def _notes(course: Course, publication: Publication, commands: CommandBuilder) -> Iterator[Text]:
    """Yield the lines about the state of the folder. They depend on no command, so they can be compared."""
    ledger = publication.ledger
    for grade in publication.result.submissions:
        old = ledger.students[grade.id].stated
        if old and grade.points is not None and (old.points, old.max_points) != (grade.points, grade.max_points):
            message = (
                f"{grade.id} had {old.points:g} of {points_text(old.max_points)} when it was graded. "
                f"By today's rules, these are {grade.points:g} of {grade.max_points}"
            )
            yield Text(printable_line(message))
    yield from summary.notes(course, publication.result, commands, publication.export)
    yield from (Text(printable_line(line)) for line in feedback.lines(publication.returned_pages, publication.grades))


def _feedback_stamp(out: Path) -> int | None:
    """Return a number that changes whenever the archive of pages is replaced, or None if there is none."""
    file = out / result_files.FEEDBACK_FILE
    return file.stat().st_ino if file.is_file() else None
