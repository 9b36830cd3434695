"""The shapes of a lab's messages: the names and types of their fields, as plain data.

Messages are sent as arrays, without names. So the process that has imported a solution describes its classes, and the
first `start` event of a trace carries this description. The readers of a trace then need no code of the solution.
"""

import sys
from collections.abc import Iterable, Iterator
from contextlib import suppress
from functools import lru_cache
from types import FunctionType, ModuleType
from typing import Any, Final

import msgspec
from msgspec import inspect

from common.wire import Request, reply_type

MAX_SHAPES_BYTES: Final = 200_000
"""The maximum size of all shapes together, in bytes of JSON. A larger description is ignored."""
_LIBRARIES: Final = frozenset((*sys.stdlib_module_names, "msgspec", "msgpack", "labs"))
_SCALAR_TYPES: Final = {
    inspect.IntType: "int",
    inspect.StrType: "str",
    inspect.BoolType: "bool",
    inspect.NoneType: "none",
}


class Shape(msgspec.Struct, omit_defaults=True):
    """A class whose objects are sent as arrays.

    A type is "int", "str", "bool", "none", "any", the index of a shape, `["list", item]`, `["dict", key, value]`,
    `["tuple", *items]` or `["or", *types]`.
    """

    name: str
    fields: dict[str, Any] = {}
    """The type of each field, in order."""
    tag: str | int | None = None
    """A value that identifies the class. The array begins with it, before the fields. None if the class has no tag."""
    reply: Any = None
    """The type of a request's reply. None if the class is not a request."""
    below: bool = False
    """Whether this is a request of a package that the lab builds on."""


def shapes_in(modules: Iterable[ModuleType], package: str = "") -> list[Shape]:
    """Describe the structs of these modules, and of the modules that they use. `package` is the lab's own package."""
    describer = _ShapeCollector(package)
    for record in _records(modules):
        with suppress(Exception):  # the annotations of a solution can be anything, and no run may fail because of that
            describer.add(record)
    return describer.shapes


@lru_cache(maxsize=4)
def shapes_of_solution(roles: ModuleType) -> list[Shape]:
    """Describe the structs of a solution. `roles` is the solution's module that says how to start each role."""
    return shapes_in([roles], roles.__name__.rpartition(".")[0])


def loaded_shapes() -> list[Shape]:
    """Describe all requests that this process has imported."""
    names = sorted({request.__module__ for request in Request.__subclasses__()})
    return _shapes_of_modules(*(sys.modules[name] for name in names if name in sys.modules))


@lru_cache(maxsize=1)
def _shapes_of_modules(*modules: ModuleType) -> list[Shape]:
    return shapes_in(modules)


def parse_shapes(description: Any) -> list[Shape]:
    """Return the shapes in a description that came from another process or a file. Empty if it is invalid."""
    with suppress(msgspec.MsgspecError, RecursionError, ValueError):
        encoded = msgspec.json.encode(description)
        if len(encoded) <= MAX_SHAPES_BYTES:
            return msgspec.json.decode(encoded, type=list[Shape])
    return []


def is_of_layer_below(request: type, package: str) -> bool:
    """Whether a request is defined in another lab's package than `package`.

    Official messages do not count. They are defined in `common`, or in a module outside of any package.
    """
    return "." in request.__module__ and not request.__module__.startswith((f"{package}.", "common."))


def _records(modules: Iterable[ModuleType]) -> Iterator[type]:
    """Yield the structs of these modules, and of all modules from which they import something, except libraries."""
    reached = list(dict.fromkeys(modules))
    for module in reached:  # the list grows during the loop
        for value in list(vars(module).values()):
            if not issubclass(type(value), type | FunctionType | ModuleType):
                continue
            home = value if isinstance(value, ModuleType) else sys.modules.get(value.__module__)
            if home is None or home.__name__.partition(".")[0] in _LIBRARIES:
                continue
            if home not in reached:
                reached.append(home)
            if isinstance(value, type) and issubclass(value, msgspec.Struct) and value.__module__ != Request.__module__:
                yield value


class _ShapeCollector:
    """Collects shapes. Each class gets one."""

    def __init__(self, package: str) -> None:
        self.shapes: list[Shape] = []
        self._package = package
        self._places: dict[Any, int] = {}

    def add(self, record: type) -> None:
        """Add a class, and the classes of its fields and replies."""
        place = self._places[record] if record in self._places else self._type(inspect.type_info(record))
        if not issubclass(record, Request):
            return
        shape = self.shapes[place]
        if shape.reply is None:
            shape.below = bool(self._package) and is_of_layer_below(record, self._package)
            shape.reply = self._type(inspect.type_info(reply_type(record)))

    def _type(self, info: inspect.Type) -> Any:
        match info:
            case inspect.StructType(array_like=True) | inspect.NamedTupleType():
                return self._record(info)
            case inspect.UnionType():
                return ["or", *map(self._type, info.types)]
            case inspect.TupleType():
                return ["tuple", *map(self._type, info.item_types)]
            case inspect.CollectionType():
                return ["list", self._type(info.item_type)]
            case inspect.DictType():
                return ["dict", self._type(info.key_type), self._type(info.value_type)]
        return _SCALAR_TYPES.get(type(info), "any")

    def _record(self, info: inspect.StructType | inspect.NamedTupleType) -> int:
        if info.cls not in self._places:
            shape = Shape(info.cls.__name__, tag=getattr(info, "tag", None))
            self._places[info.cls] = len(self.shapes)  # before the fields, which may contain this class again
            self.shapes.append(shape)
            shape.fields = {field.name: self._type(field.type) for field in info.fields}
        return self._places[info.cls]
