"""Pack a trace as columns: one list for each field of the events, with each repeated value stored once."""

import json
from collections.abc import Hashable, Iterable, Sequence
from typing import Any, Final

import msgspec

from labs.traces.event_text import NamedEvent, content, format_value, is_lower_layer
from labs.traces.events import Event
from labs.traces.kinds import KINDS, STATE_SIGNS

MICROSECONDS_PER_SECOND: Final = 1_000_000
"""Time units per second. Each time is stored as the difference from the previous one, in whole microseconds."""


class _InternTable:
    """A list of distinct values. Events refer to a value by its index."""

    def __init__(self) -> None:
        self.values: list[Any] = []
        self._indexes: dict[Hashable, int] = {}

    def add(self, value: Any, key: Hashable) -> int:
        """Add a value if it is new, and return its index. Two values with the same `key` count as equal."""
        index = self._indexes.setdefault(key, len(self.values))
        if index == len(self.values):
            self.values.append(value)
        return index


def kinds_module() -> str:
    """Return the table of the kinds of event as JavaScript. The pages' scripts import it as `kinds.js`."""
    table = {kind: info._asdict() for kind, info in KINDS.items()}
    return f"export const INFO = {json.dumps(table)};\nexport const STATE_SIGNS = {json.dumps(STATE_SIGNS)};\n"


def message_columns(events: Sequence[Event]) -> dict[str, Any]:
    """Return further columns: the text of each message with its field names, and whether it is of the layer below.

    The layer below is a service on which the lab builds, such as Paxos. `said` has an index into `words` for each
    event.
    """
    words = _InternTable()
    words.add("", "")

    def index_of_words(event: Event) -> int:
        if not isinstance(event, NamedEvent) or event.body is None:
            return 0
        text = format_value(content(event), event.method if event.kind == "request" else "")
        return words.add(text, text)

    return {
        "said": [index_of_words(event) for event in events],
        "words": words.values,
        "below": [int(is_lower_layer(event)) for event in events],
    }


def columns(events: Iterable[Event]) -> dict[str, Any]:
    """Return the events as columns. `Trace.append` in static/model.js reads them."""
    names, methods, bodies, texts = _InternTable(), _InternTable(), _InternTable(), _InternTable()
    kinds = {kind: code for code, kind in enumerate(KINDS)}
    time_steps: list[int] = []
    rows: list[tuple[int, ...]] = []
    encode = msgspec.json.Encoder().encode
    previous_time = 0
    for event in events:
        now = round(event.t * MICROSECONDS_PER_SECOND)
        time_steps.append(now - previous_time)
        previous_time = now
        src, dst = event.data.link or (event.src, event.dst)
        rows.append(
            (
                kinds[event.exact_kind],
                names.add(src, src),
                names.add(dst, dst),
                event.id,
                methods.add(event.method, event.method),
                bodies.add(event.body, encode(event.body)),
                texts.add(event.text, event.text),
            )
        )
    fields = "kind", "src", "dst", "id", "method", "body", "text"
    transposed = zip(*rows, strict=True) if rows else [() for _ in fields]
    return {
        "scale": MICROSECONDS_PER_SECOND,
        "kinds": list(KINDS),
        "names": names.values,
        "methods": methods.values,
        "bodies": bodies.values,
        "texts": texts.values,
        "t": time_steps,
        **dict(zip(fields, transposed, strict=True)),
    }
