"""Test the statistics of repeated runs: confidence intervals, the error rate of Wald's test, and the points."""

import pytest

from labs.scoring.pass_rate import (
    ERROR_PROBABILITY,
    MAX_RUNS,
    RELIABLE_PASS_RATE,
    UNRELIABLE_PASS_RATE,
    Decision,
    Policy,
    RunCounts,
    decide,
    interval,
    judge,
)


def probabilities(rate: float) -> dict[Decision, float]:
    """Return the exact probability of each decision about a test with this pass rate. "" means no decision."""
    found: dict[Decision, float] = {"reliable": 0.0, "unreliable": 0.0, "": 0.0}
    going_on = {0: 1.0}  # number of failed runs: probability
    for runs in range(1, MAX_RUNS + 1):
        after: dict[int, float] = {}
        for failed, chance in going_on.items():
            after[failed] = after.get(failed, 0.0) + chance * rate
            after[failed + 1] = after.get(failed + 1, 0.0) + chance * (1 - rate)
        going_on = {}
        for failed, chance in after.items():
            decision = decide(RunCounts(runs - failed, failed))
            if decision:
                found[decision] += chance
            else:
                going_on[failed] = chance
    found[""] = sum(going_on.values())
    return found


def test_reliable_tests_are_recognised() -> None:
    assert probabilities(RELIABLE_PASS_RATE)["unreliable"] <= ERROR_PROBABILITY
    assert probabilities(1.0)["reliable"] == 1.0


def test_unreliable_tests_are_recognised() -> None:
    assert probabilities(UNRELIABLE_PASS_RATE)["reliable"] <= ERROR_PROBABILITY
    assert probabilities(0.5)["reliable"] < 0.001


@pytest.mark.parametrize("rate", [0.0, 0.5, 0.9, 0.95, 0.97, 0.99, 1.0])
def test_there_is_nearly_always_a_decision_within_the_maximum_number_of_runs(rate: float) -> None:
    assert probabilities(rate)[""] < 0.03


@pytest.mark.parametrize(
    ("passed", "failed", "decision"),
    [(30, 0, ""), (31, 0, "reliable"), (56, 1, "reliable"), (17, 2, "unreliable"), (18, 2, ""), (0, 2, "unreliable")],
)
def test_the_number_of_runs_that_is_enough_for_a_decision(passed: int, failed: int, decision: Decision) -> None:
    assert decide(RunCounts(passed, failed)) == decision


@pytest.mark.parametrize(
    ("passed", "failed", "low", "high"),
    [(20, 0, 0.8389, 1.0), (0, 20, 0.0, 0.1611), (15, 5, 0.5313, 0.8881), (1, 0, 0.2065, 1.0)],
)
def test_intervals_are_those_of_wilson(passed: int, failed: int, low: float, high: float) -> None:
    found = interval(RunCounts(passed, failed, undecided=3))
    assert found is not None
    assert found == pytest.approx((low, high), abs=5e-5)


def test_failures_on_a_busy_machine_make_the_result_less_certain() -> None:
    """The interval and the decision must be right whether or not the machine caused the failures."""
    low, high = interval(RunCounts(6, 0, starved=3)) or (0.0, 0.0)
    assert low == pytest.approx((interval(RunCounts(6, 3)) or (0.0, 0.0))[0])
    assert high == 1.0
    assert [decide(RunCounts(31, 0, starved=starved)) for starved in (0, 1)] == ["reliable", ""]
    assert decide(RunCounts(56, 0, starved=1)) == "reliable"
    assert decide(RunCounts(0, 1, starved=5)) == ""


def test_without_a_verdict_there_is_no_pass_rate() -> None:
    assert RunCounts(0, 0, 2).rate is None
    assert interval(RunCounts(0, 0, 2)) is None


@pytest.mark.parametrize(
    ("policy", "tally", "status", "share"),
    [
        ("all", RunCounts(3, 0), "passed", 1.0),
        ("all", RunCounts(99, 1), "failed", 0.0),
        ("all", RunCounts(2, 0, 1), "inconclusive", 0.0),
        ("all", RunCounts(1, 1, 1), "failed", 0.0),
        ("best", RunCounts(1, 9), "passed", 1.0),
        ("best", RunCounts(0, 9), "failed", 0.0),
        ("best", RunCounts(0, 2, 1), "inconclusive", 0.0),
        ("best", RunCounts(1, 2, 1), "passed", 1.0),
        ("majority", RunCounts(2, 1), "passed", 1.0),
        ("majority", RunCounts(1, 1), "failed", 0.0),
        ("majority", RunCounts(2, 1, 1), "inconclusive", 0.0),
        ("majority", RunCounts(3, 1, 1), "passed", 1.0),
        ("majority", RunCounts(1, 3, 1), "failed", 0.0),
        ("weighted", RunCounts(4, 0), "passed", 1.0),
        ("weighted", RunCounts(3, 1), "failed", 0.75),
        ("weighted", RunCounts(3, 0, 1), "inconclusive", 0.0),
    ],
)
def test_the_policy_decides_status_and_share_of_the_points(
    policy: Policy, tally: RunCounts, status: str, share: float
) -> None:
    assert judge(policy, tally) == (status, share)
