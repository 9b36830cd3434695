"""A session of `lab debug`, without the terminal: go to any moment of a run, inspect it, and change what happens next.

Going to another moment only needs the recorded events. To show the state at a moment, a `DebugBackend` runs the test
again up to that moment. It is the same run, because everything in it comes from the seed.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final, Protocol

from labs.cluster.choices import INFINITE_DELAY, Choice
from labs.cluster.outcome import Outcome
from labs.debugger.divergence import NearestPassingRun, nearest_passing_run
from labs.debugger.timeline import EventPredicate, Timeline
from labs.debugger.variable_search import NameMatcher
from labs.debugger.worker_protocol import (
    ChangeText,
    FoundChanges,
    MessageInFlight,
    RecordedRun,
    RunSnapshot,
    Search,
    ServerSnapshot,
    VariableName,
)
from labs.repl.grammar import BadCommand
from labs.traces.events import Event
from labs.traces.history import Operation


class DebugBackend(Protocol):
    """Runs one test. `worker_client.DebugWorkerClient` does this in a worker process."""

    def record(self, overrides: Sequence[Choice]) -> RecordedRun:
        """Record the whole run, with the choices in `overrides` replacing the run's own. Raises `CommandRefused`."""

    def record_seed(self, seed: int) -> RecordedRun:
        """Record the run of another seed. Raises `CommandRefused`."""

    def record_schedule(self, schedule: Sequence[Choice], outcome_only: bool) -> RecordedRun:
        """Record the run with this schedule. All other choices have their simplest outcome. Raises `CommandRefused`."""

    def snapshot(self, overrides: Sequence[Choice], time: float) -> RunSnapshot:
        """Run the test with these choices, and return its state after all events of this time.

        Raises `CommandRefused`.
        """

    def search(self, overrides: Sequence[Choice], search: Search, progress: Callable[[int], object]) -> FoundChanges:
        """Find the changes of a variable. `progress` gets the number of moments so far. Raises `CommandRefused`."""


class CommandRefused(BadCommand):
    """A command is not possible in this run or at this moment. The message says why."""


@dataclass(frozen=True, slots=True)
class RunChange:
    """A change that the user made to the run."""

    words: str
    choice: Choice
    place: int
    """The position in the run at which the user made the change."""


class VariableNotFound(CommandRefused):
    """No server has a variable with this name in the part of the run that was searched."""


class DebugSession:
    """The user's position in the run of one test with one seed, and the changes they made."""

    def __init__(self, backend: DebugBackend) -> None:
        self._backend = backend
        self._runs: dict[tuple[tuple[str, int, float], ...], Timeline] = {}
        """All recorded runs. The key is the choices that were changed."""
        self._snapshots: dict[int, RunSnapshot] = {}
        """For each position in the current run that was shown so far, the state of the servers."""
        self._searches: dict[VariableName, tuple[int, FoundChanges]] = {}
        """For each variable that was searched backward: a position, and the changes from the beginning up to it."""
        self.changes: list[RunChange] = []
        self.place = 0
        self.timeline = self._record([])

    # --- where we are ------------------------------------------------------------------------------------------------

    @property
    def snapshot(self) -> RunSnapshot:
        """The state at the current position. Raises `CommandRefused`."""
        return self.snapshot_at(self.place)

    def snapshot_at(self, place: int) -> RunSnapshot:
        """Return the state at any position. Raises `CommandRefused`."""
        if place not in self._snapshots:
            if len(self._snapshots) >= MAX_CACHED_SNAPSHOTS:
                oldest = next(iter(self._snapshots))
                del self._snapshots[oldest]
            self._snapshots[place] = self._backend.snapshot(self.overrides, self.timeline.time(place))
        return self._snapshots[place]

    @property
    def overrides(self) -> list[Choice]:
        """The choices that the user has changed."""
        return [change.choice for change in self.changes]

    def server(self, name: str) -> ServerSnapshot:
        """Return the state of a server or clerk at the current position. Raises `CommandRefused`."""
        return server_in(self.snapshot, name)

    def has_variable(self, name: VariableName) -> bool:
        """Whether a server has a variable with this name, now or at the end of the run."""
        sim, end = self.timeline.outcome.sim, len(self.timeline)
        if sim.runaway or sim.busy:  # the last moment has an endless loop, and so no state
            end = max(0, end - 1)
        matcher = NameMatcher(name)
        servers = (server for place in (min(self.place, end), end) for server in self.snapshot_at(place).servers)
        try:
            return any(matcher.is_in(server.variables) for server in servers if server.variables is not None)
        except CommandRefused:  # a run that cannot be repeated still has events to search
            return False

    @property
    def failure(self) -> int:
        """The position that shows why the run fails.

        This is the wrong answer to a client, or the end of the run if the failure has another reason.
        """
        if operation := _wrong_answer(self.timeline.outcome):
            place = self.timeline.forward(0, lambda event: _is_answer_to(operation, event))
            if place is not None:
                return place
        return len(self.timeline)

    # --- moving ------------------------------------------------------------------------------------------------------

    def go(self, place: int) -> None:
        """Go to a position. Raises `CommandRefused`."""
        if not 0 <= place <= len(self.timeline):
            raise CommandRefused(f"there is no moment {place}: choose one from 0 to {len(self.timeline)}")
        self.place = place

    def step(self, count: int) -> None:
        """Go `count` moments forward, or back if it is negative. Raises `CommandRefused`."""
        place = min(max(0, self.place + count), len(self.timeline))
        if place == self.place and count:
            raise CommandRefused("this is the end of the run" if count > 0 else "this is the beginning of the run")
        self.place = place

    def find(self, wanted: EventPredicate, description: str, back: bool = False) -> None:
        """Go forward to just after the next wanted event. If `back` is true, go back to just after the last one.

        Raises `CommandRefused` if there is none. `description` names the event in the error message.
        """
        search = self.timeline.backward if back else self.timeline.forward
        place = search(self.place, wanted)
        if place is None:
            direction = "before" if back else "after"
            raise CommandRefused(f"there is no {description} {direction} this moment")
        self.place = place

    def find_change(self, name: VariableName, back: bool, progress: Callable[[int, int], object]) -> list[ChangeText]:
        """Go to just after the next change of a variable, or the last one if `back` is true, and return that change.

        `progress` gets the number of moments that were searched, and of those to search. Raises `CommandRefused`.
        """
        if back:
            first, found = 0, self._changes_so_far(name, progress)
            index = max((index for index in found.moments if index < self.place), default=None)
        else:
            first = self.place
            found = self._search(name, range(first, len(self.timeline) + 1), True, progress)
            index = min(found.moments, default=None)
        if index is not None:
            self.place = first + index
            return found.moments[index]
        direction = "before" if back else "after"
        if found.exists:
            variable = f"{name.server}.{name.path}" if name.server else name.path
            limit = ", as far as it can be read: it is too large to be read in full" if found.is_partly_read else ""
            raise CommandRefused(f"{variable} does not change {direction} this moment{limit}")
        owner = f"{name.server} has no" if name.server else "no server has a"
        raise VariableNotFound(found.unreadable or f"{owner} variable {name.path} {direction} this moment")

    def _changes_so_far(self, name: VariableName, progress: Callable[[int, int], object]) -> FoundChanges:
        """Return the changes up to here, by position. They are kept, because the user often goes back further."""
        if name not in self._searches or self._searches[name][0] < self.place:
            self._searches[name] = self.place, self._search(name, range(self.place + 1), False, progress)
        return self._searches[name][1]

    def _search(
        self, name: VariableName, places: range, only_first: bool, progress: Callable[[int, int], object]
    ) -> FoundChanges:
        search = Search(name, [self.timeline.time(place) for place in places], only_first)
        return self._backend.search(self.overrides, search, lambda seen: progress(seen, len(places)))

    # --- choosing ----------------------------------------------------------------------------------------------------

    def deliver(self, label: str) -> RunChange:
        """Let a message arrive next. Raises `CommandRefused`."""
        now = self.timeline.time(self.place)
        flight = self.flight(label)
        return self._choose(flight, just_after(now) - arrival(flight), "arrives next")

    def drop(self, label: str) -> RunChange:
        """Lose a message. The caller is not told. Raises `CommandRefused`."""
        return self._choose(self.flight(label), INFINITE_DELAY, "never arrives")

    def delay(self, label: str, seconds: float) -> RunChange:
        """Let a message arrive this many seconds later. Raises `CommandRefused`."""
        flight = self.flight(label)
        now = self.timeline.time(self.place)
        if arrival(flight) + seconds <= now:
            raise CommandRefused(
                f"the message cannot arrive before {now:.6f} s, the current time. Use `deliver {label}`"
            )
        return self._choose(flight, seconds, f"arrives {1000 * seconds:g} ms later")

    def flight(self, label: str) -> MessageInFlight:
        """Return the message in flight with this label. Raises `CommandRefused`."""
        flights = label_messages(self.snapshot.flights)
        flight = flights.get(label.removeprefix("#"))
        if flight is None:
            labels = ", ".join(flights) or "none"
            raise CommandRefused(f"no message in flight has the number {label}. There are: {labels}")
        if flight.choice is None:
            raise CommandRefused(f"the time of this message cannot be changed: {flight.why}")
        return flight

    def _choose(self, flight: MessageInFlight, extra_seconds: float, words: str) -> RunChange:
        """Add `extra_seconds` to the delay of a message, and record the run again. `words` describe the change."""
        original = flight.choice
        assert original is not None
        choice = Choice(original.of, original.number, original.time, original.value + extra_seconds, original.simplest)
        description = f"{flight.method} #{flight.id} ({flight.what} {flight.src} > {flight.dst}) {words}"
        change = RunChange(description, choice, self.place)
        before, earlier_changes = self.timeline, self.changes
        other_changes = [each for each in self.changes if not _is_same_choice(each.choice, choice)]
        self._set_changes([*other_changes, change])
        if self.timeline.same_until(before) < self.place:
            self._set_changes(earlier_changes)
            raise CommandRefused("this would also change the run before this moment, so nothing was changed")
        return change

    def undo(self) -> RunChange:
        """Undo the last change. Raises `CommandRefused`."""
        if not self.changes:
            raise CommandRefused("there is nothing to undo: you have not changed this run")
        change = self.changes[-1]
        self._set_changes(self.changes[:-1])
        self.place = min(change.place, len(self.timeline))
        return change

    # --- comparing runs ----------------------------------------------------------------------------------------------

    def nearest(self, progress: Callable[[str], object]) -> NearestPassingRun | None:
        """Find a run near this one that passes (see `labs.debugger.divergence`). Raises `CommandRefused`."""
        if self.timeline.outcome.status == "passed":
            raise CommandRefused("this run passes, and `diverge` needs one that fails")
        return nearest_passing_run(self.timeline.outcome.sim.choices, self._backend.record_schedule, progress)

    def other_seed(self, seed: int) -> Timeline:
        """Record the run of another seed. Raises `CommandRefused`."""
        return Timeline(self._backend.record_seed(seed))

    def _set_changes(self, changes: list[RunChange]) -> None:
        self.timeline = self._record([change.choice for change in changes])
        self.changes = changes
        self._snapshots = {}
        self._searches = {}

    def _record(self, overrides: list[Choice]) -> Timeline:
        key = tuple((choice.of, choice.number, choice.value) for choice in overrides)
        if key not in self._runs:
            self._runs[key] = Timeline(self._backend.record(overrides))
        return self._runs[key]


MAX_CACHED_SNAPSHOTS: Final = 200
"""At most this many states are kept in memory."""
TIME_EPSILON: Final = 1e-6
"""Times that differ by less than this, in seconds, count as equal."""


def _wrong_answer(outcome: Outcome) -> Operation | None:
    """Return the operation whose answer has made the run fail, if there is one."""
    finding = outcome.finding
    if finding.proof:
        return outcome.sim.operations[finding.proof[0] - 1]  # the proof numbers the operations from 1
    subject = finding.subject
    asked = [each for each in outcome.sim.operations if (each.client, each.key) == (subject.asked, subject.key)]
    return asked[-1] if asked and finding.symptom == "wrong" else None


def _is_answer_to(operation: Operation, event: Event) -> bool:
    if event.kind != "answer" or event.src != operation.client or operation.return_ is None:
        return False
    return abs(event.t - operation.return_) < TIME_EPSILON


def arrival(flight: MessageInFlight) -> float:
    """Return the time at which a message arrives. The message must have a `choice`."""
    assert flight.arrives is not None
    return flight.arrives


def just_after(time: float) -> float:
    """Return a time right after this one, before any other event."""
    return time + 1e-9


def label_messages(flights: Sequence[MessageInFlight]) -> dict[str, MessageInFlight]:
    """Label each message with the number of its call. Further messages of the same call get a letter: 7, 7b, 7c."""
    by_label: dict[str, MessageInFlight] = {}
    for flight in flights:
        label = str(flight.id)
        for letter in "bcdefgh":
            if label not in by_label:
                break
            label = f"{flight.id}{letter}"
        by_label[label] = flight
    return by_label


def server_in(snapshot: RunSnapshot, name: str) -> ServerSnapshot:
    """Return the state of a server or clerk. Raises `CommandRefused`."""
    for server in snapshot.servers:
        if server.name == name:
            return server
    names = ", ".join(server.name for server in snapshot.servers) or "none has started yet"
    raise CommandRefused(f"there is no server or clerk {name!r}. There are: {names}")


def _is_same_choice(one: Choice, other: Choice) -> bool:
    """Whether both decide the same thing, even if their outcomes differ."""
    return (one.of, one.number) == (other.of, other.number)
