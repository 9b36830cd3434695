"""The seeds with which a test has passed in the simulation. The same code would pass with them again."""

from collections.abc import Iterable, Iterator
from itertools import count

import msgspec


class PassedSeeds(msgspec.Struct, frozen=True, omit_defaults=True):
    """The seeds that have passed with one version of the code."""

    code: str = ""
    """A version from `CodeVersions`."""
    ranges: tuple[tuple[int, int], ...] = ()
    """The first and the last seed of each range, in rising order. There is a gap between any two ranges."""

    def __contains__(self, seed: int) -> bool:
        return any(first <= seed <= last for first, last in self.ranges)

    def with_code(self, code: str) -> PassedSeeds:
        """Return the seeds that have passed with this code. After an edit, there are none."""
        return self if code == self.code else PassedSeeds(code)

    def plus(self, seeds: Iterable[int]) -> PassedSeeds:
        """Return a copy that also has these seeds."""
        merged: list[tuple[int, int]] = []
        for first, last in sorted([*self.ranges, *((seed, seed) for seed in seeds)]):
            if merged and first <= merged[-1][1] + 1:
                merged[-1] = merged[-1][0], max(last, merged[-1][1])
            else:
                merged.append((first, last))
        return PassedSeeds(self.code, tuple(merged))

    def others_from(self, seed: int) -> Iterator[int]:
        """Yield the seeds that have not passed, from this one upwards, forever."""
        for first, last in self.ranges:
            yield from range(seed, first)
            seed = max(seed, last + 1)
        yield from count(seed)
