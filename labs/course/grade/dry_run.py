"""`lab grade --dry-run`: show who was matched to which work, and how long the grading will take."""

import math
import statistics
import tempfile
from collections.abc import Collection, Iterable
from pathlib import Path
from typing import Final

from labs.course.grade import budget, scale
from labs.course.grade.grader import GradingResources
from labs.course.grade.intake import StudentEntry
from labs.course.grade.journal import Journal, JournalHeader
from labs.course.grade.submissions import Submission, files_of, joined, take_in, teams
from labs.processes.quota import TESTS_PER_CORE, tests_at_once
from labs.starter import unpacking
from labs.support.paths import short
from labs.support.text import readable, visible

SECONDS_PER_TEST: Final = 4.5
"""The time of an average test on a fully used machine: about 300 tests take 167 s, with eight at once."""


def inspect(entries: Iterable[StudentEntry]) -> list[Submission]:
    """Unpack each submission to see whether it can be graded. Only one is on the disk at a time."""
    found = []
    with tempfile.TemporaryDirectory(prefix="lab-dry-run-") as folder:
        for entry in entries:
            found.append(take_in(entry, Path(folder)))
            unpacking.discard(files_of(entry, Path(folder)))
    return found


def show_matches(there: list[Submission], graded: Collection[str]) -> None:
    """Print a line for each student. Problems come last, where they are still on the screen."""
    groups: dict[str, list[Submission]] = {
        title: [] for title in ("Graded already", "To grade", "Nothing handed in", "Cannot be graded", "Not matched")
    }
    for each in there:
        groups[_state(each, graded)].append(each)
    for title, members in groups.items():
        if members:
            print(f"{title}: {len(members)}", *map(_line, members), sep="\n  ")


def _state(submission: Submission, graded: Collection[str]) -> str:
    if submission.entry.unmatched:
        return "Not matched"
    if submission.packages:
        return "Graded already" if submission.entry.id in graded else "To grade"
    return "Cannot be graded" if submission.digest or submission.refused else "Nothing handed in"


def _line(submission: Submission) -> str:
    entry = submission.entry
    student = entry.id if entry.name == entry.id else f"{entry.id} ({entry.name})"
    details = joined(
        readable(", ".join(part.rstrip("/") for part in entry.only) or (short(entry.source) if entry.source else "")),
        entry.team and f"team {entry.team}",
        "handed in late" * entry.late,
        "it has no lab that can be used" if submission.digest and not submission.packages else submission.refused,
        submission.remarks,
    )
    return visible(f"{student}: {details}" if details else student)


def show_effort(todo: list[Submission], opened: JournalHeader, journal: Journal, plan: GradingResources) -> None:
    """Print the tests and a rough time. The time comes from earlier grades, if the folder has some."""
    runs = len(teams(each for each in todo if each.packages))
    shared = budget.share(runs, plan.at_once, plan.workers)
    if earlier := [each.seconds for each in journal.grades.values() if each.seconds and each.before is None]:
        seconds = statistics.mean(earlier) * math.ceil(runs / shared.at_once)
    else:
        tests = runs * len(opened.catalogue) * (opened.settings.repeat or 1)
        seconds = tests * SECONDS_PER_TEST / min(shared.at_once * shared.workers, tests_at_once(TESTS_PER_CORE))
    time = f"{seconds / 3600:.0f} h" if seconds > 2 * 3600 else f"{math.ceil(seconds / 60)} min"
    print(f"{scale.lab_name(opened.catalogue)}: {scale.described(opened)}")
    if runs:
        print(f"{runs} run{'s' * (runs > 1)}: roughly {time} on this machine, and longer if many tests fail")
    print("This was a dry run: no test has run, and nothing was written")
