"""Pack a trace as columns: one list for each field of the events, with each repeated value stored once."""

from collections.abc import Hashable, Iterable, Sequence
from typing import Any, Final, get_args

import msgspec

from labs.traces.events import Event, Kind
from labs.traces.wording import NamedEvent, content, is_below, said

SCALE: Final = 1_000_000
"""Time units per second. Each time is stored as the difference from the previous one, in whole microseconds."""
KINDS: Final[tuple[str, ...]] = get_args(Kind)


class _DistinctValues:
    """A list of distinct values. Events refer to a value by its index."""

    def __init__(self) -> None:
        self.values: list[Any] = []
        self._places: dict[Hashable, int] = {}

    def place(self, value: Any, name: Hashable) -> int:
        """Return the index of a value, and add it if it is new. Two values with the same `name` count as equal."""
        place = self._places.setdefault(name, len(self.values))
        if place == len(self.values):
            self.values.append(value)
        return place


def meanings(events: Sequence[Event]) -> dict[str, Any]:
    """Return more columns, for events that have names: each message in words, and its layer."""
    words = _DistinctValues()
    words.place("", "")

    def place(event: Event) -> int:
        if not isinstance(event, NamedEvent) or event.body is None:
            return 0
        text = said(content(event), event.method if event.kind == "request" else "")
        return words.place(text, text)

    return {
        "said": [*map(place, events)],
        "words": words.values,
        "below": [int(is_below(event)) for event in events],
    }


def columns(events: Iterable[Event]) -> dict[str, Any]:
    """Return the events as columns. `Trace.append` in static/model.js reads them."""
    names, methods, bodies, texts = _DistinctValues(), _DistinctValues(), _DistinctValues(), _DistinctValues()
    kinds = {kind: code for code, kind in enumerate(KINDS)}
    t: list[int] = []
    rows: list[tuple[int, ...]] = []
    encode = msgspec.json.Encoder().encode
    before = 0
    for event in events:
        now = round(event.t * SCALE)
        t.append(now - before)
        before = now
        rows.append(
            (
                kinds[event.kind],
                names.place(event.src, event.src),
                names.place(event.dst, event.dst),
                event.id,
                methods.place(event.method, event.method),
                bodies.place(event.body, encode(event.body)),
                texts.place(event.text, event.text),
            )
        )
    fields = "kind", "src", "dst", "id", "method", "body", "text"
    columned = zip(*rows, strict=True) if rows else ((),) * len(fields)
    return {
        "scale": SCALE,
        "kinds": KINDS,
        "names": names.values,
        "methods": methods.values,
        "bodies": bodies.values,
        "texts": texts.values,
        "t": t,
        **dict(zip(fields, columned, strict=True)),
    }
