"""The recorder of a run: it collects events, passes them on to subscribers, and writes the trace.

If a trace is long, only its beginning and its end are kept. So a server that floods its peers cannot fill the disk.
With real processes the file grows during the run, and `lab trace --follow` can print it.
"""

import math
from bisect import bisect_right
from collections import deque
from collections.abc import Callable
from itertools import count
from operator import attrgetter
from pathlib import Path
from typing import IO, Final, NamedTuple

import msgspec

from labs.traces.events import TIME_DIGITS, Event, EventData, Header


class SizeLimit(NamedTuple):
    """The largest size of a part of a trace."""

    events: int
    bytes: int


HEAD_LIMIT: Final = SizeLimit(100_000, 12 * 1024**2)
"""This much of the beginning of a trace is always kept."""
TAIL_LIMIT: Final = SizeLimit(20_000, 4 * 1024**2)
"""This much of the end of a trace is always kept."""
FLUSH_THRESHOLD: Final = 10_000
"""When this many events are waiting to be written, the recorder calls `flush` itself."""


_time = attrgetter("t")


class Recorder:
    """Records the events of one run."""

    def __init__(
        self, header: Header, file: Path | None = None, start: SizeLimit = HEAD_LIMIT, end: SizeLimit = TAIL_LIMIT
    ) -> None:
        """Write the trace to `file`. If `file` is None, no event is saved, and only the subscribers get the events."""
        self.header = header
        self.file = file
        self._subscribers: list[Callable[[Event], None]] = []
        self._numbers = count(1)
        self._pending: list[Event] = []
        self._line: Event | None = None
        """The line that a simulated server has begun to print."""
        self._start_limit = start
        self._end_limit = end
        self._start_events = self._start_bytes = 0
        """The size of the beginning that is written so far."""
        self._end: deque[bytes] = deque()
        """The latest lines that did not fit into the beginning. `close` writes them."""
        self._end_bytes = 0
        self._left_out = 0
        self._latest = 0.0
        self._out: IO[bytes] | None = None
        self._encode = msgspec.json.Encoder().encode

    def add(self, event: Event) -> None:
        """Add an event. Lines from a server's log may come late, after events with a later time."""
        self.end_line()
        for callback in self._subscribers:
            callback(event)
        if self.file is not None:
            self._pending.append(event)
            if len(self._pending) >= FLUSH_THRESHOLD:
                self.flush()

    def add_output(self, time: float, server: str, piece: str) -> None:
        """Add a printed line, or a piece of one. A line without a newline ends before the next event."""
        if self._line is None or (self._line.t, self._line.src) != (time, server):
            self.end_line()
            self._line = Event(time, "log", server)
        self._line.text += piece
        if piece.endswith("\n"):
            self.end_line()

    def end_line(self) -> None:
        """End the printed line that has no newline yet, if there is one."""
        line, self._line = self._line, None
        if line is not None:
            line.text = line.text.rstrip()
            self.add(line)

    def subscribe(self, callback: Callable[[Event], None]) -> None:
        """Call `callback` with each event from now on, as it is added."""
        self._subscribers.append(callback)

    def number(self) -> int:
        """Return a new id for a call, unique in this trace."""
        return next(self._numbers)

    def flush(self, until: float = math.inf) -> None:
        """Write the events up to the time `until`, sorted by time.

        The file must stay sorted. So if an event is older than the last one written, it gets the time of that one.
        """
        if self.file is None:
            return
        if self._out is None:
            self.file.parent.mkdir(parents=True, exist_ok=True)
            self._out = self.file.open("wb")
            self._out.write(self._encode(self.header) + b"\n")
        self._pending.sort(key=_time)
        ready = bisect_right(self._pending, until, key=_time)
        for event in self._pending[:ready]:
            self._latest = round(max(self._latest, event.t), TIME_DIGITS)
            event.t = self._latest
            self._keep(self._encode(event) + b"\n")
        del self._pending[:ready]
        self._out.flush()

    def _keep(self, line: bytes) -> None:
        """Add a line to the trace.

        Only the beginning and the end of a long trace are saved. Lines at the beginning are written at once. Later
        lines are kept in memory, because they may belong to the end.
        """
        assert self._out is not None
        events = self._start_events + 1
        size = self._start_bytes + len(line)
        if not self._end and events <= self._start_limit.events and size <= self._start_limit.bytes:
            self._start_events, self._start_bytes = events, size
            self._out.write(line)
            return
        self._end.append(line)
        self._end_bytes += len(line)
        while len(self._end) > self._end_limit.events or self._end_bytes > self._end_limit.bytes:
            self._end_bytes -= len(self._end.popleft())
            self._left_out += 1

    def close(self) -> None:
        """Write the remaining events, and finish the file. Nothing can be added afterwards."""
        self.end_line()
        self.flush()
        if self._out is None:
            return
        if self._left_out:
            text = f"{self._left_out} events were left out here: only the beginning and the end of a long run are kept"
            time = msgspec.json.decode(self._end[0], type=Event).t if self._end else self._latest
            gap = Event(time, "note", text=text, subkind="gap", data=EventData(count=self._left_out))
            self._out.write(self._encode(gap) + b"\n")
        self._out.writelines(self._end)
        self._out.close()
        self._out = None
        self.file = None
