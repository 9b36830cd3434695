"""The logs of a cluster's servers: mark events in them, copy them to the trace, and quote them in messages."""

import asyncio
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Final

from labs.cluster import Cluster
from labs.course.exception_hints import with_error_summary
from labs.course.tracebacks import ERROR_START, filter_traceback
from labs.go import race_reports
from labs.processes import logs
from labs.traces.events import Event
from labs.traces.message_bodies import MAX_BODY_LENGTH, truncate_text

LOG_TAIL_LINES: Final = 40
"""How many lines of a server's log are shown when it has stopped."""
MAX_TAIL_BYTES: Final = 65_536
"""The maximum total size of these lines, in bytes."""
MAX_LINE_LENGTH: Final = 1000
"""The maximum length of each line. Only the end of a longer line is shown."""


class ClusterLogs:
    """A folder with one log for each server."""

    def __init__(self, folder: Path, cluster: Cluster) -> None:
        folder.mkdir(parents=True, exist_ok=True)
        self.files: dict[str, Path] = {}
        self.left_out: dict[str, int] = {}
        """The number of bytes that were removed from each log."""
        self._folder = folder
        self._cluster = cluster
        self._began = datetime.now()
        self._followers: dict[str, logs.LogFollower] = {}
        self._writer = ThreadPoolExecutor(1)
        """The thread that changes logs. It may have to wait for a server, which can keep its own log locked."""

    def add(self, name: str) -> None:
        """Begin the log of a new server."""
        self.files[name] = self._folder / f"{name}.log"
        self.left_out[name] = 0
        self._followers[name] = logs.LogFollower(self.files[name], name)

    def follow(self, name: str) -> None:
        """Copy the new lines of a server's log to the trace, if the run is recorded."""
        recorder, now = self._cluster.recorder, self._cluster.now()
        if recorder is not None:
            for line in self._followers[name].lines():
                written_at = (line.time - self._began).total_seconds()
                if not 0 <= written_at < now:  # a server can write any time into its log
                    written_at = now
                recorder.add(Event(written_at, "log", name, text=truncate_text(line.text, MAX_BODY_LENGTH)))

    async def poll(self) -> None:
        """Copy the new lines of all logs to the trace, and shorten the logs that have become too long."""
        began = self._cluster.now()
        for name, file in list(self.files.items()):
            self.follow(name)
            if logs.size_of(file) > logs.MAX_LOG_BYTES:
                self.left_out[name] += await self.change(name, partial(logs.shorten, max_bytes=logs.MAX_LOG_BYTES))
                self._followers[name].skip()
        if self._cluster.recorder is not None:
            self._cluster.recorder.flush(began)

    async def shorten_all(self, max_bytes: int) -> None:
        """Wait for all changes to the logs, and then shorten those that have more than `max_bytes`."""

        def shorten(files: list[Path]) -> None:
            for file in files:
                logs.shorten(file, max_bytes)

        await asyncio.get_running_loop().run_in_executor(self._writer, shorten, list(self.files.values()))
        # End the thread now. Otherwise the episodes of a sweep would each keep one until the next garbage collection.
        self._writer.shutdown(wait=False)
        self._writer = ThreadPoolExecutor(1)

    def max_bytes_written(self) -> int:
        """Return the greatest number of bytes that one server has written to its log."""
        return max((self.left_out[name] + logs.size_of(file) for name, file in self.files.items()), default=0)

    def mark(self, name: str, event: str) -> asyncio.Future[None]:
        """Write a line about an event, such as "killed", to a server's log.

        Await the returned future only if the server is not running, because a running server can keep its log locked.
        """
        return self.change(name, partial(logs.append, text=f"--- {self._cluster.now():.3f} s: {event}\n"))

    def change[R](self, name: str, change: Callable[[Path], R]) -> asyncio.Future[R]:
        """Call `change` with the path of a server's log. The writer thread does this, after all earlier changes."""
        return asyncio.get_running_loop().run_in_executor(self._writer, change, self.files[name])

    def tail(self, name: str) -> str:
        """Return the last lines of a log, with a heading."""
        lines = logs.read_tail(self.files[name], MAX_TAIL_BYTES).splitlines()[-LOG_TAIL_LINES:]
        return f"The end of {self.files[name]}:\n" + "\n".join(f"    {line[-MAX_LINE_LENGTH:]}" for line in lines)

    def last_error(self, name: str, role: str) -> str:
        """Return the error that a server has printed since its last start, or else the end of its log."""
        since_start = self._since_start(name, role)
        error = ERROR_START.search(since_start)
        if error is None:
            return self.tail(name)
        return with_error_summary(filter_traceback(since_start[error.start() :]).strip())

    def data_race(self, name: str, role: str, source: Path | None) -> str:
        """Describe the data race that has ended a server in Go, or return "". See `race_reports.summary`."""
        race = race_reports.summary(name, self._since_start(name, role), source)
        log = f"{self._folder.name}/{self.files[name].name}"
        return race and f"{race}\n  Go's whole report is in {log}."

    def _since_start(self, name: str, role: str) -> str:
        return logs.read_tail(self.files[name], MAX_TAIL_BYTES).rpartition(f": start as {role}\n")[2]
