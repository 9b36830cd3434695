"""Leave out the random choices that a failing run of the simulation does not need.

A run is described by the choices whose outcome was not the simplest (`labs/cluster/choices.py`). This module leaves
out as many of them as possible. But the run must still fail in the same way, with the same kind of error at the same
line. First it tries to leave out all choices of a kind, for example all message delays. Then it tries half of
them, a quarter, and so on (delta debugging, by Zeller and Hildebrandt).

At the end, no single choice can be left out. There may still be a smaller run, because leaving out one fault can make
later faults hit other messages.
"""

import math
from typing import Final

from msgspec.structs import replace

from labs.cluster.choices import Choice
from labs.cluster.outcome import Outcome
from labs.debugger.schedule_files import kind_of
from labs.debugger.shrinking_state import Budget, Shrinker, without

SHRINK_ORDER: Final = (
    "late locks",
    "message delays",
    "disk events",
    "server and link faults",
    "test steps",
    "message faults",
)
"""The order in which kinds of choices are left out. Kinds whose choices influence many other choices come first."""
MIN_GAIN: Final = 0.1
MAX_RUNS_WITHOUT_GAIN: Final = 60
"""A search gains little if this many runs in a row leave out less than the share `MIN_GAIN` of the choices.

The rule counts runs and not seconds, so that a seed gives the same result on any machine.
"""


class EarlyStop:
    """Ends the current pass of a budget when the search gains little."""

    def __init__(self, budget: Budget) -> None:
        self._budget = budget
        self._size = math.inf
        """The number of choices after the last gain."""

    def note(self, best: Outcome) -> None:
        """Note the run with which the pass begins, or a simpler one. If that is a gain, allow more runs."""
        size = len(best.sim.choices)
        if size <= (1 - MIN_GAIN) * self._size:
            self._size = size
            self._budget.last_run_of_pass = self._budget.runs + MAX_RUNS_WITHOUT_GAIN


def leave_out_choices(shrinker: Shrinker) -> None:
    """Simplify the best run until no single choice, and no part of a message fault, can be left out."""
    shrinker.fails_with([])
    pieces = 1
    while True:
        before = shrinker.choices
        sizes = [_thin_out(shrinker, kind, pieces) for kind in SHRINK_ORDER]
        pieces *= 2
        if max(sizes) <= 1:  # this round has tried to leave out each single choice
            _simplify_message_faults(shrinker)
            if shrinker.choices == before:
                return


def _thin_out(shrinker: Shrinker, kind: str, pieces: int) -> int:
    """Divide the choices of a kind into pieces, and try to leave out each piece. Return the size of a piece."""
    size = math.ceil(len(_choices_of(shrinker, kind)) / pieces)
    start = 0
    while piece := _choices_of(shrinker, kind)[start : start + size]:
        if not shrinker.fails_with(without(shrinker.choices, piece)):
            start += size
    return size


def _choices_of(shrinker: Shrinker, kind: str) -> list[Choice]:
    return [choice for choice in shrinker.choices if kind_of(choice) == kind]


def _simplify_message_faults(shrinker: Shrinker) -> None:
    """Try to leave out each part of a message fault that has several, such as a delay and a lost reply."""
    for choice in _choices_of(shrinker, "message faults"):
        for place, simplest_part in enumerate(choice.simplest):
            value = [*choice.value[:place], simplest_part, *choice.value[place + 1 :]]
            if value not in (choice.value, choice.simplest):
                simpler = replace(choice, value=value)
                shrinker.fails_with([simpler if other.key == choice.key else other for other in shrinker.choices])
