"""`lab grade`: grade submissions, and write all results to an output folder."""

import os
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import Final

from rich.text import Text

from labs.course import ENVIRONMENT_VARIABLE, Course
from labs.course.version_hash import version
from labs.grade import (
    compare_choices,
    deadline_options,
    dry_run,
    folder_access,
    missing_labs,
    record_hand_ins,
    team_uploads,
    upgrade,
    wrong_lab,
)
from labs.grade.deadline_options import DeadlineOptions
from labs.grade.intake import find_submissions, gradebook_export, joined_tables, kept_columns, matching, roster
from labs.grade.intake.joined_tables import JoinedTables
from labs.grade.intake.points_column import is_blank
from labs.grade.intake.roster_age import GivenRoster
from labs.grade.intake.student_entry import StudentEntry
from labs.grade.ledger import compute_grades, finality, points_scale
from labs.grade.ledger.facts import DatesChanged, Fact, GradingSettings, JournalHeader, Selection, Tested, WorkResults
from labs.grade.ledger.grades import RETRY_OUTCOMES, Grade, test_grades
from labs.grade.ledger.journal import JOURNAL_FILE, ColumnChosen, Journal, locked, now, resume_course
from labs.grade.ledger.suggested_commands import CommandBuilder
from labs.grade.output import github_actions, provenance, result_files, summary
from labs.grade.output.publishing import prepare, publish, write_files
from labs.grade.running import submission_store
from labs.grade.running.copy_submissions import Submission, import_submission, warn_of_unread_commits
from labs.grade.running.grader import Grader, GradingResources, make_console
from labs.grade.running.known_hand_ins import KnownHandIns
from labs.scoring.pass_rate import Policy
from labs.scoring.results import Attempt
from labs.support.exit_status import EXIT_INCONCLUSIVE, EXIT_INTERRUPTED, EXIT_PASSED, BadUsage, interruptible
from labs.support.files import is_empty
from labs.support.text import printable_line

REPORT_INTERVAL: Final = 10.0
"""During grading, wait at least this many seconds before writing the files about the whole class again."""


@dataclass(frozen=True, slots=True)
class GradeOptions:
    """The options of `lab grade`."""

    course: Course
    sources: tuple[Path, ...]
    out: Path
    plan: GradingResources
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
    joined: JoinedTables | None = None
    """The `rosters` as one. `grade` sets this and `roster`."""
    roster: GivenRoster | None = None

    @property
    def is_autograder(self) -> bool:
        """Whether a student waits for the result, so that no staff can be asked."""
        return self.gradescope is not None or self.github

    @property
    def class_list(self) -> Path:
        """The file of `--roster`, or else the folder's copy of an earlier one, which need not exist."""
        return self.roster.path if self.roster else self.out / result_files.ROSTER_FILE

    @property
    def commands(self) -> CommandBuilder:
        """The commands that this `lab grade` suggests."""
        return CommandBuilder(self.out, has_sandbox=self.plan.limits is not None)


def grade(request: GradeOptions) -> int:
    """Grade all submissions that have no grade yet or have changed. Return the exit status. Raises `BadUsage`."""
    for word in sys.argv[1:]:  # `lab grade *` would take a submission with the name --no-sandbox for that option
        if word.startswith("-") and os.path.lexists(word) and request.sources != (Path(),):
            raise BadUsage(f"{word} is both an option and a file. Name the folder of the submissions, not each of them")
    if request.github:
        github_actions.check()
    if not request.names_course:
        request = replace(request, course=resume_course(request.out) or request.course)
    earlier = Journal(request.course, request.out)
    if request.rosters:
        request = _with_roster(request, earlier)
    entries, has_labels = _entries(request, earlier)
    source_paths = list(find_submissions.real_paths(request.sources, entries))
    if request.dry_run:
        _check_folder(request.out, source_paths)
        return _preview(request, entries, has_labels)
    _make_folder(request.out, source_paths)
    # Read the journal under the lock.
    with locked(request.out), rollback_on_bad_usage(journal := _journal(request), request.out):
        for fact in _fresh_start(journal.ledger, request):
            journal.add(fact)
        if journal.header:  # refuse wrong options before anything is unpacked
            _announce_column(journal, request, _header(journal, request, []))
        hand_ins = _known(journal, request, entries)
        submissions = [import_submission(request.course, entry, request.out, hand_ins) for entry in entries]
        warn_of_unread_commits(submissions)
        if journal.header is None:
            header = _header(journal, request, submissions)
            _announce_column(journal, request, header)
            journal.add(header)
        submissions = _by_teams(journal.ledger, request, submissions)
        facts = _facts(journal.ledger, request, submissions, has_labels)
        doubt = _column_doubt(journal, request, journal.header)
        _remember_options(journal, request, [*source_paths, *find_submissions.repositories(entries)])
        known = journal.ledger.works
        with submission_store.swap_files(known, journal.ledger.after(*facts).works, request.out):
            for fact in facts:
                journal.add(fact)
        works = journal.ledger.works
        for name in known.keys() - works.keys():
            result_files.remove_student(request.out, known[name].folder)
        without_files = [name for name, work in works.items() if not work.digest and work != known.get(name)]
        has_claims = any(work.choices for work in works.values())
        if submissions or request.reference or journal.ledger.compared or has_claims:  # old folders stay as they are
            _compare(journal, request)
        status = run_missing(journal, request, without_files)
    if doubt and status != EXIT_INTERRUPTED:
        print(doubt)
        status = EXIT_INCONCLUSIVE
    if request.is_autograder and status != EXIT_INTERRUPTED:
        status = _report_as_autograder(journal, request, entries[0].id) or status
    return status


def _report_as_autograder(journal: Journal, request: GradeOptions, name: str) -> int:
    """Report what has run. Return the exit status that shows whether the machine has spoilt a test."""
    only, lab = finality.grades(journal.ledger, now())[name], provenance.lab_of(journal)
    if request.gradescope:
        result_files.write_autograder_result(request.gradescope, only, lab)
    if request.github:
        github_actions.write(only.for_student(), lab=lab)
    return EXIT_INCONCLUSIVE if only.unclear or only.harness_failed else EXIT_PASSED


def choice_facts(
    course: Course, ledger: compute_grades.Ledger, missing: dict[str, list[str]], reference: str | None
) -> list[Fact]:
    """Return the facts that compare the work with the folder's choices, and that add `--reference` to these."""
    compared = compare_choices.compare(course, ledger, missing)
    added = missing_labs.add_reference(ledger, missing, reference)
    return added if compared == ledger.compared else [compared, *added]


def _compare(journal: Journal, request: GradeOptions) -> None:
    """Hold the work that was written for other choices. An autograder only names it."""
    missing = missing_labs.of_class(request.course, journal.ledger, request.out)
    facts = choice_facts(request.course, journal.ledger, missing, request.reference)
    if request.is_autograder:
        summary.show_held(journal.ledger.after(*facts), "Graded all the same")
        facts = missing_labs.add_reference(journal.ledger, missing, request.reference)
    for fact in facts:
        journal.add(fact)
    if compute_grades.pending_runs(journal.ledger, compute_grades.GradingStage.PUBLIC):  # or the questions follow now
        summary.show_held(journal.ledger, "No grade yet", request.commands.answer)


def _fresh_start(ledger: compute_grades.Ledger, request: GradeOptions) -> list[Fact]:
    """Return the facts that give a folder today's choices if it has no results yet, as when all its work is held."""
    if not (ledger.header and ledger.compared):
        return []
    today = compare_choices.of_course(request.course, ledger.header)
    if ledger.has_results or today == ledger.compared.settings:
        return []
    header = points_scale.current_header(request.course, ledger.header)
    return [header, compare_choices.compare(request.course, ledger, ledger.compared.missing_labs, today)]


def _journal(request: GradeOptions) -> Journal:
    return upgrade.open_journal(request.course, request.out, request.tests)


@contextmanager
def rollback_on_bad_usage(journal: Journal, out: Path) -> Iterator[None]:
    """Undo the changes to the journal, the submissions and the roster if the `with` block raises `BadUsage`.

    Nothing is undone once a test has begun.
    """
    complete_bytes = (out / JOURNAL_FILE).read_bytes().rfind(
        b"\n"
    ) + 1  # a killed grader may have left half a line at the end
    runs = dict(journal.runs)
    files = (out / result_files.ROSTER_FILE, out / kept_columns.MEMORY_FILE)
    old_contents = {file: file.read_bytes() for file in files if file.is_file()}
    try:
        yield
    except BadUsage:
        if journal.runs == runs:
            with submission_store.swap_files(journal.ledger.works, journal.at_start.works, out):
                os.truncate(out / JOURNAL_FILE, complete_bytes)
            for file in files:
                if file in old_contents:
                    file.write_bytes(old_contents[file])
                else:
                    file.unlink(missing_ok=True)
        raise


def _preview(request: GradeOptions, entries: list[StudentEntry], has_labels: bool) -> int:
    """Show what `grade` would do, and leave the output folder alone. Return the exit status."""
    journal = _journal(request)
    saved = journal.ledger
    journal.ledger = saved.after(*_fresh_start(saved, request))
    submissions, unsaved = dry_run.inspect(request.course, entries, _known(journal, request, entries))
    header = _header(journal, request, submissions)
    ledger = journal.ledger.after(header)
    submissions = _by_teams(ledger, request, submissions)
    ledger = ledger.after(*_facts(ledger, request, submissions, has_labels))
    missing = missing_labs.of_class(request.course, ledger, request.out, unsaved)
    ledger = ledger.after(*choice_facts(request.course, ledger, missing, request.reference))
    students = (ledger.students.get(entry.id) for entry in entries)
    works = [student.work for student in students if student and not student.dropped]
    runs = dry_run.show(submissions, works, ledger)
    _check_removed(ledger, journal, request.commands)
    has_column = _announce_column(journal, request, header)
    if doubt := _column_doubt(journal, request, header):
        print(doubt)
    dry_run.show_estimate(request.course, runs, header, journal.grades.values(), request.plan)
    known = journal.ledger.works
    has_unknown_student = not has_labels and any(work.id not in known for work in works)
    table = kept_columns.read(request.joined, request.out, known) if request.joined else None
    grades = prepare(journal, ledger, table, request.column).grades
    answer_command = partial(dry_run.answer_command, saved, request.commands)
    has_doubts = summary.show_decisions(make_console(), None, saved, ledger, grades, answer_command)
    print("This was a dry run: no test has run, and nothing was written")
    return EXIT_INCONCLUSIVE if has_unknown_student or has_doubts or doubt or not has_column else EXIT_PASSED


# --- running ---------------------------------------------------------------------------------------------------------


class _ResultSaver:
    """Saves each result at once, and keeps the files up to date."""

    def __init__(self, journal: Journal, request: GradeOptions) -> None:
        self.ledger = journal.ledger
        self._journal = journal
        self._request = request
        self._lab = provenance.lab_of(journal)
        self._reported_at = time.monotonic()

    def progress(self, run: compute_grades.PlannedRun, attempts: list[Attempt]) -> None:
        """Update Gradescope's file, in case Gradescope stops us. The grade is the one that a timeout would give now."""
        if self._request.gradescope is None:
            return
        name = run.team[0].id
        tests = test_grades(run.tests, attempts, {}, "not run yet")
        results = WorkResults("timed out", "not run yet", tests, version=version(self._journal.course))
        grade = compute_grades.grade_so_far(self.ledger.of([name]).after(Tested([name], results, now())), name)
        grade.outcome = "graded"
        grade.note = f"{sum(test.ran for test in grade.tests)} of {len(grade.tests)} tests have run until now"
        result_files.write_autograder_result(self._request.gradescope, grade, self._lab)

    def save(self, tested: Tested) -> list[Grade]:
        self._journal.add(tested)
        if self._request.gradescope:
            grade = compute_grades.grade_so_far(self.ledger, tested.students[0])
            result_files.write_autograder_result(self._request.gradescope, grade, self._lab)
        grades = _grades_of(tested.students, self.ledger)
        if grades and time.monotonic() - self._reported_at > REPORT_INTERVAL:
            write_files(self._journal, self._request.commands)
            self._reported_at = time.monotonic()
        return grades


def _grades_of(students: list[str], ledger: compute_grades.Ledger) -> list[Grade]:
    """Return the grades of those of these students who have one."""
    grades = [compute_grades.grade(ledger, name) for name in students]
    return [grade for grade in grades if grade]


def run_missing(journal: Journal, request: GradeOptions, without_files: list[str], is_routine: bool = False) -> int:
    """Run the tests whose results are missing, and write all files. Return the exit status.

    `without_files` are the students who have a new grade that needs no run. `is_routine` is for `publish`.
    """
    _check_removed(journal.ledger, journal, request.commands)
    console = make_console()
    earlier_calls = len(journal.grading_stats)
    earlier_runs = dict(journal.runs)
    grader = Grader(request.out, journal, request.plan.with_saved_defaults(journal), _ResultSaver(journal, request))
    interrupted = False
    with interruptible():
        try:
            grader.run(console, _grades_of(without_files, journal.ledger))
        except KeyboardInterrupt:
            interrupted = True
        except BadUsage:
            if journal.runs != earlier_runs:  # a cluster has failed midway, and the grades so far stay
                publish(console, request.commands, journal, journal.grading_stats[earlier_calls:])
            raise
        grading_stats = journal.grading_stats[earlier_calls:]
        if request.is_autograder and not interrupted:  # it has nobody to ask
            grades = finality.grades(journal.ledger, now()).values()
            journal.add(finality.acceptance(each for each in grades if each.outcome not in RETRY_OUTCOMES))
        is_our_copy = request.class_list.resolve() == (request.out / result_files.ROSTER_FILE).resolve()
        # Our copy is never fresh. After an interruption, the rest of the class still needs the roster.
        roster_file = None if interrupted or is_our_copy else request.roster
        status = publish(console, request.commands, journal, grading_stats, roster_file, is_routine)
    if interrupted:
        console.print(Text("interrupted: the same command continues from here", "red"))
    return EXIT_INTERRUPTED if interrupted else status


# --- who has handed in what ------------------------------------------------------------------------------------------


def _with_roster(request: GradeOptions, journal: Journal) -> GradeOptions:
    """Return the options with their tables joined into one roster. Raises `BadUsage`."""
    lab = _lab_of(journal, request.out) or " ".join(request.lab)
    joined = joined_tables.join(request.rosters, lab, request.column or journal.column)
    for note in joined.notes:
        print(printable_line(note))
    return replace(request, joined=joined, roster=GivenRoster.at(joined.file))


def _entries(request: GradeOptions, journal: Journal) -> tuple[list[StudentEntry], bool]:
    """Find the submissions, and match them with the roster. Without `--roster`, use the folder's copy of the list.

    Also return `has_labels`: whether the entries have the names and teams of the students. They lack these if the
    folder's copy cannot be used.
    """
    single = request.is_autograder
    if journal.header and not (request.sources or request.roster or single):
        return [], False  # only go on with the work that the folder has
    lab = _lab_of(journal, request.out) or " ".join(request.lab)
    if request.roster:
        return _matched(journal, request, lab), True
    if not request.class_list.is_file():
        return find_submissions.find(request.course, request.sources, None, single), True
    problem = "its paths are relative to its old location"
    try:
        if request.sources and roster.read(request.class_list).column("path") is None:
            return _matched(journal, request, lab), True
    except BadUsage as error:
        problem = str(error)
    entries = find_submissions.find(request.course, request.sources, None, single)
    print(printable_line(f"The folder's copy of the roster is not used: {problem}"))
    return entries, False


def _matched(journal: Journal, request: GradeOptions, lab: str) -> list[StudentEntry]:
    """Match the submissions with the roster, which keeps the columns of the earlier ones. Raises `BadUsage`."""
    file, ledger = request.class_list, journal.ledger
    if request.joined:
        table = kept_columns.read(request.joined, request.out, ledger.works, request.sources)
    else:
        table = kept_columns.read_copy(request.out, request.sources)
    if request.roster and table.kept_headings:
        headings = ", ".join(map(repr, table.kept_headings))
        print(printable_line(f"Kept from the earlier roster, because {file.name} has no such column: {headings}"))
    parts = {name: [work.part for work in each.history if work.part] for name, each in ledger.students.items()}
    return find_submissions.find(
        request.course,
        request.sources,
        file,
        request.is_autograder,
        list(ledger.students),
        lab,
        request.column or journal.column,
        fits=not request.roster,
        folder=matching.FolderFacts(table, parts),
    )


def _known(journal: Journal, request: GradeOptions, entries: list[StudentEntry]) -> KnownHandIns:
    """Return the folder's hand-ins and its graded labs. Without `--lab`, a new folder does not know its labs yet."""
    graded: set[str] = set()
    if journal.header or request.lab:
        ledger = journal.ledger if journal.header else journal.ledger.after(_header(journal, request, []))
        graded = record_hand_ins.graded_packages(request.course, ledger)
    return KnownHandIns(journal.ledger, request.out, graded, entries)


def _lab_of(journal: Journal, out: Path) -> str:
    """Return the name of what a folder has graded, or "" if it is new. Raises `BadUsage`."""
    try:
        return points_scale.name(journal.course, journal.header) if journal.header else ""
    except BadUsage:
        raise BadUsage(
            f"{out} has the grades of a lab that this course lacks. For another lab, use a new --out. "
            "Otherwise name the folder's own --course"
        ) from None


def _by_teams(ledger: compute_grades.Ledger, request: GradeOptions, submissions: list[Submission]) -> list[Submission]:
    """Return the submissions as the journal records them: with one hand-in for each team."""
    combined = team_uploads.combine(submissions, ledger, record_hand_ins.graded_packages(request.course, ledger))
    return [replace(each, entry=_with_place(each.entry, request.sources)) for each in combined]


def _facts(
    ledger: compute_grades.Ledger, request: GradeOptions, submissions: list[Submission], has_labels: bool
) -> list[Fact]:
    """Return what this command adds to the folder before any test runs. Raises `BadUsage`."""
    deadline = request.deadline.applied_to(ledger)
    earlier_list = request.out / result_files.ROSTER_FILE if request.roster else None
    facts: list[Fact] = [deadline] if deadline != ledger.deadline else []
    graded = record_hand_ins.graded_packages(request.course, ledger)
    wrong_lab.check(ledger, deadline, [each.work(graded) for each in submissions], request.out, bool(request.lab))
    time = deadline_options.parse_hand_in_time(request.handed_in, deadline) if request.handed_in else ""
    if submissions:
        facts += record_hand_ins.facts(
            request.course, ledger.after(*facts), submissions, request.sources, has_labels, earlier_list, time
        )
    if time and (students := record_hand_ins.students_to_redate(ledger, ledger.after(*facts), submissions, time)):
        facts.append(DatesChanged([], dict.fromkeys(students, time), now()))
    return facts


# --- preparation -----------------------------------------------------------------------------------------------------


def _check_folder(out: Path, source_paths: list[Path]) -> None:
    if out.exists() and not _is_empty_or_ours(out):
        raise BadUsage(
            f"expected a new or empty folder for --out, or one of an earlier lab grade, but {out} is neither"
        )
    target = Path(os.path.realpath(out))
    link = Path(os.path.realpath(out.parent), out.name)  # `out` itself may be a link that a student has made
    if any(target.is_relative_to(path) or link.is_relative_to(path) for path in source_paths):
        raise BadUsage(
            f"--out {out} is among the submissions, so a student could have put grades into it. Choose another folder"
        )


def _is_empty_or_ours(out: Path) -> bool:
    if not out.is_dir():
        return False
    return is_empty(out) or (out / JOURNAL_FILE).is_file()


def _make_folder(out: Path, source_paths: list[Path]) -> None:
    _check_folder(out, source_paths)
    try:
        folder_access.create(out)
        folder_access.close(out)
        (out / JOURNAL_FILE).open("ab").close()  # the next command accepts a folder with this file
        if not (out / ".gitignore").exists():
            (out / ".gitignore").write_text("*\n")  # grades must not get into a repository by mistake
    except OSError as error:
        raise BadUsage(f"cannot make the output folder: {error}") from None


def _with_place(entry: StudentEntry, sources: tuple[Path, ...]) -> StudentEntry:
    """Give an unmatched entry that has no source the first of the command's `sources`.

    Without a source, the student's work would count as missing when staff grade late work in a later command.
    """
    if entry.unmatched and not entry.source and sources:
        return replace(entry, source=sources[0].absolute())
    return entry


def _remember_options(journal: Journal, request: GradeOptions, sources: list[Path]) -> None:
    """Record the options that later commands need not repeat, and the places that servers must not read."""
    if request.column and request.column != journal.column:
        journal.add(ColumnChosen(request.column, now()))
    limits = request.plan.with_saved_defaults(journal).chosen
    if limits and limits != journal.limits:
        journal.add(limits)
    journal.add_places()
    journal.add_sources(sources)
    if request.joined:
        journal.add_sources(file.resolve() for file in request.rosters)  # they may contain other grades
        file, added, _ = request.joined
        earlier = kept_columns.remember(request.out, journal.ledger.works)
        earlier.joined = {kept_columns.checksum(file): added} if added else {}
        result_files.write_roster(request.out, file, earlier)


def _check_removed(ledger: compute_grades.Ledger, journal: Journal, commands: CommandBuilder) -> None:
    """Raise `BadUsage` if tests have to run, but some of the folder's tests no longer exist."""
    stages = (compute_grades.GradingStage.PUBLIC, compute_grades.GradingStage.HIDDEN)
    if journal.removed and any(compute_grades.pending_runs(ledger, stage) for stage in stages):
        raise BadUsage(
            f"{commands.out} was graded with tests that no longer exist, such as {min(journal.removed)}. "
            f"First bring the class to today's tests: {commands.regrade()}"
        )


def _header(journal: Journal, request: GradeOptions, submissions: list[Submission]) -> JournalHeader:
    """Return the settings for grading this folder. Raises `BadUsage` if it was graded with other options before.

    An option that is left out has the value that it had in the folder's first `lab grade`.
    """
    stored = journal.header
    selects_tests = request.lab or request.keyword is not None or request.tests or request.original
    if stored and not selects_tests:
        selection, tests = stored.selection, stored.catalogue
    else:
        selection = _selection(stored, request, submissions)
        tests = points_scale.selected(request.course, selection)
    old = stored.settings if stored else GradingSettings((), None, until_confident=False, policy="all", patience=1.0)
    settings = GradingSettings(
        tuple(test.test for test in tests),
        request.repeat or old.repeat,
        request.until_confident or old.until_confident,
        request.policy or old.policy,
        request.patience or old.patience,
        old.reference if stored else request.reference,  # `choice_facts` adds further labs
    )
    header = JournalHeader(settings, tests, now(), selection, os.environ.get(ENVIRONMENT_VARIABLE, ""))
    if stored:
        points_scale.check_same(request.course, stored, header, request.commands)
    return stored or header


def _selection(stored: JournalHeader | None, request: GradeOptions, submissions: list[Submission]) -> Selection:
    """Return the tests that this command selects. Raises `BadUsage`.

    An option that is left out has the value that it had in the folder's first `lab grade`.
    """
    if stored is None:
        first = Selection(())
    elif stored.selection is None:  # an earlier release did not record it
        first = Selection(tuple(test.lab for test in stored.catalogue))
    else:
        first = stored.selection
    hidden = str(request.tests.resolve()) if request.tests else first.hidden
    labs = request.lab or tuple(dict.fromkeys(first.labs))
    if not labs:
        labs = _labs_found(request.course, submissions)
    return Selection(labs, request.keyword or first.keyword, hidden, original=request.original or first.original)


def _announce_column(journal: Journal, request: GradeOptions, header: JournalHeader) -> bool:
    """Print which column of the roster will get the points, and return True. Raises `BadUsage` if that is unclear.

    If the folder was graded before and `--column` is not given, an unclear column only makes this return False. That
    way, the command that graded the class still works for late work.
    """
    file = request.class_list
    if not file.is_file():
        if request.column:
            raise BadUsage("--column names a column of the roster: add --roster FILE")
        return True
    table = roster.read(file)
    try:
        column = gradebook_export.column(
            table, points_scale.name(request.course, header), request.column or journal.column
        )
    except BadUsage as error:
        if request.column or journal.header is None:
            raise
        print(printable_line(f"Column: a new one, because {error}"))
        return False
    details = f", out of {column.maximum:g}" if column.maximum else ""
    if column.position is None:
        details += ", a new one. To use an existing one, add --column NAME"
    else:
        cells = [row.cells[column.position].strip() for row in table.student_rows]
        if filled := sum(not is_blank(cell) for cell in cells):
            details += f". It has entries for {filled} of the students already"
    print(printable_line(f"Column: {column.name!r}{details}"))
    return True


def _column_doubt(journal: Journal, request: GradeOptions, header: JournalHeader | None) -> str:
    """Return a warning if the command names a new `--column` that looks like another lab's, or else ""."""
    if not (header and request.column) or request.column == journal.column:
        return ""
    table = roster.read(request.class_list)
    other = wrong_lab.of_column(request.course, header, table, request.column)
    if not other:
        return ""
    return printable_line(f"Please check: the column {request.column!r} looks like that of {other}. Is it right?")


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
