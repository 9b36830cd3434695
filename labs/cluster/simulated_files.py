"""The files on the disk of one server, and which changes to them survive its death.

This is a core: it neither waits nor draws random numbers. It keeps two versions of the files: those that the server
sees, and those that are on the disk for certain. The two versions differ in the changes that were not synced. When the
server dies, the caller decides which of these changes survive.

Files are numbered, as on a real disk, and a name refers to a number. So after a crash, a new file may have its data but
no name, or its name but no data. Every write creates a new file, and every append has a fixed position in one file.
"""

from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Any, Final, NamedTuple

from common.disk import CAPACITY, MAX_FILES, DiskFailed
from common.links import check_name

MAX_UNSYNCED: Final = 10_000
MAX_UNSYNCED_BYTES: Final = 2 * CAPACITY
"""The limits for the number of unsynced changes, and for their bytes. If either is exceeded, the disk fails.

A real system would write the oldest changes to the disk instead. But then a server could make its data durable
without a sync, by making many empty changes.
"""
MAX_SURVIVING_BYTES: Final = 4 * CAPACITY
"""If the files have more bytes than this after a death, the disk loses all of them.

When only some renames of a file survive, the file has several names, and each name gets a copy. With thousands of
renames, a server could fill the harness's memory.
"""


class DataChange(NamedTuple):
    """`data` was added at the end of a file, which had `at` bytes before."""

    file: int
    at: int
    data: bytes


class NameChange(NamedTuple):
    """Some names now refer to other files, or to no file.

    After a crash, either the whole change is on the disk, or nothing of it.
    """

    files: dict[str, int | None]
    """For each changed name, the number of its new file, or None if the name was removed."""
    nameless: int | None = None
    """The file that this change deletes or replaces, if there is one."""


Change = DataChange | NameChange

ChangeFate = list[Any]
"""How much of an unsynced change survives a crash, as JSON: `CHANGE_KEPT`, `CHANGE_LOST`, or a part of its data.

`["cut", 3]` keeps only the first three bytes. `["zeros", 3]` keeps the first three bytes, and sets all others to zero.
"""
CHANGE_KEPT: Final[ChangeFate] = []
CHANGE_LOST: Final[ChangeFate] = ["lost"]


def remains(change: Change, fate: ChangeFate) -> Change | None:
    """Return the part of a change that survives."""
    match fate, change:
        case [], _:
            return change
        case ["cut", length], DataChange(file, at, data):
            return DataChange(file, at, data[:length])
        case ["zeros", length], DataChange(file, at, data):
            return DataChange(file, at, data[:length].ljust(len(data), b"\0"))
    return None


@dataclass
class Files:
    """Numbered files, and the names that refer to them."""

    names: dict[str, int] = field(default_factory=dict)
    contents: dict[int, bytearray] = field(default_factory=dict)
    size: int = 0
    """The total size of all files, in bytes."""

    def apply(self, change: Change) -> None:
        """Make a change.

        If a file no longer has a name, it is kept until `forget` is called. A later change may give it a new name.
        """
        match change:
            case DataChange(file, at, data):
                content = self.contents.setdefault(file, bytearray())
                before = len(content)
                content.extend(bytes(max(0, at - before)))  # if earlier data was lost, fill the gap with zeros
                content[at : at + len(data)] = data
                self.size += len(content) - before
            case NameChange(files):
                for name, number in files.items():
                    if number is None:
                        self.names.pop(name, None)
                    else:
                        self.names[name] = number
                        self.contents.setdefault(number, bytearray())

    def forget(self, change: Change) -> None:
        """If this change left a file without a name, delete that file. Call this right after `apply(change)`."""
        if isinstance(change, NameChange) and change.nameless is not None:
            self.size -= len(self.contents.pop(change.nameless, b""))


class StoredFiles:
    """The files on one disk. The methods have the same names and meanings as in `common.disk.Disk`."""

    def __init__(self) -> None:
        self.capacity = CAPACITY
        """The number of bytes that fit on this disk."""
        self.changes = 0
        """The number of changes so far, synced or not."""
        self.unsynced: deque[Change] = deque()
        self._unsynced_bytes = 0
        self._seen = Files()
        """The files as the server sees them, with all changes."""
        self._durable = Files()
        """The files with only the synced changes."""
        self._last_file = 0
        """The number of the latest file. Files are numbered from 1."""

    @property
    def size(self) -> int:
        """The total size of the files that the server sees, in bytes."""
        return self._seen.size

    def names(self) -> list[str]:
        """Return the names of all files."""
        return sorted(self._seen.names)

    def read(self, name: str) -> bytes:
        """Return the content of a file."""
        number = self._seen.names.get(check_name(name))
        return b"" if number is None else bytes(self._seen.contents[number])

    def write(self, name: str, data: bytes) -> None:
        """Replace or create a file. Raises `DiskFailed` if it does not fit."""
        old = self._seen.names.get(check_name(name))
        old_size = 0 if old is None else len(self._seen.contents[old])
        self._check_space(len(data) - old_size)
        self._create(name, old)
        self._change(DataChange(self._last_file, 0, data))

    def append(self, name: str, data: bytes) -> None:
        """Add to a file, or create it. Raises `DiskFailed` if it does not fit."""
        self._check_space(len(data))
        number = self._seen.names.get(check_name(name))
        if number is None:
            self._create(name, None)
            number = self._last_file
        self._change(DataChange(number, len(self._seen.contents[number]), data))

    def rename(self, old: str, new: str) -> None:
        """Give a file another name. Raises `ValueError` if it does not exist."""
        number = self._seen.names.get(check_name(old))
        if number is None:
            raise ValueError(f"cannot rename {old!r} to {new!r}: there is no file {old!r}")
        if old != new:
            self._change(NameChange({old: None, check_name(new): number}, nameless=self._seen.names.get(new)))

    def remove(self, name: str) -> None:
        """Delete a file."""
        number = self._seen.names.get(check_name(name))
        if number is not None:
            self._change(NameChange({name: None}, nameless=number))

    def sync(self, until: int) -> None:
        """Make all changes up to number `until` durable. `self.changes` is the number of the latest change."""
        while self.changes - len(self.unsynced) < until:  # the difference is the number of synced changes
            change = self.unsynced.popleft()
            self._durable.apply(change)
            self._durable.forget(change)
            if isinstance(change, DataChange):
                self._unsynced_bytes -= len(change.data)

    def die(self, fate_of: Callable[[Change], ChangeFate]) -> list[ChangeFate]:
        """The server dies: keep only those parts of the unsynced changes that survive.

        Return the fate of each change.
        """
        fates = [fate_of(change) for change in self.unsynced]
        for change, fate in zip(self.unsynced, fates, strict=True):
            rest = remains(change, fate)
            if rest is not None:
                self._durable.apply(rest)
        files = {name: self._durable.contents[number] for name, number in self._durable.names.items()}
        if sum(map(len, files.values())) > MAX_SURVIVING_BYTES:
            files.clear()
        self._replace_all({name: bytes(content) for name, content in files.items()})
        return fates

    def lose(self) -> None:
        """Replace the disk by an empty one."""
        self._replace_all({})

    def flip(self, name: str, bit: int) -> None:
        """Flip one bit of a file. Bit 0 is the lowest bit of the first byte. The server must be dead."""
        number = self._seen.names[name]
        for files in (self._seen, self._durable):
            files.contents[number][bit // 8] ^= 1 << (bit % 8)

    def _replace_all(self, contents: dict[str, bytes]) -> None:
        """Replace all files by these, and make them durable. No two names refer to the same file then."""
        self.unsynced.clear()
        self._unsynced_bytes = 0
        self._seen, self._durable = Files(), Files()
        for change in self._changes_that_create(contents):
            self._seen.apply(change)
            self._durable.apply(change)

    def _changes_that_create(self, contents: dict[str, bytes]) -> Iterator[Change]:
        for name, content in contents.items():
            self._last_file += 1
            yield NameChange({name: self._last_file})
            yield DataChange(self._last_file, 0, content)

    def _check_space(self, more: int) -> None:
        if more > 0 and self.size + more > self.capacity:
            raise DiskFailed(f"the disk is full: {self.size} of {self.capacity} bytes are used, and {more} more needed")

    def _create(self, name: str, old: int | None) -> None:
        """Give `name` to a new, empty file. `old` is the number of the file that has this name now, if there is one."""
        if old is None and len(self._seen.names) >= MAX_FILES:
            raise DiskFailed(f"the disk is full: it has {MAX_FILES} files, which is the limit")
        self._last_file += 1
        self._change(NameChange({name: self._last_file}, nameless=old))

    def _change(self, change: Change) -> None:
        self._seen.apply(change)
        self._seen.forget(change)
        self.unsynced.append(change)
        self.changes += 1
        if isinstance(change, DataChange):
            self._unsynced_bytes += len(change.data)
        if len(self.unsynced) > MAX_UNSYNCED or self._unsynced_bytes > MAX_UNSYNCED_BYTES:
            raise DiskFailed(f"{len(self.unsynced)} changes with {self._unsynced_bytes} bytes were not synced")
