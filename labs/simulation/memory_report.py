"""What a simulated server holds when a check of its memory fails: its largest collections, and its tasks.

The report states sizes, and guesses no cause. A leak can be one collection with many entries, many small collections
inside another one, a few long strings, or tasks that never end. Each of these has its form of row.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from common.snapshot import Task
from labs.cluster.waiting_tasks import solution_frames
from labs.support.text import pluralize
from labs.traces.variables import Value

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


def largest_collections(server: str, variables: Value) -> list[str]:
    """Return a heading, and a row for each of the largest variables. An inner collection follows if it is larger."""
    sizes: dict[str, defaultdict[str, _Size]] = {}
    for path, value in _outermost(variables, ""):
        sizes[path] = defaultdict(_Size)
        _measure(value, path, sizes[path][path], sizes[path], is_exact=True)
    weights = Counter({path: sum(size.weight for size in inner.values()) for path, inner in sizes.items()})
    rows = []
    for path, _ in (+weights).most_common(MAX_VARIABLES):
        largest = max(sizes[path], key=lambda inner: sizes[path][inner].weight)
        rows += [f"  {each}: {sizes[path][each]}" for each in dict.fromkeys([path, largest])]
    if not rows:
        return [f"No variable of {server} has a collection with entries, or a long string."]
    return [f"The largest collections of {server}:", *rows]


def _outermost(value: Value, path: str) -> list[tuple[str, Value]]:
    """Return the collections and scalars that are not inside a collection, with their paths."""
    if value.kind != "record":
        return [(path, value)]
    return [each for name, part in value.parts.items() for each in _outermost(part, value.path_of(path, name))]


def _measure(value: Value, path: str, size: _Size, sizes: defaultdict[str, _Size], is_exact: bool) -> None:
    """Add a value to `sizes`. Its strings count for `size`, which belongs to the nearest collection around them."""
    if value.kind == "scalar":
        size.string_bytes += _string_bytes(value.text)
        return
    if value.kind != "record":
        size = sizes[path]
        size.collections += 1
        size.entries += value.size
        size.is_exact &= is_exact
    size.has_all_strings &= value.is_whole
    for key, part in value.parts.items():
        if value.kind == "map":
            size.string_bytes += _string_bytes(key)
        inner_path = value.path_of(path, key if value.kind == "record" else "*")
        _measure(part, inner_path, size, sizes, is_exact and value.is_whole)


def _string_bytes(text: str) -> int:
    return sum(map(int, _LONG_STRING.findall(text))) if "checksum" in text else 0


def many_tasks(server: str, tasks: Sequence[Task], language: str) -> list[str]:
    """If a server has many tasks, return rows with their number, and with the place at which most of them wait."""
    if len(tasks) < MIN_TASKS:
        return []
    # Go reports only as many goroutines as fit into a buffer.
    count = f"at least {len(tasks):,} goroutines" if language == "go" else f"{len(tasks):,} tasks"
    places = Counter(frames[-1] for task in tasks if (frames := solution_frames(task.places)))
    rows = [f"  {waiting:,} at {place.short()}" for place, waiting in places.most_common(1)]
    return [f"{server} has {count}{':' if rows else '.'}", *rows]
