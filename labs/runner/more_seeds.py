"""Without `--seeds`, every test is simulated with one seed. This module shares some time for more."""

from collections.abc import Mapping
from typing import Final, TypeVar

T = TypeVar("T")

SECONDS: Final = 10.0
"""The time for the further seeds of all tests together."""


def share(first_seconds: Mapping[T, float], seconds: float, most: int) -> dict[T, int]:
    """Return for each test its number of seeds, from 1 to `most`, given the time that its first seed took.

    The tests get one more seed in turns, the quickest first, until the `seconds` are used up.
    """
    counts = dict.fromkeys(sorted(first_seconds, key=first_seconds.__getitem__), 1)
    for _ in range(most - 1):
        for test in counts:
            seconds -= first_seconds[test]
            if seconds < 0:
                return counts
            counts[test] += 1
    return counts
