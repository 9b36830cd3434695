"""The recorded events of a run, moment by moment, and searches in them."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from itertools import groupby
from typing import Final

from labs.cluster.outcome import Outcome
from labs.debugger.event_lines import describe_event
from labs.debugger.worker_protocol import RecordedRun
from labs.traces import kinds
from labs.traces.event_text import content, format_value
from labs.traces.events import HARNESS, Event
from labs.traces.field_names import with_field_names
from labs.traces.kinds import OPERATIONS

FAULTS: Final = kinds.FAULTS | {"lose request", "lose reply"}


@dataclass(frozen=True, slots=True)
class Instant:
    """All events at one instant of virtual time."""

    time: float
    events: tuple[Event, ...]


EventPredicate = Callable[[Event], bool]
"""A condition for a search in the events."""


class Timeline:
    """All moments of a run. Position (`place`) 0 is before the first moment, position 1 is after it, and so on."""

    def __init__(self, recording: RecordedRun) -> None:
        self.outcome: Outcome = recording.outcome
        self._asked: dict[tuple[str, int], Event] = {}
        self._answered: dict[int, Event] = {}
        events = list(with_field_names(recording.events))
        for event in events:
            if event.kind in ("request", "call"):
                self._asked.setdefault((event.kind, event.id), event)
            elif event.kind == "reply":
                self._answered[event.id] = event
        repeated = set(self._repeated_calls(events))

        def is_hidden(event: Event) -> bool:
            return event.src == HARNESS and (event.id in repeated or event.kind in ("arrive", "return"))

        shown = [event for event in events if not is_hidden(event)]
        self.moments = [Instant(time, tuple(group)) for time, group in groupby(shown, lambda event: event.t)]

    def _repeated_calls(self, events: Iterable[Event]) -> Iterator[int]:
        """Yield the ids of the calls in which the test only repeated an earlier call and got the same reply.

        A test that polls a server makes many such calls, so the timeline hides them.
        """
        last_answers: dict[str, object] = {}
        for event in events:
            if event.src == HARNESS and event.kind in ("reply", "fail"):
                asked = self._asked["request", event.id]
                question = f"{asked.dst} {asked.method} {asked.body}"
                answer = (event.kind, event.body, event.text)
                if last_answers.get(question) == answer:
                    yield event.id
                last_answers[question] = answer

    def __len__(self) -> int:
        return len(self.moments)

    def at(self, place: int) -> Instant | None:
        """Return the last moment before this position, or None at the beginning."""
        return self.moments[place - 1] if place else None

    def time(self, place: int) -> float:
        """Return the time at this position. At the beginning it is -1."""
        return self.moments[place - 1].time if place else -1.0

    def words(self, event: Event) -> str:
        """Describe an event in one line."""
        kind = "call" if event.kind in OPERATIONS else "request"
        return describe_event(event, self._asked.get((kind, event.id)), self._answered.get(event.id))

    def mentions(self, event: Event, text: str) -> bool:
        """Whether this text is in the line of an event, or in a part of its message that the line leaves out."""
        return text in self.words(event) or (
            event.kind in ("request", "reply") and text in format_value(content(event))
        )

    def forward(self, place: int, wanted: EventPredicate) -> int | None:
        """Search forward for a wanted event. Return the position just after it, or None if there is none."""
        return self._first(range(place + 1, len(self) + 1), wanted)

    def backward(self, place: int, wanted: EventPredicate) -> int | None:
        """Search backward for a wanted event. Return the position just after it, or None if there is none."""
        return self._first(range(place - 1, 0, -1), wanted)

    def _first(self, places: Iterable[int], wanted: EventPredicate) -> int | None:
        for place in places:
            if any(wanted(event) for event in self.moments[place - 1].events):
                return place
        return None

    def at_time(self, seconds: float) -> int:
        """Return the position just after all events up to this time."""
        return sum(moment.time <= seconds for moment in self.moments)

    def same_until(self, other: Timeline) -> int:
        """Return the last position up to which both runs are the same."""
        common_length = min(len(self), len(other))
        for place in range(common_length):
            if self.moments[place] != other.moments[place]:
                return place
        return common_length


# --- conditions ------------------------------------------------------------------------------------------------------


def message_to(server: str) -> EventPredicate:
    """Match everything that reaches this server or clerk: requests, replies, and notices that no reply will come."""
    return lambda event: (
        (event.kind == "arrive" and event.dst == server) or (event.kind in ("return", "fail") and event.src == server)
    )


def is_fault(event: Event) -> bool:
    """Whether the event is a fault, the end of a fault, or a lost message."""
    return event.exact_kind in FAULTS


def is_operation(event: Event) -> bool:
    """Whether a client starts an operation, or gets its answer."""
    return event.kind in OPERATIONS
