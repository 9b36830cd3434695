"""Read the servers' logs, and cut those that grow too long, so that no server can fill the disk."""

import os
import re
from datetime import datetime, time, timedelta
from pathlib import Path
from typing import Final, NamedTuple

MAX_OUTPUT_BYTES: Final = 64 * 2**20
"""The bytes that a server may print in the sandbox, unless staff set another limit."""
MAX_LOG_BYTES: Final = 4 * 1024 * 1024
"""The maximum length of a log, in bytes. If a log is longer, its middle is removed."""
HEAD_BYTES: Final = 256 * 1024
TAIL_BYTES: Final = 64 * 1024
"""The number of bytes that are kept at the start and at the end of a log that is too long."""
MAX_SAVED_LOG_BYTES: Final = HEAD_BYTES + TAIL_BYTES
"""The maximum length of a submission's log after the test, so that all logs together do not fill the disk."""
MAX_READ_BYTES: Final = 64 * 1024
"""At most this many new bytes of a log are read at a time. If more are new, the older ones are skipped."""
HALF_A_DAY: Final = timedelta(hours=12)

_MARK: Final = re.compile(r"--- \d+\.\d{3} s: ")
"""A line that the harness wrote to the log."""
_TIMESTAMPED_LINE: Final = re.compile(r"(?P<time>\d\d:\d\d:\d\d\.\d{6}) (?P<name>\S+) (?P<text>.*)")
"""A line that was written by `Host.log`."""


class LogLine(NamedTuple):
    """A line of a log. Its time is the one that `Host.log` wrote, or else the time when the harness read the line."""

    time: datetime
    text: str


class LogFollower:
    """Reads new lines of one server's log."""

    def __init__(self, log: Path, name: str) -> None:
        self._log = log
        self._name = name
        self._position = 0
        self._unfinished_line = ""

    def lines(self) -> list[LogLine]:
        """Return the complete lines that the server has written since the last call."""
        size = size_of(self._log)
        if size < self._position:  # the server has shortened its log
            self._position = 0
        if size == self._position:
            return []
        start = max(self._position, size - MAX_READ_BYTES)
        with self._log.open("rb") as file:
            file.seek(start)
            new = file.read(size - start).decode(errors="replace")
        read_at = datetime.now()
        if start > self._position:
            self._unfinished_line = f"… ({start - self._position} bytes)\n"
            _, _, new = new.partition("\n")  # the start of this line was skipped
        self._position = size
        *lines, rest = (self._unfinished_line + new).split("\n")
        self._unfinished_line = rest[:MAX_READ_BYTES]  # the server may never end this line
        return [self._line(line, read_at) for line in lines if line.strip() and not _MARK.match(line)]

    def _line(self, line: str, read_at: datetime) -> LogLine:
        stamped = _TIMESTAMPED_LINE.fullmatch(line.rstrip())
        if stamped is None or stamped["name"] != self._name:
            return LogLine(read_at, line.rstrip())
        try:
            written_at = datetime.combine(read_at.date(), time.fromisoformat(stamped["time"]))
        except ValueError:
            return LogLine(read_at, line.rstrip())
        if written_at - read_at > HALF_A_DAY:  # the line was written before midnight, and read after it
            written_at -= timedelta(days=1)
        return LogLine(written_at, stamped["text"])

    def skip(self) -> None:
        """Ignore everything that is in the log now."""
        self._position = size_of(self._log)
        self._unfinished_line = ""


def size_of(log: Path) -> int:
    """Return the length of a log in bytes, or 0 if it does not exist yet."""
    try:
        return log.stat().st_size
    except FileNotFoundError:
        return 0


def append(log: Path, text: str) -> None:
    """Add text at the end of a log."""
    with log.open("a") as file:
        file.write(text)


def read_tail(log: Path, max_bytes: int) -> str:
    """Return the end of a log, at most `max_bytes` bytes. The log may be huge: a server can make it sparse."""
    with log.open("rb") as file:
        size = file.seek(0, os.SEEK_END)
        file.seek(max(0, size - max_bytes))
        return file.read(max_bytes).decode(errors="replace")


def shorten(log: Path, max_bytes: int) -> int:
    """Remove the middle of a log of more than `max_bytes` bytes, and write a note. Return the number of bytes removed.

    The server keeps writing to the same file. It appends, so its new lines come after the note. But lines that the
    server writes while this function runs may be lost, or come before the note.
    """
    size = size_of(log)
    if size <= max_bytes:
        return 0
    with log.open("rb+") as file:
        file.seek(size - TAIL_BYTES)
        _, _, end = file.read(TAIL_BYTES).partition(b"\n")  # keep only whole lines
        file.truncate(HEAD_BYTES)
        left_out = size - HEAD_BYTES - len(end)
    note = f"\n--- {left_out} bytes were left out here: a log has at most {max_bytes // 1024} KiB\n"
    with open(log, "ab") as file:
        file.write(note.encode() + end)
    return left_out
