"""Which tests `lab test --watch` runs after a change, and in which order."""

from collections.abc import Collection, Generator, Sequence
from typing import NamedTuple

from labs.catalogue.graded_item import GradedItem


class WatchRun(NamedTuple):
    """One `lab test` of a watch."""

    tests: list[GradedItem]
    is_shown: bool = True
    """If False, the run only looks for a failure. It leaves the screen and `runs/latest` as they are."""


WatchPlan = Generator[WatchRun, Collection[str], str]
"""Yields runs, is sent the ids of the tests that failed in each, and returns a sentence about what was not shown."""


def plan(tests: list[GradedItem], failed: Collection[str]) -> WatchPlan:
    """Plan the runs after a change. `tests` are in learning order, and those with the ids `failed` failed last time.

    The current stage runs first. If it passes, all tests run. Otherwise the later stages can wait, but the change may
    have broken an earlier one, which then becomes the current stage.
    """
    while (current := _current_stage(tests, failed)) and current != tests:
        failed = yield WatchRun(current)
        if not failed:
            failed = yield WatchRun(tests)
            has_stage = current[0].stage_name and not current[0].is_generated
            is_done = has_stage and not any(test.id in failed for test in current)
            return f"The selected tests of stage {current[0].position.stage} pass now." if is_done else ""
        earlier = tests[: tests.index(current[0])]
        if not earlier:
            return "Later tests have not run."
        failed = yield WatchRun(earlier, is_shown=False)
        if not failed:
            return "The earlier tests still pass."
    yield WatchRun(tests)
    return ""


def _current_stage(tests: list[GradedItem], failed: Collection[str]) -> list[GradedItem]:
    """Return the tests of the first stage with a failure. In a lab without stages, return those that failed."""
    failing = [test for test in tests if test.id in failed]
    if not failing or not failing[0].stage_name:
        return failing
    first = failing[0]
    return [test for test in tests if (test.suite.lab, test.stage_name) == (first.suite.lab, first.stage_name)]


class Stage(NamedTuple):
    """A stage of a lab."""

    lab: str
    number: int

    @classmethod
    def of(cls, test: GradedItem) -> Stage:
        """Return the stage of a test. Its number is 0 if the lab has no stages."""
        return cls(test.suite.lab, test.position.stage)

    @property
    def target(self) -> str:
        """The name that selects its tests."""
        return f"{self.lab}::stage{self.number}"


def neighbour(stages: Sequence[Stage], current: Stage, step: int) -> Stage:
    """Return the stage after `current` (`step` is 1) or before it (-1). The first stage follows the last one."""
    if current not in stages:
        return stages[0 if step > 0 else -1]
    return stages[(stages.index(current) + step) % len(stages)]
