"""Find variables of modules and classes that change during a run.

In the simulation, all servers share these variables, but each real process has its own. So a lab that stores data in
them would behave differently in the two worlds, and one run could affect the next. To find such labs, this module
compares the variables before and after each run.
"""

import itertools
import sys
from collections import deque
from collections.abc import Iterator, Mapping
from operator import is_
from random import Random
from types import ModuleType
from typing import Any, Final

import msgspec

_CONTAINERS: Final = (list, set, deque, bytearray)


class _Space:
    """The variables of one namespace: a module, a class, or an object in a variable of a module."""

    def __init__(self, name: str, namespace: Mapping[str, Any]) -> None:
        self.name = name
        self.namespace = namespace
        self.names = list(namespace)
        self.values = list(namespace.values())
        self.variables = {f"{name}.{variable}": value for variable, value in _own(namespace)}
        self.containers = {known: value for known, value in self.variables.items() if _content(value) is not None}

    def is_as_it_was(self) -> bool:
        """Whether all variables still refer to the same objects."""
        now = self.namespace
        return len(now) == len(self.values) and all(map(is_, now.values(), self.values)) and list(now) == self.names


class VariableValues(msgspec.Struct):
    """The variables at one moment, and the contents of those that are containers."""

    spaces: list[_Space]
    contents: dict[str, Any]


_known: dict[str, tuple[int, list[_Space]]] = {}
"""For each package, the result of the last search for variables, and how many modules were imported at that time."""


def snapshot(package: str) -> VariableValues:
    """Return the variables of a package: those of its modules, their classes, and objects in the modules."""
    modules, spaces = _known.get(package, (0, []))
    if modules != len(sys.modules) or not all(space.is_as_it_was() for space in spaces):
        spaces = list(_spaces(package))
        _known[package] = len(sys.modules), spaces
    return VariableValues(
        spaces, {name: _content(value) for space in spaces for name, value in space.containers.items()}
    )


def changes(before: VariableValues, after: VariableValues) -> list[str]:
    """Return the names of the variables that have changed. Modules that were imported in the meantime do not count."""
    changed = [name for name, content in after.contents.items() if before.contents.get(name, content) != content]
    if before.spaces is not after.spaces:
        old = {space.name: space.variables for space in before.spaces}
        for space in after.spaces:
            variables = old.get(space.name, space.variables)
            for name, value in space.variables.items():
                if name not in variables or variables[name] is not value:
                    changed.append(name)
    return list(dict.fromkeys(changed))


def _spaces(package: str) -> Iterator[_Space]:
    for name, module in list(sys.modules.items()):
        if name == package or name.startswith(package + "."):
            yield _Space(name, vars(module))
            for variable, value in _own(vars(module)):
                if isinstance(value, type) and value.__module__ == name:
                    yield _Space(f"{name}.{variable}", vars(value))
                elif type(value).__module__.startswith(package):
                    yield _Space(f"{name}.{variable}", getattr(value, "__dict__", {}))


def _own(namespace: Mapping[str, Any]) -> Iterator[tuple[str, Any]]:
    """Yield the variables that belong to the program. Names that begin and end with an underscore are Python's own."""
    for name, value in list(namespace.items()):
        if not (name.startswith("_") and name.endswith("_")) and not isinstance(value, ModuleType):
            yield name, value


def _content(value: Any) -> Any:
    """Return a copy of the content of `value`, to compare it later. Return None if `value` is not a container."""
    if isinstance(value, dict):
        return list(value.items())
    if isinstance(value, _CONTAINERS):
        return list(value)
    if isinstance(value, itertools.count):
        return repr(value)
    if isinstance(value, Random):
        return value.getstate()
    return None
