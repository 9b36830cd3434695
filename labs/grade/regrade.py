"""`lab regrade`: grade submissions again, and show the difference to the old grades."""

from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

from rich.table import Table
from rich.text import Text

from labs.archives import unpacking
from labs.course import Course
from labs.grade import choosing, corrections, grading_run, lateness
from labs.grade.intake import staff_table
from labs.grade.lateness import DeadlineOptions
from labs.grade.ledger import decisions, rules, scale
from labs.grade.ledger.commands import Commands
from labs.grade.ledger.decisions import with_partners
from labs.grade.ledger.facts import Dated, Fact, JournalHeader, Regraded, Results, Tested, Work, by_team
from labs.grade.ledger.grades import Effort, Grade, TestGrade, is_hidden
from labs.grade.ledger.journal import FILE, Journal, RunsDiscarded, locked, now, resume_course
from labs.grade.ledger.questions import grades_with_questions
from labs.grade.names import Names
from labs.grade.output.publishing import publish
from labs.grade.output.result_files import SUBMISSIONS
from labs.grade.output.summary import show_decisions, times_of
from labs.grade.running.grader import Grader, GradingResources, terminal
from labs.grade.running.shelf import files_of, switching
from labs.runner.selection import catalogue
from labs.scoring.results import Attempt
from labs.support.text import printable, visible
from labs.support.usage import INCONCLUSIVE, INTERRUPTED, PASSED, BadUsage, interruptible


@dataclass(frozen=True, slots=True)
class RegradeOptions:
    """The options of `lab regrade`."""

    course: Course
    out: Path
    plan: GradingResources
    students: tuple[str, ...] = ()
    keyword: str | None = None
    only: tuple[str, ...] = ()
    """The kinds of tests to run again: failed, inconclusive, not-run. If it is empty, all tests run again."""
    best: bool = False
    dry_run: bool = False
    add: float | str | None = None
    """Add these points by hand, instead of running tests. A text may be a percentage of the maximum, such as "-10%"."""
    reason: str | None = None
    points: bool = False
    """Give the stored results today's points, instead of running tests."""
    teams: tuple[str, ...] = ()
    corrections: Path | None = None
    """A table with corrections by hand."""
    tests: Path | None = None
    """Hidden tests to add, or the new place of the folder's hidden tests."""
    hand_ins: bool = False
    choose: int | None = None
    deadline: DeadlineOptions = field(default_factory=DeadlineOptions)
    extension: str | None = None
    handed_in: str | None = None
    extensions: Path | None = None

    @property
    def commands(self) -> Commands:
        """The commands that this call suggests."""
        return Commands(self.out, has_sandbox=self.plan.limits is not None)

    @property
    def corrects(self) -> bool:
        """Whether it corrects grades by hand."""
        return self.add is not None or self.reason is not None or self.corrections is not None

    @property
    def dates(self) -> bool:
        """Whether it names extensions or times of hand-ins."""
        return (self.extension, self.handed_in, self.extensions) != (None, None, None)


def regrade(again: RegradeOptions) -> int:
    """Grade the selected tests again, and show the old and new points. Return the exit status. Raises `BadUsage`."""
    if not (again.out / FILE).is_file():
        raise BadUsage(f"expected the output folder of a lab grade, but {again.out} is none")
    with locked(again.out):
        again = replace(again, course=resume_course(again.out) or again.course)
        journal = Journal(again.course, again.out, again.tests)
        if journal.opened is None:
            raise BadUsage(f"nothing has been graded in {again.out} yet: use lab grade")
        old = journal.grades
        names = Names(old, again.out)
        is_about_time = again.dates or again.deadline != DeadlineOptions()
        tasks = [again.hand_ins, again.choose, is_about_time]
        if any(tasks) and sum(map(bool, [*tasks, again.corrects, again.points, again.keyword or again.only])) > 1:
            raise BadUsage("hand-ins, times, corrections and tests each need a lab regrade of their own")
        if is_about_time:
            return _date(journal, again, names)
        if again.corrects and not again.points:
            return _correct(journal, again, old, names)
        again = replace(again, students=names.ids(again.students, again.teams), teams=())
        if again.hand_ins:
            choosing.show(journal.ledger, (old[name] for name in again.students or old))
            return _unchanged(journal, again)
        if again.choose:
            return _choose(journal, again, again.choose)
        if again.points:
            return _reweight(journal, journal.opened, again)
        return _run_again(journal, journal.opened, again, old)


def _apply(journal: Journal, facts: list[Fact], again: RegradeOptions, efforts: Sequence[Effort] = ()) -> int:
    """Add facts, unless this is a dry run, and show what they change. Return the exit status."""
    if again.dry_run:
        after = journal.ledger.after(*facts)
        grades = grades_with_questions(after)
        has_doubts = show_decisions(terminal(), None, journal.ledger, after, grades)
        print("This is a dry run, so no grade changes.")
        needs_attention = has_doubts or any(grade.needs_attention for grade in grades.values())
        return INCONCLUSIVE if needs_attention else PASSED
    for fact in facts:
        journal.add(fact)
    journal.add_places()
    return publish(terminal(), again.commands, journal, efforts)


def _unchanged(journal: Journal, again: RegradeOptions) -> int:
    """End a command that has changed nothing with the open questions. Return the exit status."""
    ledger = journal.ledger
    has_doubts = show_decisions(terminal(), again.commands, ledger, ledger, grades_with_questions(ledger))
    return INCONCLUSIVE if has_doubts else PASSED


def _choose(journal: Journal, again: RegradeOptions, number: int) -> int:
    """Let another hand-in count. Its tests run, unless it still has its results."""
    team = with_partners(again.students, journal.grades)
    fact = choosing.choice(journal.ledger, again.students, team, number, again.out)
    after = journal.ledger.after(fact)
    print(printable(f"{fact.works[0].label} {'would count' if again.dry_run else 'counts'} for {', '.join(team)}"))
    if again.dry_run:
        return _apply(journal, [fact], again)
    with grading_run.unless_refused(journal, again.out):
        with switching(journal.ledger.works, after.works, again.out):
            journal.add(fact)
        return grading_run.run_missing(journal, grading_run.GradeOptions(again.course, (), again.out, again.plan), [])


# --- without running tests -------------------------------------------------------------------------------------------


def _date(journal: Journal, again: RegradeOptions, names: Names) -> int:
    """Change the deadline, grant extensions, or say when work was handed in."""
    deadline = again.deadline.applied_to(journal.ledger)
    ledger, dated = journal.ledger.after(deadline), Dated([], {}, now(), deadline.due if again.deadline.due else "")
    if bool(again.extension or again.handed_in) != bool(again.students or again.teams):
        raise BadUsage("--extension and --handed-in need --student or --team. The other times are for the whole class")
    if again.dates:
        lateness.need_due_date(deadline)
    for students, team in names.groups(again.students, again.teams):
        lateness.add(dated, ledger, students, team, again.extension, again.handed_in)
    table = staff_table.read(again.extensions, ("extension", "handed in")) if again.extensions else None
    for entry in table.entries if table else ():
        with corrections.in_line(again.extensions, entry.line):
            lateness.add(dated, ledger, *names.of_entry(entry), *map(entry.values.get, ("extension", "handed in")))
    ledger.note(dated)
    named = dict.fromkeys([*(each.student for each in dated.extensions), *dated.times])
    for name in named or (ledger.students if again.dry_run and deadline.due else ()):
        print(visible(f"{name}: {times_of(ledger, ledger.students[name]) or 'no extension, and no work'}"))
    _mention_partners("No extension", [each.student for each in dated.extensions], journal.grades)
    return _with_table(table, _apply(journal, [deadline, dated], again))


def _with_table(table: staff_table.StaffTable | None, status: int) -> int:
    """Say what was read from a table of staff, if there was one, and what was not. Return the exit status."""
    if table is None:
        return status
    for line in (*table.notes, *table.doubts):
        print(visible(line))
    return INCONCLUSIVE if table.doubts else status


def _mention_partners(what: str, students: list[str], grades: Mapping[str, Grade]) -> None:
    if partners := [name for name in with_partners(students, grades) if name not in students]:
        print(printable(f"{what}, although in the same team: {', '.join(partners)}. For whole teams, use --team"))


def _reweight(journal: Journal, opened: JournalHeader, again: RegradeOptions) -> int:
    """Bring the whole class to today's points, and drop the tests that are left out today."""
    if again != RegradeOptions(
        again.course, again.out, again.plan, dry_run=again.dry_run, points=True, tests=again.tests
    ):
        raise BadUsage("--points is for the whole class and all tests. Use it alone, or with --dry-run")
    header = scale.today(again.course, opened, again.tests)
    if added := set(header.settings.tests) - set(opened.settings.tests):
        raise BadUsage(f"there are no results for new tests, such as {min(added)}. Leave out --points to run them")
    if not scale.differ(opened, header):
        print(f"The points have not changed: {scale.described(opened)}")
        return _unchanged(journal, again)
    print(f"Today's scale has {scale.described(header)} (before: {scale.described(opened)})")
    return _apply(journal, [Regraded({}, now(), header)], again)


def _correct(journal: Journal, again: RegradeOptions, old: Mapping[str, Grade], names: Names) -> int:
    """Correct grades by hand."""
    if again.keyword is not None or again.only:
        raise BadUsage("a correction runs no tests: correct the grade first, and then use lab regrade again")
    if again.corrections and (again.add is not None or again.students or again.teams):
        raise BadUsage("--corrections has the students and their points. Leave out --add, --student and --team")
    table = None
    if again.corrections:
        table = staff_table.read(again.corrections, ("add",), ("reason",))
        adjustments = corrections.from_table(again.corrections, table, again.reason, old, names)
    elif again.add is not None and again.reason and (again.students or again.teams):
        adjustments = [
            corrections.adjustment(old[name], str(again.add), again.reason, team)
            for members, team in names.groups(again.students, again.teams)
            for name in members
        ]
    else:
        raise BadUsage(
            "a correction by hand needs all of --student ID (or --team NAME), --add POINTS and --reason TEXT"
        )
    _mention_partners("Not corrected", [each.student for each in adjustments], old)
    return _with_table(table, _apply(journal, [decisions.correction(journal.ledger, adjustments, now())], again))


# --- running tests again ---------------------------------------------------------------------------------------------


class _RegradeResults:
    """Collects the results of a regrade. No grade changes until all tests have finished."""

    def __init__(self, saved: rules.Ledger, header: JournalHeader, wanted: Mapping[str, set[str]], best: bool) -> None:
        self.ledger = saved.for_regrade(header, wanted)
        self._saved = saved
        self._header = None if header is saved.header else header
        self._best = best

    def progress(self, run: rules.PlannedRun, attempts: list[Attempt]) -> None:
        pass

    def save(self, tested: Tested) -> list[Grade]:
        self.ledger.note(tested)
        if rules.lacking(self.ledger, self.ledger.students[tested.students[0]]):
            return []
        return list(rules.grades(self._saved.of(tested.students).after(self.fact(tested.students))).values())

    def fact(self, students: Collection[str]) -> Regraded:
        """Return the regrade of these students, whose tests have finished."""
        results = {name: rules.finished(self.ledger, self.ledger.students[name]) for name in students}
        return Regraded(results, now(), self._header, self._best)


def _run_again(journal: Journal, opened: JournalHeader, again: RegradeOptions, old: Mapping[str, Grade]) -> int:
    """Run the chosen tests. Only a regrade of all tests and students may change the scale of the folder."""
    is_full = not (again.students or again.only) and again.keyword is None
    header = (
        today if is_full and scale.differ(opened, today := scale.today(again.course, opened, again.tests)) else opened
    )
    wanted = _wanted(journal, header, again, old)
    if again.tests and not any(map(is_hidden, opened.settings.tests)):
        if not is_full:
            raise BadUsage("hidden tests are added for the whole class. Leave out --student, --team, -k and --only")
        wanted = {name: new for name, tests in wanted.items() if (new := tests - set(opened.settings.tests))}
    if not wanted and header is opened:
        print("nothing to grade again")
        return _unchanged(journal, again)
    trial, console = _RegradeResults(journal.ledger, header, wanted, again.best), terminal()
    with interruptible():
        try:
            efforts = Grader(again.out, journal, again.plan.or_as_before(journal), trial).run(console)
        except KeyboardInterrupt:
            told = "interrupted: the same command goes on from here. Until it has finished, no grade changes"
            console.print(Text(told, "red"))
            return INTERRUPTED
    fact = trial.fact(wanted)
    errors = {name: why for name, new in fact.results.items() if (why := _load_error(old[name], new))}
    if again.dry_run or errors:
        journal.add(RunsDiscarded(list(wanted)))
    if errors:  # the students did not cause this
        raise BadUsage(
            printable(
                "no grade has changed, because these submissions loaded before and no longer do: "
                f"{', '.join(sorted(errors))}\n\n{min(errors)}: {errors[min(errors)].strip()}\n\n"
                "Install what is missing, or use the release that graded them. You can also correct their files "
                f"in {again.out.absolute() / SUBMISSIONS}, or choose the other students with --student."
            )
        )
    if header is not opened:
        print(
            f"The whole class {'would get' if again.dry_run else 'now has'} today's tests and points: "
            f"{scale.described(header)} (before: {scale.described(opened)})"
        )
    elif not is_full:
        with suppress(BadUsage):  # for example, hidden tests that were not chosen are gone
            if scale.differ(opened, scale.today(again.course, opened)):
                print(scale.kept(opened, again.commands))
    title = "These would change" if again.dry_run else "These have changed"
    _show_results(old, rules.grades(journal.ledger.after(fact)), wanted, title)
    return _apply(journal, [fact], again, efforts)


def _load_error(old: Grade, new: Results) -> str:
    """Return why a submission, or one of its labs, no longer loads. Return "" if it loads, or never earned a point."""
    passed = {test.suite for test in old.tests if test.status == "passed"}
    if passed and new.outcome in ("refused", "not built"):
        return new.note
    failed = (test for test in new.tests if test.cause == "not loaded" and test.suite in passed)
    return next(("\n".join([test.message, *test.logs.values()]) for test in failed), "")


def _wanted(
    journal: Journal, header: JournalHeader, again: RegradeOptions, old: Mapping[str, Grade]
) -> dict[str, set[str]]:
    """Return the tests to run again for each student who has some. Raises `BadUsage` if the files are not in order."""
    assert journal.opened
    if header is journal.opened:
        for test in sorted(journal.removed):
            print(f"{test} no longer exists, so its old results stay")
        wanted = _chosen(journal, replace(again, students=with_partners(again.students, old)), old)
    else:
        wanted = {name: set(header.settings.tests) for name, grade in old.items() if grade.digest}
    works = journal.ledger.works
    gone = with_partners(
        [name for name, tests in wanted.items() if tests and not _is_there(works[name], again.out)], old
    )
    if gone and set(header.settings.tests) - set(journal.opened.settings.tests):
        raise BadUsage(f"the new tests cannot run without the files of {', '.join(gone)}. Run lab grade again first")
    wanted = {name: tests for name, tests in wanted.items() if tests and name not in gone}
    _check_copies([works[name] for name in wanted], again.out)
    return wanted


def _check_copies(works: list[Work], out: Path) -> None:
    """Raise `BadUsage` if staff have corrected the files of only some members of a team."""
    for team in by_team(works, lambda work: work):
        first, *others = (files_of(work, out) for work in team)
        for folder in others:
            if unpacking.digest(first) != unpacking.digest(folder):
                raise BadUsage(f"{first} and {folder} belong to one team, but differ. Make the same correction in both")


def _is_there(work: Work, out: Path) -> bool:
    """Whether the files of a submission still exist. If not, tell the user. The submission then keeps its grade."""
    folder = files_of(work, out)
    if not folder.is_dir():
        print(f"{work.id} is left out, since {folder} is gone: lab grade copies the submission again")
    return folder.is_dir()


def _chosen(journal: Journal, again: RegradeOptions, old: Mapping[str, Grade]) -> dict[str, set[str]]:
    """Return the tests to run again, for each submission."""
    assert journal.opened
    meant = {test.test for test in journal.opened.catalogue} - journal.removed
    if again.keyword is not None:
        files = dict.fromkeys(str(again.course.locate(test.partition("::")[0])) for test in sorted(meant))
        meant &= {test.test for test in catalogue(again.course, tuple(files), again.keyword)}
        if not meant:
            raise BadUsage(f"no test that was graded matches -k {again.keyword!r}")
    return {
        name: {test.id for test in grade.tests if test.id in meant and _is_meant(test, again.only)}
        for name, grade in old.items()
        if (not again.students or name in again.students) and grade.digest
    }


def _is_meant(test: TestGrade, only: tuple[str, ...]) -> bool:
    kinds = {"failed": test.status in ("failed", "error"), "inconclusive": test.is_unclear}
    return not only or any({**kinds, "not-run": not test.ran}[each] for each in only)


def _show_results(old: Mapping[str, Grade], new: Mapping[str, Grade], names: Collection[str], title: str) -> None:
    """Print a table of the tests that have another result now."""
    table = Table("Submission", title=title, title_justify="left", title_style="bold")
    for head in ("Before", "Now", "Difference"):
        table.add_column(head, justify="right")
    table.add_column("What changed")
    for name in names:
        before, after = old[name], new[name]
        had = {test.id: test.status for test in before.tests}
        changes = [
            f"{test.title}: {had.get(test.id, 'new')} → {test.status}"
            for test in after.tests
            if test.status != had.get(test.id, "passed")
        ]
        difference = after.points - before.points
        colour = "green" if difference > 0 else "red" if difference < 0 else "dim"
        told = Text(f"{difference:+g}" if difference else "same", colour)
        if difference or changes:
            table.add_row(Text(after.label), f"{before.points:g}", f"{after.points:g}", told, Text("\n".join(changes)))
    console = terminal()
    if table.row_count:
        console.print(table)
    if table.row_count < len(names):
        console.print(f"{len(names) - table.row_count} of {len(names)} keep their grade", highlight=False)
