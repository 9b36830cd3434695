"""Find the variables of a server in Python, starting from its handlers.

A server usually consists of a few objects that refer to each other, such as a key/value service and its Paxos peer.
Here, a *component* is an object that handles requests or has the host, or that has such an object in its attributes.
Each component is shown once, under its shortest path. All other objects are data. They are shown wherever they occur,
because a path that is the shortest now may be gone a moment later.
"""

from collections import deque
from collections.abc import Collection, Iterable
from functools import partial
from types import FunctionType, MethodType
from typing import Any, Final, NamedTuple

from common.clerk import serve_clerk
from labs.simulation.network import SimHost
from labs.simulation.python_objects import attributes_of, id_of, layout_of

MAX_COMPONENT_DEPTH: Final = 6
"""Components are looked for this many attributes away from the handlers."""

_CLERK_LOCK: Final = (serve_clerk.__code__.co_filename, "one_at_a_time")
"""The file and the name of a variable that every clerk's handlers use, but that is no part of a solution."""


class Roots(NamedTuple):
    """The top level of a server's state."""

    name: str
    """The class of the server, or "" if it is not a single object."""
    variables: dict[str, Any]
    paths: dict[int, str]
    """The path of each component, by its id. It is "" for the object whose attributes are the `variables`."""


def find_roots(handlers: Iterable[Any], main_classes: Collection[str] = ()) -> Roots:
    """Return the variables of a server.

    If objects refer to each other, the top one is that whose class is in `main_classes`, or else that of the last
    handler.
    """
    owners, captured = _used_by(handlers)
    graph = _Graph([*owners, *captured.values()], owners)
    names = {id_of(value): name for name, value in captured.items() if name != "self"}
    candidates = [value for value in [*reversed(owners), *captured.values()] if id_of(value) in graph.components]
    candidates.sort(key=lambda value: layout_of(value).name not in main_classes)
    tops = graph.tops(candidates)
    data = {name: value for name, value in captured.items() if id_of(value) not in graph.components}
    if len(tops) == 1:
        variables = _merged(attributes_of(tops[0]), data)
        return Roots(layout_of(tops[0]).name, variables, graph.paths({"": tops[0]}))
    named: dict[str, Any] = {}
    for top in reversed(tops):
        named = _merged(named, {names.get(id_of(top), layout_of(top).name): top})
    return Roots("", _merged(named, data), graph.paths(named))


def _used_by(handlers: Iterable[Any]) -> tuple[list[Any], dict[str, Any]]:
    """Return the objects whose methods are handlers, and the variables that nested functions use from outside."""
    owners: list[Any] = []
    captured: dict[str, Any] = {}
    seen: set[int] = set()
    pending = deque(handlers)
    while pending:
        handler = pending.popleft()
        if id_of(handler) in seen:
            continue
        seen.add(id_of(handler))
        if type(handler) is MethodType:
            owners.append(handler.__self__)
        elif type(handler) is partial:
            pending += [handler.func, *handler.args, *handler.keywords.values()]
        elif type(handler) is not FunctionType:
            owners.append(handler)
        else:
            for name, cell in zip(handler.__code__.co_freevars, handler.__closure__ or (), strict=True):
                if id_of(cell) in seen or (handler.__code__.co_filename, name) == _CLERK_LOCK:
                    continue
                seen.add(id_of(cell))
                try:
                    value = cell.cell_contents
                except ValueError:  # this variable has no value yet
                    continue
                if layout_of(value).inherits(FunctionType, MethodType, partial):
                    pending.append(value)
                else:
                    captured[_unused(name, captured)] = value
    return list({id_of(owner): owner for owner in owners}.values()), captured


def _merged(variables: dict[str, Any], others: dict[str, Any]) -> dict[str, Any]:
    merged = dict(variables)
    for name, value in others.items():
        if name not in merged or merged[name] is not value:
            merged[_unused(name, merged)] = value
    return merged


def _unused(name: str, names: Collection[str]) -> str:
    while name in names:
        name += "'"
    return name


class _Graph:
    """The objects that can be reached from some objects through attributes alone."""

    def __init__(self, starts: list[Any], owners: list[Any]) -> None:
        self._attributes: dict[int, dict[str, Any]] = {}
        holders: dict[int, list[int]] = {}
        found = [id_of(owner) for owner in owners]
        pending = deque((start, 0) for start in starts if not layout_of(start).is_opaque)
        while pending:
            value, depth = pending.popleft()
            if id_of(value) in self._attributes:
                continue
            objects = self._attributes[id_of(value)] = {}
            for name, part in attributes_of(value).items():
                if type(part) is SimHost:
                    found.append(id_of(value))
                elif depth < MAX_COMPONENT_DEPTH and not layout_of(part).is_opaque:
                    objects[name] = part
                    holders.setdefault(id_of(part), []).append(id_of(value))
                    pending.append((part, depth + 1))
        self.components: set[int] = set()
        while found:
            component = found.pop()
            if component in self._attributes and component not in self.components:
                self.components.add(component)
                found += holders.get(component, [])

    def tops(self, candidates: list[Any]) -> list[Any]:
        """Leave out the components that are parts of other ones. Of those that refer to each other, keep the first."""
        tops: list[tuple[Any, dict[int, str]]] = []
        for candidate in candidates:
            if not any(id_of(candidate) in parts for _, parts in tops):
                own_parts = self.paths({"": candidate})
                tops = [(top, parts) for top, parts in tops if id_of(top) not in own_parts]
                tops.append((candidate, own_parts))
        return [top for top, _ in tops]

    def paths(self, tops: dict[str, Any]) -> dict[int, str]:
        """Return the shortest path of each component that can be reached from `tops`, by its id."""
        paths = {id_of(top): path for path, top in tops.items()}
        pending = deque(paths)
        while pending:
            holder = pending.popleft()
            for name, part in self._attributes[holder].items():
                if id_of(part) in self.components and id_of(part) not in paths:
                    paths[id_of(part)] = f"{paths[holder]}.{name}" if paths[holder] else name
                    pending.append(id_of(part))
        return paths
