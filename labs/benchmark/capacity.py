"""Grade the reference solution of each lab, and compute how long a class of 100 would take.

Only the one submission is measured. The times for a class assume that all submissions are like it, and that all cores
are as fast as those of this machine. With Dask, count the cores of all workers.
"""

import json
import shutil
import tempfile
from pathlib import Path
from typing import Final, NamedTuple

from labs.benchmark.command_cost import time_command
from labs.benchmark.metrics import BenchmarkOptions, Metric, command
from labs.course import Course, read_course
from labs.course.manifest import Lab
from labs.grade.running.concurrency import SUBMISSIONS_PER_CORE

CLASS_SIZE: Final = 100
CORE_COUNTS: Final = (2, 8, 32)
SMALL_TEST: Final = "viewservice::test_first_primary"


class GradingCost(NamedTuple):
    """What it has cost to grade one submission."""

    seconds: float
    cpu_seconds: float
    test_seconds: float
    """The sum of the durations of its tests."""
    lost_points: float

    def class_minutes(self, cores: int) -> float:
        """Compute the time for a class. Either the CPUs limit it, or the number of tests that run at once."""
        core_seconds = max(self.cpu_seconds, self.test_seconds / SUBMISSIONS_PER_CORE)
        return CLASS_SIZE * core_seconds / cores / 60


def measure(options: BenchmarkOptions) -> list[Metric]:
    """Grade one submission of each lab in each round."""
    course = read_course("")
    results = []
    for lab in course.main_labs[:1] if options.small else course.main_labs:
        tests = SMALL_TEST if options.small else lab.name
        options.say(f"grading {tests}")
        costs = [_grade(course, lab, tests) for _ in range(options.rounds)]
        results += [
            Metric(f"{tests}: one submission", "s", [cost.seconds for cost in costs]),
            Metric(f"  its CPU time in {tests}", "s", [cost.cpu_seconds for cost in costs]),
            Metric(f"  points lost in {tests}", "points", [cost.lost_points for cost in costs], at_most=0),
        ]
        for cores in CORE_COUNTS:
            title = f"  computed: {CLASS_SIZE} of {tests} on {cores} cores"
            results.append(Metric(title, "min", [cost.class_minutes(cores) for cost in costs]))
    return results


def _grade(course: Course, lab: Lab, tests: str) -> GradingCost:
    """Run `lab grade` on a copy of the lab's reference solution."""
    with tempfile.TemporaryDirectory(prefix="lab-capacity-") as folder:
        submission, out = Path(folder, "student"), Path(folder, "grades")
        for used in course.used_labs(lab.package):
            shutil.copytree(used.solution / used.package, submission / used.package)
        run = time_command(["grade", str(submission), "--lab", tests, "--out", str(out)])
        (grade,) = json.loads((out / "results.json").read_bytes())["submissions"]
    test_seconds = sum(test["seconds"] for test in grade["tests"])
    return GradingCost(run.seconds, run.cpu_seconds, test_seconds, grade["max_points"] - grade["points"])


main = command("capacity", __doc__ or "", measure, rounds=1)

if __name__ == "__main__":
    main()
