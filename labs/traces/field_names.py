"""Give the messages of a trace the names of their fields, and decode the MessagePack inside them.

Messages are sent as arrays, without names. A `Shape` has the names and types of the fields of one class. A *record* is
an object of such a class: a whole message, or a value inside of one.
"""

import io
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from typing import Any, Final

import msgpack
import msgspec

from common import protocol
from labs.course import Course
from labs.traces.event_text import NamedEvent, NamedMessage, is_lower_layer
from labs.traces.events import HARNESS, Event
from labs.traces.message_bodies import to_json_value
from labs.traces.message_shapes import Shape, parse_shapes, shapes_in

MAX_DEPTH: Final = 20
"""Values that are nested more deeply stay as they are."""
MAX_STEPS: Final = 20_000
"""Naming one message ends after this many steps. With a solution's shapes, it could otherwise take forever."""
MIN_FIELDS: Final = 3
"""A record whose class is unknown is recognised by the types of its fields only if it has at least this many.

One of the fields must also be a text.
"""
_SCALAR_TYPES: Final = {"int": int, "str": str, "bool": bool, "none": type(None)}
_ARRAY_MARKERS: Final = (*range(0x90, 0xA0), 0xDC, 0xDD)
"""The first bytes of an array in MessagePack: fixarray, array 16 and array 32."""
_MAP_MARKERS: Final = (*range(0x80, 0x90), 0xDE, 0xDF)
"""The first bytes of a map in MessagePack: fixmap, map 16 and map 32."""


def with_field_names(events: Iterable[Event], course: Course | None = None) -> Iterator[Event]:
    """Yield the events, and each request and reply as a `NamedEvent`.

    Traces of earlier releases have no shapes. For them, use the shapes of `common.protocol` and of `course`.
    """
    namer = None
    clerks = {HARNESS}
    for event in events:
        if event.kind == "start":
            if event.body is not None and (shapes := parse_shapes(event.body)):
                namer = _Namer(shapes)
            if event.text.endswith("clerk"):
                clerks.add(event.src)
            yield msgspec.structs.replace(event, body=None)
        elif event.dst and event.method and not isinstance(event, NamedEvent):
            if namer is None:
                modules = course.load_modules() if course else ()
                namer = _Namer(shapes_in([protocol, *modules]))
            below = event.method in namer.below and event.src not in clerks
            yield NamedEvent(**msgspec.structs.asdict(event), content=namer.content(event), below=below)
        else:
            yield event


def named_run(events: Iterable[Event], course: Course | None = None) -> list[Event]:
    """Like `with_field_names`, but for a whole run. Also guess `NamedEvent.below` if the shapes do not give it.

    `below` marks the messages of the layer below the lab, such as Paxos below a sharded store. The guess is that a
    request belongs to that layer if servers of several roles send it, each only to servers of its own role.
    """
    named_events = list(with_field_names(events, course))
    if any(map(is_lower_layer, named_events)):
        return named_events
    roles = {event.src: event.text for event in named_events if event.kind == "start"}
    role_pairs: dict[str, set[tuple[str | None, str | None]]] = {}
    for event in named_events:
        if event.kind == "request":
            role_pairs.setdefault(event.method, set()).add((roles.get(event.src), roles.get(event.dst)))
    below = set()
    for method, pairs in role_pairs.items():
        if len(pairs) > 1 and all(src == dst for src, dst in pairs):
            below.add(method)
    for place, event in enumerate(named_events):
        if isinstance(event, NamedEvent) and event.method in below:
            named_events[place] = msgspec.structs.replace(event, below=True)
    return named_events


class _TypeMismatch(Exception):
    """A value does not have the expected type."""


class _Namer:
    """Matches bodies with shapes."""

    def __init__(self, shapes: list[Shape]) -> None:
        self._shapes = shapes
        self._requests: dict[str, list[int]] = {}
        for place, shape in enumerate(shapes):
            if shape.reply is not None:
                self._requests.setdefault(shape.name, []).append(place)
        self.below: set[str] = set()
        """The names of the requests that belong to the layer below the lab."""
        for name, places in self._requests.items():
            if all(shapes[place].below for place in places):
                self.below.add(name)
        self._known: dict[tuple[str, str, bytes], Any] = {}
        self._steps = 0

    def content(self, event: Event) -> Any:
        """Return the body of a message, in which each record that is clearly recognised is a `NamedMessage`."""
        if event.body is None:
            return None
        key = event.kind, event.method, msgspec.json.encode(event.body)
        if key not in self._known:
            self._steps = 0
            places = self._requests.get(event.method, [])
            types = places if event.kind == "request" else [self._shapes[place].reply for place in places]
            body = self._one_of(event.body, types, depth=0)
            self._known[key] = self._without_type(event) if body is None else body
        return self._known[key]

    def _without_type(self, event: Event) -> Any:
        match event.body:
            case [str(name), *values] if _is_class_name(name, event):
                return NamedMessage(name, {place: self._any(each, depth=0) for place, each in enumerate(values)})
            case list(values):
                return [self._any(each, depth=0) for each in values]
        return self._any(event.body, depth=0)

    def _one_of(self, value: Any, types: Iterable[Any], depth: int) -> Any:
        """Return the value with names. Return None if no type fits, or if several fit that have different names."""
        fitting = []
        for each in types:
            with suppress(_TypeMismatch):
                fitting.append(self._as(value, each, depth))
        if fitting and all(each == fitting[0] for each in fitting):
            return fitting[0]
        return None

    def _as(self, value: Any, type_: Any, depth: int) -> Any:
        """Return the value with the names that this type gives it. Raises `_TypeMismatch`."""
        self._steps += 1
        if depth > MAX_DEPTH or self._steps > MAX_STEPS:
            raise _TypeMismatch
        if _is_cut(value):
            return value
        match type_, value:
            case "any", _:
                return self._any(value, depth + 1)
            case str(), _ if type(value) is _SCALAR_TYPES.get(type_):
                return value
            case int(), list() if 0 <= type_ < len(self._shapes):
                return self._record(value, self._shapes[type_], depth + 1)
            case ["list", item], list():
                return [self._as(each, item, depth + 1) for each in value]
            case ["tuple", *items], list() if len(value) <= len(items):
                return [self._as(each, item, depth + 1) for each, item in zip(value, items, strict=False)]
            case ["dict", _, item], dict():
                return {key: each if key == "…" else self._as(each, item, depth + 1) for key, each in value.items()}
            case ["or", *types], _:
                for each in types:
                    with suppress(_TypeMismatch):
                        return self._as(value, each, depth + 1)
        raise _TypeMismatch

    def _record(self, values: list[Any], shape: Shape, depth: int) -> NamedMessage:
        if shape.tag is not None:
            if values[:1] != [shape.tag]:
                raise _TypeMismatch
            values = values[1:]
        if len(values) > len(shape.fields):
            raise _TypeMismatch
        fields: dict[str | int, Any] = {}
        declared = list(shape.fields.items())
        for place, value in enumerate(values):
            name, type_ = declared[place]
            # A note such as "… (3 more)" stands for all remaining fields, so it does not get this field's name.
            is_the_rest = _is_cut(value) and value.endswith(" more)")
            fields[place if is_the_rest else name] = self._as(value, type_, depth)
        return NamedMessage(shape.name, fields)

    def _any(self, value: Any, depth: int, was_encoded: bool = False) -> Any:
        """Add names to a value of unknown type. A record in it is recognised by its tag (see `Shape.tag`).

        `was_encoded` says that the value was decoded from bytes inside a message. In that case, a record can also be
        recognised by the number and the types of its fields.
        """
        match value:
            case _ if depth > MAX_DEPTH or self._steps > MAX_STEPS:
                return value
            case {"hex": str(digits)} if len(value) == 1:
                decoded = decoded_bytes(digits)
                return value if decoded is None else self._any(decoded, depth + 1, was_encoded=True)
            case dict():
                return {key: self._any(each, depth + 1, was_encoded) for key, each in value.items()}
            case [_, *_]:
                record = self._one_of(value, self._likely_shapes(value, was_encoded), depth)
                return record or [self._any(each, depth + 1, was_encoded) for each in value]
        return value

    def _likely_shapes(self, values: Sequence[Any], was_encoded: bool) -> list[int]:
        """Return the indexes of the shapes that an array may have: by its tag, or else by its number of fields."""
        tag = values[0]
        if isinstance(tag, str):
            tagged = [place for place, shape in enumerate(self._shapes) if shape.tag == tag]
            if tagged:
                return tagged
        if was_encoded and len(values) >= MIN_FIELDS and any(type(each) is str for each in values):
            return [place for place, shape in enumerate(self._shapes) if len(shape.fields) == len(values)]
        return []


def _is_class_name(first_item: str, event: Event) -> bool:
    """Whether the first item of a body names its class. A `Reply` begins with its name, as does a tagged request."""
    if event.kind == "reply":
        return first_item.isidentifier()
    return first_item == event.method


def _is_cut(value: Any) -> bool:
    """Whether this is a note in the place of values that the trace has left out."""
    return isinstance(value, str) and value.startswith("… (")


def bytes_from_hex(digits: str) -> bytes:
    """Convert the digits of a body's {"hex": digits} to bytes. If the trace has cut them, stop at the "…".

    Return no bytes if the text is not hex digits. That can happen, because a solution's own map may have the key "hex".
    """
    kept = digits.partition("…")[0]
    try:
        return bytes.fromhex(kept[: len(kept) // 2 * 2])
    except ValueError:
        return b""


def decoded_bytes(digits: str) -> Any:
    """Decode an array or a map of MessagePack from hex digits, which may be cut at "…". None for other bytes."""
    data = bytes_from_hex(digits)
    is_cut = "…" in digits
    with suppress(ValueError, TypeError, msgpack.UnpackException, RecursionError):
        unpacker = msgpack.Unpacker(io.BytesIO(data), strict_map_key=False)
        if data and data[0] in (*_ARRAY_MARKERS, *_MAP_MARKERS):
            value, is_whole = _beginning(unpacker, data)
            if is_cut and not is_whole:
                return to_json_value(value)
            if not is_cut and is_whole and unpacker.tell() == len(data):
                return to_json_value(value)
    return None


def _beginning(unpacker: msgpack.Unpacker, data: bytes) -> tuple[Any, bool]:
    """Read the next value as far as the data goes. Also return whether it is complete."""
    try:
        first = data[unpacker.tell()]
        if first not in _ARRAY_MARKERS and first not in _MAP_MARKERS:
            return unpacker.unpack(), True
        length = unpacker.read_array_header() if first in _ARRAY_MARKERS else 2 * unpacker.read_map_header()
    except IndexError, msgpack.OutOfData:
        return "… (cut)", False
    items: list[Any] = []
    is_whole = True
    while is_whole and len(items) < length:
        item, is_whole = _beginning(unpacker, data)
        items.append(item)
    if first in _ARRAY_MARKERS:
        return items, is_whole
    keys = items[::2]
    values = [*items[1::2], "… (cut)"]  # the note is used only if the last key has no value
    return dict(zip(keys, values, strict=False)), is_whole
