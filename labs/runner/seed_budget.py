"""Decide how many seeds each test gets if the user gives no `--seeds`.

Every test is simulated with one seed first. Then the tests share a few more seconds for further seeds.
"""

from collections.abc import Mapping
from typing import Final

BUDGET_SECONDS: Final = 10.0
"""The time for the further seeds of all tests together."""


def allocate_seeds[T](first_seconds: Mapping[T, float], seconds: float, max_seeds: int) -> dict[T, int]:
    """Return for each test its number of seeds, from 1 to `max_seeds`, given the time that its first seed took.

    In each round, every test gets one more seed, the quickest test first. This ends when the `seconds` are used up.
    """
    quickest_first = sorted(first_seconds, key=lambda test: first_seconds[test])
    counts = dict.fromkeys(quickest_first, 1)
    for _ in range(max_seeds - 1):
        for test in counts:
            seconds -= first_seconds[test]
            if seconds < 0:
                return counts
            counts[test] += 1
    return counts
