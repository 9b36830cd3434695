"""The result of a whole `lab test`: what its last screen shows, and what `result.json` and the exit status say."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path

import msgspec

from labs.catalogue.graded_item import GradedItem
from labs.runner.lower_services import LowerFact
from labs.runner.open_failures import Change
from labs.runner.options import TestOptions
from labs.scoring import points
from labs.scoring.results import (
    FORMAT_VERSION,
    RESULT_FILE,
    Attempt,
    RunResult,
    TestResult,
    by_test,
    failures_in_order,
    summarise,
)
from labs.story.printed_lines import Prints
from labs.support.exit_status import EXIT_BAD_USAGE, EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_INTERRUPTED, EXIT_PASSED


@dataclass(frozen=True, slots=True)
class Explanation:
    """What is known about the first failure, besides its `Failure`."""

    lower_fact: LowerFact | None = None
    prints: Prints | None = None
    """What the servers printed in the story's run. None for real processes, and for a failure without a trace."""
    reached_limit: str = ""
    """The message about a limit of the machine that has stopped a step of the explanation."""
    traceback_file: Path | None = None
    """The file with the traceback, if a step has hit a bug in the harness."""


@dataclass(frozen=True, slots=True)
class FinishedRun:
    """A `lab test` whose tests are over."""

    options: TestOptions
    items: Sequence[GradedItem]
    folder: Path
    attempts: Sequence[Attempt]
    """The results of all selected tests, in the order of their files. A test that has not run has a "skipped" one."""
    seconds: float = 0.0
    interrupted: bool = False
    """Whether the user stopped the run early."""
    seeds_left: str = ""
    """If the run was stopped between two seeds, this text says how to run the remaining seeds."""
    unbuilt: frozenset[str] = frozenset()
    """The suites whose build has failed."""
    problems: Sequence[str] = ()
    """Errors outside of the tests."""
    leftovers: str = ""
    """Says how many processes and socket files had to be removed, if any."""
    changes: dict[Change, list[str]] = field(default_factory=dict)
    """The titles of the tests with each kind of change since the last run."""
    explanation: Explanation = field(default_factory=Explanation)

    @property
    def finished(self) -> list[Attempt]:
        """The attempts that have run."""
        return [attempt for attempt in self.attempts if attempt.status != "skipped"]

    @property
    def shown(self) -> list[Attempt]:
        """The attempts on the last screen. A failed build was reported at once, so its tests are left out."""
        return [attempt for attempt in self.attempts if attempt.suite not in self.unbuilt]

    @property
    def failed(self) -> list[Attempt]:
        """The failures on the last screen. The first one is explained."""
        return failures_in_order(self.shown)

    def by_lab(self) -> dict[str, list[list[Attempt]]]:
        """Return the shown attempts at each test, by lab."""
        labs: dict[str, list[list[Attempt]]] = {}
        for attempts in by_test(self.shown):
            labs.setdefault(attempts[0].lab, []).append(attempts)
        return labs

    def item_of(self, attempt: Attempt) -> GradedItem:
        """Return the test of an attempt."""
        return next(item for item in self.items if item.id == attempt.item_id)

    def result(self) -> RunResult:
        """Return the content of `result.json`."""
        options, selected = self.options, _summarised(self.attempts)
        return RunResult(
            version=FORMAT_VERSION,
            lab=" ".join(dict.fromkeys(item.suite.lab for item in self.items)),
            submission=str(options.submission) if options.submission else None,
            world=options.world,
            points=points.total(selected),
            max_points=points.max_points(selected),
            limits=points.cap_explanations(selected),
            tests=_summarised(self.finished),
            interrupted=self.interrupted,
            missing_layers=_missing_layers(self.folder) if options.sandbox else [],
        )

    def save(self) -> bytes:
        """Write `result.json`, and return its content."""
        encoded = msgspec.json.format(msgspec.json.encode(self.result()), indent=2) + b"\n"
        (self.folder / RESULT_FILE).write_bytes(encoded)
        return encoded

    def exit_status(self) -> int:
        """Return the exit status of the command."""
        results = _summarised(self.finished)
        statuses = {result.status for result in results}
        if self.interrupted:
            return EXIT_INTERRUPTED
        if not self.options.sandbox and any(result.cause == "not built" for result in results):
            return EXIT_BAD_USAGE  # the user has to install something
        if self.problems or statuses & {"failed", "error"}:
            return EXIT_FAILED
        return EXIT_INCONCLUSIVE if "inconclusive" in statuses else EXIT_PASSED


def _summarised(attempts: Sequence[Attempt]) -> list[TestResult]:
    return [summarise(of_one_test) for of_one_test in by_test(attempts)]


def _missing_layers(run: Path) -> list[str]:
    from labs.sandbox.policy import missing_layers

    return [*missing_layers(run)]
