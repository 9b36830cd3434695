"""Choose the episodes that a sweep runs, and count them. Real processes and the simulation both use this loop.

The invariant: an episode counts only if it was triggered, that is, if the message that it names was stopped, and
its meanwhile has run.
"""

import math
from collections.abc import Callable, Sequence
from typing import Final

from msgspec.structs import replace

from labs.cluster.episodes import EpisodeCounts
from labs.cluster.outcome import Outcome, summed_up

MAX_REPLACEMENTS: Final = 8
"""A sweep replaces at most this many episodes that were not triggered. After that, it runs fewer."""
FEW_EPISODES_WARNING: Final = (
    "few faults or none were tried, because too few of the solution's messages could be stopped. This costs no points"
)


def run_sweep(
    first: Outcome, order: Sequence[str], size: int, run: Callable[[str], Outcome], tries: int, seed: int = 1
) -> Outcome:
    """Continue a sweep whose `first` run, without an episode, has passed. The other arguments go to `run_episodes`.

    Return the run that does not pass, or else the first one, with the totals of all runs.
    """
    runs = run_episodes(order, size, run, tries, seed)
    shown = next((each for each in runs if each.status != "passed"), first)
    return replace(summed_up([first, *runs], shown), episodes=[], tally=count_episodes(runs, len(order)))


def run_episodes(
    order: Sequence[str], size: int, run: Callable[[str], Outcome], tries: int, seed: int = 1
) -> list[Outcome]:
    """Run episodes until `size` of them were triggered, or one does not pass. Return the outcomes of all runs.

    `order` has the names of all episodes, and `run` runs one of them.

    The order is divided into blocks of `size` episodes. Seed 1 runs the first block, seed 2 the second, and so on.
    After the last block, the next seed runs the first one again. An episode triggered in none of its `tries`
    is replaced by the next one in the order.
    """
    blocks = max(1, math.ceil(len(order) / size))
    block = (seed - 1) % blocks
    first = block * size
    runs: list[Outcome] = []
    for name in order[first : first + size + MAX_REPLACEMENTS]:
        for _ in range(tries):
            runs.append(run(name))
            if runs[-1].status != "passed":
                return runs
            if runs[-1].triggered:
                break
        if sum(each.triggered for each in runs) == size:
            break
    return runs


def count_episodes(runs: Sequence[Outcome], known: int) -> EpisodeCounts:
    """Count the episodes of these runs, for a sweep that has `known` episodes."""
    ran = frozenset(run.episode for run in runs if run.triggered)
    return EpisodeCounts(known, ran, frozenset(run.episode for run in runs) - ran)
