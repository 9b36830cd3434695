"""Ask a server's process what it is doing."""

import asyncio
import contextlib
import signal
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final

import msgspec

from common import snapshot
from common.snapshot import Snapshot
from labs.cluster import POLL
from labs.processes import files, logs
from labs.processes.cluster_logs import MAX_TAIL

MAX_SNAPSHOT: Final = 4 * 1024 * 1024
"""The harness reads at most this many bytes of a snapshot."""
SNAPSHOT_WITHIN: Final = 1.0
"""Seconds within which a server writes its snapshot. If it does not, its event loop is blocked."""
TRACE_WITHIN: Final = 0.5
"""Seconds within which a blocked server writes a traceback."""


async def take(
    send: Callable[[signal.Signals], None], folder: Path, log: Path, patience: float, is_trusted: bool
) -> Snapshot:
    """Return a server's snapshot, or its traceback if its event loop is blocked. `send` sends it a signal."""
    file = folder / snapshot.FILE
    files.remove(file)
    send(signal.SIGUSR1)
    if await _soon(file.exists, SNAPSHOT_WITHIN * patience):
        with contextlib.suppress(ValueError, RecursionError):  # a submission can write anything into this file
            return msgspec.json.decode(files.read(file, MAX_SNAPSHOT), type=Snapshot)
    before = logs.size_of(log)

    def trace() -> str:
        with log.open("rb") as file_of_log:
            file_of_log.seek(before)
            return file_of_log.read(MAX_TAIL).decode(errors="replace")

    send(signal.SIGUSR2)
    await _soon(lambda: snapshot.is_whole(trace()), TRACE_WITHIN * patience)
    places = snapshot.read_trace(trace())
    if is_trusted:  # a server could write the name of any file into its log
        places = [place.read() for place in places]
    return Snapshot("busy", tasks=[snapshot.Task("busy", places)])


async def _soon(condition: Callable[[], bool], within: float) -> bool:
    deadline = time.monotonic() + within
    while not condition() and time.monotonic() < deadline:
        await asyncio.sleep(POLL)
    return condition()
