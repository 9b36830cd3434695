"""Find where a failing run first differs from one that passes.

A run consists of choices, such as how long each message takes. To find a run that passes, this module keeps only the
first choices of the failing run, and gives all later ones their simplest outcomes. A binary search finds a choice that
matters. If the run keeps this choice and all earlier ones, it fails. If it keeps only the earlier ones, it passes. Then
the module tries the failing run with only this choice changed. If that run passes, it is used, because it differs least
from the failing run.

The two runs are then compared server by server. The times of the events are ignored.
"""

from collections import defaultdict
from collections.abc import Callable, Sequence
from itertools import zip_longest
from typing import Final, NamedTuple

from msgspec.structs import replace

from labs.cluster.choices import Choice
from labs.debugger.timeline import FAULTS, Timeline
from labs.debugger.worker_protocol import RecordedRun
from labs.traces.events import HARNESS, Event
from labs.traces.kinds import OPERATIONS

RunWithChoices = Callable[[Sequence[Choice], bool], RecordedRun]
"""Runs the test with these choices.

All other choices get their simplest outcome. The second argument is true if no events are needed.
"""

CALLEE_KINDS: Final = frozenset(("arrive", "reply"))
"""The events of a message that belong to the called server. All others belong to the caller."""
UNOWNED_KINDS: Final = frozenset(("lose request", "lose reply", "note", "verdict"))
"""The events that belong to no server, no clerk and not to the test. They are not compared."""
TEST_OWNER: Final = "the test"
TIMING_INDEPENDENT_KINDS: Final = OPERATIONS | FAULTS | {"log", "start", "serve"}
"""These events can be compared even if the messages of the two runs take different times."""


class NearestPassingRun(NamedTuple):
    """A run that passes, and how it differs from the failing one."""

    timeline: Timeline
    choice: Choice
    """The choice that matters, with its outcome in the failing run."""
    alone: bool
    """Whether only this choice was changed. If not, all later choices also got their simplest outcomes."""
    runs: int
    """The number of runs that were needed to find this one."""


class Divergence(NamedTuple):
    """The first event that differs between the two runs, for one server, one clerk or the test."""

    owner: str
    place: int
    """The position right after this event in the failing run, or the end of that run if it has no such event."""
    event: Event | None
    other_place: int
    """The position right after `other_event` in the other run, or the end of that run."""
    other_event: Event | None


class DecisiveChoice(NamedTuple):
    """A choice that matters: with it, the run fails, and with its simplest outcome, the run passes."""

    choice: Choice
    others: Sequence[Choice]
    """The choices of the run that passes."""
    alone: bool
    """Whether the two runs differ only in this choice. If not, the run that passes has no later choices either."""


def turning_point(choices: Sequence[Choice], passes: Callable[[Sequence[Choice]], bool]) -> DecisiveChoice:
    """Find a choice that matters. The run must fail with all these choices, and pass without any."""
    low, high = 0, len(choices)  # the run passes with the first `low` choices, and fails with the first `high`
    while high - low > 1:
        middle = (low + high) // 2
        if passes(choices[:middle]):
            low = middle
        else:
            high = middle
    others = [*choices[:low], *choices[high:]]
    alone = passes(others)
    return DecisiveChoice(choices[low], others if alone else choices[:low], alone)


def nearest_passing_run(
    choices: Sequence[Choice], run_with: RunWithChoices, progress: Callable[[str], object] = lambda text: None
) -> NearestPassingRun | None:
    """Find a run that passes and differs little from the failing run with these choices.

    Return None if even the simplest run fails.
    """
    runs = 0

    def passes(kept: Sequence[Choice]) -> bool:
        nonlocal runs
        runs += 1
        progress(f"run {runs}, with {len(kept)} of {len(choices)} choices")
        return run_with(kept, True).outcome.status == "passed"  # True: record only the outcome, and no events

    if not passes([]):
        return None
    turning = turning_point(choices, passes)
    passing_run = run_with(turning.others, False)  # False: record the events, too
    return NearestPassingRun(Timeline(passing_run), turning.choice, turning.alone, runs)


def with_simplest_outcome(choice: Choice) -> Choice:
    """Return this choice with its simplest outcome."""
    return replace(choice, value=choice.simplest)


def first_divergences(
    failing: Timeline, other: Timeline, compared: Callable[[Event], bool] = lambda event: True
) -> list[Divergence]:
    """For each server, each clerk and the test, return the first event in which the two runs differ.

    The results are sorted by their position in the failing run. Only the events for which `compared` is true count.
    Times are ignored, and so is the order between events of different servers.
    """
    ours, theirs = _by_owner(failing, compared), _by_owner(other, compared)
    divergences = []
    for name in dict.fromkeys([*ours, *theirs]):
        for our_entry, their_entry in zip_longest(ours[name], theirs[name]):
            place, event = our_entry or (len(failing), None)
            other_place, other_event = their_entry or (len(other), None)
            if event is None or other_event is None or _without_time(event) != _without_time(other_event):
                divergences.append(Divergence(name, place, event, other_place, other_event))
                break
    return sorted(divergences, key=lambda divergence: divergence.place)


def _by_owner(timeline: Timeline, compared: Callable[[Event], bool]) -> defaultdict[str, list[tuple[int, Event]]]:
    """Group the events by their owner. Return each event together with the position after it."""
    owned: defaultdict[str, list[tuple[int, Event]]] = defaultdict(list)
    for place, moment in enumerate(timeline.moments, 1):
        for event in moment.events:
            if event.kind not in UNOWNED_KINDS and compared(event):
                owned[owner(event)].append((place, event))
    return owned


def owner(event: Event) -> str:
    """Return the server or clerk that the event belongs to, or `TEST_OWNER`."""
    if event.kind in CALLEE_KINDS:
        return event.dst
    if event.src == HARNESS or event.kind in FAULTS - {"crash"}:
        return TEST_OWNER
    return event.src


def _without_time(event: Event) -> tuple[object, ...]:
    return event.kind, event.src, event.dst, event.method, event.body, event.text
