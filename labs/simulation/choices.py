"""The random choices of a simulated run, as a list that can be saved, shortened and replayed.

A choice is a random decision that matters to the run. For example, it decides how long a message takes, which fault
comes next in a storm, or which operation a client does next. Every choice has a simplest outcome: no fault, the
shortest delay, no operation.

A schedule lists only the choices whose outcome was not the simplest. All other choices have their simplest outcome. So
a schedule describes the whole run.

Choices are numbered for each link. So if a fault is removed from a schedule, later faults on the same link can hit
other messages.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable
from typing import Any, Final, Literal, TypeVar

import msgspec

T = TypeVar("T")

DELAY: Final = "delay of "
"""The beginning of `Choice.of` for the delay of a message."""
FATE: Final = "fate of "
"""The beginning of `Choice.of` for the fate of a request: whether it or its reply is lost, duplicated or late."""
DISK: Final = "disk of "
"""The beginning of `Choice.of` for a disk: how long a sync takes, which data is lost, or which bit flips."""
LOCK: Final = "lock of "
"""The beginning of `Choice.of` for a call of `Lock` in a Go server: how long the goroutine is delayed before it."""

NEVER: Final = 1e6
"""The delay of a message that never arrives, in seconds."""

Leg = Literal["request", "reply", "failure"]
"""A part of a call that takes time. With `failure`, the caller learns that no reply will come."""


class Choice(msgspec.Struct, omit_defaults=True):
    """One choice whose outcome was not the simplest."""

    of: str
    """What the choice is about: `storm`, `fate of kv-1 > kv-2`, `delay of kv-2 > kv-1`, or a clerk's name."""
    number: int
    """Choices with the same `of` are numbered from 0."""
    time: float
    """Virtual seconds since the run began."""
    value: Any
    """The outcome, as a JSON value."""
    simplest: Any
    """The simplest possible outcome."""
    place: str = ""
    """The file and the line in the solution, if the choice is about one. It is only shown to the user."""
    method: str = ""
    """The method of the call, if the choice is about a message. Like the next fields, a replay does not use it."""
    leg: Leg = "request"
    call: int = 0
    """The id of the call in the trace. 0 if the run has no trace."""

    @property
    def key(self) -> tuple[str, int]:
        """Identifies the choice within a run."""
        return self.of, self.number


class Choices:
    """Makes the choices of one run: at random or, if there is a schedule, according to it.

    `instead` lists choices with a fixed outcome, which overrides both the random outcome and the schedule.
    """

    def __init__(
        self, schedule: Iterable[Choice] | None, now: Callable[[], float], instead: Iterable[Choice] = ()
    ) -> None:
        self.made: list[Choice] = []
        """The choices whose outcome was not the simplest, in order."""
        self.latest: Choice | None = None
        """The latest choice, even if its outcome was the simplest."""
        self._schedule = None if schedule is None else _values(schedule)
        self._instead = _values(instead)
        self._now = now
        self._counts: defaultdict[str, int] = defaultdict(int)

    def choose(self, of: str, draw: Callable[[], T], simplest: T, place: str = "") -> T:
        """Make the next choice about `of`, and return its outcome. `draw` returns a random outcome."""
        number = self._counts[of]
        self._counts[of] += 1
        value = draw()  # always draw, so that later draws from the same generator do not change
        if self._schedule is not None:
            value = self._schedule.get((of, number), simplest)
        if self._instead:
            value = self._instead.get((of, number), value)
        self.latest = Choice(of, number, self._now(), value, simplest, place)
        if value != simplest:
            self.made.append(self.latest)
        return value

    def label_latest(self, method: str, leg: Leg, call: int) -> None:
        """Note which message the latest choice is about."""
        assert self.latest is not None
        self.latest.method, self.latest.leg, self.latest.call = method, leg, call


def _values(choices: Iterable[Choice]) -> dict[tuple[str, int], Any]:
    """Return the outcome of each choice, by its `of` and its number."""
    return {choice.key: choice.value for choice in choices}
