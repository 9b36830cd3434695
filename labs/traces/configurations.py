"""Find when each server first sees a configuration: a record named `Config` whose first field is its number."""

from collections.abc import Iterator, Sequence
from typing import Any, Final, NamedTuple

from labs.traces.events import HARNESS, Event
from labs.traces.wording import NamedMessage, content, records

NAMES: Final = ("Config", "Configuration")


class Sighting(NamedTuple):
    """A process sends or gets a message with a newer configuration than all that it has seen since its start."""

    event: int
    """The index of the event."""
    process: str
    number: int
    configuration: NamedMessage
    is_received: bool


def sightings(events: Sequence[Event]) -> Iterator[Sighting]:
    """Yield the sightings in events that have names. Configuration 0 is left out."""
    newest: dict[str, int] = {}
    carried: dict[tuple[int, bool], tuple[int, NamedMessage] | None] = {}
    for place, event in enumerate(events):
        if event.kind == "start":
            newest.pop(event.src, None)
        if event.kind not in ("request", "arrive", "reply", "return"):
            continue
        message = event.id, event.kind in ("request", "arrive")
        is_received = event.kind in ("arrive", "return")
        if not is_received:
            carried[message] = max(_inside(content(event)), key=lambda each: each[0], default=None)
        process = event.src if event.kind in ("request", "return") else event.dst
        if (found := carried.get(message)) and process != HARNESS and found[0] > newest.get(process, 0):
            newest[process] = found[0]
            yield Sighting(place, process, *found, is_received)


def _inside(value: Any) -> Iterator[tuple[int, NamedMessage]]:
    for record in records(value):
        if record.name in NAMES and type(number := next(iter(record.fields.values()), None)) is int:
            yield number, record
