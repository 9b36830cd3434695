"""Find variables of modules and classes that change during a run.

In the simulation, all servers share these variables, but each real process has its own. So a lab that stores data in
them would behave differently in the two worlds, and one run could affect the next. To find such labs, this module
compares the variables before and after each run.
"""

import itertools
import operator
import sys
from collections import deque
from collections.abc import Iterator, Mapping
from random import Random
from types import ModuleType
from typing import Any, Final

import msgspec

_CONTAINERS: Final = (list, set, deque, bytearray)


class _Namespace:
    """The variables of one namespace: a module, a class, or an object in a variable of a module."""

    def __init__(self, name: str, namespace: Mapping[str, Any]) -> None:
        self.name = name
        self.namespace = namespace
        self.names = list(namespace)
        self.values = list(namespace.values())
        self.variables = {f"{name}.{variable}": value for variable, value in _own(namespace)}
        """The program's own variables, by their full names."""
        self.containers = {
            full_name: value for full_name, value in self.variables.items() if _content(value) is not None
        }

    def is_unchanged(self) -> bool:
        """Whether all variables still refer to the same objects."""
        if list(self.namespace) != self.names:
            return False
        return all(map(operator.is_, self.namespace.values(), self.values))


class VariableValues(msgspec.Struct):
    """The variables at one moment, and the contents of those that are containers."""

    spaces: list[_Namespace]
    contents: dict[str, Any]


_namespace_cache: dict[str, tuple[int, list[_Namespace]]] = {}
"""The cache of `snapshot`: for each package, the length of `sys.modules` at the last search, and its namespaces."""


def snapshot(package: str) -> VariableValues:
    """Return the variables of a package: those of its modules, their classes, and objects in the modules."""
    module_count, spaces = _namespace_cache.get(package, (0, []))
    if module_count != len(sys.modules) or not all(space.is_unchanged() for space in spaces):
        spaces = list(_spaces(package))
        _namespace_cache[package] = len(sys.modules), spaces
    contents = {}
    for space in spaces:
        contents.update({name: _content(value) for name, value in space.containers.items()})
    return VariableValues(spaces, contents)


def changes(before: VariableValues, after: VariableValues) -> list[str]:
    """Return the names of the variables that have changed. Modules that were imported in the meantime do not count."""
    changed = [
        name for name, content in after.contents.items() if name in before.contents and before.contents[name] != content
    ]
    if before.spaces is not after.spaces:  # otherwise `snapshot` has found that no variable was assigned
        old = {space.name: space.variables for space in before.spaces}
        for space in after.spaces:
            if space.name not in old:
                continue
            old_variables = old[space.name]
            for name, value in space.variables.items():
                if name not in old_variables or old_variables[name] is not value:
                    changed.append(name)
    return list(dict.fromkeys(changed))


def _spaces(package: str) -> Iterator[_Namespace]:
    """Yield the namespaces of a package's modules, and those of the package's classes and objects in these modules."""
    for name, module in list(sys.modules.items()):
        if name == package or name.startswith(package + "."):
            yield _Namespace(name, vars(module))
            for variable, value in _own(vars(module)):
                if isinstance(value, type) and value.__module__ == name:
                    yield _Namespace(f"{name}.{variable}", vars(value))
                elif type(value).__module__.startswith(package):
                    yield _Namespace(f"{name}.{variable}", getattr(value, "__dict__", {}))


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
