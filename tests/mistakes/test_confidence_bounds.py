"""Tests of `confidence_bounds`: how certain a measured rate is, and when more runs are not needed."""

import pytest

from labs.mistakes import confidence_bounds


@pytest.mark.parametrize(
    ("caught", "runs", "least"),
    [(0, 10, 0.0), (10, 10, 0.7411), (1, 10, 0.0051), (5, 10, 0.2224), (9, 200, 0.0237), (1990, 2000, 0.9915)],
)
def test_the_lower_bound_is_that_of_clopper_and_pearson(caught: int, runs: int, least: float) -> None:
    assert confidence_bounds.rate_lower_bound(caught, runs) == pytest.approx(least, abs=0.0002)


def test_a_mistake_that_was_never_noticed_has_probability_zero() -> None:
    assert confidence_bounds.detection_probability(0, 200) == 0.0


def test_a_mistake_noticed_in_nine_of_200_runs_is_just_certain_enough() -> None:
    assert (
        confidence_bounds.detection_probability(8, 200)
        < confidence_bounds.MIN_DETECTION_PROBABILITY
        < confidence_bounds.detection_probability(9, 200)
    )


def test_rare_mistakes_need_more_runs() -> None:
    assert confidence_bounds.has_enough_runs(10, 10)
    assert not confidence_bounds.has_enough_runs(2, 10)
    assert not confidence_bounds.has_enough_runs(0, 10)
    assert not confidence_bounds.has_enough_runs(0, 0), "all runs were inconclusive"
    assert not confidence_bounds.has_enough_runs(2, 100)
    assert confidence_bounds.has_enough_runs(20, 100)
