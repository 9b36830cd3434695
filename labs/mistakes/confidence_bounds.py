"""Compute how certain a measured rate is, given the number of seeds.

The interval in `labs/scoring/pass_rate.py` is an approximation. This module uses an exact bound instead, because many
rates here are close to 0, where approximations are worst.
"""

import math
from typing import Final

RECOMMENDED_SEEDS: Final = 200
"""The number of seeds that students are asked to run. These seeds should show each mistake."""
MIN_DETECTION_PROBABILITY: Final = 0.99
"""The probability that these seeds show a mistake must be at least this high."""
SIGNIFICANCE_LEVEL: Final = 0.05
"""The probability that the true rate is lower than the computed bound."""
_BISECTIONS: Final = 50
"""How often the search for that bound halves its interval."""


def rate_lower_bound(caught: int, runs: int) -> float:
    """Return a lower bound for the true rate of a test that has noticed a mistake in `caught` of `runs` runs.

    This is the one-sided Clopper-Pearson interval.
    """
    if caught == 0:
        return 0.0
    low, high = 0.0, caught / runs
    for _ in range(_BISECTIONS):
        middle = (low + high) / 2
        if _at_least(caught, runs, middle) < SIGNIFICANCE_LEVEL:
            low = middle
        else:
            high = middle
    return low


def _at_least(caught: int, runs: int, rate: float) -> float:
    """Return the probability that at least `caught` of `runs` runs notice the mistake, if the true rate is `rate`."""
    if rate <= 0.0:
        return 0.0
    return 1.0 - sum(_exactly(fewer, runs, rate) for fewer in range(caught))


def _exactly(caught: int, runs: int, rate: float) -> float:
    """Return the probability that exactly `caught` of `runs` runs notice the mistake (binomial distribution)."""
    return math.exp(_log_choose(runs, caught) + caught * math.log(rate) + (runs - caught) * math.log1p(-rate))


def _log_choose(n: int, k: int) -> float:
    return math.lgamma(n + 1) - math.lgamma(k + 1) - math.lgamma(n - k + 1)


def detection_probability(caught: int, runs: int, seeds: int = RECOMMENDED_SEEDS) -> float:
    """Return a lower bound for the probability that at least one of `seeds` seeds shows the mistake."""
    return 1.0 - (1.0 - rate_lower_bound(caught, runs)) ** seeds


def has_enough_runs(caught: int, runs: int) -> bool:
    """Whether a test needs no more runs, after it has noticed a mistake in `caught` of `runs` runs.

    That is so if its rate is known within a factor of two, and `RECOMMENDED_SEEDS` seeds almost certainly show the
    mistake.
    """
    if caught == 0:
        return False
    is_precise = 2 * rate_lower_bound(caught, runs) >= caught / runs
    return is_precise and detection_probability(caught, runs) > MIN_DETECTION_PROBABILITY
