"""Grade a finished solution of each lab and a small class, and compute how long a class of 100 would take.

The small class has one submission of each kind: finished, half-finished, hanging and crashing. In the class of 100, ten
students have each of the unfinished kinds, and 70 are finished.

The times for 100 students assume that all cores are as fast as those of this machine. With Dask, count the cores of all
workers.
"""

import json
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final, NamedTuple

from labs import starter
from labs.benchmark.command_cost import time_command
from labs.benchmark.metrics import BenchmarkOptions, Metric, command
from labs.course import Course, read_course
from labs.course.manifest import Lab
from labs.machine.spare_capacity import MAX_TESTS_PER_CORE
from labs.support import paths

CLASS_SIZE: Final = 100
SMALL_CLASSES: Final = 10
"""The class of 100 consists of this many small classes, and of further finished solutions."""
CORE_COUNTS: Final = (2, 8, 32)
SMALL_TEST: Final = "viewservice::test_first_primary"

FINISHED: Final = "finished"
HALF_FINISHED: Final = "half-finished"
FAULTS: Final = {
    "hanging": "await asyncio.Event().wait()",
    "crashing": "if next(calls) == 20: raise KeyError(address)",
}
"""For the other kinds of submission, a statement that each server runs before it calls another one."""
KINDS: Final = (FINISHED, HALF_FINISHED, *FAULTS)
FAULTY_ROLES: Final = """
import asyncio, functools, itertools

def with_fault(role):
    @functools.wraps(role)
    async def faulty_role(host, **options):
        call, calls = host.call, itertools.count(1)

        async def faulty_call(address, *arguments, **keywords):
            {fault}
            return await call(address, *arguments, **keywords)

        host.call = faulty_call
        await role(host, **options)

    return faulty_role

ROLES = {{name: role if name.endswith("clerk") else with_fault(role) for name, role in ROLES.items()}}
"""
"""This code is added to the `roles.py` of the reference solution."""


class GradingCost(NamedTuple):
    """What one `lab grade` has cost."""

    seconds: float
    cpu_seconds: float
    test_seconds: float
    """The sum of the durations of its tests."""
    lost_points: dict[str, float]
    """For each kind of submission."""

    @property
    def core_seconds(self) -> float:
        """For how long it needs one core. Either the CPU limits that, or the number of tests that run at once."""
        return max(self.cpu_seconds, self.test_seconds / MAX_TESTS_PER_CORE)


def class_minutes(finished: GradingCost, small_class: GradingCost, cores: int) -> float:
    """Compute the time for the class of 100."""
    further_finished = CLASS_SIZE - SMALL_CLASSES * len(KINDS)
    return (further_finished * finished.core_seconds + SMALL_CLASSES * small_class.core_seconds) / cores / 60


def measure(options: BenchmarkOptions) -> list[Metric]:
    """Grade the finished solution and the small class of each lab, in each round."""
    course = read_course("")
    results = []
    for lab in course.main_labs[:1] if options.small else course.main_labs:
        tests = SMALL_TEST if options.small else lab.name
        options.say(f"grading {tests}: a finished solution")
        alone = [_grade(course, lab, tests, (FINISHED,)) for _ in range(options.rounds)]
        options.say(f"grading {tests}: a small class")
        classes = [_grade(course, lab, tests, KINDS) for _ in range(options.rounds)]
        results += [
            Metric(f"{tests}: one finished submission", "s", [cost.seconds for cost in alone]),
            Metric(f"  its CPU time in {tests}", "s", [cost.cpu_seconds for cost in alone]),
            Metric(f"  points lost in {tests}", "points", [cost.lost_points[FINISHED] for cost in alone], at_most=0),
            Metric(f"{tests}: a class of {len(KINDS)}", "s", [cost.seconds for cost in classes]),
            Metric(f"  the class's CPU time in {tests}", "s", [cost.cpu_seconds for cost in classes]),
        ]
        for kind in KINDS:
            lost = [cost.lost_points[kind] for cost in classes]
            at_most = 0 if kind == FINISHED else None
            results.append(Metric(f"  points lost by {kind} work in {tests}", "points", lost, at_most=at_most))
        for cores in CORE_COUNTS:
            minutes = [class_minutes(*costs, cores) for costs in zip(alone, classes, strict=True)]
            results.append(Metric(f"  computed: {CLASS_SIZE} of {tests} on {cores} cores", "min", minutes))
    return results


def _grade(course: Course, lab: Lab, tests: str, kinds: tuple[str, ...]) -> GradingCost:
    """Run `lab grade` on one submission of each of these kinds."""
    with tempfile.TemporaryDirectory(prefix="lab-capacity-") as folder:
        submissions, out = Path(folder, "class"), Path(folder, "grades")
        for kind in kinds:
            write_submission(course, lab, kind, submissions / kind)
        run = time_command(["grade", *(str(submissions / kind) for kind in kinds), "--lab", tests, "--out", str(out)])
        grades = json.loads((out / "results.json").read_bytes())["submissions"]
    test_seconds = sum(test["seconds"] for grade in grades for test in grade["tests"])
    lost_points = {each["id"]: sum(test["max_points"] - test["points"] for test in each["tests"]) for each in grades}
    return GradingCost(run.seconds, run.cpu_seconds, test_seconds, lost_points)


def write_submission(course: Course, lab: Lab, kind: str, folder: Path) -> None:
    """Write a submission of one of the `KINDS`. The labs that it builds on are finished."""
    for used in course.used_labs(lab.package):
        if used.package != lab.package or kind != HALF_FINISHED:
            shutil.copytree(used.solution / used.package, folder / used.package)
    if kind in FAULTS:
        with (folder / lab.package / "roles.py").open("a") as roles:
            roles.write(FAULTY_ROLES.format(fault=FAULTS[kind]))
    elif kind == HALF_FINISHED and paths.is_checkout():
        words = [sys.executable, "-m", "tests.stages.solutions", lab.name, str(len(lab.stages) // 2), str(folder)]
        subprocess.run(words, cwd=paths.root(), check=True)
    elif kind == HALF_FINISHED:  # only a checkout has solutions of the stages
        starter.new(course, lab.name, folder)


main = command("capacity", __doc__ or "", measure, rounds=1)

if __name__ == "__main__":
    main()
