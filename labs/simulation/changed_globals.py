"""Find variables of modules and classes that change during a run.

In the simulation, all servers share these variables, but each real process has its own. So a lab that stores data in
them would behave differently in the two worlds, and one run could affect the next. To find such labs, this module
compares the variables before and after each run.
"""

import ast
import itertools
import linecache
import operator
import sys
from collections import deque
from collections.abc import Iterator, Mapping, Sequence
from random import Random
from types import ModuleType
from typing import Any, Final, NamedTuple

import msgspec

from common.snapshot import CodeLine

_CONTAINERS: Final = (list, set, deque, bytearray)
MAX_VALUE_LENGTH: Final = 40
"""The advice repeats a variable's first value only if its code has at most this many characters."""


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
        return all(map(operator.is_, self.namespace.values(), self.values, strict=True))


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


# --- the message -----------------------------------------------------------------------------------------------------


class _Definition(NamedTuple):
    """The statement that creates a variable."""

    name: str
    """The variable's name within its module, such as `ViewServer.pings`."""
    place: CodeLine
    statement: ast.AST | None

    def in_init(self) -> str:
        """Return the assignment that gives each object its own variable."""
        match self.statement:
            case ast.Assign(targets=[ast.Name(name)], value=value) | ast.AnnAssign(ast.Name(name), _, value) if value:
                source = ast.unparse(value)
                return f"self.{name} = {source if len(source) <= MAX_VALUE_LENGTH else '…'}"
        return f"self.{self.name.rpartition('.')[2]} = …"


def describe(full_names: Sequence[str]) -> str:
    """Say which variables have changed, where they are defined, and what to write instead."""
    found = [_definition(name) for name in full_names]
    # A variable also changes in each module that has imported it.
    own = [each for each in found if not isinstance(each.statement, ast.ImportFrom)] or found
    noun = "variable" if len(own) == 1 else "variables"
    return "\n".join(
        [
            f"the shared {noun} {', '.join(each.name for each in own)} changed during the run",
            *(f"  at {place.short()}" for place in dict.fromkeys(each.place for each in own)),
            "All simulated servers share the variables of classes and modules, but each real process has its own.",
            f"Write `{own[0].in_init()}` in `__init__` instead.",
        ]
    )


def _definition(full_name: str) -> _Definition:
    """Find a variable in its module's source. If no line there assigns it, the place is its class or its module."""
    module = full_name.rpartition(".")[0]
    if module not in sys.modules:
        module = module.rpartition(".")[0]
    name = full_name.removeprefix(f"{module}.")
    file = getattr(sys.modules[module], "__file__", None) or module
    try:
        tree = ast.parse("".join(linecache.getlines(file)))
    except SyntaxError:  # the file was edited during the run
        tree = ast.parse("")
    outer, _, attribute = name.partition(".")
    statement = _first_binding(tree, outer)
    scope = "<module>"
    if isinstance(statement, ast.ClassDef) and attribute:
        statement, scope = _first_binding(statement, attribute) or statement, outer
    return _Definition(name, CodeLine(file, statement.lineno if statement else 1, scope).read(), statement)


def _first_binding(scope: ast.AST, name: str) -> ast.stmt | None:
    """Return the least deeply nested statement in a module or class that assigns, defines or imports this name."""
    for node in ast.walk(scope):  # breadth first
        if isinstance(node, ast.stmt) and name in _bound_names(node):
            return node
    return None


def _bound_names(statement: ast.stmt) -> Iterator[str]:
    """Yield the names that a statement binds. An assignment to `a.b` counts as one to `b`."""
    targets: list[ast.expr] = []
    match statement:
        case ast.ClassDef(name):
            yield name
        case ast.ImportFrom(names=aliases):
            yield from (alias.asname or alias.name for alias in aliases)
        case ast.Assign():
            targets = statement.targets
        case ast.AnnAssign(target) | ast.AugAssign(target):
            targets = [target]
    for each in itertools.chain.from_iterable(map(ast.walk, targets)):
        match each:
            case ast.Name(name, ast.Store()) | ast.Attribute(_, name, ast.Store()):
                yield name
