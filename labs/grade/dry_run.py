"""`lab grade --dry-run`: show who was matched to which work, and how long the grading will take."""

import math
import statistics
import tempfile
from collections.abc import Collection, Iterable
from pathlib import Path
from typing import Final

from labs.archives import unpacking
from labs.course import Course
from labs.grade.intake.entry import StudentEntry
from labs.grade.ledger import scale
from labs.grade.ledger.facts import JournalHeader, Work
from labs.grade.ledger.grades import Grade, joined
from labs.grade.ledger.rules import GradingStage, Ledger, to_run
from labs.grade.output.result_files import HAND_INS
from labs.grade.output.summary import times_of
from labs.grade.running import budget
from labs.grade.running.grader import GradingResources
from labs.grade.running.submissions import Submission, take_in
from labs.processes.quota import TESTS_PER_CORE, tests_at_once
from labs.support.paths import short
from labs.support.text import readable, visible

SECONDS_PER_TEST: Final = 4.5
"""The time of an average test on a fully used machine: about 300 tests take 167 s, with eight at once."""


def inspect(course: Course, entries: Iterable[StudentEntry]) -> list[Submission]:
    """Unpack each submission to see whether it can be graded. Only one is on the disk at a time."""
    found = []
    with tempfile.TemporaryDirectory(prefix="lab-dry-run-") as folder:
        for entry in entries:
            found.append(take_in(course, entry, Path(folder)))
            unpacking.discard(Path(folder, HAND_INS))
    return found


def show(there: list[Submission], works: Iterable[Work], ledger: Ledger) -> int:
    """Print a line for each student, and return the number of runs. Problems come last, so they stay on the screen."""
    found = {each.entry.id: each for each in there}
    without_lab = {name for name, each in found.items() if each.digest and not each.packages}
    teams = {tuple(work.id for work in run.team) for stage in GradingStage for run in to_run(ledger, stage)}
    todo = {name for team in teams for name in team}
    groups: dict[str, list[str]] = {
        title: [] for title in ("Graded already", "To grade", "Nothing handed in", "Cannot be graded", "Not matched")
    }
    for work in works:
        groups[_state(work, todo, without_lab)].append(_line(work, found[work.id], ledger))
    for title, lines in groups.items():
        if lines:
            print(f"{title}: {len(lines)}", *lines, sep="\n  ")
    return sum(team[0] not in without_lab for team in teams)


def _state(work: Work, todo: Collection[str], without_lab: Collection[str]) -> str:
    if work.unmatched or work.doubt:
        return "Not matched"
    if work.refused or work.id in without_lab:
        return "Cannot be graded"
    return "Nothing handed in" if work.is_missing else "To grade" if work.id in todo else "Graded already"


def _line(work: Work, found: Submission, ledger: Ledger) -> str:
    student = work.id if work.name == work.id else f"{work.id} ({work.name})"
    source = found.entry.source or work.source
    details = joined(
        readable(", ".join(part.rstrip("/") for part in found.entry.only) or (short(Path(source)) if source else "")),
        work.team and f"team {work.team}",
        "marked as late" if work.late else "",
        times_of(ledger, ledger.students[work.id]),
        "it has no lab that can be used" if found.digest and not found.packages else work.refused,
        work.doubt,
        work.remark,
    )
    return visible(f"{student}: {details}" if details else student)


def show_effort(
    course: Course, runs: int, opened: JournalHeader, grades: Iterable[Grade], plan: GradingResources
) -> None:
    """Print the tests and a rough time. The time comes from earlier grades, if the folder has some."""
    shared = budget.share(runs, plan.at_once, plan.workers)
    if earlier := [each.seconds for each in grades if each.seconds and each.before is None]:
        seconds = statistics.mean(earlier) * math.ceil(runs / shared.at_once)
    else:
        tests = runs * len(opened.catalogue) * (opened.settings.repeat or 1)
        seconds = tests * SECONDS_PER_TEST / min(shared.at_once * shared.workers, tests_at_once(TESTS_PER_CORE))
    time = f"{seconds / 3600:.0f} h" if seconds > 2 * 3600 else f"{math.ceil(seconds / 60)} min"
    print(f"{scale.name(course, opened)}: {scale.described(opened)}")
    if runs:
        print(f"{runs} run{'s' * (runs > 1)}: roughly {time} on this machine, and longer if many tests fail")
