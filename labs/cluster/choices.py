"""The random choices of a simulated run, as a list that can be saved, shortened and replayed.

A choice is a random decision that matters to the run. For example, it decides how long a message takes, which fault
comes next in a storm, or which operation a client does next. Every choice has a simplest outcome: no fault, the
shortest delay, no operation.

A schedule lists only the choices whose outcome was not the simplest. All other choices have their simplest outcome. So
a schedule describes the whole run.

Choices are numbered for each link. So if a fault is removed from a schedule, later faults on the same link can hit
other messages. A search for a simpler run therefore matches choices by method: the second Transfer on a link stays the
second Transfer, however many Pings are sent before it.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable
from itertools import count
from operator import attrgetter
from typing import Any, Final, Literal

import msgspec

DELAY_PREFIX: Final = "delay of "
"""The beginning of `Choice.of` for the delay of a message."""
FATE_PREFIX: Final = "fate of "
"""The beginning of `Choice.of` for the fate of a request: whether it or its reply is lost, duplicated or late."""
DISK_PREFIX: Final = "disk of "
"""The beginning of `Choice.of` for a disk: how long a sync takes, which data is lost, or which bit flips."""
LOCK_PREFIX: Final = "lock of "
"""The beginning of `Choice.of` for a call of `Lock` in a Go server: how long the goroutine is delayed before it."""

INFINITE_DELAY: Final = 1e6
"""The delay of a message that never arrives, in seconds."""

Leg = Literal["request", "reply", "failure"]
"""A part of a call that takes time. With `failure`, the caller learns that no reply will come."""
ChoiceKey = tuple[str, str, Leg, int]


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
    """The method of the call, if the choice is about a message."""
    leg: Leg = "request"
    call: int = 0
    """The id of the call in the trace. 0 if the run has no trace."""
    occurrence: int = 0
    """Like `number`, but counts only the choices with the same `method` and `leg`."""

    @property
    def key(self) -> ChoiceKey:
        """Identifies the choice as, for example, the second Transfer on its link."""
        return self.of, self.method, self.leg, self.occurrence if self.method else self.number


class Choices:
    """Makes the choices of one run: at random or, if there is a schedule, according to it.

    `overrides` lists choices with a fixed outcome, which overrides both the random outcome and the schedule. With
    `by_method`, the choices of the schedule are matched by their `key`, and not by their `number`.
    """

    def __init__(
        self,
        schedule: Iterable[Choice] | None,
        now: Callable[[], float],
        overrides: Iterable[Choice] = (),
        by_method: bool = False,
    ) -> None:
        self.made: list[Choice] = []
        """The choices whose outcome was not the simplest, in order."""
        self.latest: Choice | None = None
        """The latest choice, even if its outcome was the simplest."""
        self._key_of = attrgetter("key") if by_method else attrgetter("of", "number")
        self._schedule = None if schedule is None else {self._key_of(choice): choice.value for choice in schedule}
        self._overrides = {self._key_of(choice): choice.value for choice in overrides}
        self._now = now
        self._counts: defaultdict[object, count[int]] = defaultdict(count)

    def choose[T](self, of: str, draw: Callable[[], T], simplest: T, place: str = "") -> T:
        """Make the next choice about `of`, and return its outcome. `draw` returns a random outcome."""
        drawn = draw()  # always draw, so that later draws from the same generator do not change
        value: T = self._decide(Choice(of, next(self._counts[of]), self._now(), drawn, simplest, place))
        return value

    def choose_for_message[T](self, of: str, drawn: T, simplest: T, method: str, leg: Leg, call: int) -> T:
        """Like `choose`, for the delay or the fate of a message. `drawn` is the random outcome."""
        number, occurrence = next(self._counts[of]), next(self._counts[of, method, leg])
        value: T = self._decide(Choice(of, number, self._now(), drawn, simplest, "", method, leg, call, occurrence))
        return value

    def _decide(self, choice: Choice) -> Any:
        """Replace the random outcome of a choice if it is fixed. Record the choice, and return its outcome."""
        if self._schedule is not None:
            choice.value = self._schedule.get(self._key_of(choice), choice.simplest)
        if self._overrides:
            choice.value = self._overrides.get(self._key_of(choice), choice.value)
        self.latest = choice
        if choice.value != choice.simplest:
            self.made.append(choice)
        return choice.value
