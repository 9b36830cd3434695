"""`lab grade`: find the submissions, and plan what they add to an output folder."""

import os
import sys
from collections.abc import Sequence
from copy import replace
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from labs.course import ENVIRONMENT_VARIABLE, Course
from labs.grade import (
    compare_choices,
    deadline_options,
    dry_run,
    folder_access,
    record_hand_ins,
    team_uploads,
    wrong_lab,
)
from labs.grade.deadline_options import DeadlineOptions
from labs.grade.intake import find_submissions, gradebook_export, joined_tables, kept_columns, matching, roster
from labs.grade.intake.joined_tables import JoinedTables
from labs.grade.intake.points_column import is_blank
from labs.grade.intake.roster_age import GivenRoster
from labs.grade.intake.student_entry import StudentEntry
from labs.grade.ledger import compute_grades, finality, points_scale
from labs.grade.ledger.facts import GradingSettings, JournalHeader, Selection
from labs.grade.ledger.journal import ColumnChosen, Journal, now
from labs.grade.output import github_actions, provenance, result_files, summary
from labs.grade.plan import NewRoster, Plan, carry_out
from labs.grade.running import copy_submissions, missing_labs
from labs.grade.running.copy_submissions import Submission
from labs.grade.running.grader import GradingResources
from labs.grade.running.known_hand_ins import KnownHandIns
from labs.grade.upgrade import open_journal
from labs.scoring.pass_rate import Policy
from labs.support.exit_status import EXIT_INCONCLUSIVE, EXIT_INTERRUPTED, EXIT_PASSED, BadUsage
from labs.support.text import printable_line


@dataclass(frozen=True, slots=True)
class GradeOptions:
    """The options of `lab grade`."""

    course: Course
    sources: tuple[Path, ...]
    out: Path
    resources: GradingResources
    rosters: tuple[Path, ...] = ()
    """The tables of `--roster`."""
    lab: tuple[str, ...] = ()
    """The labs or suites to test. If there are none, the labs that most submissions have are tested."""
    tests: Path | None = None
    """A folder with more tests, which students do not have."""
    keyword: str | None = None
    repeat: int | None = None
    until_confident: bool = False
    policy: Policy | None = None
    patience: float | None = None
    reference: str | None = None
    gradescope: Path | None = None
    """The file in which Gradescope expects the results of a single submission."""
    github: bool = False
    """Whether to grade a single submission for GitHub Actions, as a step of a workflow."""
    column: str | None = None
    """The column of the roster that gets the points. None means the one of earlier commands, or else the lab's."""
    dry_run: bool = False
    original: bool = False
    deadline: DeadlineOptions = field(default_factory=DeadlineOptions)
    handed_in: str | None = None
    """The time at which the work in `sources` was handed in. It applies only to work that has no time of its own."""
    names_course: bool = False
    """Whether the command has `--course` or `--edition`. Otherwise the folder's course counts."""

    @property
    def is_autograder(self) -> bool:
        """Whether a student waits for the result, so that no staff can be asked."""
        return self.gradescope is not None or self.github


def grade(request: GradeOptions) -> int:
    """Grade all submissions that have no grade yet or have changed. Return the exit status. Raises `BadUsage`."""
    for word in sys.argv[1:]:  # `lab grade *` would take a submission with the name --no-sandbox for that option
        if word.startswith("-") and os.path.lexists(word) and request.sources != (Path(),):
            raise BadUsage(f"{word} is both an option and a file. Name the folder of the submissions, not each of them")
    if request.github:
        github_actions.check()
    plan = make_plan(request)
    status = carry_out(plan)
    if request.is_autograder and not request.dry_run and status != EXIT_INTERRUPTED:
        assert plan.files
        (submission,), _ = plan.files
        return _report_as_autograder(plan.journal, request, submission.entry.id) or status
    return status


def make_plan(request: GradeOptions) -> Plan:
    """Decide what a `lab grade` does, and write nothing. Raises `BadUsage`."""
    journal = open_journal(request.course, request.out, request.tests, resumes_course=not request.names_course)
    plan = Plan(journal, request.resources, request.dry_run, runs_tests=True)
    plan.is_autograder, plan.gradescope = request.is_autograder, request.gradescope
    entries, has_labels = _find(plan, request)
    source_paths = list(find_submissions.real_paths(request.sources, entries))
    folder_access.check(request.out, source_paths)
    _start_afresh(journal)
    is_first = journal.header is None
    if journal.header or request.lab:  # refuse wrong options before anything is unpacked
        _choose_tests(plan, request, [])
        _describe_column(plan, request, is_first)
    submissions = _examine(plan, entries)
    if journal.header is None:  # without --lab, the submissions decide
        _choose_tests(plan, request, submissions)
    submissions = _add_work(plan, request, submissions, has_labels)
    _compare(plan, request, submissions)
    column, is_column_clear = _describe_column(plan, request, is_first)
    if request.dry_run:
        _add_preview(plan, submissions, column, has_labels)
        plan.has_doubts |= not is_column_clear
    else:
        plan.lines += column
    _remember_options(plan, request, [*source_paths, *find_submissions.repositories(entries)])
    if request.dry_run:
        plan.last_lines.append("This was a dry run: no test has run, and nothing was written")
    return plan


def _report_as_autograder(journal: Journal, request: GradeOptions, name: str) -> int:
    """Report what has run. Return the exit status that shows whether the machine has spoilt a test."""
    only, lab = finality.grades(journal.ledger, now())[name], provenance.lab_of(journal)
    if request.gradescope:
        result_files.write_autograder_result(request.gradescope, only, lab)
    if request.github:
        github_actions.write(only.for_student(), lab=lab)
    return EXIT_INCONCLUSIVE if only.unclear or only.harness_failed else EXIT_PASSED


def _add_preview(plan: Plan, submissions: list[Submission], column: list[str], has_labels: bool) -> None:
    """Add what only a dry run shows: who has which work, and how long the grading would take."""
    saved, students = plan.journal.at_start, plan.ledger.students
    present = (students[each.entry.id] for each in submissions if each.entry.id in students)
    works = [student.work for student in present if not student.dropped]
    listing, runs = dry_run.listing(submissions, works, plan.ledger)
    plan.lines += [*listing, *column, *dry_run.estimate(plan.journal, runs, plan.resources)]
    plan.has_doubts |= not has_labels and any(work.id not in saved.students for work in works)
    plan.dry_answer = partial(dry_run.answer_command, saved, plan.commands)


# --- who has handed in what ------------------------------------------------------------------------------------------


def _find(plan: Plan, request: GradeOptions) -> tuple[list[StudentEntry], bool]:
    """Find the submissions, and match them with the roster. Without `--roster`, use the folder's copy of the list.

    Also return `has_labels`: whether the entries have the names and teams of the students. They lack these if the
    folder's copy cannot be used.
    """
    journal, out, sources = plan.journal, request.out, request.sources
    if journal.header and not (sources or request.rosters or request.is_autograder):
        return [], False  # only go on with the work that the folder has
    lab = _lab_of(journal) or " ".join(request.lab)
    if request.rosters:
        joined = joined_tables.join(request.rosters, lab, request.column or journal.column)
        for note in joined.notes:
            print(printable_line(note))
        plan.roster = _new_roster(journal, joined)
        table = kept_columns.read(joined, plan.roster.earlier, sources)
        if table.kept_headings:
            kept = ", ".join(map(repr, table.kept_headings))
            print(
                printable_line(f"Kept from the earlier roster, because {joined.file.name} has no such column: {kept}")
            )
        return _matched(plan, request, table, lab), True
    problem = ""
    if _class_list(plan).is_file():
        problem = "its paths are relative to its old location"
        try:
            if sources and roster.read(_class_list(plan)).column("path") is None:
                return _matched(plan, request, kept_columns.read_copy(out, sources), lab), True
        except BadUsage as error:
            problem = str(error)
        print(printable_line(f"The folder's copy of the roster is not used: {problem}"))
    return find_submissions.find(journal.course, sources, None, request.is_autograder), not problem


def _new_roster(journal: Journal, joined: JoinedTables) -> NewRoster:
    given = GivenRoster.at(joined.file)
    earlier = kept_columns.remember(journal.folder, journal.ledger.works)
    table = kept_columns.read(joined, earlier)
    earlier.joined = {kept_columns.checksum(joined.file): joined.added} if joined.added else {}
    return NewRoster(given, joined.file.read_bytes(), earlier, table)


def _class_list(plan: Plan) -> Path:
    """Return the file of `--roster`, or else the folder's copy of an earlier one, which need not exist."""
    return plan.roster.given.path if plan.roster else plan.journal.folder / result_files.ROSTER_FILE


def _matched(plan: Plan, request: GradeOptions, table: roster.Roster, lab: str) -> list[StudentEntry]:
    students = plan.ledger.students
    parts = {name: [work.part for work in each.history if work.part] for name, each in students.items()}
    return find_submissions.find(
        plan.journal.course,
        request.sources,
        _class_list(plan),
        request.is_autograder,
        list(students),
        lab,
        request.column or plan.journal.column,
        fits=not plan.roster,
        folder=matching.FolderFacts(table, parts),
    )


def _lab_of(journal: Journal) -> str:
    """Return the name of what a folder has graded, or "" if it is new. Raises `BadUsage`."""
    try:
        return points_scale.name(journal.course, journal.header) if journal.header else ""
    except BadUsage:
        raise BadUsage(
            f"{journal.folder} has the grades of a lab that this course lacks. For another lab, use a new --out. "
            "Otherwise name the folder's own --course"
        ) from None


def _examine(plan: Plan, entries: Sequence[StudentEntry]) -> list[Submission]:
    """Look into the files of each entry. The plan will copy those that are new."""
    if not entries:
        return []
    journal = plan.journal
    graded = points_scale.packages(journal.course, journal.header) if journal.header else set()
    known = KnownHandIns(journal.course, journal.at_start, journal.folder, graded, entries)
    submissions = copy_submissions.examine_all(journal.course, entries, known)
    plan.files = submissions, known
    plan.lines += copy_submissions.unread_commits(submissions)
    return submissions


def _add_work(plan: Plan, request: GradeOptions, submissions: list[Submission], has_labels: bool) -> list[Submission]:
    """Note the deadline and the submissions. Return them as the journal has them: with one hand-in for each team."""
    assert plan.ledger.header
    graded = points_scale.packages(plan.journal.course, plan.ledger.header)
    combined = team_uploads.combine(plan, submissions, graded)
    combined = [replace(each, entry=_with_place(each.entry, request.sources)) for each in combined]
    deadline = request.deadline.applied_to(plan.ledger)
    wrong_lab.check(plan.ledger, deadline, [each.work(graded) for each in combined], request.out, bool(request.lab))
    if deadline != plan.ledger.deadline:
        plan.journal.note(deadline)
    time = deadline_options.parse_hand_in_time(request.handed_in, deadline) if request.handed_in else ""
    record_hand_ins.record(plan, combined, graded, request.sources, has_labels, time)
    return combined


def _with_place(entry: StudentEntry, sources: tuple[Path, ...]) -> StudentEntry:
    """Give an unmatched entry that has no source the first of the command's `sources`.

    Without a source, the student's work would count as missing when staff grade late work in a later command.
    """
    if entry.unmatched and not entry.source and sources:
        return replace(entry, source=sources[0].absolute())
    return entry


def _compare(plan: Plan, request: GradeOptions, submissions: list[Submission]) -> None:
    """Hold the work that was written for other choices. An autograder only names it."""
    ledger = plan.ledger
    if not (submissions or request.reference or ledger.compared or any(work.choices for work in ledger.works.values())):
        return
    attempts = (each for submission in submissions for each in (*submission.others, submission))
    missing = missing_labs.of_class(plan.journal, {each.digest: each.lacks for each in attempts if each.lacks})
    facts = compare_choices.with_reference(plan.journal, missing, request.reference)
    if request.is_autograder:
        plan.lines += summary.about_held(ledger.after(*facts), "Graded all the same")
        facts = missing_labs.add_reference(ledger, missing, request.reference)
    plan.journal.note(*facts)
    # If no test runs, the questions follow at once.
    if not plan.is_dry_run and compute_grades.pending_runs(ledger, compute_grades.GradingStage.PUBLIC):
        plan.lines += summary.about_held(ledger, "No grade yet", plan.commands.answer)


# --- options ---------------------------------------------------------------------------------------------------------


def _start_afresh(journal: Journal) -> None:
    """Give a folder today's choices if it has no results yet, as when all its work is held."""
    course, ledger = journal.course, journal.ledger
    if ledger.header and ledger.compared and not ledger.has_results:
        today = compare_choices.of_course(course, ledger.header)
        if today != ledger.compared.settings:
            compared = compare_choices.compare(course, ledger, ledger.compared.missing_labs, today)
            journal.note(points_scale.current_header(course, ledger.header), compared)


def _remember_options(plan: Plan, request: GradeOptions, sources: list[Path]) -> None:
    """Note the options that later commands need not repeat, and the places that servers must not read."""
    journal = plan.journal
    assert journal.header
    if request.column and request.column != journal.column:
        journal.note(ColumnChosen(request.column, now()))
        if other := wrong_lab.of_column(journal.course, journal.header, roster.read(_class_list(plan)), request.column):
            plan.last_lines.append(
                f"Please check: the column {request.column!r} looks like that of {other}. Is it right?"
            )
            plan.has_doubts = True
    limits = request.resources.with_saved_defaults(journal).chosen
    if limits and limits != journal.limits:
        journal.note(limits)
    journal.note_sources([*sources, *(file.resolve() for file in request.rosters)])  # rosters may have other grades


def _choose_tests(plan: Plan, request: GradeOptions, submissions: list[Submission]) -> None:
    """Give a new folder its header. Raises `BadUsage` if the folder was graded with other options before.

    An option that is left out has the value that it had in the folder's first `lab grade`.
    """
    course, stored = plan.journal.course, plan.journal.header
    selects_tests = request.lab or request.keyword is not None or request.tests or request.original
    if stored and not selects_tests:
        selection, tests = stored.selection, stored.catalogue
    else:
        selection = _selection(course, stored, request, submissions)
        tests = points_scale.selected(course, selection)
    old = stored.settings if stored else GradingSettings((), None, until_confident=False, policy="all", patience=1.0)
    settings = GradingSettings(
        tuple(test.test for test in tests),
        request.repeat or old.repeat,
        request.until_confident or old.until_confident,
        request.policy or old.policy,
        request.patience or old.patience,
        old.reference if stored else request.reference,  # `_compare` adds further labs
    )
    header = JournalHeader(settings, tests, now(), selection, os.environ.get(ENVIRONMENT_VARIABLE, ""))
    if stored is None:
        plan.journal.note(header)
    elif note := points_scale.check_same(course, stored, header, plan.commands):
        plan.lines.append(note)


def _selection(
    course: Course, stored: JournalHeader | None, request: GradeOptions, submissions: list[Submission]
) -> Selection:
    first = stored.selection if stored else Selection(())
    if stored and first.is_inferred:
        first = Selection(tuple(test.lab for test in stored.catalogue))
    hidden = str(request.tests.resolve()) if request.tests else first.hidden
    labs = request.lab or tuple(dict.fromkeys(first.labs)) or _labs_found(course, submissions)
    return Selection(labs, request.keyword or first.keyword, hidden, original=request.original or first.original)


def _describe_column(plan: Plan, request: GradeOptions, is_first: bool) -> tuple[list[str], bool]:
    """Return the line about the column that gets the points, if there is a roster, and whether that column is clear.

    An unclear column raises `BadUsage` only in the folder's first command, or with `--column`. That way, the command
    that graded the class still works for late work.
    """
    journal = plan.journal
    if not _class_list(plan).is_file():
        if request.column:
            raise BadUsage("--column names a column of the roster: add --roster FILE")
        return [], True
    table = roster.read(_class_list(plan))
    try:
        column = gradebook_export.column(table, _lab_of(journal), request.column or journal.column)
    except BadUsage as error:
        if request.column or is_first:
            raise
        return [f"Column: a new one, because {error}"], False
    details = f", out of {column.maximum:g}" if column.maximum else ""
    if column.position is None:
        details += ", a new one. To use an existing one, add --column NAME"
    else:
        cells = [row.cells[column.position].strip() for row in table.student_rows]
        if filled := sum(not is_blank(cell) for cell in cells):
            details += f". It has entries for {filled} of the students already"
    return [f"Column: {column.name!r}{details}"], True


def _labs_found(course: Course, submissions: list[Submission]) -> tuple[str, ...]:
    """Return the labs that most submissions have. Raises `BadUsage` if there are none.

    One submission is not enough, because a student who adds a lab would then lower the percentages of all others.
    """
    with_labs = [each for each in submissions if each.packages]
    labs = []
    for suite in course.main_suites:
        count = sum(suite.package in each.packages for each in with_labs)
        if count > len(with_labs) / 2 and suite.lab not in labs:
            labs.append(suite.lab)
    if not labs:
        why = "the submissions have different labs" if with_labs else "none of the submissions has a lab"
        raise BadUsage(f"{why}: choose the tests with --lab")
    return tuple(labs)
