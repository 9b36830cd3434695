"""Format the state of a server as a limited number of short lines.

The server's own code is never called, not even a `__repr__` or a property. So inspecting a server does not change it.
"""

import asyncio
import dataclasses
import itertools
import sys
from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from collections.abc import Set as AbstractSet
from enum import Enum
from random import Random
from types import BuiltinFunctionType, FunctionType, MethodType, ModuleType
from typing import Any, Final

import msgspec

from labs.debugger.worker_protocol import Field
from labs.support.text import printable_line
from labs.traces.event_text import format_value
from labs.traces.field_names import decoded_bytes
from labs.traces.message_bodies import MAX_BODY_LENGTH, truncate_text

MAX_LINE_WIDTH: Final = 140
"""The maximum length of a value on one line. Longer values are split into their parts."""
MAX_STRING_LENGTH: Final = 60
"""Longer strings and bytes are cut after this length."""
MAX_ITEMS: Final = 12
"""Only this many items of a collection are shown: the last ones, because they are usually the newest."""
MAX_DEPTH: Final = 6
"""How many levels of nested objects are shown."""
MAX_INLINE_DEPTH: Final = 3
"""A value fits on one line only if the collections and records inside it are nested at most this deep."""
MAX_LINES: Final = 200
"""The maximum number of lines for one server."""

_CODE_TYPES: Final = (FunctionType, MethodType, BuiltinFunctionType, ModuleType, type, Random)
"""Objects of these types are not part of a server's state."""


def fields_of(handlers: Mapping[Any, Any], skipped: tuple[type, ...]) -> list[Field]:
    """Return the state of a server: all objects that its handlers use, except those of the types `skipped`."""
    walk = _ObjectWalker(skipped)
    roots = walk.roots(handlers.values())
    lines: list[Field] = []
    for name, root in roots:
        lines += walk.lines(name if len(roots) > 1 else "", root, 0)
    if len(lines) > MAX_LINES:
        lines = [*lines[:MAX_LINES], Field("…", f"{len(lines) - MAX_LINES} more")]
    return [Field(printable_line(path), printable_line(value)) for path, value in lines]


def fields_of_disk(files: Mapping[str, bytes]) -> list[Field]:
    """Return the files of a server's disk."""
    return [
        Field(printable_line(path), printable_line(value)) for path, value in _ObjectWalker(()).lines("disk", files, 0)
    ]


class _ObjectWalker:
    """Walks through the objects of a server. Each object is shown only where it is found first."""

    def __init__(self, skipped: tuple[type, ...]) -> None:
        self._skipped = (*skipped, *_CODE_TYPES)
        self._seen: set[int] = set()

    # --- starting points ---------------------------------------------------------------------------------------------

    def roots(self, handlers: Iterable[Any]) -> list[tuple[str, Any]]:
        """Return all objects whose methods handle requests. For a nested function, return the variables that it uses.

        Objects that are part of another returned object are left out, because they are shown there.
        """
        candidates: dict[int, tuple[str, Any]] = {}
        for handler in handlers:
            if isinstance(handler, MethodType):
                candidates.setdefault(id(handler.__self__), (type(handler.__self__).__name__, handler.__self__))
            elif isinstance(handler, FunctionType):
                for name, value in _variables(handler):
                    if not isinstance(value, self._skipped):
                        candidates.setdefault(id(value), (name, value))
        order = list(candidates)
        part_ids: dict[int, set[int]] = {}
        for object_id, (_, root) in candidates.items():
            part_ids[object_id] = {id(part) for part in self._parts(root)}

        def is_part(object_id: int, whole: int) -> bool:
            """Whether the object with the id `object_id` is a part of the object with the id `whole`.

            If two objects refer to each other, the object that was found first counts as a part of the second.
            """
            if object_id == whole or object_id not in part_ids[whole]:
                return False
            return whole not in part_ids[object_id] or order.index(whole) > order.index(object_id)

        return [candidates[object_id] for object_id in order if not any(is_part(object_id, whole) for whole in order)]

    def _parts(self, root: Any) -> Iterator[Any]:
        """Yield the objects that can be reached from this one through attributes."""
        pending = [(value, 1) for _, value in _attributes(root)]
        seen = {id(root)}
        while pending:
            value, depth = pending.pop()
            if id(value) in seen or isinstance(value, self._skipped) or depth > MAX_DEPTH:
                continue
            seen.add(id(value))
            yield value
            pending += [(inner, depth + 1) for _, inner in _attributes(value)]

    # --- lines -------------------------------------------------------------------------------------------------------

    def lines(self, path: str, value: Any, depth: int) -> list[Field]:
        """Format a value on one line if it fits. Otherwise, each of its parts gets a line."""
        if isinstance(value, self._skipped):
            return []
        text = self.inline(value)
        if text is not None:
            return [Field(path, text)]
        if id(value) in self._seen:
            return [Field(path, "(shown above)")]
        self._seen.add(id(value))
        if depth >= MAX_DEPTH:
            return [Field(path, f"{type(value).__name__}(…)")]
        if isinstance(value, Mapping):
            items = [(f"{path}[{self._key(key)}]", item) for key, item in _last(value.items(), len(value))]
            return self._all(path, items, len(value), depth)
        if isinstance(value, Sequence | deque):
            first = max(0, len(value) - MAX_ITEMS)
            items = [(f"{path}[{first + at}]", item) for at, item in enumerate(_last(value, len(value)))]
            return self._all(path, items, len(value), depth)
        if isinstance(value, AbstractSet):
            items = [(path, item) for item in _last(_ordered(value), len(value))]
            return self._all(path, items, len(value), depth)
        prefix = f"{path}." if path else ""
        lines = []
        for name, part in _attributes(value):
            lines += self.lines(f"{prefix}{name}", part, depth + 1)
        return lines

    def _all(self, path: str, items: list[tuple[str, Any]], length: int, depth: int) -> list[Field]:
        """Format the last `items` of a collection of this `length`, and say how many are left out."""
        lines = []
        if length > len(items):
            lines.append(Field(f"{path}[…]", f"{length - len(items)} before these"))
        for item_path, item in items:
            lines += self.lines(item_path, item, depth + 1)
        return lines

    def _key(self, key: Any) -> str:
        return self.inline(key) or type(key).__name__

    # --- values on one line ------------------------------------------------------------------------------------------

    def inline(self, value: Any) -> str | None:
        """Format a value as a short text. Return None if it is too long, or has parts that need their own lines."""
        text = self._text(value, 0)
        if text is not None and len(text) > MAX_LINE_WIDTH and not isinstance(value, str | bytes):
            return None
        return text

    def _text(self, value: Any, depth: int) -> str | None:
        """Format a value on one line, however long. Return None if it has too many parts or levels for that."""
        match value:
            case None | bool() | int() | float():
                return repr(value)
            case Enum():
                return f"{type(value).__name__}.{value.name}"
            case str():
                return _string(value)
            case bytes() if (decoded := _decoded(value)) is not None:
                return f"encoded {decoded}"
            case bytes() | bytearray():
                beginning = repr(bytes(value[:MAX_STRING_LENGTH]))
                return f"{beginning}… ({len(value)} bytes)" if len(value) > MAX_STRING_LENGTH else beginning
            case asyncio.Lock():
                return "locked" if value.locked() else "not locked"
            case asyncio.Event():
                return "set" if value.is_set() else "not set"
            case asyncio.Semaphore():
                return "all taken" if value.locked() else "not all taken"
            case asyncio.Queue():
                return f"a queue of {value.qsize()}"
            case asyncio.Task():
                task = f"the task {value.get_name()}"
                return f"{task}, done" if value.done() else task
            case asyncio.Future():
                return "done" if value.done() else "not done"
        if depth > MAX_INLINE_DEPTH:
            return None
        if isinstance(value, Mapping):
            return self._joined(value.items(), len(value), "{}", depth, pairs=True)
        if isinstance(value, tuple) and hasattr(value, "_fields"):
            return self._record(value, zip(value._fields, value, strict=True), depth)
        if isinstance(value, list | tuple | deque):
            return self._joined(value, len(value), "()" if isinstance(value, tuple) else "[]", depth)
        if isinstance(value, AbstractSet):
            return self._joined(_ordered(value), len(value), "{}", depth)
        if isinstance(value, msgspec.Struct) or dataclasses.is_dataclass(value):
            return self._record(value, _attributes(value), depth)
        if isinstance(value, itertools.count):
            return repr(value)
        if type(value).__module__.partition(".")[0] in sys.stdlib_module_names:
            return f"({type(value).__name__})"
        return None

    def _joined(self, items: Iterable[Any], length: int, brackets: str, depth: int, pairs: bool = False) -> str | None:
        """Format a collection on one line, or return None. If `pairs` is true, each item is a key with its value."""
        if length > MAX_ITEMS:
            return None
        texts = []
        for item in items:
            values = item if pairs else [item]
            parts = [self._text(value, depth + 1) for value in values]
            if None in parts:
                return None
            texts.append(": ".join(part for part in parts if part is not None))
        return brackets[0] + ", ".join(texts) + brackets[1]

    def _record(self, value: Any, fields: Iterable[tuple[str, Any]], depth: int) -> str | None:
        texts = []
        for name, part in fields:
            text = self._text(part, depth + 1)
            if text is None:
                return None
            texts.append(f"{name}={text}")
        return f"{type(value).__name__}({', '.join(texts)})"


def _string(value: str) -> str:
    """Put a string in quotes. If it is long, cut it and add its length."""
    if len(value) <= MAX_STRING_LENGTH:
        return '"' + value.replace("\n", "\\n") + '"'
    beginning = value[:MAX_STRING_LENGTH].replace("\n", "\\n")
    return f'"{beginning}…" ({len(value)} characters)'


def _decoded(data: bytes) -> str | None:
    """Format bytes that hold a MessagePack array or map, such as an entry of a log. Return None for other bytes."""
    digits = data[:MAX_BODY_LENGTH].hex()
    if len(data) > MAX_BODY_LENGTH:
        digits += "…"
    value = decoded_bytes(digits)
    return None if value is None else truncate_text(format_value(value), 2 * MAX_STRING_LENGTH)


def _variables(function: FunctionType) -> Iterator[tuple[str, Any]]:
    """Yield the variables that a nested function uses from the function around it."""
    for name, cell in zip(function.__code__.co_freevars, function.__closure__ or (), strict=True):
        try:
            yield name, cell.cell_contents
        except ValueError:  # this variable has no value yet
            continue


def _attributes(value: Any) -> list[tuple[str, Any]]:
    """Return the attributes of an object, in the order in which they were set."""
    if isinstance(value, msgspec.Struct):
        return [(name, getattr(value, name)) for name in value.__struct_fields__]
    attributes = dict(getattr(value, "__dict__", {})) if not isinstance(value, asyncio.Future) else {}
    for kind in reversed(type(value).__mro__):
        slots = kind.__dict__.get("__slots__", ())
        if isinstance(slots, str):
            slots = (slots,)
        for name in slots:
            try:
                attributes.setdefault(name, object.__getattribute__(value, name))
            except AttributeError:
                continue
    return list(attributes.items())


def _last(items: Iterable[Any], length: int) -> list[Any]:
    """Return the last `MAX_ITEMS` items of a collection that has `length` items."""
    return list(itertools.islice(items, max(0, length - MAX_ITEMS), None))


def _ordered(items: AbstractSet[Any]) -> list[Any]:
    """Sort the items of a set, so that their order is the same in every run."""
    return sorted(items, key=_sort_key)


def _sort_key(item: Any) -> tuple[str, float, str]:
    number = item if isinstance(item, int | float) else 0.0
    text = repr(item) if isinstance(item, str | bytes | tuple) else ""
    return type(item).__name__, number, text
