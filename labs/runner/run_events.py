"""What the runner reports while it works. The screen prints these events, and knows nothing else of a run in progress.

`case` is always the id of a `Case`. Workers send their events to the main process, so an event has only plain data.
"""

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final

from labs.cluster.outcome import Outcome
from labs.scoring.results import Attempt

PROGRESS_INTERVAL: Final = 0.2
"""The least number of seconds between two `Progress` events of a test."""


@dataclass(frozen=True)
class Building:
    """A build of the submission is under way."""

    line: str


@dataclass(frozen=True)
class Built:
    """A lab's servers were built, or could not be built. The texts are those of its `Program`."""

    lab: str
    suites: frozenset[str]
    hint: str
    warning: str
    error: str


@dataclass(frozen=True)
class Planned:
    """The tests are about to begin."""

    blanks: dict[str, Attempt]
    """An empty result for each case, by its id."""
    processes: int
    """How many processes share the work."""
    may_add_workers: bool
    forks: bool
    """Whether workers will be forked. Then the listener must start no thread, and gets `Tick` events instead."""
    has_prompt: bool
    """Whether `breakpoint()` may show a prompt in the terminal."""


@dataclass(frozen=True)
class Tick:
    """A moment has passed."""


@dataclass(frozen=True)
class Started:
    """A test has begun."""

    case: str


@dataclass(frozen=True)
class Progress:
    """A test with many runs has finished some of them."""

    case: str
    done: int
    total: int
    failed: int


@dataclass(frozen=True)
class Hung:
    """An essential test has hung. Its second run only decides about the points, so the user need not wait for it."""

    case: str
    explanation: str


@dataclass(frozen=True)
class Printed:
    """With `-s`, the lines that the servers of a test have written."""

    case: str
    text: str


@dataclass(frozen=True)
class Finished:
    """A test is over."""

    case: str
    attempt: Attempt | None
    """None if the test has skipped itself, with `pytest.skip`."""


@dataclass(frozen=True)
class Explaining:
    """The tests are over, and a step in the explanation of the first failure has begun."""

    step: str
    is_search: bool = False
    """Whether the step belongs to the search for a simpler run, which can take a while."""


RunEvent = Building | Built | Planned | Tick | Started | Progress | Hung | Printed | Finished | Explaining
Listener = Callable[[RunEvent], None]


def ignore(event: RunEvent) -> None:
    """The listener of a caller that shows nothing."""


class ProgressMeter:
    """Reports the `Progress` of one test now and then."""

    def __init__(self, notify: Listener, case: str, total: int) -> None:
        self._notify = notify
        self._case = case
        self._total = total
        self._reported_at = time.monotonic()

    def note(self, outcomes: Sequence[Outcome]) -> None:
        """Note that the test has these outcomes so far."""
        if time.monotonic() - self._reported_at >= PROGRESS_INTERVAL:
            self._reported_at = time.monotonic()
            failed = sum(outcome.status != "passed" for outcome in outcomes)
            self._notify(Progress(self._case, len(outcomes), self._total, failed))
