"""What a simulated server holds when a check of its memory fails: its largest collections, and its tasks.

The report states sizes, and guesses no cause. A leak can be one collection with many entries, many small collections
inside another one, a few long strings, or tasks that never end. Each of these has its form of row.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from common.snapshot import Task
from labs.cluster.waiting_tasks import solution_frames
from labs.support.text import pluralize
from labs.traces.variables import MAX_STRING_LENGTH, Value

MAX_VARIABLES: Final = 5
"""The report names at most this many variables."""
MIN_TASKS: Final = 10
"""Fewer tasks are not mentioned."""
BYTES_PER_ENTRY: Final = 100
"""To compare collections with strings, an entry counts as this many bytes. The number only decides the order."""

_LONG_STRING: Final = re.compile(r"\((\d{1,15}) (?:bytes|characters), checksum \w+\)")
"""How the readers of both languages end a string of which they have left out the middle."""


@dataclass(slots=True)
class _Size:
    """The size of all collections or strings with one path, such as `log[*].votes`. Inner collections do not count."""

    collections: int = 0
    entries: int = 0
    string_bytes: int = 0
    is_exact: bool = True
    """False if the reader has left out entries of an outer collection, and with them some of these collections."""
    has_all_strings: bool = True

    @property
    def weight(self) -> int:
        return self.entries * BYTES_PER_ENTRY + self.string_bytes

    def __str__(self) -> str:
        if not self.collections:
            return f"a string of {self.string_bytes:,} bytes"
        text = pluralize(self.entries, "entry")
        if self.collections > 1:
            text += f" in {self.collections:,} collections"
        if not self.is_exact:
            text = f"at least {text}"
        if self.string_bytes:
            at_least = "" if self.is_exact and self.has_all_strings else "at least "
            text += f", with {at_least}{self.string_bytes:,} bytes in long strings"
        return text


class _Variable:
    """A collection or a scalar that is not inside a collection, with the sizes of all that it contains."""

    def __init__(self, path: str, value: Value) -> None:
        self.paths = [path]
        """Two objects often share a collection. Then it has one row for all its paths."""
        self._value = value
        self._sizes: defaultdict[str, _Size] = defaultdict(_Size)
        self._measure(value, path, self._sizes[path], set(), is_exact=True)

    @property
    def weight(self) -> int:
        return sum(size.weight for size in self._sizes.values())

    def is_like(self, path: str, value: Value) -> bool:
        """Whether another variable has the same name and an equal value."""
        return path.rpartition(".")[2] == self.paths[0].rpartition(".")[2] and value == self._value

    def rows(self) -> list[str]:
        """Return the variable's row. If its inner collections of one path are larger, add a row for these."""
        own = self.paths[0]
        largest = max(self._sizes, key=lambda path: self._sizes[path].weight)
        rows = [f"  {' = '.join(self.paths)}: {self._sizes[own]}"]
        return rows if largest == own else [*rows, f"  {largest}: {self._sizes[largest]}"]

    def _measure(self, value: Value, path: str, size: _Size, counted: set[str], is_exact: bool) -> None:
        """Add a value to the sizes. Its strings count for `size`, which belongs to the nearest collection around them.

        `counted` has the long strings of the current entry. Equal ones count once: an instance's accepted value and its
        decided value are usually one object.
        """
        if value.kind == "scalar":
            size.string_bytes += _new_string_bytes(value.text, counted)
        elif value.kind == "record":
            size.has_all_strings &= value.is_whole
            for name, part in value.parts.items():
                self._measure(part, value.path_of(path, name), size, counted, is_exact)
        else:
            self._measure_collection(value, path, is_exact)

    def _measure_collection(self, value: Value, path: str, is_exact: bool) -> None:
        size = self._sizes[path]
        size.collections += 1
        size.entries += value.size
        size.is_exact &= is_exact
        size.has_all_strings &= value.is_whole
        for key, part in value.parts.items():
            counted: set[str] = set()
            size.string_bytes += _new_string_bytes(key, counted)
            self._measure(part, value.path_of(path, "*"), size, counted, is_exact and value.is_whole)


def _new_string_bytes(text: str, counted: set[str]) -> int:
    """Return the length of the long strings in a text that are not yet `counted`, and add them to that set."""
    total = 0
    for found in _LONG_STRING.finditer(text):
        if found[0] not in counted and int(found[1]) > MAX_STRING_LENGTH:  # a few bytes can have a long text, too
            counted.add(found[0])
            total += int(found[1])
    return total


def largest_collections(server: str, state: Value) -> list[str]:
    """Return a heading, and the rows of the largest variables."""
    variables: list[_Variable] = []
    for path, value in _outermost(state, ""):
        if equal := next((each for each in variables if each.is_like(path, value)), None):
            equal.paths.append(path)
        elif (variable := _Variable(path, value)).weight:
            variables.append(variable)
    if not variables:
        return [f"No field of {server} has a collection with entries, or a long string."]
    largest = sorted(variables, key=lambda each: -each.weight)[:MAX_VARIABLES]
    return [f"The largest collections in the fields of {server}:", *(row for each in largest for row in each.rows())]


def _outermost(value: Value, path: str) -> Iterator[tuple[str, Value]]:
    """Yield the collections and scalars that are not inside a collection, with their paths."""
    if value.kind != "record":
        yield path, value
        return
    for name, part in value.parts.items():
        yield from _outermost(part, value.path_of(path, name))


def many_tasks(server: str, tasks: Sequence[Task], language: str) -> list[str]:
    """If a server has many tasks, return rows with their number, and with the place at which most of them wait."""
    if len(tasks) < MIN_TASKS:
        return []
    # Go reports only as many goroutines as fit into a buffer.
    count = f"at least {len(tasks):,} goroutines" if language == "go" else f"{len(tasks):,} tasks"
    places = Counter(frames[-1] for task in tasks if (frames := solution_frames(task.places)))
    rows = [f"  {waiting:,} at {place.short()}" for place, waiting in places.most_common(1)]
    return [f"{server} has {count}{':' if rows else '.'}", *rows]
