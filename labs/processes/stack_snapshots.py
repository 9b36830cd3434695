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
from labs.go import goroutine_stacks
from labs.processes import logs, untrusted_files
from labs.processes.cluster_logs import MAX_TAIL_BYTES

SNAPSHOT_SUPPORT_FILE: Final = ".offers-snapshots"
"""A program in another language creates this file beside its socket file if it answers SIGUSR1."""
MAX_SNAPSHOT_BYTES: Final = 4 * 1024 * 1024
"""The harness reads at most this many bytes of a snapshot."""
SNAPSHOT_TIMEOUT: Final = 1.0
"""Seconds within which a server writes its snapshot. If it does not, its event loop is blocked."""
TRACEBACK_TIMEOUT: Final = 0.5
"""Seconds within which a blocked server writes a traceback."""


class _RawSnapshot(Snapshot):
    """A snapshot as a server writes it."""

    stacks: str = ""
    """The Go kit writes the stacks of its goroutines, in place of `tasks`."""


async def take(
    send: Callable[[signal.Signals], None], folder: Path, log: Path, patience: float, is_trusted: bool
) -> Snapshot:
    """Return a server's snapshot, or its traceback if its event loop is blocked.

    `send` sends a signal to the server. After SIGUSR1, the server writes its snapshot into `folder`. After SIGUSR2, it
    writes a traceback to `log`. The time limits for both are multiplied by `patience`.
    """
    if raw := await _request_snapshot(send, folder, patience):
        return raw
    size_before = logs.size_of(log)

    def trace() -> str:
        with log.open("rb") as file:
            file.seek(size_before)
            return file.read(MAX_TAIL_BYTES).decode(errors="replace")

    send(signal.SIGUSR2)
    await _wait_until(lambda: snapshot.is_whole(trace()), TRACEBACK_TIMEOUT * patience)
    places = snapshot.read_trace(trace())
    # Add the source code of each line, but only for a trusted server. Any other could name a secret file in its log.
    if is_trusted:
        places = [place.read() for place in places]
    return Snapshot("busy", tasks=[snapshot.Task("busy", places)])


async def take_if_supported(
    send: Callable[[signal.Signals], None], folder: Path, patience: float, source: Path | None
) -> Snapshot:
    """Return the snapshot of a program in another language, or an empty snapshot if the program offers none.

    A snapshot names the files and line numbers at which the program's tasks are. The source code of these lines is read
    from the folder `source`, and added. Pass None for an untrusted server, because it could name any file.
    """
    if untrusted_files.is_missing(folder / SNAPSHOT_SUPPORT_FILE):
        return Snapshot("running")
    raw = await _request_snapshot(send, folder, patience)
    if raw is None:
        return Snapshot("busy")
    raw.tasks += goroutine_stacks.goroutines(raw.stacks)
    if source is not None:
        raw.tasks = goroutine_stacks.with_source_lines(raw.tasks, source)
    return raw


async def _request_snapshot(
    send: Callable[[signal.Signals], None], folder: Path, patience: float
) -> _RawSnapshot | None:
    """Ask a server to write its snapshot. Return None if it does not."""
    file = folder / snapshot.FILE
    untrusted_files.remove(file)
    send(signal.SIGUSR1)
    if await _wait_until(file.exists, SNAPSHOT_TIMEOUT * patience):
        with contextlib.suppress(ValueError, RecursionError):  # a submission can write anything into this file
            return msgspec.json.decode(untrusted_files.read(file, MAX_SNAPSHOT_BYTES), type=_RawSnapshot)
    return None


async def _wait_until(condition: Callable[[], bool], within: float) -> bool:
    deadline = time.monotonic() + within
    while not condition() and time.monotonic() < deadline:
        await asyncio.sleep(POLL)
    return condition()
