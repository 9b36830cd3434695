"""Select events of a trace by server, method, kind, key or time."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Any, Final

from common import protocol
from labs.traces.events import HARNESS, Event, Kind
from labs.traces.wording import LINKS, MESSAGES, content, records, scalars

KINDS: Final[dict[str, tuple[Kind, ...]]] = {
    "message": MESSAGES,
    "operation": ("call", "answer"),
    "process": ("start", "serve", "kill", "crash", "pause", "resume"),
    "fault": (*LINKS, "kill", "pause", "resume", "disk fault"),
}
"""Names that each stand for several kinds of events."""
PASSED_ON: Final[tuple[Kind, ...]] = ("arrive", "return")
"""These events only report that a message has arrived. The option `brief` leaves them out."""
FIELDS: Final = {"key": "key", "seq": "seq", "view": "viewnum", "config": "num"}
"""Some options look for a value in a message. For each of them, the name of the message's field."""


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
        return bool(self.values) or any(getattr(self, each) is not None for each in FIELDS)


@dataclass(slots=True)
class EventSelector:
    """Selects events. First call `learn` with every event, because only some events of a call contain its message.

    `learn` remembers the calls and operations whose content meets the conditions. Then `fits` selects all their events.
    """

    wish: TraceFilter
    _about: set[tuple[bool, int]] = field(default_factory=set)
    """The calls and operations whose content meets the conditions."""

    def of(self, events: Iterable[Event]) -> Iterator[Event]:
        """Return the selected events of a whole trace."""
        events = list(events)
        for event in events:
            self.learn(event)
        return (event for event in events if self.fits(event))

    def learn(self, event: Event) -> None:
        """If the event's content meets the conditions, remember the call or operation that the event belongs to."""
        if self.wish.asks_for_content and event.id and self._is_about(event):
            self._about.add((bool(event.dst), event.id))

    def fits(self, event: Event) -> bool:
        """Whether the event meets the conditions."""
        wish = self.wish
        if (wish.after is not None and event.t < wish.after) or (wish.before is not None and event.t > wish.before):
            return False
        if wish.kinds and not any(event.kind in KINDS.get(each, (each,)) for each in wish.kinds):
            return False
        if wish.brief and (event.kind in PASSED_ON or (event.src == HARNESS and event.method)):
            return False
        if wish.servers and event.src not in wish.servers and event.dst not in wish.servers:
            return False
        if wish.methods and event.method.lower() not in wish.methods:
            return False
        return not wish.asks_for_content or (bool(event.dst), event.id) in self._about or self._is_about(event)

    def _is_about(self, event: Event) -> bool:
        wish = self.wish
        said = list(scalars(content(event)))
        is_official = not event.dst or hasattr(protocol, event.method)
        words = [*(value for _, value in said), *(each.name for each in records(content(event))), event.text]
        return all(
            _says(said, name, wanted, is_official)
            for each, name in FIELDS.items()
            if (wanted := getattr(wish, each)) is not None
        ) and all(any(_contains(word, value) for word in words) for value in wish.values)


def _says(said: list[tuple[str | None, Any]], name: str, wanted: Any, is_official: bool) -> bool:
    """Whether a field with this name has this value.

    A solution may call the field otherwise. So if one of its messages has no such field, search all fields.
    """
    named = any(field == name or (field is not None and is_official) for field, _ in said)
    return any(
        value == wanted and isinstance(value, type(wanted)) and not isinstance(value, bool)
        for field, value in said
        if field == name or not named
    )


def _contains(word: Any, value: str) -> bool:
    return value in word if isinstance(word, str) else str(word) == value
