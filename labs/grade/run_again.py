"""The two tasks of `lab regrade` that bring a class to today's tests or points.

The tests of a regrade run before it has a plan, because their results are its facts. Meanwhile, the journal only gets
the notes with which an interrupted regrade continues.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from msgspec import structs
from rich.table import Table
from rich.text import Text

from labs.archives import unpacking
from labs.catalogue.selection import catalogue
from labs.course import Course
from labs.course.version_hash import test_versions
from labs.grade import compare_choices, folder_access
from labs.grade.ledger import compute_grades, finality, points_scale
from labs.grade.ledger.decisions import with_teammates
from labs.grade.ledger.facts import Fact, JournalHeader, Regraded, Tested, Work, WorkResults, by_team
from labs.grade.ledger.grades import Grade, TestGrade, is_hidden
from labs.grade.ledger.journal import Journal, RunsDiscarded, now
from labs.grade.output.result_files import SUBMISSIONS_FOLDER
from labs.grade.output.summary import about_held
from labs.grade.plan import Plan
from labs.grade.regrade_tasks import RunAgain
from labs.grade.running import missing_labs
from labs.grade.running.grader import Grader, make_console
from labs.grade.running.submission_store import active_folder
from labs.scoring.results import Attempt
from labs.support.exit_status import BadUsage, interruptible
from labs.support.text import printable, printable_line


def reweight(plan: Plan, hidden: Path | None) -> None:
    """Bring the whole class to today's points, and drop the tests that are left out today."""
    course, stored = plan.journal.course, plan.journal.header
    assert stored
    header = points_scale.current_header(course, stored, hidden)
    if added := set(header.settings.tests) - set(stored.settings.tests):
        raise BadUsage(f"there are no results for new tests, such as {min(added)}. Leave out --points to run them")
    plan.is_routine = False
    if not points_scale.differ(stored, header):
        plan.lines.append(f"The points have not changed: {points_scale.describe_scale(stored)}")
        return
    plan.lines.append(f"The current scale has {_compare_scales(header, stored)}")
    own = compare_choices.of_folder(course, plan.ledger)
    settings = compare_choices.with_scale(own, compare_choices.of_course(course, header))
    plan.journal.note(Regraded({}, now(), header), *_compared(plan.journal, settings))


def _compare_scales(header: JournalHeader, stored: JournalHeader) -> str:
    return f"{points_scale.describe_scale(header)} (before: {points_scale.describe_scale(stored)})"


def _compared(journal: Journal, settings: compare_choices.Settings | None) -> list[Fact]:
    """Compare the work with the folder's choices again. `settings` are its new ones, if the regrade changes them."""
    ledger = journal.ledger
    if ledger.compared is None:
        return []
    compared = compare_choices.compare(journal.course, ledger, missing_labs.of_class(journal), settings)
    return compare_choices.after_regrade(ledger, compared) if compared != ledger.compared else []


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


def run(plan: Plan, task: RunAgain, students: Sequence[str], hidden: Path | None, old: Mapping[str, Grade]) -> bool:
    """Run the chosen tests, and add their results to the plan. Return False if the user has interrupted them."""
    journal, course, stored = plan.journal, plan.journal.course, plan.journal.header
    assert stored
    today = points_scale.current_header(course, stored, hidden) if task.is_full else stored
    header = today if points_scale.differ(stored, today) else stored
    wanted = _wanted(journal, header, task, students, old)
    adds_hidden_tests = hidden and not any(is_hidden(test) for test in stored.settings.tests)
    settings = compare_choices.of_course(course, header) if task.is_full and not adds_hidden_tests else None
    compared = _compared(journal, settings)
    saved = journal.ledger.after(*compared)
    wanted = _without_held(wanted, saved, runs_all_tests=settings is not None)
    if adds_hidden_tests:
        new_tests = {name: tests - set(stored.settings.tests) for name, tests in wanted.items()}
        wanted = {name: tests for name, tests in new_tests.items() if tests}
    plan.is_routine = bool(compared) and not wanted and header is stored
    if not wanted and header is stored:
        if compared:
            journal.note(*compared)
            plan.run_missing_tests()
        else:
            plan.lines.append("nothing to grade again")
        return True
    for line in about_held(saved, "No grade yet") if wanted else ():
        print(printable_line(line), flush=True)
    fact = _results(plan, _RegradeResults(course, journal.ledger, header, wanted, task.best, compared), old)
    if fact is None:
        return False
    journal.note(fact, *compared)
    for line in _about_scale(plan, task, header, stored):
        print(line)
    new = finality.grades(journal.ledger, now())
    tested_before = [name for name in wanted if saved.students[name].results]
    _show_results(old, new, tested_before, "These would change" if plan.is_dry_run else "These have changed")
    if kept := [name for name in wanted if _has_kept_verdict(fact.results[name], new[name])]:
        plan.lines.append(f"Some tests gave no verdict this time, and keep their earlier one: {', '.join(kept)}")
    return True


def _results(plan: Plan, results: _RegradeResults, old: Mapping[str, Grade]) -> Regraded | None:
    """Run the tests. Return None if they are interrupted. Raises `BadUsage` if they cannot be used."""
    journal, console = plan.journal, make_console()
    with folder_access.writing(journal), interruptible():
        grader = Grader(journal, plan.resources, results)
        try:
            grader.prepare()
            grader.run(console)
        except KeyboardInterrupt:
            message = "interrupted: the same command continues from here. Until it has finished, no grade changes"
            console.print(Text(message, "red"))
            return None
        fact = results.fact(results.ledger.students)
        errors = {name: why for name, new in fact.results.items() if (why := _load_error(old[name], new))}
        if plan.is_dry_run or errors:
            journal.save(RunsDiscarded(list(fact.results)))
    if errors:  # the students did not cause this
        raise BadUsage(
            printable(
                "no grade has changed, because these submissions loaded before and no longer do: "
                f"{', '.join(sorted(errors))}\n\n{min(errors)}: {errors[min(errors)].strip()}\n\n"
                "Install what is missing, or use the release that graded them. You can also correct their files "
                f"in {journal.folder.absolute() / SUBMISSIONS_FOLDER}, or choose the other students with --student."
            )
        )
    return fact


def _about_scale(plan: Plan, task: RunAgain, header: JournalHeader, stored: JournalHeader) -> Iterator[str]:
    if header is not stored:
        verb = "would get" if plan.is_dry_run else "now has"
        yield f"The whole class {verb} today's tests and points: {_compare_scales(header, stored)}"
    elif not task.is_full:
        with suppress(BadUsage):  # for example, hidden tests that were not chosen are gone
            if points_scale.differ(stored, points_scale.current_header(plan.journal.course, stored)):
                yield points_scale.outdated_scale_message(stored, plan.commands)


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
    journal: Journal, header: JournalHeader, task: RunAgain, students: Sequence[str], old: Mapping[str, Grade]
) -> dict[str, set[str]]:
    """Return the tests to run again for each student who has some. Raises `BadUsage` if the files are not in order."""
    assert journal.header
    old = {name: grade for name, grade in old.items() if grade.outcome != "not tested"}  # `lab grade` continues these
    if header is journal.header:
        for test in sorted(journal.removed):
            print(f"{test} no longer exists, so its old results stay")
        chosen = with_teammates(old.keys() & students, old) if students else old
        wanted = _chosen(journal, task, [old[name] for name in chosen])
    else:
        wanted = {name: set(header.settings.tests) for name, grade in old.items() if grade.digest}
    works, out = journal.ledger.works, journal.folder
    without_files = [name for name, tests in wanted.items() if tests and not _still_has_files(works[name], out)]
    gone = with_teammates(without_files, old)
    if gone and set(header.settings.tests) - set(journal.header.settings.tests):
        raise BadUsage(f"the new tests cannot run without the files of {', '.join(gone)}. Run lab grade again first")
    wanted = {name: tests for name, tests in wanted.items() if tests and name not in gone}
    _check_copies([works[name] for name in wanted], out)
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


def _chosen(journal: Journal, task: RunAgain, grades: list[Grade]) -> dict[str, set[str]]:
    """Return the tests to run again, for each submission."""
    assert journal.header
    chosen_ids = {test.test for test in journal.header.catalogue} - journal.removed
    if task.keyword is not None:
        files = dict.fromkeys(str(journal.course.locate(test.partition("::")[0])) for test in sorted(chosen_ids))
        chosen_ids &= {test.test for test in catalogue(journal.course, tuple(files), task.keyword)}
        if not chosen_ids:
            raise BadUsage(f"no test that was graded matches -k {task.keyword!r}")
    versions = test_versions(journal.course, chosen_ids if "outdated" in task.only else ())
    wanted = {}
    for grade in grades:
        if grade.digest:
            tests = [test for test in grade.tests if test.id in chosen_ids]
            wanted[grade.id] = {test.id for test in tests if _is_of_kind(test, task.only, versions)}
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
