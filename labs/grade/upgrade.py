"""Open a grading folder. If an earlier release has written it, the grades that this release gave stay final."""

from pathlib import Path
from typing import Final

from labs.course import Course
from labs.grade.intake.points_column import is_blank
from labs.grade.ledger import deadlines, finality
from labs.grade.ledger.compute_grades import grade_so_far
from labs.grade.ledger.export_history import CellHistory
from labs.grade.ledger.facts import Accepted, Collected, ExportedEarlier
from labs.grade.ledger.grades import Grade
from labs.grade.ledger.journal import JOURNAL_FILE, Journal, JournalEvent, RosterUsed
from labs.grade.ledger.result_questions import without_verdict
from labs.grade.output.publishing import prepare
from labs.grade.output.result_files import ROSTER_FILE

_NEVER_EXPORTED: Final = ("choices", "owner", "not tested")
"""Earlier releases held a grade back for these kinds of question, too."""
_NEVER_ASKED: Final = ("no work", "not run", "other tests", "team 0", "newer upload", "no points", "zero")
"""The beginnings of the keys of the questions that an earlier release did not ask about a grade that it exported."""


def open_journal(course: Course, out: Path, hidden: Path | None = None) -> Journal:
    """Read the journal of a folder, and write nothing. Raises `BadUsage`."""
    journal = Journal(course, out, hidden)
    if journal.is_from_earlier_release and journal.header:
        journal.upgrade(_what_was_exported(journal))
    return journal


def _what_was_exported(journal: Journal) -> list[JournalEvent]:
    """Return the events that keep the exported grades final. A question that staff had not answered is still asked."""
    accepted, exported = Accepted(), ExportedEarlier({})
    without_zero = _without_exported_zero(journal)
    ledger = journal.ledger.after()
    for student in ledger.students.values():
        student.dropped = False  # so that they get their questions, too
    for name, grade in finality.grades(ledger, 0.0).items():
        if _was_held_back(journal, grade) or name in without_zero:
            continue
        if new := [each.key for each in grade.questions if each.key.startswith(_NEVER_ASKED)]:
            accepted.questions[name] = new
        # A 0 without work is pending again as soon as staff grant an extension.
        if grade.outcome != "missing" or len(new) < len(grade.questions):
            exported.points[name] = grade.total
    events: list[JournalEvent] = [accepted, exported]
    if (journal.folder / ROSTER_FILE).is_file():
        events.append(RosterUsed(0.0, outdated_until=(journal.folder / JOURNAL_FILE).stat().st_mtime))
    return events


def _was_held_back(journal: Journal, grade: Grade) -> bool:
    """Whether the rules of 0.9.0 kept a grade out of the export for the sake of its work or its results."""
    if grade.unmatched or grade.harness_failed or any(each.kind in _NEVER_EXPORTED for each in grade.questions):
        return True
    if journal.ledger.compared and any(each.key == "zero" for each in grade.questions):
        return True
    if grade.outcome == "timed out" and not grade.has_results:
        return True
    lacks_verdicts = grade.unclear or (grade.outcome == "graded" and without_verdict(grade))
    return bool(lacks_verdicts and not grade.total) or any(test.essential for test in grade.unclear)


def _without_exported_zero(journal: Journal) -> set[str]:
    """Return the students without work who got no 0, because there was a sign that their work exists or may arrive."""
    ledger = journal.ledger
    missing = {name: student for name, student in ledger.students.items() if student.work.is_missing}
    names = set()
    downloads = [each.time for each in journal.earlier_events if isinstance(each, Collected) and each.is_whole_class]
    if ledger.deadline.due and downloads:
        last = deadlines.from_timestamp(downloads[-1])
        names = {
            name for name, each in missing.items() if not deadlines.days_late(last, ledger.deadline, each.extension)
        }
    if missing and (export := prepare(journal, ledger).export):
        cells, position = journal.cells, export.column.position
        for name in missing.keys() & export.rows.keys():
            exports = cells.get(name, CellHistory()).exports
            has_own_entry = position is not None and not is_blank(export.rows[name].cells[position])
            is_settled = exports[-1].points == grade_so_far(ledger, name).total if exports else has_own_entry
            if not is_settled:
                names.add(name)
    return names
