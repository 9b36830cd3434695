"""`lab regrade`: grade submissions again, and show the difference to the old grades."""

from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from msgspec import structs
from rich.table import Table
from rich.text import Text

from labs.archives import unpacking
from labs.catalogue.selection import catalogue
from labs.course import Course
from labs.course.version_hash import test_versions
from labs.grade import (
    choose_hand_in,
    compare_choices,
    corrections,
    deadline_options,
    folder_access,
    grade_command,
    missing_labs,
    upgrade,
)
from labs.grade.deadline_options import DeadlineOptions
from labs.grade.intake import adjustment_table
from labs.grade.ledger import compute_grades, decisions, finality, points_scale
from labs.grade.ledger.decisions import with_teammates
from labs.grade.ledger.export_history import CellComparison
from labs.grade.ledger.facts import (
    Accepted,
    DatesChanged,
    Fact,
    HandedIn,
    JournalHeader,
    Regraded,
    Tested,
    Work,
    WorkResults,
    by_team,
)
from labs.grade.ledger.grades import Grade, GradingStats, TestGrade, is_hidden, points
from labs.grade.ledger.journal import JOURNAL_FILE, Journal, RunsDiscarded, locked, now, resume_course
from labs.grade.ledger.suggested_commands import CommandBuilder
from labs.grade.output.answer_tables import attempt_cell
from labs.grade.output.publishing import prepare, publish
from labs.grade.output.result_files import SUBMISSIONS_FOLDER
from labs.grade.output.summary import show_decisions, show_held, times_of
from labs.grade.running.grader import Grader, GradingResources, make_console
from labs.grade.running.submission_store import active_folder, swap_files
from labs.grade.student_lookup import NameResolver
from labs.scoring.results import Attempt
from labs.support.exit_status import EXIT_INCONCLUSIVE, EXIT_INTERRUPTED, EXIT_PASSED, BadUsage, interruptible
from labs.support.text import printable, printable_line


@dataclass(frozen=True, slots=True)
class RegradeOptions:
    """The options of `lab regrade`."""

    course: Course
    out: Path
    plan: GradingResources
    students: tuple[str, ...] = ()
    keyword: str | None = None
    only: tuple[str, ...] = ()
    """The kinds of tests to run again: failed, inconclusive, not-run, outdated. If it is empty, all do."""
    best: bool = False
    dry_run: bool = False
    add: float | str | None = None
    """Add these points by hand, instead of running tests. A text may be a percentage of the maximum, such as "-10%"."""
    reason: str | None = None
    points: bool = False
    """Give the stored results today's points, instead of running tests."""
    teams: tuple[str, ...] = ()
    corrections: Path | None = None
    """A table with manual corrections."""
    tests: Path | None = None
    """Hidden tests to add, or the new place of the folder's hidden tests."""
    hand_ins: bool = False
    choose: int | None = None
    deadline: DeadlineOptions = field(default_factory=DeadlineOptions)
    extension: str | None = None
    handed_in: str | None = None
    extensions: Path | None = None
    gradebook: str | None = None
    """Whether to "keep" or to "replace" the numbers that were typed into the gradebook."""
    accept: str | None = None
    """The kind of question that staff answer: "choices", "missing-labs", "times", or one of `ACCEPTED_KINDS`."""
    reference: str | None = None
    names_course: bool = False
    """Whether the command has `--course` or `--edition`. Otherwise the folder's course counts."""

    @property
    def commands(self) -> CommandBuilder:
        """The commands that this `lab regrade` suggests."""
        return CommandBuilder(self.out, has_sandbox=self.plan.limits is not None)

    @property
    def corrects(self) -> bool:
        """Whether the command corrects grades by hand."""
        return self.add is not None or self.reason is not None or self.corrections is not None

    @property
    def dates(self) -> bool:
        """Whether the command names extensions or times of hand-ins."""
        return self.extension is not None or self.handed_in is not None or self.extensions is not None


def regrade(request: RegradeOptions) -> int:
    """Grade the selected tests again, and show the old and new points. Return the exit status. Raises `BadUsage`."""
    if not (request.out / JOURNAL_FILE).is_file():
        raise BadUsage(f"expected the output folder of a lab grade, but {request.out} is none")
    with locked(request.out):
        if not request.dry_run:
            folder_access.close(request.out)
        if not request.names_course:
            request = replace(request, course=resume_course(request.out) or request.course)
        journal = upgrade.open_journal(request.course, request.out, request.tests)
        if journal.header is None:
            raise BadUsage(f"nothing has been graded in {request.out} yet: use lab grade")
        old = finality.grades(journal.ledger, now())
        names = NameResolver(old, request.out)
        is_about_time = request.dates or request.deadline != DeadlineOptions()
        exclusive_tasks = [request.hand_ins, request.choose, is_about_time, request.gradebook]
        exclusive_tasks += [request.accept, request.reference]
        tasks = [*exclusive_tasks, request.corrects, request.points, request.keyword or request.only]
        if any(exclusive_tasks) and sum(bool(task) for task in tasks) > 1:
            raise BadUsage(
                "--gradebook, --accept, --reference, attempts, times, corrections and tests "
                "each need a lab regrade of their own"
            )
        if is_about_time:
            return _date(journal, request, old, names)
        if request.corrects and not request.points:
            return _correct(journal, request, old, names)
        if request.choose and (owner := _named_member(journal.ledger, request, names)):
            return _count(
                journal, request, choose_hand_in.choice_for_team(journal.ledger, owner, request.choose, request.out)
            )
        # Work without a row may have the name of a student, whom `names` would prefer.
        if request.accept != "match" or request.teams or not old.keys() >= set(request.students):
            request = replace(request, students=names.ids(request.students, request.teams), teams=())
        if request.hand_ins:
            choose_hand_in.show(journal.ledger, (old[name] for name in request.students or old))
            return _show_questions(journal, request)
        if request.gradebook:
            return _decide_typed_grades(journal, request)
        if request.accept:
            return _accept(journal, request, request.accept, old)
        if request.reference:
            return _add_reference(journal, request)
        if request.choose:
            return _choose(journal, request, request.choose, old)
        if request.points:
            return _reweight(journal, journal.header, request)
        return _run_again(journal, journal.header, request, old)


def _apply(
    journal: Journal,
    facts: list[Fact],
    request: RegradeOptions,
    grading_stats: Sequence[GradingStats] = (),
    is_routine: bool = True,
) -> int:
    """Add facts, unless this is a dry run, and show what they change. Return the exit status."""
    if request.dry_run:
        after = journal.ledger.after(*facts)
        return _preview(journal.ledger, after, prepare(journal, after).grades)
    for fact in facts:
        journal.add(fact)
    journal.add_places()
    return publish(make_console(), request.commands, journal, grading_stats, is_routine=is_routine)


def _preview(before: compute_grades.Ledger, after: compute_grades.Ledger, grades: dict[str, Grade]) -> int:
    """End a dry run that would lead to these grades. Return the exit status."""
    has_doubts = show_decisions(make_console(), None, before, after, grades)
    print("This is a dry run, so no grade changes.")
    return EXIT_INCONCLUSIVE if has_doubts else EXIT_PASSED


def _show_questions(journal: Journal, request: RegradeOptions) -> int:
    """Print the open questions, at the end of a command that only reads. Return the exit status."""
    ledger = journal.ledger
    grades = prepare(journal, ledger).grades
    has_doubts = show_decisions(make_console(), request.commands, ledger, ledger, grades)
    return EXIT_INCONCLUSIVE if has_doubts else EXIT_PASSED


def _choose(journal: Journal, request: RegradeOptions, number: int, old: Mapping[str, Grade]) -> int:
    """Let another hand-in count. Its tests run, unless it still has its results."""
    team = with_teammates(request.students, old)
    return _count(journal, request, choose_hand_in.choice(journal.ledger, request.students, team, number, request.out))


def _named_member(ledger: compute_grades.Ledger, request: RegradeOptions, names: NameResolver) -> str:
    """Return the student, if the command names one team and one of its members. Otherwise return ""."""
    if len(request.teams) != 1 or len(request.students) != 1:
        return ""
    (student,) = names.ids(request.students)
    work = ledger.students[student].work
    is_member = work.split_team == request.teams[0] or student in names.ids((), request.teams)
    return student if is_member and (work.split_team or work.team) else ""


def _count(journal: Journal, request: RegradeOptions, fact: HandedIn) -> int:
    team = [work.id for work in fact.works]
    verb = "would count" if request.dry_run else "counts"
    print(printable(f"{fact.works[0].label} {verb} for {', '.join(team)}"))
    return _apply_and_run(journal, [fact], request)


def _accept(journal: Journal, request: RegradeOptions, what: str, grades: Mapping[str, Grade]) -> int:
    """Answer the open questions of one kind for the chosen students, or else for all."""
    if what == "times" and request.students:
        raise BadUsage("--accept times is for the whole class. For one student, use --handed-in")
    if what in ("grade", "match", "results") and not request.students:
        raise BadUsage(f"--accept {what} makes grades final despite a doubt. Name them with --student or --team")
    fact = _acceptance(journal.ledger, what, request.students, grades)
    if fact == Accepted():
        print(f"No open question is answered by --accept {what}")
    return _apply_and_run(journal, [fact] if fact != Accepted() else [], request)


def _acceptance(
    ledger: compute_grades.Ledger, what: str, named: Sequence[str], grades: Mapping[str, Grade]
) -> Accepted:
    """Return the fact of `--accept WHAT` for the `named` students, or for all if there are none."""
    if what in finality.ACCEPTED_KINDS:
        if not named:  # points for a copy of the given solution need the student's name
            named = [name for name, grade in grades.items() if not points(grade.tests)]
        elif what == "zero":
            named = with_teammates(named, grades)
        return finality.acceptance((grades[name] for name in named), finality.ACCEPTED_KINDS[what])
    students = [ledger.students[name] for name in with_teammates(named or grades, grades)]
    if what == "times":
        arrivals = (compute_grades.arrival(ledger, each, each.number) for each in students)
        return Accepted(times=any(each.is_contradicted for each in arrivals))
    if what == "choices":
        return Accepted(differences=sorted({text for each in students for text in ledger.other_settings(each.work)}))
    return Accepted(missing_labs=sorted({lab for each in students for lab in ledger.missing_labs(each.work)}))


def _add_reference(journal: Journal, request: RegradeOptions) -> int:
    """Let the class use more reference solutions. Only the work that needs them runs again."""
    if request.students or request.tests or request.best:
        raise BadUsage("--reference is for the whole class. Use it alone, or with --dry-run")
    ledger = journal.ledger
    missing = missing_labs.of_class(request.course, ledger, request.out)
    return _apply_and_run(
        journal, grade_command.choice_facts(request.course, ledger, missing, request.reference), request
    )


def _compared(journal: Journal, request: RegradeOptions, settings: compare_choices.Settings | None) -> list[Fact]:
    """Compare the work with the folder's choices again. `settings` are its new ones, if the regrade changes them."""
    ledger = journal.ledger
    if ledger.compared is None:
        return []
    missing = missing_labs.of_class(request.course, ledger, request.out)
    compared = compare_choices.compare(request.course, ledger, missing, settings)
    return compare_choices.after_regrade(ledger, compared) if compared != ledger.compared else []


def _apply_and_run(journal: Journal, facts: list[Fact], request: RegradeOptions) -> int:
    """Like `_apply`, but also run the tests whose results are missing afterwards."""
    after = journal.ledger.after(*facts)
    if request.dry_run:
        if waiting := sorted(after.students.keys() - compute_grades.grades(after).keys()):
            print(printable_line(f"Tests would run for {', '.join(waiting)}"))
        return _apply(journal, facts, request)
    with grade_command.rollback_on_bad_usage(journal, request.out):
        with swap_files(journal.ledger.works, after.works, request.out):
            for fact in facts:
                journal.add(fact)
        journal.add_places()
        if not any(compute_grades.pending_runs(journal.ledger, stage) for stage in compute_grades.GradingStage):
            return _apply(journal, [], request)
        options = grade_command.GradeOptions(request.course, sources=(), out=request.out, plan=request.plan)
        return grade_command.run_missing(journal, options, without_files=[], is_routine=True)


# --- without running tests -------------------------------------------------------------------------------------------


def _date(journal: Journal, request: RegradeOptions, old: Mapping[str, Grade], names: NameResolver) -> int:
    """Change the deadline, grant extensions, or say when work was handed in."""
    deadline = request.deadline.applied_to(journal.ledger)
    ledger = journal.ledger.after(deadline)
    dated = DatesChanged(extensions=[], times={}, time=now(), due=deadline.due if request.deadline.due else "")
    if bool(request.extension or request.handed_in) != bool(request.students or request.teams):
        raise BadUsage("--extension and --handed-in need --student or --team. The other times are for the whole class")
    if request.dates:
        deadline_options.require_due_date(deadline)
    for students, team in names.groups(request.students, request.teams):
        deadline_options.add(dated, ledger, students, team, request.extension, request.handed_in)
    table = None
    if request.extensions:
        table = adjustment_table.read(request.extensions, ("extension", "handed in"), ("graded attempt",))
        for entry in table.entries:
            with corrections.error_location(request.extensions, entry.line):
                students, team = names.of_entry(entry)
                _check_attempt(entry.values.get("graded attempt"), [old[name] for name in students])
                extension, handed_in = entry.values.get("extension"), entry.values.get("handed in")
                deadline_options.add(dated, ledger, students, team, extension, handed_in)
    ledger.note(dated)
    extended = [extension.student for extension in dated.extensions]
    shown = [*extended, *dated.times]
    if not shown and request.dry_run and deadline.due:
        shown = list(ledger.students)
    for name in dict.fromkeys(shown):
        times = times_of(ledger, ledger.students[name]) or "no extension, and no work"
        print(printable_line(f"{name}: {times}"))
    _mention_teammates("No extension", extended, old)
    return _with_table(table, _apply(journal, [deadline, dated], request))


def _check_attempt(written: str | None, grades: list[Grade]) -> None:
    """Raise `BadUsage` if a row of the folder's own table of times is about an attempt that no longer counts."""
    if written and written not in map(attempt_cell, grades):
        raise BadUsage(printable_line(f"this row is about {written!r}, but another attempt counts now. Remove the row"))


def _decide_typed_grades(journal: Journal, request: RegradeOptions) -> int:
    """Keep or replace the roster's numbers for the chosen students, or else for all with an open question."""
    export = prepare(journal, journal.ledger).export
    if export is None:
        raise BadUsage(f"--gradebook needs a roster, but {request.out} has none. Run lab grade with --roster FILE")
    typed, keeps = export.typed, request.gradebook == "keep"
    decided = {}
    for name in request.students or typed.questions:
        if cell := typed.comparisons.get(name):
            decided[name] = typed.histories[name].after_decision(cell, keeps)
            print(printable_line(f"{name}: {_after_decision(cell, keeps, request.dry_run)}"))
        else:
            print(printable_line(f"{name}: the roster has no number that the export could replace"))
    cells = typed.histories | decided
    if request.dry_run:
        grades = prepare(journal, journal.ledger, cells=cells).grades
        return _preview(journal.ledger, journal.ledger, grades)
    journal.add_cells(cells)
    return _apply(journal, [], request)


def _after_decision(cell: CellComparison, keeps: bool, is_dry_run: bool) -> str:
    if not keeps:
        return f"the export {'would get' if is_dry_run else 'gets'} {cell.computed:g}"
    number = "what it has" if cell.listed is None else f"{cell.listed:g}"
    return f"the gradebook {'would keep' if is_dry_run else 'keeps'} {number}"


def _with_table(table: adjustment_table.StaffTable | None, status: int) -> int:
    """Print the notes and doubts about a table that staff have given, if there is one. Return the exit status."""
    if table is None:
        return status
    for line in (*table.notes, *table.doubts):
        print(printable_line(line))
    return EXIT_INCONCLUSIVE if table.doubts else status


def _mention_teammates(heading: str, students: list[str], grades: Mapping[str, Grade]) -> None:
    """Print the partners of these students who are not among `students`, after `heading`."""
    if teammates := [name for name in with_teammates(students, grades) if name not in students]:
        print(printable(f"{heading}, although in the same team: {', '.join(teammates)}. For whole teams, use --team"))


def _reweight(journal: Journal, stored: JournalHeader, request: RegradeOptions) -> int:
    """Bring the whole class to today's points, and drop the tests that are left out today."""
    allowed = RegradeOptions(
        request.course, request.out, request.plan, dry_run=request.dry_run, points=True, tests=request.tests
    )
    if replace(request, names_course=False) != allowed:
        raise BadUsage("--points is for the whole class and all tests. Use it alone, or with --dry-run")
    header = points_scale.current_header(request.course, stored, request.tests)
    if added := set(header.settings.tests) - set(stored.settings.tests):
        raise BadUsage(f"there are no results for new tests, such as {min(added)}. Leave out --points to run them")
    if not points_scale.differ(stored, header):
        print(f"The points have not changed: {points_scale.describe_scale(stored)}")
        return _apply(journal, [], request, is_routine=False)
    print(
        f"The current scale has {points_scale.describe_scale(header)} (before: {points_scale.describe_scale(stored)})"
    )
    own = compare_choices.of_folder(request.course, journal.ledger)
    settings = compare_choices.with_scale(own, compare_choices.of_course(request.course, header))
    facts = [Regraded({}, now(), header), *_compared(journal, request, settings)]
    return _apply(journal, facts, request, is_routine=False)


def _correct(journal: Journal, request: RegradeOptions, old: Mapping[str, Grade], names: NameResolver) -> int:
    """Correct grades by hand."""
    if request.keyword is not None or request.only:
        raise BadUsage("a correction runs no tests: correct the grade first, and then use lab regrade again")
    if request.corrections and (request.add is not None or request.students or request.teams):
        raise BadUsage("--corrections has the students and their points. Leave out --add, --student and --team")
    table = None
    if request.corrections:
        table = adjustment_table.read(request.corrections, ("add",), ("reason",))
        adjustments = corrections.from_table(request.corrections, table, request.reason, old, names)
    elif request.add is not None and request.reason and (request.students or request.teams):
        adjustments = []
        add = str(request.add)
        for members, team in names.groups(request.students, request.teams):
            adjustments += [corrections.adjustment(old[name], add, request.reason, team) for name in members]
    else:
        raise BadUsage("a manual correction needs all of --student ID (or --team NAME), --add POINTS and --reason TEXT")
    _mention_teammates("Not corrected", [each.student for each in adjustments], old)
    fact = decisions.correction(journal.ledger, adjustments, now(), confirms=table is None)
    return _with_table(table, _apply(journal, [fact], request))


# --- running tests again ---------------------------------------------------------------------------------------------


class _RegradeResults:
    """Collects the results of a regrade. No grade changes until all tests have finished."""

    def __init__(
        self,
        course: Course,
        saved: compute_grades.Ledger,
        header: JournalHeader,
        wanted: Mapping[str, set[str]],
        best: bool,
        compared: list[Fact],
    ) -> None:
        self.ledger = saved.for_regrade(header, wanted)
        self._course = course
        self._saved = saved
        self._header = None if header is saved.header else header
        self._best = best
        self._compared = compared

    def progress(self, run: compute_grades.PlannedRun, attempts: list[Attempt]) -> None:
        pass

    def save(self, tested: Tested) -> list[Grade]:
        self.ledger.note(tested)
        if compute_grades.pending_tests(self.ledger, self.ledger.students[tested.students[0]]):
            return []
        regraded = self._saved.of(tested.students).after(self.fact(tested.students), *self._compared)
        return list(compute_grades.grades(regraded).values())

    def fact(self, students: Collection[str]) -> Regraded:
        """Return the regrade of these students, whose tests have finished."""
        results = {name: compute_grades.final_results(self.ledger, self.ledger.students[name]) for name in students}
        results = {name: self._with_versions(each) for name, each in results.items()}
        return Regraded(results, now(), self._header, self._best)

    def _with_versions(self, results: WorkResults) -> WorkResults:
        """Give today's version to the tests that never began, so that a verdict on another version does not stay."""
        versions = test_versions(self._course, (test.id for test in results.tests if not test.version))
        tests = [structs.replace(test, version=test.version or versions[test.id]) for test in results.tests]
        return structs.replace(results, tests=tests)


def _run_again(journal: Journal, stored: JournalHeader, request: RegradeOptions, old: Mapping[str, Grade]) -> int:
    """Run the chosen tests. Only a regrade of all tests and students may change the scale of the folder."""
    is_full = not (request.students or request.only) and request.keyword is None
    header = stored
    if is_full:
        today = points_scale.current_header(request.course, stored, request.tests)
        if points_scale.differ(stored, today):
            header = today
    wanted = _wanted(journal, header, request, old)
    adds_hidden_tests = request.tests and not any(is_hidden(test) for test in stored.settings.tests)
    settings = compare_choices.of_course(request.course, header) if is_full and not adds_hidden_tests else None
    compared = _compared(journal, request, settings)
    saved = journal.ledger.after(*compared)
    wanted = _without_held(wanted, saved, runs_all_tests=settings is not None)
    if adds_hidden_tests:
        if not is_full:
            raise BadUsage("hidden tests are added for the whole class. Leave out --student, --team, -k and --only")
        new_tests = {name: tests - set(stored.settings.tests) for name, tests in wanted.items()}
        wanted = {name: tests for name, tests in new_tests.items() if tests}
    if not wanted and header is stored:
        if compared:
            return _apply_and_run(journal, compared, request)
        print("nothing to grade again")
        return _apply(journal, [], request, is_routine=False)
    if wanted:
        show_held(saved, "No grade yet")
    results = _RegradeResults(request.course, journal.ledger, header, wanted, request.best, compared)
    console = make_console()
    with interruptible():
        try:
            grading_stats = Grader(request.out, journal, request.plan.with_saved_defaults(journal), results).run(
                console
            )
        except KeyboardInterrupt:
            message = "interrupted: the same command continues from here. Until it has finished, no grade changes"
            console.print(Text(message, "red"))
            return EXIT_INTERRUPTED
    fact = results.fact(wanted)
    errors = {}
    for name, new in fact.results.items():
        if why := _load_error(old[name], new):
            errors[name] = why
    if request.dry_run or errors:
        journal.add(RunsDiscarded(list(wanted)))
    if errors:  # the students did not cause this
        raise BadUsage(
            printable(
                "no grade has changed, because these submissions loaded before and no longer do: "
                f"{', '.join(sorted(errors))}\n\n{min(errors)}: {errors[min(errors)].strip()}\n\n"
                "Install what is missing, or use the release that graded them. You can also correct their files "
                f"in {request.out.absolute() / SUBMISSIONS_FOLDER}, or choose the other students with --student."
            )
        )
    if header is not stored:
        verb = "would get" if request.dry_run else "now has"
        print(
            f"The whole class {verb} today's tests and points: "
            f"{points_scale.describe_scale(header)} (before: {points_scale.describe_scale(stored)})"
        )
    elif not is_full:
        with suppress(BadUsage):  # for example, hidden tests that were not chosen are gone
            if points_scale.differ(stored, points_scale.current_header(request.course, stored)):
                print(points_scale.outdated_scale_message(stored, request.commands))
    title = "These would change" if request.dry_run else "These have changed"
    tested_before = [name for name in wanted if saved.students[name].results]
    new_grades = finality.grades(journal.ledger.after(fact, *compared), now())
    _show_results(old, new_grades, tested_before, title)
    if kept := [name for name in wanted if _has_kept_verdict(fact.results[name], new_grades[name])]:
        print(printable_line(f"Some tests gave no verdict this time, and keep their earlier one: {', '.join(kept)}"))
    return _apply(journal, [fact, *compared], request, grading_stats, is_routine=False)


def _has_kept_verdict(results: WorkResults, grade: Grade) -> bool:
    without_verdict = {test.id for test in results.tests if not test.has_verdict}
    return any(test.has_verdict and test.id in without_verdict for test in grade.tests)


def _without_held(
    wanted: dict[str, set[str]], ledger: compute_grades.Ledger, runs_all_tests: bool
) -> dict[str, set[str]]:
    """Leave out the work that was held before its first test, unless it can now run all its tests."""

    def can_run(name: str) -> bool:
        student = ledger.students[name]
        return bool(student.results) or (runs_all_tests and not ledger.why_held(student.work))

    return {name: tests for name, tests in wanted.items() if can_run(name)}


def _load_error(old: Grade, new: WorkResults) -> str:
    """Return why a submission, or one of its labs, no longer loads. Return "" if it loads, or passed no test before."""
    passed_suites = {test.suite for test in old.tests if test.status == "passed"}
    if passed_suites and new.outcome in ("refused", "not built"):
        return new.note
    for test in new.tests:
        if test.cause == "not loaded" and test.suite in passed_suites:
            return "\n".join([test.message, *test.logs.values()])
    return ""


def _wanted(
    journal: Journal, header: JournalHeader, request: RegradeOptions, old: Mapping[str, Grade]
) -> dict[str, set[str]]:
    """Return the tests to run again for each student who has some. Raises `BadUsage` if the files are not in order."""
    assert journal.header
    old = {name: grade for name, grade in old.items() if grade.outcome != "not tested"}  # `lab grade` continues these
    if header is journal.header:
        for test in sorted(journal.removed):
            print(f"{test} no longer exists, so its old results stay")
        chosen = with_teammates(old.keys() & request.students, old) if request.students else old
        wanted = _chosen(journal, request, [old[name] for name in chosen])
    else:
        wanted = {name: set(header.settings.tests) for name, grade in old.items() if grade.digest}
    works = journal.ledger.works
    without_files = [name for name, tests in wanted.items() if tests and not _still_has_files(works[name], request.out)]
    gone = with_teammates(without_files, old)
    if gone and set(header.settings.tests) - set(journal.header.settings.tests):
        raise BadUsage(f"the new tests cannot run without the files of {', '.join(gone)}. Run lab grade again first")
    wanted = {name: tests for name, tests in wanted.items() if tests and name not in gone}
    _check_copies([works[name] for name in wanted], request.out)
    return wanted


def _check_copies(works: list[Work], out: Path) -> None:
    """Raise `BadUsage` if staff have corrected the files of only some members of a team."""
    for team in by_team(works, lambda work: work):
        first, *others = [active_folder(work, out) for work in team]
        for folder in others:
            if unpacking.digest(first) != unpacking.digest(folder):
                raise BadUsage(f"{first} and {folder} belong to one team, but differ. Make the same correction in both")


def _still_has_files(work: Work, out: Path) -> bool:
    """Whether the files of a submission still exist. If not, tell the user. The submission then keeps its grade."""
    folder = active_folder(work, out)
    if not folder.is_dir():
        print(f"{work.id} is left out, since {folder} is gone: lab grade copies the submission again")
    return folder.is_dir()


def _chosen(journal: Journal, request: RegradeOptions, grades: list[Grade]) -> dict[str, set[str]]:
    """Return the tests to run again, for each submission."""
    assert journal.header
    chosen_ids = {test.test for test in journal.header.catalogue} - journal.removed
    if request.keyword is not None:
        files = dict.fromkeys(str(request.course.locate(test.partition("::")[0])) for test in sorted(chosen_ids))
        chosen_ids &= {test.test for test in catalogue(request.course, tuple(files), request.keyword)}
        if not chosen_ids:
            raise BadUsage(f"no test that was graded matches -k {request.keyword!r}")
    versions = test_versions(request.course, chosen_ids if "outdated" in request.only else ())
    wanted = {}
    for grade in grades:
        if grade.digest:
            tests = [test for test in grade.tests if test.id in chosen_ids]
            wanted[grade.id] = {test.id for test in tests if _is_of_kind(test, request.only, versions)}
    return wanted


def _is_of_kind(test: TestGrade, only: tuple[str, ...], versions: Mapping[str, str]) -> bool:
    """Whether a test is of one of the kinds in `--only`. Without this option, every test is."""
    fits = {
        "failed": test.status in ("failed", "error"),
        "inconclusive": test.ran and not test.has_verdict,
        "not-run": not test.ran,
        "outdated": test.version not in ("", versions.get(test.id)),
    }
    return not only or any(fits[kind] for kind in only)


def _show_results(old: Mapping[str, Grade], new: Mapping[str, Grade], names: Collection[str], title: str) -> None:
    """Print a table of the tests that have another result now."""
    table = Table("Submission", title=title, title_justify="left", title_style="bold")
    for head in ("Before", "Now", "Difference"):
        table.add_column(head, justify="right")
    table.add_column("What changed")
    for name in names:
        before, after = old[name], new[name]
        old_status = {test.id: test.status for test in before.tests}
        changes = [
            f"{test.title}: {old_status.get(test.id, 'new')} → {test.status}"
            for test in after.tests
            if test.status != old_status.get(test.id, "passed")
        ]
        if changes or before.points != after.points:
            cells = ("pending" if each.points is None else f"{each.points:g}" for each in (before, after))
            table.add_row(Text(after.label), *cells, _difference(before, after), Text("\n".join(changes)))
    console = make_console()
    if table.row_count:
        console.print(table)
    if same := len(names) - table.row_count:
        keep = "keeps its" if same == 1 else "keep their"
        console.print(f"{same} of {len(names)} {keep} grade", highlight=False)


def _difference(before: Grade, after: Grade) -> Text:
    if before.points is None or after.points is None:
        return Text()
    difference = after.points - before.points
    if not difference:
        return Text("same", "dim")
    return Text(f"{difference:+g}", "green" if difference > 0 else "red")
