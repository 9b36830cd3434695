"""Find out which steps must come before which others, so that the search has few choices left.

A step is one operation of the history (see `SerialStep`). Three rules give the edges of a graph of steps:

1. A step that ends before another one is called comes first.
2. The only writer of a value comes before its readers.
3. Let A and B write the same key. If A comes before B, or before a reader of B's value, then A and the readers of A's
   value all come before B. This rule does not hold for keys that are swapped.

A cycle proves that there is no legal order. The edges of rule 1 are not stored, because the times show them. For this,
the times are narrowed: a step cannot begin before the steps that it follows, and cannot end after the steps that follow
it. So only steps that overlap in time are ever compared.
"""

import math
from collections.abc import Iterable, Iterator, Sequence
from graphlib import CycleError, TopologicalSorter
from typing import Final, NamedTuple

from labs.linearizability.transactions.read_write_steps import KeyPool, NoSerialOrder, SerialStep

MAX_ROUNDS: Final = 6
"""How often rule 3 is applied at most. Later rounds find fewer edges, and a missing edge only slows the search."""

Ancestors = dict[SerialStep, set[SerialStep]]


class Write(NamedTuple):
    """A write of one key."""

    writer: SerialStep
    steps: list[SerialStep]
    """The writer, and the steps that certainly read its value."""


def constrain(steps: Sequence[SerialStep], pools: Iterable[KeyPool]) -> None:
    """Apply the three rules: fill in each step's `follows`, and narrow its `call` and `end`. Raises `NoSerialOrder`."""
    traced = [pool for pool in dict.fromkeys(pools) if pool.is_traced]
    for pool in traced:
        for version in pool.versions.values():
            if not version.writers:
                raise NoSerialOrder(min(reader.call for reader in version.readers))
            if len(version.writers) == 1:
                for reader in version.readers:
                    reader.follows.append(version.writers[0])
    ancestors = _propagate(steps)
    unswapped = [pool for pool in traced if len(pool.keys) == 1]
    pairs: Iterable[tuple[Write, Write]] = (pair for pool in unswapped for pair in _rivals(pool))
    for _ in range(MAX_ROUNDS):
        edges = sum(len(step.follows) for step in steps)
        # `_order` adds edges. Only the pairs whose order is still unknown go into the next round.
        pairs = [(a, b) for a, b in pairs if not _order(a, b, ancestors) and not _order(b, a, ancestors)]
        if edges == sum(len(step.follows) for step in steps):
            return
        ancestors = _propagate(steps)


def _propagate(steps: Sequence[SerialStep]) -> Ancestors:
    """Narrow the times along the edges. Return, for each step, the earlier steps that still overlap it."""
    try:
        order = list(TopologicalSorter({step: step.follows for step in steps}).static_order())
    except CycleError as error:
        cycle = error.args[1]
        raise NoSerialOrder(max(step.call for step in cycle)) from None
    for step in reversed(order):
        for earlier in step.follows:
            earlier.end = min(earlier.end, step.end)
    ancestors: Ancestors = {}
    for step in order:
        before = set(step.follows)
        for earlier in step.follows:
            step.call = max(step.call, earlier.call)
            before |= ancestors[earlier]
        if step.end < step.call:
            raise NoSerialOrder(step.end)
        ancestors[step] = {each for each in before if each.end >= step.call}
    return ancestors


def _rivals(pool: KeyPool) -> Iterator[tuple[Write, Write]]:
    """Yield the pairs of writes that overlap in time. Here a write lasts until its last reader has ended."""
    active: list[tuple[float, Write]] = []  # earlier writes, each with the last end of its steps
    answered = [step for step in pool.writers if step.end < math.inf]
    for step in sorted(answered, key=lambda step: step.call):
        value = step.writes[pool.keys[0]]
        write = Write(step, [step])
        if value is not None and len(pool.versions[value].writers) == 1:
            write.steps.extend(pool.versions[value].readers)
        active = [(last_end, other) for last_end, other in active if last_end >= step.call]
        for _, other in active:
            if len(other.steps) > 1 or len(write.steps) > 1:  # at least one of the two has a reader
                yield other, write
        active.append((max(each.end for each in write.steps), write))


def _order(first: Write, second: Write, ancestors: Ancestors) -> bool:
    """If `first` is known to come before `second`, add the edges of rule 3 and return True. Raises `NoSerialOrder`."""
    early, late = first.writer, second.writer
    if not any(early.end < step.call or early in ancestors[step] for step in second.steps):
        return False
    for step in first.steps:
        if late.end < step.call:
            raise NoSerialOrder(step.call)
        if step is not late and step.end >= late.call and step not in ancestors[late]:
            late.follows.append(step)
    return True
