"""`lab grade --dry-run`: show who was matched to which work, and how long the grading will take."""

import math
import statistics
import sys
import tempfile
from collections.abc import Collection, Iterable
from pathlib import Path

from labs.archives import unpacking
from labs.course import Course
from labs.grade import missing_labs
from labs.grade.intake.student_entry import StudentEntry
from labs.grade.ledger import points_scale
from labs.grade.ledger.compute_grades import GradingStage, Ledger, pending_runs
from labs.grade.ledger.facts import JournalHeader, Work
from labs.grade.ledger.grades import Answer, Grade, join_notes
from labs.grade.ledger.suggested_commands import CommandBuilder
from labs.grade.output.result_files import HAND_INS_FOLDER
from labs.grade.output.summary import times_of
from labs.grade.running import concurrency
from labs.grade.running.copy_submissions import Submission, import_submission, warn_of_unread_commits
from labs.grade.running.grader import GradingResources
from labs.grade.running.known_hand_ins import KnownHandIns
from labs.grade.running.submission_store import inactive_folder
from labs.machine.available_resources import TESTS_PER_CORE, max_parallel_tests
from labs.support import paths, shell_words
from labs.support.paths import display_path
from labs.support.text import printable_filename, printable_line


def inspect(
    course: Course, entries: Iterable[StudentEntry], known: KnownHandIns
) -> tuple[list[Submission], dict[str, missing_labs.LabsByPackage]]:
    """Unpack each submission to see whether it can be graded. Only one is on the disk at a time.

    Also return the labs that each one lacks, by its digest.
    """
    submissions = []
    missing = {}
    with tempfile.TemporaryDirectory(prefix="lab-dry-run-") as folder:
        for entry in entries:
            submissions.append(import_submission(course, entry, Path(folder), known))
            for each in (submissions[-1], *submissions[-1].others):
                files = inactive_folder(each.work(), Path(folder))
                missing[each.digest] = missing_labs.of_submission(course, each.packages, files)
            unpacking.discard(Path(folder, HAND_INS_FOLDER))
    warn_of_unread_commits(submissions)
    return submissions, missing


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


def show(submissions: list[Submission], works: Iterable[Work], ledger: Ledger) -> int:
    """Print a line for each student, and return how many students or teams have tests to run.

    Problems are printed last, so that they stay on the screen.
    """
    by_id = {each.entry.id: each for each in submissions}
    without_lab = {name for name, each in by_id.items() if each.digest and not each.packages}
    teams = set()
    todo: set[str] = set()
    for stage in GradingStage:
        for run in pending_runs(ledger, stage):
            team = tuple(work.id for work in run.team)
            teams.add(team)
            todo.update(team)
    titles = ("Graded already", "To grade", "Nothing handed in", "Cannot be graded", "Held", "Not matched")
    groups: dict[str, list[str]] = {title: [] for title in titles}
    for work in works:
        groups[_state(work, ledger, todo, without_lab)].append(_line(work, by_id[work.id], ledger))
    for title, lines in groups.items():
        if lines:
            print(f"{title}: {len(lines)}", *lines, sep="\n  ")
    return sum(team[0] not in without_lab for team in teams)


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
    return printable_line(f"{student}: {details}" if details else student)


def _files(work: Work, entry: StudentEntry) -> str:
    """Return the student's parts of a download, or else the path of the whole submission, or else ""."""
    if parts := ", ".join(part.rstrip("/") for part in entry.only):
        return parts
    source = entry.source or work.source
    return display_path(Path(source)) if source else ""


def show_estimate(
    course: Course, runs: int, header: JournalHeader, grades: Iterable[Grade], plan: GradingResources
) -> None:
    """Print the tests and a rough time. The time comes from earlier grades, if the folder has some."""
    tests = len(header.catalogue) * (header.settings.repeat or 1)
    parallelism = plan.parallelism(runs, tests)
    earlier_seconds = [grade.seconds for grade in grades if grade.seconds and grade.before is None]
    if earlier_seconds:
        seconds = statistics.mean(earlier_seconds) * math.ceil(runs / parallelism.at_once)
    else:
        at_once = min(parallelism.at_once * parallelism.workers, max_parallel_tests(TESTS_PER_CORE))
        busy_cores = at_once / TESTS_PER_CORE
        seconds = runs * tests * concurrency.CPU_SECONDS_PER_TEST / busy_cores
    time = f"{seconds / 3600:.0f} h" if seconds > 2 * 3600 else f"{math.ceil(seconds / 60)} min"
    print(f"{points_scale.name(course, header)}: {points_scale.describe_scale(header)}")
    if runs:
        noun = "runs" if runs > 1 else "run"
        print(f"{runs} {noun}: roughly {time} on this machine, and longer if many tests fail")
        each = seconds * parallelism.at_once / runs
        if not earlier_seconds and not plan.cluster and each > plan.seconds:
            print(f"A run may need about {each:.0f} s, but would be stopped after {plan.seconds:g} s. Raise --seconds.")
