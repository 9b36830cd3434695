"""`lab grade`: grade submissions, and write all results to an output folder."""

import os
import sys
from dataclasses import dataclass, replace
from pathlib import Path

from labs.course.grade import classroom, dry_run, export, intake, result_files, roster, scale
from labs.course.grade.columns import is_blank
from labs.course.grade.grader import Grader, GradingResources
from labs.course.grade.grades import Grade
from labs.course.grade.intake import StudentEntry
from labs.course.grade.journal import (
    FILE,
    ColumnChosen,
    Graded,
    Journal,
    JournalHeader,
    Selection,
    Settings,
    Withdrawn,
    locked,
    now,
    resume_course,
)
from labs.course.grade.submissions import Submission, still_valid, take_in
from labs.scoring.confidence import Policy
from labs.support.course import VARIABLE, course
from labs.support.paths import command, short
from labs.support.text import readable, visible
from labs.support.usage import INCONCLUSIVE, PASSED, BadUsage


@dataclass(frozen=True, slots=True)
class GradeOptions:
    """The options of `lab grade`."""

    sources: tuple[Path, ...]
    out: Path
    plan: GradingResources
    roster: Path | None = None
    lab: tuple[str, ...] = ()
    """The labs or suites to test. If there are none, the labs that most submissions have are tested."""
    tests: Path | None = None
    """A folder with more tests, which students do not have."""
    keyword: str | None = None
    repeat: int | None = None
    until_confident: bool = False
    policy: Policy = "all"
    patience: float = 1.0
    reference: str | None = None
    gradescope: Path | None = None
    """The file in which Gradescope expects the results of a single submission."""
    github: bool = False
    """Whether to grade a single submission for GitHub Actions, as a step of a workflow."""
    column: str | None = None
    """The column of the class list that gets the points. None means the one of earlier calls, or else the lab's."""
    dry_run: bool = False
    original: bool = False


def grade(request: GradeOptions) -> int:
    """Grade all submissions that have no grade yet or have changed. Return the exit status. Raises `BadUsage`."""
    for word in sys.argv[1:]:  # `lab grade *` would take a submission with the name --no-sandbox for that option
        if word.startswith("-") and os.path.lexists(word) and request.sources != (Path(),):
            raise BadUsage(f"{word} is both an option and a file. Name the folder of the submissions, not each of them")
    if request.github:
        classroom.check()
    resume_course(request.out)
    single = request.gradescope is not None or request.github
    earlier = list(Journal(request.out).grades) if request.roster and (request.out / FILE).is_file() else []
    entries = intake.find(request.sources, request.roster, single, earlier)
    handed_in = list(intake.real_paths(request.sources, entries))
    entries = [_with_place(entry, request.sources) for entry in entries]
    if request.dry_run:
        _check_folder(request.out, handed_in)
        return _preview(request, entries)
    _make_folder(request.out, handed_in)
    with locked(request.out):
        journal = Journal(request.out)
        entries = [entry for entry in entries if not _was_handed_in_elsewhere(entry, journal, request.sources)]
        there = [take_in(entry, request.out) for entry in entries]
        opened = _header(journal, request, there)
        _announce_column(journal, request, opened)
        if journal.opened is None:
            journal.add(opened)
        if request.column and request.column != journal.column:
            journal.add(ColumnChosen(request.column, now()))
        journal.add_sources([*handed_in, *intake.repositories(entries)])
        if request.roster is not None:
            journal.add_sources([request.roster.resolve()])  # it may contain other grades
            result_files.write_roster(request.out, request.roster)
        grader = Grader(request.out, journal, opened, request.plan, request.gradescope)
        valid = still_valid(there, journal.grades)
        todo = [each for each in there if each.entry.id not in valid]
        _check_removed(todo, journal, request.out)
        _report_replaced(there, journal)
        if request.roster or not (request.out / result_files.ROSTER).is_file():  # names and teams come from the list
            _withdraw_unmatched(there, journal, request)
        else:
            valid = {name: new for name, new in valid.items() if _digest(name, journal) != new.digest}
        for name, new in valid.items():
            if new != journal.grades.get(name):
                journal.add(Graded(new, now()))
        status = grader.run(todo, len(there) - len(todo))
    if request.github and entries[0].id in journal.grades:
        classroom.write(journal.grades[entries[0].id].for_student())
    return status


def _preview(request: GradeOptions, entries: list[StudentEntry]) -> int:
    """Show what `grade` would do, and leave the output folder alone. Return the exit status."""
    journal = Journal(request.out)
    there = dry_run.inspect(each for each in entries if not _was_handed_in_elsewhere(each, journal, request.sources))
    valid = still_valid(there, journal.grades)
    todo = [each for each in there if each.entry.id not in valid]
    dry_run.show_matches(there, valid)
    _report_replaced(there, journal)
    opened = _header(journal, request, there)
    _check_removed(todo, journal, request.out)
    has_column = _announce_column(journal, request, opened)
    dry_run.show_effort(todo, opened, journal, request.plan)
    return INCONCLUSIVE if not has_column or any(each.entry.unmatched for each in there) else PASSED


# --- preparation -----------------------------------------------------------------------------------------------------


def _check_folder(out: Path, handed_in: list[Path]) -> None:
    if out.exists() and (not out.is_dir() or (any(out.iterdir()) and not (out / FILE).is_file())):
        raise BadUsage(
            f"expected a new or empty folder for --out, or one of an earlier lab grade, but {out} is neither"
        )
    places = (Path(os.path.realpath(out)), Path(os.path.realpath(out.parent), out.name))  # it may be a student's link
    if any(place.is_relative_to(path) for place in places for path in handed_in):
        raise BadUsage(
            f"--out {out} is among the submissions, so a student could have put grades into it. Choose another folder"
        )


def _make_folder(out: Path, handed_in: list[Path]) -> None:
    _check_folder(out, handed_in)
    try:
        out.mkdir(parents=True, exist_ok=True)
        (out / FILE).open("ab").close()  # the next call accepts a folder with this file
        if not (out / ".gitignore").exists():
            (out / ".gitignore").write_text("*\n")  # grades must not get into a repository by mistake
    except OSError as error:
        raise BadUsage(f"cannot make the output folder: {error}") from None


def _with_place(entry: StudentEntry, sources: tuple[Path, ...]) -> StudentEntry:
    """Record where a student's unclear work is. Otherwise it would count as missing when late work is graded."""
    return replace(entry, source=sources[0].absolute()) if entry.unmatched and not entry.source and sources else entry


def _was_handed_in_elsewhere(entry: StudentEntry, journal: Journal, sources: tuple[Path, ...]) -> bool:
    """Whether a student has no submission in `sources`, but a grade for one in another place. This grade stays.

    This happens if staff grade a folder of late work with the roster of the whole class.
    """
    grade = journal.grades.get(entry.id)
    if entry.source is not None or entry.refused or grade is None or not sources:
        return False
    return bool(grade.source) and not _is_from(grade, sources)


def _is_from(grade: Grade, sources: tuple[Path, ...]) -> bool:
    source = Path(readable(os.path.abspath(grade.source)))
    return bool(grade.source) and any(source.is_relative_to(readable(os.path.abspath(each))) for each in sources)


def _digest(name: str, journal: Journal) -> str | None:
    return journal.grades[name].digest if name in journal.grades else None


def _withdraw_unmatched(there: list[Submission], journal: Journal, request: GradeOptions) -> None:
    """Drop the grades of unmatched work that staff have since renamed, removed, or added to the class list."""
    ids = {each.entry.id for each in there}
    for old in list(journal.grades.values()):
        is_unmatched = old.unmatched or (not old.digest and "has no row for" in old.note)  # releases only have the note
        if is_unmatched and old.id not in ids and (_is_from(old, request.sources) or not os.path.lexists(old.source)):
            print(visible(f"{old.id} matched no student and is no longer there, so its grade is dropped"))
            journal.add(Withdrawn(old.id, now()))
            (request.out / result_files.STUDENTS / f"{old.folder}.html").unlink(missing_ok=True)
            (request.out / result_files.GRADESCOPE / f"{old.folder}.json").unlink(missing_ok=True)


def _check_removed(todo: list[Submission], journal: Journal, out: Path) -> None:
    if journal.removed and any(each.digest for each in todo):
        raise BadUsage(
            f"{out} was graded with tests that no longer exist, such as {min(journal.removed)}. "
            f"First bring the class to today's tests: {command()} regrade {short(out)}"
        )


def _report_replaced(there: list[Submission], journal: Journal) -> None:
    """Name each submission that replaces an earlier one. Late work could have the name of another student."""
    for each in there:
        grade, source = journal.grades.get(each.entry.id), readable(str(each.entry.source or ""))
        if grade is None or not grade.digest or each.is_graded_by(grade):
            continue
        if source not in ("", grade.source) and not each.entry.unmatched:
            print(visible(f"{each.entry.id}: {source} replaces {grade.source}, which got {grade.points:g} points"))
        elif each.digest != grade.digest:
            change = "the files have changed" if each.digest else "there are no files to grade any more"
            print(visible(f"{each.entry.id}: {change}. The earlier ones got {grade.points:g} points"))


def _header(journal: Journal, request: GradeOptions, there: list[Submission]) -> JournalHeader:
    """Return the settings for grading this folder. Raises `BadUsage` if it was graded with other options before."""
    opened = journal.opened
    if opened and not request.lab and request.keyword is None and request.tests is None and not request.original:
        selection, asked = opened.selection, opened.catalogue
    else:
        hidden = str(request.tests.resolve()) if request.tests else None
        selection = Selection(request.lab or _labs_found(there), request.keyword, hidden, original=request.original)
        asked = scale.selected(selection)
    settings = Settings(
        tuple(test.test for test in asked),
        request.repeat,
        request.until_confident,
        request.policy,
        request.patience,
        request.reference,
    )
    header = JournalHeader(settings, asked, now(), selection, os.environ.get(VARIABLE, ""))
    if opened:
        scale.check_same(opened, header, request.out)
    return opened or header


def _announce_column(journal: Journal, request: GradeOptions, opened: JournalHeader) -> bool:
    """Print the column that will get the points. Raises `BadUsage` if it is unclear.

    A command that has graded in this folder before must still work for late work. In that case, return False instead.
    """
    file = request.roster or request.out / result_files.ROSTER
    if not file.is_file():
        if request.column:
            raise BadUsage("--column names a column of the class list: add --roster FILE")
        return True
    table = roster.read(file)
    try:
        column = export.column(table, scale.lab_name(opened.catalogue), request.column or journal.column)
    except BadUsage as error:
        if request.column or journal.opened is None:
            raise
        print(visible(f"Column: a new one, because {error}"))
        return False
    details = f", out of {column.maximum:g}" if column.maximum else ""
    if column.position is None:
        details += ", a new one. To use an existing one, add --column NAME"
    elif filled := sum(not is_blank(row.cells[column.position].strip()) for row in table.student_rows):
        details += f". It has entries for {filled} of the students already"
    print(visible(f"Column: {column.name!r}{details}"))
    return True


def _labs_found(there: list[Submission]) -> tuple[str, ...]:
    """Return the labs that most submissions have. Raises `BadUsage` if there are none.

    One submission is not enough, because a student who adds a lab would then lower the percentages of all others.
    """
    found = [each.packages for each in there if each.packages]
    common = [suite for suite in course().main_suites if 2 * sum(suite.package in each for each in found) > len(found)]
    labs = tuple(dict.fromkeys(suite.lab for suite in common))
    if not labs:
        why = "the submissions have different labs" if found else "none of the submissions has a lab"
        raise BadUsage(f"{why}: name what they are graded by with --lab")
    return labs
