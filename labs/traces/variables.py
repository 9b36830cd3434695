"""The variables of a server at one moment, in the same form for Python and Go, and the changes between two moments.

The readers are in `labs/simulation`. The report, the debugger and the failures of memory all work on this form.
"""

import zlib
from collections.abc import Iterator
from typing import Final, Literal, NamedTuple

import msgspec

MAX_ENTRIES: Final = 2000
"""A reader keeps at most this many entries of one collection."""
MAX_VALUES: Final = 50_000
"""A reader stops entering collections after this many values of one server."""
MAX_STRING_LENGTH: Final = 200
"""Of a longer string, a reader keeps the beginning and the end, and adds its length and a checksum."""

ValueKind = Literal["scalar", "record", "map", "list", "set"]


class Value(msgspec.Struct, frozen=True, array_like=True, omit_defaults=True, gc=False):
    """A copy of a value. The state of a server is a record, whose parts are its variables."""

    text: str
    """A scalar as the language writes it, such as `"a"` or `nil`. For all other kinds, the name of the type."""
    kind: ValueKind = "scalar"
    parts: dict[str, Value] = {}
    """The fields by name, or the entries by the text of their key or index. A set's members are their own keys."""
    size: int = 0
    """The number of entries of a collection. If a reader has left some out, there are fewer `parts`.

    For a record it is 0, unless a reader has left out the fields.
    """

    @property
    def is_whole(self) -> bool:
        """Whether the reader has kept all entries."""
        return len(self.parts) >= self.size

    def path_of(self, path: str, key: str) -> str:
        """Return the path of one of the parts, such as `log[3]` or `view.primary`, given this value's own path."""
        if self.kind != "record":
            return f"{path}[{key}]"
        return f"{path}.{key}" if path else key


class Change(NamedTuple):
    """A variable, or a part of one, that differs between two moments. None means that it does not exist."""

    path: str
    old: Value | None
    new: Value | None


class Unreadable(Exception):
    """The variables of a server cannot be read. The message says why, as a clause such as `it is not running`."""


def abbreviated(text: str, length: int, unit: str, content: bytes, is_cut: bool = False) -> str:
    """Return the text of a long scalar, such as `"ab…yz" (300 characters, checksum 0c1f22e7)`.

    The middle of `text` is removed, unless it `is_cut` already. The checksum reveals a change in that part.
    """
    if not is_cut and len(text) > MAX_STRING_LENGTH:
        half = MAX_STRING_LENGTH // 2
        text = f"{text[:half]}…{text[-half:]}"
    return f"{text} ({length} {unit}, checksum {zlib.crc32(content):08x})"


def is_complete(value: Value) -> bool:
    """Whether the reader has left out nothing, at any depth. Otherwise a change can be missed."""
    return value.is_whole and all(is_complete(part) for part in value.parts.values() if part.kind != "scalar")


def changes(old: Value, new: Value, path: str = "") -> Iterator[Change]:
    """Yield the smallest parts that differ. An entry that a reader has left out is unknown, and so no change."""
    if old == new:
        return
    if old.kind == "scalar" or (old.kind, old.text) != (new.kind, new.text):
        yield Change(path, old, new)
        return
    for key, part in new.parts.items():
        if key in old.parts:
            if old.parts[key] != part:
                yield from changes(old.parts[key], part, new.path_of(path, key))
        elif old.is_whole:
            yield Change(new.path_of(path, key), None, part)
    if new.is_whole:
        for key, part in old.parts.items():
            if key not in new.parts:
                yield Change(old.path_of(path, key), part, None)
    if new.kind != "record" and old.size != new.size and not (old.is_whole and new.is_whole):
        yield Change(f"len({path})", Value(str(old.size)), Value(str(new.size)))
