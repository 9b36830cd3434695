"""A server that adds text to a log when it is asked to."""

from common.host import Host
from common.protocol import Done
from common.wire import Request


class Add(Request[Done]):
    """Add text to the log. With `sync`, the text is durable before the server replies."""

    text: str
    sync: bool = True


class Log(Request[str]):
    """Return the whole log, as it is on the disk."""


class HasDisk(Request[bool]):
    """Return whether the server has a disk."""


async def writer(host: Host) -> None:
    """Answer the requests above."""
    disk = host.disk

    async def add(request: Add) -> Done:
        assert disk is not None
        await disk.append("log", request.text.encode())
        if request.sync:
            await disk.sync()
        return Done()

    async def log(_: Log) -> str:
        assert disk is not None
        return (await disk.read("log")).decode("latin-1")

    await host.serve({Add: add, Log: log, HasDisk: lambda _: disk is not None})


ROLES = {"writer": writer}
