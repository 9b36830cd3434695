"""Estimate how often a test passes and how certain that is, and decide how many points it gets.

The estimate is Wilson's 95 % confidence interval (1927). For example, after 20 passes in 20 runs, the pass rate is
between 84 % and 100 %. Brown, Cai and DasGupta ("Interval Estimation for a Binomial Proportion", 2001) recommend this
interval for small numbers of runs.

Wald's sequential test (1945) decides when there were enough runs. It compares two hypotheses: the test passes 99 % of
the time, or it passes 90 % of the time. A pass is 1.1 times as likely under the first hypothesis as under the second.
A failure is 10 times as likely under the second. The runs end as soon as one hypothesis is 19 times as likely as the
other, so at most about one test in twenty is judged wrongly. A test is judged reliable after 31 passes without a
failure, or after 57 runs with one failure. It is judged unreliable if it fails twice within the first 19 runs.
"""

from collections.abc import Sequence
from math import log, sqrt
from typing import Final, Literal, NamedTuple, get_args

Policy = Literal["all", "best", "majority", "weighted"]
"""Which runs of a test must pass for its points: all ("all"), at least one ("best"), or more than half ("majority").

With "weighted", each run that passes gives a share of the points.
"""
POLICIES: Final[Sequence[Policy]] = get_args(Policy)
Decision = Literal["", "reliable", "unreliable"]

RELIABLE_PASS_RATE: Final = 0.99
"""The pass rate of a reliable test."""
UNRELIABLE_PASS_RATE: Final = 0.90
"""The pass rate of an unreliable test."""
ERROR_PROBABILITY: Final = 0.05
"""The accepted probability of a wrong decision."""
MAX_RUNS: Final = 150
"""A test runs at most this many times, even if there is no decision yet.

If the pass rate is between 90 % and 99 %, a decision could need very many runs.
"""
Z_SCORE_95: Final = 1.959964
"""95 % of a normal distribution are within this many standard deviations of the mean."""


class RunCounts(NamedTuple):
    """How many runs of a test passed, failed, or were inconclusive."""

    passed: int
    failed: int
    undecided: int = 0
    """Inconclusive runs. They do not count towards the pass rate."""
    starved: int = 0
    """Runs that failed on a busy machine and were repeated. It is not known whether the machine was the cause."""

    @property
    def rate(self) -> float | None:
        """The number of passes, divided by the number of passes and failures. None if there were neither."""
        decided = self.passed + self.failed
        return self.passed / decided if decided else None


def interval(counts: RunCounts) -> tuple[float, float] | None:
    """Return the 95 % confidence interval of the pass rate. None if no run passed or failed.

    A run that failed on a busy machine makes the interval wider: the lower end counts it as a failure, and the upper
    end ignores it.
    """
    if counts.rate is None:
        return None
    low, _ = _wilson(counts.passed, counts.failed + counts.starved)
    _, high = _wilson(counts.passed, counts.failed)
    return low, high


def _wilson(passed: int, failed: int) -> tuple[float, float]:
    """Return the lower and the upper end of Wilson's interval."""
    runs = passed + failed
    square = Z_SCORE_95**2
    middle = (passed + square / 2) / (runs + square)
    half_width = Z_SCORE_95 / (runs + square) * sqrt(passed * failed / runs + square / 4)
    low = 0.0 if passed == 0 else middle - half_width
    high = 1.0 if failed == 0 else middle + half_width
    return low, high


def decide(counts: RunCounts) -> Decision:
    """Decide by Wald's test whether a test is reliable. Return "" if more runs are needed.

    Some runs may have failed only because the machine was busy. A test is called reliable only if it passes often
    enough even when these runs count as failures. It is called unreliable only if it fails too often even when these
    runs are ignored.
    """
    # The evidence at which one hypothesis is 19 times as likely as the other.
    enough = log((1 - ERROR_PROBABILITY) / ERROR_PROBABILITY)
    if _evidence(counts.passed, counts.failed + counts.starved) >= enough:
        return "reliable"
    return "unreliable" if _evidence(counts.passed, counts.failed) <= -enough else ""


def _evidence(passed: int, failed: int) -> float:
    """Return the logarithm of how much more likely these runs are for a reliable test than for an unreliable one."""
    return passed * log(RELIABLE_PASS_RATE / UNRELIABLE_PASS_RATE) + failed * log(
        (1 - RELIABLE_PASS_RATE) / (1 - UNRELIABLE_PASS_RATE)
    )


def judge(policy: Policy, counts: RunCounts) -> tuple[Literal["passed", "failed", "inconclusive"], float]:
    """Return the verdict on a test, and its share of the points.

    If the inconclusive runs could have changed the result, the test is inconclusive, too, and gets no points.
    """
    if policy == "weighted":
        if counts.undecided:
            return "inconclusive", 0.0
        share = counts.rate or 0.0
        return ("failed", share) if counts.failed else ("passed", share)
    passes = _passes(policy, counts)
    best_case = RunCounts(counts.passed + counts.undecided, counts.failed)
    if passes != _passes(policy, best_case):
        return "inconclusive", 0.0
    return ("passed", 1.0) if passes else ("failed", 0.0)


def _passes(policy: Policy, counts: RunCounts) -> bool:
    """Whether the test passes if inconclusive runs count as failures."""
    failed = counts.failed + counts.undecided
    if policy == "best":
        return counts.passed > 0
    if policy == "majority":
        return counts.passed > failed
    return failed == 0
