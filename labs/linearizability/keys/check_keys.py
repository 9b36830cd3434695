"""Decide whether a history without transactions is linearizable, but do not explain the result yet."""

from collections.abc import Mapping
from typing import NamedTuple

from labs.linearizability.keys.fast_path import likely_order_fits
from labs.linearizability.keys.search import Budget, LimitExceeded, Search, SearchProgress
from labs.linearizability.keys.unique_writes import AmbiguousHistory, find_violation
from labs.traces.history import Operation


class RefutedKey(NamedTuple):
    """A key whose history is not linearizable."""

    key: str
    progress: SearchProgress | None = None
    """How far the search got before it was stuck. None if the mistake was found without a search."""


class UndecidedKey(NamedTuple):
    """A key that the quick checks could not decide, and the reason why. It needs a search.

    `decide` returns it only if the search gave up, too.
    """

    key: str
    reason: str


def decide(keys: Mapping[str, list[Operation]], step_limit: float) -> RefutedKey | UndecidedKey | None:
    """Check the history of each key, the easy ones first. Return None if all are linearizable."""
    hard: list[UndecidedKey] = []
    for key, history in keys.items():
        try:
            if not likely_order_fits(history) and find_violation(history):
                return RefutedKey(key)
        except AmbiguousHistory as why:
            hard.append(UndecidedKey(key, str(why)))
    budget = Budget(step_limit)
    given_up = None
    for undecided in sorted(hard, key=lambda each: len(keys[each.key])):
        search = Search(keys[undecided.key])
        try:
            if search.run(budget) is None:
                return RefutedKey(undecided.key, search.progress())
        except LimitExceeded:
            if given_up is None:
                given_up = undecided
    return given_up
