"""Select events of a trace by server, method, kind, key or time."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any, Final

from common import protocol
from labs.traces.event_text import content, records, scalars
from labs.traces.events import HARNESS, Event, Kind
from labs.traces.kinds import FAULTS, MESSAGES, OPERATIONS, PROCESS_CHANGES

KIND_GROUPS: Final = {
    "message": MESSAGES,
    "operation": OPERATIONS,
    "process": PROCESS_CHANGES,
    "fault": FAULTS - {"crash"},  # only what the test does
}
"""Names that each stand for several kinds of events."""
DELIVERY_KINDS: Final[tuple[Kind, ...]] = ("arrive", "return")
"""These events only report that a message has arrived. The option `brief` leaves them out."""
FIELD_BY_OPTION: Final = {"key": "key", "seq": "seq", "view": "viewnum", "config": "num"}
"""The options that look for a value in a message, each with the field of the message that holds this value."""


@dataclass(frozen=True, slots=True)
class TraceFilter:
    """The conditions of a search. An event must meet all of them.

    If a condition lists several servers, methods or kinds, an event needs to match only one of them.
    """

    servers: tuple[str, ...] = ()
    methods: tuple[str, ...] = ()
    kinds: tuple[str, ...] = ()
    key: str | None = None
    seq: int | None = None
    view: int | None = None
    config: int | None = None
    values: tuple[str, ...] = ()
    after: float | None = None
    before: float | None = None
    brief: bool = False
    """Leave out arrivals, returns, and the harness's own calls."""

    @property
    def asks_for_content(self) -> bool:
        """Whether a condition looks at the content of messages."""
        return bool(self.values) or any(getattr(self, each) is not None for each in FIELD_BY_OPTION)


@dataclass(slots=True)
class EventSelector:
    """Selects events. First call `learn` with every event, because only some events of a call contain its message.

    `learn` remembers the calls and operations whose content meets the conditions. Then `fits` selects all their events.
    """

    conditions: TraceFilter
    _matching: set[tuple[bool, int]] = field(default_factory=set)
    """The calls and operations whose content meets the conditions, each as its `_identity`."""

    def of(self, events: Iterable[Event]) -> Iterator[Event]:
        """Return the selected events of a whole trace."""
        events = list(events)
        for event in events:
            self.learn(event)
        return (event for event in events if self.fits(event))

    def learn(self, event: Event) -> None:
        """If the event's content meets the conditions, remember the call or operation that the event belongs to."""
        if self.conditions.asks_for_content and event.id and self._has_wanted_content(event):
            self._matching.add(_identity(event))

    def fits(self, event: Event) -> bool:
        """Whether the event meets the conditions."""
        conditions = self.conditions
        if conditions.after is not None and event.t < conditions.after:
            return False
        if conditions.before is not None and event.t > conditions.before:
            return False
        if conditions.kinds and not any(_is_of_kind(event, each) for each in conditions.kinds):
            return False
        if conditions.brief and (event.kind in DELIVERY_KINDS or (event.src == HARNESS and event.method)):
            return False
        if conditions.servers and event.src not in conditions.servers and event.dst not in conditions.servers:
            return False
        if conditions.methods and event.method.lower() not in conditions.methods:
            return False
        if not conditions.asks_for_content:
            return True
        return _identity(event) in self._matching or self._has_wanted_content(event)

    def _has_wanted_content(self, event: Event) -> bool:
        fields = list(scalars(content(event)))
        is_official = not event.dst or hasattr(protocol, event.method)
        for option, name in FIELD_BY_OPTION.items():
            wanted = getattr(self.conditions, option)
            if wanted is not None and not _has_field(fields, name, wanted, is_official):
                return False
        words = [value for _, value in fields]
        words += [record.name for record in records(content(event))]
        words.append(event.text)
        return all(any(_contains(word, value) for word in words) for value in self.conditions.values)


def _is_of_kind(event: Event, name: str) -> bool:
    """Whether `name` is the event's kind, or a group that contains the event."""
    return name == event.kind or event.exact_kind in KIND_GROUPS.get(name, ())


def _identity(event: Event) -> tuple[bool, int]:
    """Return whether the event is about a message, and its id. Messages and operations are numbered separately."""
    return bool(event.dst), event.id


def _has_field(fields: list[tuple[str | None, Any]], name: str, wanted: Any, is_official: bool) -> bool:
    """Whether a field with this name has this value.

    `is_official` says whether the harness defines the names of the fields. In a solution's own messages, the field may
    have another name. So if such a message has no field with this name, look for the value in all its fields.
    """
    values = [value for field, value in fields if field == name]
    names_are_fixed = is_official and any(field is not None for field, _ in fields)
    if not values and not names_are_fixed:
        values = [value for _, value in fields]
    return any(value == wanted and isinstance(value, type(wanted)) and not isinstance(value, bool) for value in values)


def _contains(word: Any, value: str) -> bool:
    return value in word if isinstance(word, str) else str(word) == value
