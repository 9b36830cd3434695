"""Choose the episodes that a sweep runs, and count them. Real processes and the simulation both use this loop.

The invariant: an episode counts only if it was triggered, that is, if the message that it names was stopped, and
its meanwhile has run.
"""

import math
from collections.abc import Callable, Sequence
from typing import Final, NamedTuple

import msgspec

MAX_REPLACEMENTS: Final = 8
"""A sweep replaces at most this many episodes that were not triggered. After that, it runs fewer."""
FEW_EPISODES_WARNING: Final = (
    "a sweep ran few episodes or none, because it could not stop enough of the solution's messages. This costs no"
    " points"
)


class EpisodeRun(NamedTuple):
    """The result of one try of an episode."""

    passed: bool
    triggered: bool


class EpisodeCounts(msgspec.Struct):
    """The episodes that one sweep has run."""

    known: int = 0
    """The number of episodes that the sweep has learned."""
    ran: set[str] = set()
    missed: set[str] = set()
    """The episodes that were tried, but never triggered."""

    def add(self, other: "EpisodeCounts") -> None:
        """Add the episodes of another seed."""
        self.known = max(self.known, other.known)
        self.ran |= other.ran
        self.missed = (self.missed | other.missed) - self.ran

    def ran_few(self, size: int) -> bool:
        """Whether a sweep of `size` episodes has run none, or has missed so many that it ran less than half."""
        if not self.ran:
            return True
        planned = min(size, self.known)
        return bool(self.missed) and 2 * len(self.ran) < planned


def run_episodes(
    order: Sequence[str], size: int, run: Callable[[str], EpisodeRun], tries: int, seed: int = 1
) -> EpisodeCounts:
    """Run episodes until `size` of them were triggered, or one does not pass.

    `order` has the names of all episodes, and `run` runs one of them.

    The order is divided into blocks of `size` episodes. Seed 1 runs the first block, seed 2 the second, and so on.
    After the last block, the next seed runs the first one again. An episode triggered in none of its `tries`
    is replaced by the next one in the order.
    """
    blocks = max(1, math.ceil(len(order) / size))
    block = (seed - 1) % blocks
    first = block * size
    counts = EpisodeCounts(len(order))
    for name in order[first : first + size + MAX_REPLACEMENTS]:
        for _ in range(tries):
            passed, triggered = run(name)
            if triggered or not passed:
                break
        if triggered:
            counts.ran.add(name)
        else:
            counts.missed.add(name)
        if not passed or len(counts.ran) == size:
            break
    return counts
