"""Serves the disk of one real server.

The harness keeps the disk in its own memory. So it can discard unsynced data when it kills the server. In real files,
this data would survive SIGKILL.
"""

import asyncio
from collections.abc import Callable, Coroutine
from functools import partial
from pathlib import Path
from typing import Any, Final

from common import links
from common.disk import DiskFailed
from common.host import BadRequest
from common.protocol import Done
from common.storage import AppendToFile, DiskError, ListFiles, ReadFile, RemoveFile, RenameFile, SyncDisk, WriteFile
from common.tcp import MAX_RUNNING, MAX_UNSENT, Served, TcpHost
from common.wire import Malformed, RequestFrame, ResponseFrame
from labs.cluster.disks import MemoryDisk
from labs.processes.paced_channel import PacedChannel

FOLDER: Final = ".disks"
"""The subfolder of a network's folder for the socket files of disks. No server can have this name."""


class DiskConnection(PacedChannel, Served):
    """A connection from a server to its disk. All connections to one disk share a limit of unanswered requests."""

    def frame_received(self, frame: RequestFrame | ResponseFrame) -> None:
        # A single connection is slowed down long before it reaches this limit.
        if len(self._host.tasks) > 2 * MAX_RUNNING:
            raise Malformed("too many requests are waiting")
        super().frame_received(frame)

    def malformed(self, reason: str) -> None:
        """Do not print a malformed message's reason, because a server could fill the harness's output with them."""


class DiskServer:
    """Answers a server's requests to its disk. Call `open` before the server starts, and `close` when it is dead."""

    def __init__(self, net: Path, name: str, disk: MemoryDisk) -> None:
        self.endpoint: links.Endpoint
        """The address at which the server reaches its disk, after `open`."""
        self._file = net / FOLDER / name / name
        self._disk = disk
        self._host = TcpHost(name, net / FOLDER, on_crash=_report)
        self._host.connection_type = DiskConnection
        self._reading = asyncio.Lock()

    async def open(self) -> None:
        """Start to listen."""
        disk = self._disk
        await self._host.serve(
            {
                ListFiles: lambda _: self._read(disk.names),
                ReadFile: lambda request: self._read(partial(disk.read, _valid(request.name))),
                WriteFile: lambda request: _done(disk.write(request.name, request.data)),
                AppendToFile: lambda request: _done(disk.append(request.name, request.data)),
                RenameFile: lambda request: _done(disk.rename(request.old, request.new)),
                RemoveFile: lambda request: _done(disk.remove(request.name)),
                SyncDisk: lambda _: _done(disk.sync()),
            }
        )
        endpoint = links.read(self._file)
        assert endpoint is not None
        self.endpoint = endpoint

    async def _read(self, access: Callable[[], Coroutine[Any, Any, Any]]) -> Any:
        """Answer one read in each iteration of the event loop, unless too many answers are still unread.

        Otherwise, a server could ask for a large file many times without reading the answers, and fill our memory.
        """
        async with self._reading:
            await asyncio.sleep(0)
            if self.buffered() > MAX_UNSENT:
                raise BadRequest(f"{MAX_UNSENT} bytes of earlier answers are waiting: read them first")
            return await _checked(access())

    def buffered(self) -> int:
        """Return how many bytes of unread answers and unfinished requests are in our memory."""
        return sum(connection.buffered() for connection in self._host.connections)

    async def close(self) -> None:
        """Close all connections."""
        await self._host.close()


def _valid(name: str) -> str:
    """Return a file's name, or raise `BadRequest` if it is invalid.

    Call this before a request waits for its turn. Waiting requests with huge names would fill our memory.
    """
    try:
        return links.check_name(name)
    except ValueError as error:
        raise BadRequest(str(error)) from None


async def _checked(access: Coroutine[Any, Any, Any]) -> Any:
    """Await an access to the disk. If the disk rejects its arguments, raise `BadRequest`."""
    try:
        return await access
    except ValueError as error:
        raise BadRequest(str(error)) from None


async def _done(change: Coroutine[Any, Any, None]) -> Done | DiskError:
    """Await a change of the disk, and return the reply for the server."""
    try:
        await _checked(change)
    except DiskFailed as error:
        return DiskError(str(error))
    return Done()


def _report(error: BaseException) -> None:
    """Report a mistake in this module."""
    asyncio.get_running_loop().call_exception_handler({"message": "a disk cannot answer", "exception": error})
