"""Measure what staff wait for when no test has to run, on Canvas downloads of lab 1 from 300 and 3,000 students.

The commands are a dry run for a new folder, the same `lab grade` after the class has been graded, and one correction.
The results of all tests are made up: most students fail some.
"""

import io
import random
import tempfile
import zipfile
from concurrent.futures import ProcessPoolExecutor
from contextlib import redirect_stdout
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from labs.benchmark.command_cost import CommandCost, time_command
from labs.benchmark.metrics import BenchmarkOptions, Metric, command
from labs.course import read_course
from labs.grade import folder_access, grade_command, plan
from labs.grade.ledger.compute_grades import GradingStage, pending_runs
from labs.grade.ledger.facts import Tested, WorkResults
from labs.grade.ledger.grades import test_grades
from labs.grade.running.grader import GradingResources
from labs.scoring.results import Attempt, Failure
from labs.support.exit_status import EXIT_PASSED
from labs.support.paths import root

TARGET_SECONDS_PER_STUDENT: Final = 0.015
"""The target for each command: under five seconds for 300 students."""
FIRST_ID: Final = 1000
_FAILURE: Final = Failure(
    'Get("k") returned "a", but expected "ab"', 1, "", "", logs={"pb-1": "a line of a log\n" * 10}
)


def measure(options: BenchmarkOptions) -> list[Metric]:
    """Measure the time and memory for each size of the class."""
    results = []
    for size in [3] if options.small else [300, 3000]:
        options.say(f"{size} students")
        with tempfile.TemporaryDirectory(prefix="lab-grading-") as folder:
            with ProcessPoolExecutor(1) as pool:  # the peak memory of a command includes that of its parent
                pool.submit(_make_graded_class, Path(folder), size).result()
            grade = ["grade", f"{folder}/download.zip", "--lab", "lab1", "--roster", f"{folder}/class.csv", "--out"]
            correct = ["regrade", f"{folder}/out", "--student", str(FIRST_ID), "--reason", "bonus", "--add"]
            _time(*grade, f"{folder}/out")  # this writes all pages
            rounds = range(1, options.rounds + 1)
            costs = {
                "dry run": [_time(*grade, f"{folder}/new", "--dry-run") for _ in rounds],
                "repeated lab grade": [_time(*grade, f"{folder}/out") for _ in rounds],
                "one correction": [_time(*correct, str(number)) for number in rounds],
            }
        for what, runs in costs.items():
            seconds, target = [run.seconds for run in runs], size * TARGET_SECONDS_PER_STUDENT
            results.append(Metric(f"{what} for {size:,} students", "s", seconds, at_most=target))
            results.append(Metric(f"  memory of {what} for {size:,} students", "MiB", [run.peak_mib for run in runs]))
    return results


def _time(*words: str) -> CommandCost:
    return time_command(words, statuses=[EXIT_PASSED])


def _make_graded_class(folder: Path, size: int) -> None:
    """Write a class, and a grading folder in which all its tests have results."""
    _make_class(folder, size)
    sources, rosters = (folder / "download.zip",), (folder / "class.csv",)
    request = grade_command.GradeOptions(
        read_course(""), sources, folder / "out", GradingResources(), rosters, ("lab1",)
    )
    with redirect_stdout(io.StringIO()):
        first = grade_command.make_plan(request)
    with folder_access.writing(first.journal):
        plan.commit(first)
        for run in pending_runs(first.ledger, GradingStage.PUBLIC):
            (work,) = run.team
            tests = test_grades(run.tests, _made_up(run.tests, random.Random(work.id)), {}, "")
            first.journal.save(Tested([work.id], WorkResults("graded", "", tests, 80.0, digest=work.digest), 0.0))


def _made_up(tests: list[Attempt], rng: random.Random) -> list[Attempt]:
    failing_share = rng.choice([0, 0, 0.02, 0.1, 0.3])
    passed = [replace(test, status="passed", runs=1, seconds=rng.uniform(0, 9)) for test in tests]
    return [
        replace(test, status="failed", failed_seeds=[1], failure=_FAILURE) if rng.random() < failing_share else test
        for test in passed
    ]


def _make_class(folder: Path, size: int) -> None:
    """Write a Canvas download and a roster. Every student has handed in the reference solution, with a comment."""
    code = {str(file.relative_to(root())): file.read_text() for file in (root() / "lab1_pbservice").rglob("*.py")}
    rows = ["Student,ID,Section,Lab 1 (7)", "Points Possible,,,20"]
    with zipfile.ZipFile(folder / "download.zip", "w") as download:
        for number in range(FIRST_ID, FIRST_ID + size):
            submission = io.BytesIO()
            with zipfile.ZipFile(submission, "w", zipfile.ZIP_DEFLATED) as archive:
                for name, text in code.items():
                    archive.writestr(name, f"{text}# student {number}\n")
            # Canvas names each file after the student, the student's id, the file's id, and the uploaded file.
            download.writestr(f"student_{number}_9{number}_lab1.zip", submission.getvalue())
            rows.append(f"Student {number},{number},A,")
    (folder / "class.csv").write_text("\n".join(rows))


main = command("grading", __doc__ or "", measure)

if __name__ == "__main__":
    main()
