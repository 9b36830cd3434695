"""Copy the variables of a server in Python into a `Value`.

The server's own code is never called, not even a `__repr__`, a property or a `__hash__`. So looking does not change the
run. A subclass of a built-in collection is read through the methods of the built-in class.
"""

import asyncio
from collections import deque
from collections.abc import Callable, Collection, Iterable, Mapping
from functools import lru_cache
from itertools import islice
from random import Random
from types import FunctionType, MethodType, ModuleType
from typing import Any, Final

from labs.cluster.disks import MemoryDisk
from labs.simulation.event_loop import SimLoop
from labs.simulation.network import SimHost
from labs.simulation.python_objects import MAX_CACHED_LAYOUTS, Layout, attributes_of, id_of, layout_of
from labs.simulation.python_roots import Roots, find_roots
from labs.simulation.python_scalars import integer, quoted, scalar_formatter
from labs.support.text import printable_line
from labs.traces.variable_text import full_text
from labs.traces.variables import MAX_ENTRIES, MAX_STRING_LENGTH, MAX_VALUES, Value, abbreviated

MAX_DEPTH: Final = 20
"""The parts of a value that is nested deeper are left out."""
MIN_VALUES_PER_VARIABLE: Final = 1000
"""Each variable gets this many values even after `MAX_VALUES`, so that a huge one does not hide those after it."""
MAX_VALUES_PER_KEY: Final = 100
"""This limit takes the place of `MAX_VALUES` while a key of a map or a member of a set is read."""

_ENVIRONMENT: Final = (SimHost, MemoryDisk, SimLoop, Random, ModuleType)
"""Attributes of these types are not part of a server's state."""
_NOT_STATE: Final = Value("(not shown)")


def read_variables(
    handlers: Iterable[Any], main_classes: Collection[str] = (), files: Mapping[str, bytes] | None = None
) -> Value:
    """Return the variables of a server, and the `files` of its disk. For `main_classes`, see `find_roots`."""
    roots = find_roots(handlers, main_classes)
    reader = _Reader(roots)
    parts = reader.fields(roots.variables, "")
    if files is not None:
        parts |= reader.fields({"disk'" if "disk" in parts else "disk": files}, "")
    return Value(printable_line(roots.name), "record", parts)


class _Reader:
    """Reads one server once."""

    def __init__(self, roots: Roots) -> None:
        self._paths = roots.paths
        self._values_left = MAX_VALUES
        self._is_in_key = False
        self._enclosing: set[int] = set()
        """The ids of the values whose parts are being read."""

    def fields(self, attributes: dict[str, Any], path: str) -> dict[str, Value]:
        """Read the attributes of the component at `path`."""
        parts = {}
        for name, value in attributes.items():
            self._values_left = max(self._values_left, MIN_VALUES_PER_VARIABLE)
            own_path = f"{path}.{name}" if path else name
            if self._paths.get(id_of(value)) == own_path:
                part = Value(layout_of(value).name, "record", self.fields(attributes_of(value), own_path))
            else:
                part = self.value(value)
            if part is not _NOT_STATE and not _is_table_of_handlers(value):
                parts[printable_line(name)] = part
        return parts

    def value(self, value: Any) -> Value:
        """Read any value."""
        cls = type(value)
        if cls is int:
            return _read_integer(value)
        if cls is str and len(value) <= MAX_STRING_LENGTH:
            return _read_string(value)
        plan = _plans.get(id_of(cls)) or _new_plan(value)
        if plan.formatter is not None:
            return Value(plan.formatter(value))
        if plan.read is None:
            return plan.constant
        own_id = id_of(value)
        if own_id in self._paths:
            return Value(printable_line(f"(see {self._paths[own_id]})") if self._paths[own_id] else "(the server)")
        if own_id in self._enclosing:
            return Value(f"(the enclosing {plan.name})")
        self._enclosing.add(own_id)
        result = plan.read(self, value, plan)
        self._enclosing.remove(own_id)
        return result

    def _take(self, size: int) -> int:
        """Return how many parts may be read of a value that has `size` parts."""
        if self._values_left <= 0 or len(self._enclosing) > MAX_DEPTH:
            return 0
        size = min(size, MAX_ENTRIES)
        self._values_left -= size
        return size

    # --- records -----------------------------------------------------------------------------------------------------

    def read_object(self, value: Any, plan: _Plan) -> Value:
        return self._record(plan.name, plan.layout.attributes(value))

    def read_named_tuple(self, value: Any, plan: _Plan) -> Value:
        return self._record(plan.name, dict(zip(plan.tuple_fields, tuple.__iter__(value), strict=False)))

    def read_exception(self, value: Any, plan: _Plan) -> Value:
        arguments = vars(BaseException)["args"].__get__(value)
        return self._record(plan.name, {"args": arguments, **plan.layout.attributes(value)})

    def _record(self, name: str, attributes: dict[str, Any]) -> Value:
        if not self._take(len(attributes)):
            return Value(name, "record", {}, len(attributes))
        parts = {}
        for field, value in attributes.items():
            part = self.value(value)
            if part is not _NOT_STATE:
                parts[field if field.isprintable() else printable_line(field)] = part
        return Value(name, "record", parts)

    # --- collections. Of a large one, the last entries are kept, because they are usually the newest. -----------------

    def read_list(self, value: Any, plan: _Plan) -> Value:
        size = plan.base.__len__(value)
        first = size - self._take(size)
        items = list(islice(plan.base.__iter__(value), first, None)) if first < size else []
        return Value(plan.name, "list", self._newest_first(list(map(str, range(first, size))), items), size)

    def read_map(self, value: Any, plan: _Plan) -> Value:
        size = dict.__len__(value)
        if not size:
            return Value(plan.name, "map")
        newest_first = list(islice(reversed(dict.items(value)), self._take(size)))
        items: dict[str, Any] = {}
        for key, item in reversed(newest_first):
            text = self._key(key).text
            items[text if text not in items else _numbered(text, items)] = item
        return Value(plan.name, "map", self._newest_first(list(items), list(items.values())), size)

    def _newest_first(self, keys: list[str], items: list[Any]) -> dict[str, Value]:
        """Read the entries from the end, so that `MAX_VALUES` cuts the oldest ones. They keep their order."""
        values = [self.value(item) for item in reversed(items)]
        return dict(zip(keys, reversed(values), strict=True))

    def read_set(self, value: Any, plan: _Plan) -> Value:
        size = plan.base.__len__(value)
        count = self._take(size)
        members = list(plan.base.__iter__(value)) if count else []
        if all(type(member) is int for member in members) or all(type(member) is str for member in members):
            keys = [self._key(member) for member in sorted(members)[-count:]]
        else:
            keys = sorted(map(self._key, members), key=lambda key: (len(key.text), key.text))[-count:]
        parts: dict[str, Value] = {}
        for key in keys:
            parts[key.text if key.text not in parts else _numbered(key.text, parts)] = key
        return Value(plan.name, "set", parts, size)

    def read_queue(self, value: Any, plan: _Plan) -> Value:
        entries = self.value(attributes_of(value).get("_queue"))
        return Value(plan.name, entries.kind, entries.parts, entries.size)

    def read_subclass(self, value: Any, plan: _Plan) -> Value:
        """Read an instance of a subclass of a built-in collection, which may have attributes besides its entries."""
        entries = _COLLECTIONS[plan.base](self, value, plan)
        attributes = {name: part for name, part in plan.layout.attributes(value).items() if name != "__orig_class__"}
        if not attributes:
            return entries
        return Value(plan.name, "record", {**self._record(plan.name, attributes).parts, "(entries)": entries})

    def _key(self, key: Any) -> Value:
        """Read a key of a map or a member of a set, as a scalar. Its text must not depend on what was read before."""
        if type(key) is int or type(key) is str:
            return self.value(key)
        plan = _plans.get(id_of(type(key))) or _new_plan(key)
        if plan.is_future:
            return Value(_future_key(key))
        if plan.formatter is not None:
            return Value(plan.formatter(key))
        if self._is_in_key:
            return Value(full_text(self.value(key)))
        values_left, self._values_left, self._is_in_key = self._values_left, MAX_VALUES_PER_KEY, True
        text = full_text(self.value(key))
        self._values_left, self._is_in_key = values_left - (MAX_VALUES_PER_KEY - self._values_left), False
        if len(text) > MAX_STRING_LENGTH:
            text = abbreviated(text, len(text), "characters", text.encode())
        return Value(text)


@lru_cache(MAX_VALUES)
def _read_integer(number: int) -> Value:
    return Value(integer(number))


@lru_cache(MAX_VALUES)
def _read_string(string: str) -> Value:
    return Value(quoted(string))


def _is_table_of_handlers(value: Any) -> bool:
    """Whether a value is a dict from classes of requests to functions."""
    if type(value) is not dict or not value:
        return False
    request, handler = next(iter(value.items()))
    return layout_of(handler).inherits(FunctionType, MethodType) and layout_of(request).inherits(type)


def _future_key(future: Any) -> str:
    """Name a task or future by the number that is its hash. Unlike its state, this number never changes."""
    number = attributes_of(future).get("_number")
    name = "future"
    if layout_of(future).inherits(asyncio.Task):
        name = printable_line(f"the task {str.__str__(asyncio.Task.get_name(future))}")
    return f"{name} #{number}" if type(number) is int else name


def _numbered(text: str, parts: Collection[str]) -> str:
    """Return an unused key for an entry whose key looks like an earlier one."""
    number = 2
    while f"{text} #{number}" in parts:
        number += 1
    return f"{text} #{number}"


_Read = Callable[[_Reader, Any, "_Plan"], Value]

_COLLECTIONS: Final[dict[type, _Read]] = {
    dict: _Reader.read_map,
    list: _Reader.read_list,
    tuple: _Reader.read_list,
    deque: _Reader.read_list,
    set: _Reader.read_set,
    frozenset: _Reader.read_set,
}


class _Plan:
    """How to read the instances of a class: with `formatter`, with `read`, or else as `constant`."""

    def __init__(self, layout: Layout) -> None:
        self.layout = layout
        self.name = printable_line(layout.name)
        self.base: Any = next((base for base in _COLLECTIONS if layout.inherits(base)), None)
        self.tuple_fields = layout.names_in("_fields") if self.base is tuple else []
        self.is_future = layout.inherits(asyncio.Future)
        self.formatter = scalar_formatter(layout)
        self.read = self._choose_method()
        self.constant = _NOT_STATE if layout.inherits(*_ENVIRONMENT) else Value(f"({self.name})")

    def _choose_method(self) -> _Read | None:
        layout = self.layout
        if self.tuple_fields:
            return _Reader.read_named_tuple
        if self.base is not None:
            return _COLLECTIONS[self.base] if layout.is_standard else _Reader.read_subclass
        if layout.inherits(asyncio.Queue):
            return _Reader.read_queue
        if layout.inherits(BaseException):
            return _Reader.read_exception
        if layout.inherits(*_ENVIRONMENT) or layout.is_opaque:
            return None
        return _Reader.read_object


_plans: Final[dict[int, _Plan]] = {}
"""By the id of the class."""


def _new_plan(value: Any) -> _Plan:
    if len(_plans) >= MAX_CACHED_LAYOUTS:
        _plans.clear()
    plan = _plans[id_of(type(value))] = _Plan(layout_of(value))
    return plan
