"""`lab grade --dry-run`: show who was matched to which work, and how long the grading will take."""

import math
import statistics
import sys
from collections.abc import Collection, Iterable, Iterator
from pathlib import Path

from labs.grade.intake.student_entry import StudentEntry
from labs.grade.ledger import points_scale
from labs.grade.ledger.compute_grades import GradingStage, Ledger, grades, pending_runs
from labs.grade.ledger.facts import Work
from labs.grade.ledger.grades import Answer, join_notes
from labs.grade.ledger.journal import Journal
from labs.grade.ledger.suggested_commands import CommandBuilder
from labs.grade.output.summary import times_of
from labs.grade.running import concurrency
from labs.grade.running.copy_submissions import Submission
from labs.grade.running.grader import GradingResources
from labs.machine.available_resources import TESTS_PER_CORE, max_parallel_tests
from labs.support import paths, shell_words
from labs.support.paths import display_path
from labs.support.text import pluralize, printable_filename


def answer_command(saved: Ledger, commands: CommandBuilder, answer: Answer) -> str:
    """Return the command for an answer, or "" if the answer needs the facts of a real run."""
    if answer.table or answer.command != "regrade":
        return ""
    options = answer.options
    changes_course = not options or options.startswith("--edition")
    if changes_course and saved.has_results:
        return commands.regrade(options)
    if "grade" not in sys.argv or not options.startswith(("--edition", "--reference")):
        return ""
    arguments = shell_words.join(sys.argv[sys.argv.index("grade") :])
    return f"{paths.command()} {arguments} {options}"


def listing(submissions: list[Submission], works: Iterable[Work], ledger: Ledger) -> tuple[list[str], int]:
    """Return a line for each student, and how many students or teams have tests to run.

    Problems come last, so that they stay on the screen.
    """
    by_id = {each.entry.id: each for each in submissions}
    without_lab = {name for name, each in by_id.items() if each.digest and not each.packages}
    teams = {tuple(work.id for work in run.team) for stage in GradingStage for run in pending_runs(ledger, stage)}
    todo = {name for team in teams for name in team}
    titles = ("Graded already", "To grade", "Nothing handed in", "Cannot be graded", "Held", "Not matched")
    groups: dict[str, list[str]] = {title: [] for title in titles}
    for work in works:
        groups[_state(work, ledger, todo, without_lab)].append(_line(work, by_id[work.id], ledger))
    lines = []
    for title, group in groups.items():
        if group:
            lines += [f"{title}: {len(group)}", *group]
    return lines, sum(team[0] not in without_lab for team in teams)


def _state(work: Work, ledger: Ledger, todo: Collection[str], without_lab: Collection[str]) -> str:
    if work.unmatched or work.doubt:
        return "Not matched"
    if ledger.why_held(work):
        return "Held"
    if work.refused or work.id in without_lab:
        return "Cannot be graded"
    if work.is_missing:
        return "Nothing handed in"
    return "To grade" if work.id in todo else "Graded already"


def _line(work: Work, submission: Submission, ledger: Ledger) -> str:
    student = work.id if work.name == work.id else f"{work.id} ({work.name})"
    details = join_notes(
        printable_filename(_files(work, submission.entry)),
        f"team {work.team}" if work.team else "",
        "marked as late" if work.late else "",
        times_of(ledger, ledger.students[work.id]),
        "it has no lab that can be used" if submission.digest and not submission.packages else work.refused,
        "it has at most the unchanged skeleton of this lab" if submission.packages and work.labs == () else "",
        work.doubt,
        work.remark,
    )
    return f"  {student}: {details}" if details else f"  {student}"


def _files(work: Work, entry: StudentEntry) -> str:
    """Return the student's parts of a download, or else the path of the whole submission, or else ""."""
    if parts := ", ".join(part.rstrip("/") for part in entry.only):
        return parts
    source = entry.source or work.source
    return display_path(Path(source)) if source else ""


def estimate(journal: Journal, runs: int, resources: GradingResources) -> Iterator[str]:
    """Yield the tests and a rough time. The time comes from earlier grades, if the folder has some."""
    course, header = journal.course, journal.header
    assert header
    yield f"{points_scale.name(course, header)}: {points_scale.describe_scale(header)}"
    if not runs:
        return
    tests = len(header.catalogue) * (header.settings.repeat or 1)
    parallelism = resources.parallelism(runs, tests)
    earlier_seconds = [
        grade.seconds for grade in grades(journal.at_start).values() if grade.seconds and grade.before is None
    ]
    if earlier_seconds:
        seconds = statistics.mean(earlier_seconds) * math.ceil(runs / parallelism.at_once)
    else:
        at_once = min(parallelism.at_once * parallelism.workers, max_parallel_tests(TESTS_PER_CORE))
        busy_cores = at_once / TESTS_PER_CORE
        seconds = runs * tests * concurrency.CPU_SECONDS_PER_TEST / busy_cores
    time = f"{seconds / 3600:.0f} h" if seconds > 2 * 3600 else f"{math.ceil(seconds / 60)} min"
    yield f"{pluralize(runs, 'run')}: roughly {time} on this machine, and longer if many tests fail"
    each = seconds * parallelism.at_once / runs
    if not earlier_seconds and not resources.cluster and each > resources.seconds:
        yield f"A run may need about {each:.0f} s, but would be stopped after {resources.seconds:g} s. Raise --seconds."
