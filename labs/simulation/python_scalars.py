"""The text of those Python values that are shown without parts: numbers, strings, locks, tasks and the like.

No function here calls a method that a subclass can override (see `python_objects`).
"""

import asyncio
import gc
import itertools
from collections.abc import Callable
from datetime import timedelta
from decimal import Decimal
from enum import Enum
from fractions import Fraction
from functools import lru_cache
from types import FunctionType, MethodType, NoneType
from typing import Any, Final
from uuid import UUID

import msgspec

from labs.simulation.python_objects import Layout, attributes_of, class_name, layout_of
from labs.support.text import printable_line
from labs.traces.event_text import format_value
from labs.traces.field_names import decoded_bytes
from labs.traces.message_bodies import MAX_BODY_LENGTH
from labs.traces.variables import MAX_STRING_LENGTH, abbreviated

MAX_DECIMAL_BITS: Final = 600
"""Longer integers are written in hexadecimal, because Python refuses to write very long ones in decimal."""

_TYPES_WITH_SAFE_REPR: Final = (NoneType, bool, complex, range, Decimal, Fraction, UUID, timedelta)


def scalar_formatter(layout: Layout) -> Callable[[Any], str] | None:
    """Return the function that formats the instances of a class, or None if it has no text of its own."""
    if any(layout.cls is cls for cls in _TYPES_WITH_SAFE_REPR):
        return repr
    for base, formatter in _FORMATTERS:
        if layout.inherits(base):
            return formatter
    return None


def integer(number: int) -> str:
    """Format an integer. Abbreviate it if it is huge."""
    if int.bit_length(number) <= MAX_DECIMAL_BITS:
        return int.__repr__(number)
    digits = int.__format__(number, "#x")
    return abbreviated(digits, len(digits), "characters", digits.encode())


def quoted(string: str) -> str:
    """Put a string in double quotes. Abbreviate it if it is long."""
    string = str.__str__(string)
    if len(string) <= MAX_STRING_LENGTH:
        return f'"{_escaped(string)}"'
    half = MAX_STRING_LENGTH // 2
    text = f'"{_escaped(string[:half])}…{_escaped(string[-half:])}"'
    return abbreviated(text, len(string), "characters", string.encode(errors="surrogatepass"), is_cut=True)


def _escaped(string: str) -> str:
    return printable_line(string.replace("\\", "\\\\").replace('"', '\\"'))


def _bytes(data: bytes) -> str:
    data = bytes.__getitem__(data, slice(None))
    return _short_bytes(data) if len(data) <= MAX_BODY_LENGTH else _format_bytes(data)


def _format_bytes(data: bytes) -> str:
    """Format bytes. If they hold a MessagePack array or map, such as an entry of a log, decode them."""
    is_long = len(data) > MAX_BODY_LENGTH
    decoded = decoded_bytes(data[:MAX_BODY_LENGTH].hex() + ("…" if is_long else ""))
    if decoded is not None:
        text = printable_line(f"encoded {format_value(decoded)}")
    else:
        text = repr(data[:MAX_STRING_LENGTH] + data[-MAX_STRING_LENGTH:] if is_long else data)
    if len(text) <= MAX_STRING_LENGTH and not is_long:
        return text
    return abbreviated(text, len(data), "bytes", data)


_short_bytes: Final = lru_cache(maxsize=4096)(_format_bytes)


def _enum(member: Enum) -> str:
    attributes = attributes_of(member)
    name, value = attributes.get("_name_"), attributes.get("_value_")
    if type(name) is str:
        return printable_line(f"{layout_of(member).name}.{name}")
    return f"{layout_of(member).name}({value if type(value) is int else '…'})"


def _lock(lock: asyncio.Lock) -> str:
    return "locked" if attributes_of(lock).get("_locked") is True else "not locked"


def _event(event: asyncio.Event) -> str:
    return "set" if attributes_of(event).get("_value") is True else "not set"


def _semaphore(semaphore: asyncio.Semaphore) -> str:
    free = attributes_of(semaphore).get("_value")
    return f"{free} free" if type(free) is int else "(Semaphore)"


def _future(future: asyncio.Future[Any]) -> str:
    if asyncio.Future.cancelled(future):
        return "cancelled"
    return "done" if asyncio.Future.done(future) else "not done"


def _task(task: asyncio.Task[Any]) -> str:
    name = printable_line(str.__str__(asyncio.Task.get_name(task)))
    return f"the task {name}, done" if asyncio.Task.done(task) else f"the task {name}"


def _counter(counter: itertools.count[Any]) -> str:
    """Format a counter. Its `repr` would call that of its start and step, so these must be plain numbers."""
    parts = [part for part in gc.get_referents(counter) if part is not type(counter)]
    if all(type(part) is int or type(part) is float for part in parts):
        return itertools.count.__repr__(counter)
    return "(count)"


def _function(function: Any) -> str:
    if type(function) is MethodType:
        function = function.__func__
    if type(function) is not FunctionType:
        return "(function)"
    return printable_line(f"the function {function.__code__.co_name}")


_FORMATTERS: Final[tuple[tuple[type, Callable[[Any], str]], ...]] = (
    (Enum, _enum),
    (int, integer),
    (float, float.__repr__),
    (str, quoted),
    (bytes, _bytes),
    (bytearray, lambda data: _bytes(bytes(bytearray.copy(data)))),
    (msgspec.Raw, lambda data: _bytes(bytes(data))),
    (asyncio.Lock, _lock),
    (asyncio.Event, _event),
    (asyncio.Semaphore, _semaphore),
    (asyncio.Task, _task),
    (asyncio.Future, _future),
    (itertools.count, _counter),
    (FunctionType, _function),
    (MethodType, _function),
    (type, lambda cls: printable_line(class_name(cls))),
)
"""The first base class that matches counts: an `IntEnum` is also an `int`, and a task is also a future."""
