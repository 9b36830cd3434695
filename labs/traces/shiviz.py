"""Export a trace for ShiViz: a log whose first line is the regular expression that parses the other lines."""

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Final

import msgspec

from labs.traces.causality import lane, vector_clocks
from labs.traces.event_text import summary
from labs.traces.events import Event

PATTERN: Final = r"(?<host>\S*) (?<clock>{.*})\n(?<event>.*)"
"""Each event has two lines: first its lane and vector clock, then its description."""


def write(events: Sequence[Event], file: Path) -> None:
    """Write the log. Raises `OSError`."""
    with file.open("w", encoding="utf-8") as out:
        out.writelines(f"{line}\n" for line in lines(events))


def lines(events: Sequence[Event]) -> Iterator[str]:
    """Yield the lines of the log. The second line is empty, because there is only one execution."""
    yield PATTERN
    yield ""
    for event, clock in zip(events, vector_clocks(events), strict=True):
        counts = {_host(name): count for name, count in clock.items()}
        yield f"{_host(lane(event))} {msgspec.json.encode(counts).decode()}"
        yield f"{event.t:.6f} {_link(event)}{event.kind} {summary(event)}".rstrip()


def _host(name: str) -> str:
    """Replace spaces in a name, because ShiViz does not allow them."""
    return name.replace(" ", "-")


def _link(event: Event) -> str:
    return f"{event.src} > {event.dst} " if event.dst else ""
