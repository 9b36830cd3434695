"""Each command first makes a `Plan`. `carry_out` then shows it, or commits it and runs the missing tests.

Invariant: nothing is written while a command decides, so a command that is refused has changed nothing. All facts of a
plan are one line of the journal. Each step before and after that line can be repeated, and so can a killed command.
"""

import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final, NamedTuple

from rich.text import Text

from labs.course.version_hash import version
from labs.grade import folder_access
from labs.grade.intake import kept_columns
from labs.grade.intake.roster import Roster
from labs.grade.intake.roster_age import GivenRoster
from labs.grade.ledger import compute_grades, finality
from labs.grade.ledger.compute_grades import GradingStage, Ledger, PlannedRun
from labs.grade.ledger.facts import Tested, WorkResults
from labs.grade.ledger.grades import RETRY_OUTCOMES, Grade, test_grades
from labs.grade.ledger.journal import Journal, now
from labs.grade.ledger.suggested_commands import CommandBuilder
from labs.grade.output import provenance, result_files, summary
from labs.grade.output.publishing import prepare, publish, write_files
from labs.grade.running import submission_store
from labs.grade.running.grader import Grader, GradingResources, make_console
from labs.grade.running.known_hand_ins import KnownHandIns
from labs.scoring.results import Attempt
from labs.support.exit_status import EXIT_INCONCLUSIVE, EXIT_INTERRUPTED, EXIT_PASSED, BadUsage, interruptible
from labs.support.text import printable_line
lazy from labs.grade.running import copy_submissions

REPORT_INTERVAL: Final = 10.0
"""During grading, wait at least this many seconds before writing the files about the whole class again."""


class NewRoster(NamedTuple):
    """The `--roster` of a command, as the folder will have it."""

    given: GivenRoster
    content: bytes
    earlier: kept_columns.Memory
    table: Roster


@dataclass
class Plan:
    """What a command will do."""

    journal: Journal
    """Its facts are noted here, but not saved. So `journal.at_start` is the ledger before it, and `ledger` after it."""
    resources: GradingResources
    is_dry_run: bool
    lines: list[str] = field(default_factory=list)
    last_lines: list[str] = field(default_factory=list)
    """They are printed after the grades and the questions."""
    has_doubts: bool = False
    """Whether any of its lines needs attention."""
    files: tuple[Sequence[copy_submissions.Submission], KnownHandIns] | None = None
    """Each student's own upload, whether it counts or not. The folder gets the files that it lacks."""
    roster: NewRoster | None = None
    runs_tests: bool = False
    """Whether the tests whose results are missing run afterwards."""
    is_routine: bool = False
    """Whether its summary has only what is new."""
    is_autograder: bool = False
    """Whether a student waits for the result, so that no staff can be asked."""
    gradescope: Path | None = None
    """The file that gets the results so far."""
    dry_answer: summary.AnswerCommand | None = None
    """Returns the command with which a question of a dry run can be answered."""

    @property
    def ledger(self) -> Ledger:
        """The ledger with the facts that are planned so far."""
        return self.journal.ledger

    @property
    def commands(self) -> CommandBuilder:
        """The commands that it suggests."""
        return CommandBuilder(self.journal.folder, has_sandbox=self.resources.limits is not None)

    def run_missing_tests(self) -> None:
        """Let the missing tests run, if there are any."""
        runs = [run for stage in GradingStage for run in compute_grades.pending_runs(self.ledger, stage)]
        self.runs_tests = bool(runs)
        if runs and self.is_dry_run:
            waiting = sorted({work.id for run in runs for work in run.team})
            self.lines.append(f"Tests would run for {', '.join(waiting)}")


def carry_out(plan: Plan) -> int:
    """Print a plan. Unless this is a dry run, commit it and write all files. Return the exit status."""
    if plan.runs_tests:
        _check_removed(plan)
    _print(plan.lines)
    if plan.is_dry_run:
        status = _preview(plan)
    else:
        with folder_access.writing(plan.journal):
            grader = None
            if plan.runs_tests:
                grader = Grader(plan.journal, plan.resources, _ResultSaver(plan))
                grader.prepare()  # the last step that may refuse the command
            commit(plan)
            status = _run_and_publish(plan, grader)
    if status == EXIT_INTERRUPTED:
        return status
    _print(plan.last_lines)
    return EXIT_INCONCLUSIVE if plan.has_doubts else status


def commit(plan: Plan) -> None:
    """Write the submissions, the facts and the roster of a plan. The folder must be open for `writing`."""
    journal, out = plan.journal, plan.journal.folder
    before, after = journal.at_start.works, journal.ledger.works
    if plan.files:
        copy_submissions.copy_all(journal.course, *plan.files)
    for name in before.keys() - after.keys():
        result_files.remove_student(out, before[name].folder)
    journal.note_places()
    with submission_store.swap_files(before, after, out):
        journal.save()
        if plan.roster:  # not earlier, because a repeated command needs the old one to see who has left the class
            result_files.write_roster(out, plan.roster.content, plan.roster.earlier)


def _print(lines: list[str]) -> None:
    if lines:
        print(*map(printable_line, lines), sep="\n", flush=True)


def _check_removed(plan: Plan) -> None:
    """Raise `BadUsage` if tests have to run, but some of the folder's tests no longer exist."""
    assert plan.ledger.header
    removed = plan.journal.removed.intersection(plan.ledger.header.settings.tests)
    stages = GradingStage.PUBLIC, GradingStage.HIDDEN
    if removed and any(compute_grades.pending_runs(plan.ledger, stage) for stage in stages):
        raise BadUsage(
            f"{plan.journal.folder} was graded with tests that no longer exist, such as {min(removed)}. "
            f"First bring the class to today's tests: {plan.commands.regrade()}"
        )


def _preview(plan: Plan) -> int:
    grades = prepare(plan.journal, plan.ledger, plan.roster.table if plan.roster else None).grades
    is_open = summary.show_decisions(make_console(), None, plan.journal.at_start, plan.ledger, grades, plan.dry_answer)
    return EXIT_INCONCLUSIVE if is_open else EXIT_PASSED


def _run_and_publish(plan: Plan, grader: Grader | None) -> int:
    journal, console = plan.journal, make_console()
    known = journal.at_start.works
    without_files = [name for name, work in plan.ledger.works.items() if not work.digest and work != known.get(name)]
    interrupted = False
    with interruptible():
        try:
            if grader:
                grader.run(console, _grades_of(without_files, plan.ledger))
        except KeyboardInterrupt:
            interrupted = True
        except BadUsage:  # a cluster has failed midway, and the grades so far stay
            publish(console, plan.commands, journal)
            raise
        if plan.is_autograder and not interrupted:  # it has nobody to ask
            grades = finality.grades(plan.ledger, now()).values()
            journal.save(finality.acceptance(each for each in grades if each.outcome not in RETRY_OUTCOMES))
        roster = plan.roster.given if plan.roster else None
        # Our copy is never fresh. After an interruption, the rest of the class still needs the roster.
        if roster and (interrupted or roster.path.resolve() == (journal.folder / result_files.ROSTER_FILE).resolve()):
            roster = None
        status = publish(console, plan.commands, journal, roster, plan.is_routine)
    if interrupted:
        console.print(Text("interrupted: the same command continues from here", "red"))
    return EXIT_INTERRUPTED if interrupted else status


class _ResultSaver:
    """Saves each result at once, and keeps the files up to date."""

    def __init__(self, plan: Plan) -> None:
        self.ledger = plan.ledger
        self._plan = plan
        self._lab = provenance.lab_of(plan.journal)
        self._reported_at = time.monotonic()

    def progress(self, run: PlannedRun, attempts: list[Attempt]) -> None:
        """Update Gradescope's file, in case Gradescope stops us. The grade is the one that a timeout would give now."""
        if self._plan.gradescope is None:
            return
        name = run.team[0].id
        tests = test_grades(run.tests, attempts, {}, "not run yet")
        results = WorkResults("timed out", "not run yet", tests, version=version(self._plan.journal.course))
        grade = compute_grades.grade_so_far(self.ledger.of([name]).after(Tested([name], results, now())), name)
        grade.outcome = "graded"
        grade.note = f"{sum(test.ran for test in grade.tests)} of {len(grade.tests)} tests have run until now"
        result_files.write_autograder_result(self._plan.gradescope, grade, self._lab)

    def save(self, tested: Tested) -> list[Grade]:
        self._plan.journal.save(tested)
        if self._plan.gradescope:
            grade = compute_grades.grade_so_far(self.ledger, tested.students[0])
            result_files.write_autograder_result(self._plan.gradescope, grade, self._lab)
        grades = _grades_of(tested.students, self.ledger)
        if grades and time.monotonic() - self._reported_at > REPORT_INTERVAL:
            write_files(self._plan.journal, self._plan.commands)
            self._reported_at = time.monotonic()
        return grades


def _grades_of(students: list[str], ledger: Ledger) -> list[Grade]:
    """Return the grades of those of these students who have one."""
    grades = [compute_grades.grade(ledger, name) for name in students]
    return [grade for grade in grades if grade]
