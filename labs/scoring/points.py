"""Add up the points of tests.

Points are a sum, with one exception: a solution that fails an essential test, and fails it again when it is repeated,
gets at most half of that suite's points. Otherwise a service without replication would get most points, because most
tests are about something else.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from labs.scoring.results import Points, TestResult, round_points

ESSENTIAL_RULE: Final = "If an essential test fails twice in a row, its suite gives at most half of its points."


@dataclass(frozen=True, slots=True)
class SuiteScore:
    """The points of one suite."""

    suite: str
    tests: list[TestResult]
    """All selected tests of the suite, including those that have not run."""

    @property
    def max_points(self) -> Points:
        """The points of a solution that passes all tests."""
        return max_points(self.tests)

    @property
    def failed_essential(self) -> list[TestResult]:
        """The essential tests that limit the suite to half of its points.

        In a grade, this includes essential tests that did not run.
        """
        return [test for test in self.tests if test.essential and test.limits_suite]

    @property
    def earned(self) -> Points:
        """The plain sum of the tests' points."""
        return round_points(sum(test.points for test in self.tests))

    @property
    def points(self) -> Points:
        """The points that count: `earned`, but at most half of `max_points` if an essential test has failed."""
        return min(self.earned, round_points(self.max_points / 2)) if self.failed_essential else self.earned


def by_suite(tests: Iterable[TestResult]) -> list[SuiteScore]:
    """Return the score of each suite, in the order of the tests."""
    suites: dict[str, list[TestResult]] = {}
    for test in tests:
        suites.setdefault(test.suite, []).append(test)
    return [SuiteScore(suite, results) for suite, results in suites.items()]


def total(tests: Iterable[TestResult]) -> Points:
    """Return the points that count. `tests` must include the selected tests that have not run."""
    return round_points(sum(score.points for score in by_suite(tests)))


def max_points(tests: Iterable[TestResult]) -> Points:
    """Return the points of a solution that passes all these tests."""
    return round_points(sum(test.max_points for test in tests))


def percent(points: Points, maximum: Points) -> float:
    """Return points on a scale of 100, with one decimal."""
    return round(100 * points / maximum, 1) if maximum else 0.0


def cap_explanations(tests: Iterable[TestResult]) -> list[str]:
    """Explain why the total is less than the sum of the tests' points, with one text for each limited suite."""
    texts = []
    for score in by_suite(tests):
        if score.points < score.earned:
            essential = score.failed_essential[0]
            problem = "fails" if essential.status == "failed" else "did not run"
            unit = "point" if score.points == 1 else "points"
            texts.append(
                f"{score.suite} gives {score.points:g} {unit} instead of {score.earned:g}, "
                f'because the essential test "{essential.title}" {problem}, which limits it to half'
            )
    return texts
