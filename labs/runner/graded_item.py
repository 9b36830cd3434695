"""A graded test, the commands that repeat it, and its result in one world."""

import shlex
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Literal

from labs.cluster.grading import GradedTest, GradingInfo
from labs.course.manifest import Suite
from labs.runner.options import TestOptions
from labs.scoring.confidence import Decision
from labs.scoring.results import Failure, Status, worst
from labs.support.paths import command, short

World = Literal["process", "sim"]


@dataclass(frozen=True, slots=True)
class GradedItem:
    """A graded test, with all that is needed to run it in either world."""

    name: str
    """The function's name."""
    file: Path
    function: GradedTest
    grade: GradingInfo
    suite: Suite

    def is_own(self) -> bool:
        """Whether the test is in a file that the user has written, and not part of a suite."""
        return self.file not in self.suite.files

    def replay(self, options: TestOptions, world: World, seed: int) -> str:
        """Return the command that repeats a run."""
        file = shlex.quote(short(self.file))
        where = f"{file}::{self.name}" if self.is_own() else f"{self.suite.name} -k {self.name}"
        again = _again(options, seed, "sandbox", "limits", "reference", "race")
        return f"{command()} test {where} --world {world} {again}"

    def debug(self, options: TestOptions, seed: int) -> str:
        """Return the command that steps through a run. Empty for a user's own test, which `lab debug` cannot find."""
        return "" if self.is_own() else f"{command()} debug {self.suite.name}::{self.name} {_again(options, seed)}"


def _again(options: TestOptions, seed: int, *more: str) -> str:
    """Return the options with which a command repeats the run of this seed."""
    submission = options.submission and Path(short(options.submission))
    return shlex.join(replace(options, seed=seed, submission=submission).words("seed", "submission", "patience", *more))


@dataclass(slots=True)
class WorldReport:
    """The result of a test in one world."""

    status: Status
    runs: int
    failed_seeds: list[int] = field(default_factory=list)
    failure: Failure | None = None
    undecided: int = 0
    """How many runs were inconclusive."""
    starved: int = 0
    """How many runs failed on a busy machine and were repeated."""
    decision: Decision = ""
    earlier_seconds: float = 0.0
    """The real time of the first seed, if it ran ahead of the others."""

    def add(self, run: "WorldReport") -> None:
        """Add the result of another run."""
        self.failure = next(each.failure for each in (self, run) if each.status == worst([self.status, run.status]))
        self.status = worst([self.status, run.status])
        self.runs += run.runs
        self.failed_seeds += run.failed_seeds
        self.undecided += run.undecided
        self.starved += run.starved
