"""The disks of real processes. Both implement the interface in `common/disk.py`.

`RemoteDisk` keeps its files in the memory of the test process. So the test decides what is left when the server is
killed. The server calls it as it calls other servers, and sends it the messages below. `FileDisk` is a folder of real
files.
"""

import contextlib
import math
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Final, TypeVar

from common import platforms
from common.disk import Disk, DiskFailed
from common.host import CallFailed, CallRefused, Host
from common.links import DISK, NAME, check_name
from common.protocol import Done
from common.wire import Reply, Request

R = TypeVar("R")


class DiskError(Reply):
    """The disk has failed, and the server should stop. All later changes and syncs fail, too, until it restarts."""

    reason: str


class ListFiles(Request[list[str]]):
    """Return the names of all files, sorted."""


class ReadFile(Request[bytes]):
    """Return the content of a file. It is empty if there is no such file."""

    name: str


class WriteFile(Request[Done | DiskError]):
    """Replace the content of a file, or create it."""

    name: str
    data: bytes


class AppendToFile(Request[Done | DiskError]):
    """Add data to the end of a file. If there is no such file, create it."""

    name: str
    data: bytes


class RenameFile(Request[Done | DiskError]):
    """Give a file another name. The disk refuses this if the file `old` does not exist."""

    old: str
    new: str


class RemoveFile(Request[Done | DiskError]):
    """Delete a file, if it exists."""

    name: str


class SyncDisk(Request[Done | DiskError]):
    """Make all earlier changes durable. The reply comes when they are durable."""


class RemoteDisk:
    """The disk behind the link `net/<name>/disk`."""

    def __init__(self, host: Host) -> None:
        self._host = host

    async def names(self) -> list[str]:
        return await self._ask(ListFiles())

    async def read(self, name: str) -> bytes:
        return await self._ask(ReadFile(name))

    async def write(self, name: str, data: bytes) -> None:
        await self._change(WriteFile(name, data))

    async def append(self, name: str, data: bytes) -> None:
        await self._change(AppendToFile(name, data))

    async def rename(self, old: str, new: str) -> None:
        await self._change(RenameFile(old, new))

    async def remove(self, name: str) -> None:
        await self._change(RemoveFile(name))

    async def sync(self) -> None:
        await self._change(SyncDisk())

    async def _change(self, request: Request[Done | DiskError]) -> None:
        reply = await self._ask(request)
        if isinstance(reply, DiskError):
            raise DiskFailed(reply.reason)

    async def _ask(self, request: Request[R]) -> R:
        try:
            return await self._host.call(DISK, request, timeout=math.inf)
        except CallFailed as error:
            raise DiskFailed(f"the disk does not answer: {error}") from None
        except CallRefused as error:
            raise ValueError(str(error)) from None


NAMES: Final = "."
"""The folder itself, which contains the names of the files. No file can have this name."""


class FileDisk:
    """Files in a folder, which is created if it does not exist. Nothing else may write there.

    A sync blocks the server. A server can do little before the sync is over, because its answers must wait. Starting
    the sync in a thread, and waiting for the thread, would take longer than the sync of a fast disk.
    """

    def __init__(self, folder: Path) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self._folder = folder
        self._changed: dict[str, int] = {}
        """An open descriptor of each file with unsynced data. Syncing it also reports the errors of earlier writes."""
        for name in (NAMES, *self._names()):  # An earlier server may have died before it synced them.
            self._open(name, os.O_RDONLY)
        self._failure = ""

    async def names(self) -> list[str]:
        return self._names()

    def _names(self) -> list[str]:
        return sorted(filter(NAME.fullmatch, os.listdir(self._folder)))  # without files such as .DS_Store or .nfs0001

    async def read(self, name: str) -> bytes:
        try:
            return self._path(name).read_bytes()
        except FileNotFoundError:
            return b""

    async def write(self, name: str, data: bytes) -> None:
        self._write(name, data, os.O_TRUNC)

    async def append(self, name: str, data: bytes) -> None:
        self._write(name, data, os.O_APPEND)

    async def rename(self, old: str, new: str) -> None:
        source, target = self._path(old), self._path(new)
        if not source.exists():
            raise ValueError(f"cannot rename {old!r} to {new!r}: there is no file {old!r}")
        with self._stops_at_errors():
            if old != new:
                self._forget(new)  # NFS replaces an open file in two steps, and a crash between them would lose it.
            source.rename(target)
            self._open(NAMES, os.O_RDONLY)
        if old in self._changed:
            self._changed[new] = self._changed.pop(old)

    async def remove(self, name: str) -> None:
        with self._stops_at_errors():
            self._forget(name)  # On NFS, closing a file can fail, for example at a quota.
            self._path(name).unlink(missing_ok=True)
            self._open(NAMES, os.O_RDONLY)

    async def sync(self) -> None:
        with self._stops_at_errors():
            for name, descriptor in [*self._changed.items()]:
                platforms.sync(descriptor)
                self._forget(name)

    def _path(self, name: str) -> Path:
        return self._folder / check_name(name)

    def _write(self, name: str, data: bytes, how: int) -> None:
        is_new = not self._path(name).exists()
        with self._stops_at_errors():
            descriptor = self._open(name, os.O_WRONLY | os.O_CREAT | how)
            if is_new:
                self._open(NAMES, os.O_RDONLY)
            rest = memoryview(data)
            while rest:
                rest = rest[os.write(descriptor, rest) :]

    def _open(self, name: str, how: int) -> int:
        """Open a file, and remember that the next sync must include it."""
        descriptor = os.open(self._folder / name, os.O_CLOEXEC | how, 0o644)
        self._forget(name)
        self._changed[name] = descriptor
        return descriptor

    def _forget(self, name: str) -> None:
        descriptor = self._changed.pop(name, None)
        if descriptor is not None:
            os.close(descriptor)

    @contextlib.contextmanager
    def _stops_at_errors(self) -> Iterator[None]:
        """Raise `DiskFailed` on any error, and on every use after it.

        After a failed sync, the system may have dropped the data. The next sync would then succeed although the data is
        lost.
        """
        if self._failure:
            raise DiskFailed(f"the disk has failed before: {self._failure}")
        try:
            yield
        except OSError as error:
            self._failure = str(error)
            raise DiskFailed(self._failure) from error


def find_disk(host: Host, place: Path) -> Disk | None:
    """Return the disk of a server. `place` is a folder, a link to the harness, or nothing if there is no disk."""
    if place.is_dir():
        return FileDisk(place)
    return RemoteDisk(host) if place.exists() else None
