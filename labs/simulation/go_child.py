"""The real process of a simulated Go server: its pipes, its frames and its watchdog.

The frames are described in `labs/course/go/simulation/kit/lockstep/steps.go`.
"""

import os
import select
import signal
import struct
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from enum import StrEnum
from time import perf_counter
from typing import Final

import psutil

from labs.simulation import guard

MOST_BUSY: Final = 5.0
"""A server may use this many seconds of processor time without coming to rest. Waiting for the processor is free."""
LOOK_EVERY: Final = 0.25
"""Real seconds between two looks of the watchdog."""
LOOKS_ASLEEP: Final = 8
"""A server is blocked in a system call if it sleeps in the middle of a step for this many looks in a row."""
LAST_WORDS_WITHIN: Final = 10.0
"""Real seconds in which a server that is stopped must go on printing its stacks."""

_HEADER: Final = struct.Struct(">2sccqI")

Frame = tuple[str, int, bytes]
"""Its `Kind`, its number and its body."""


class Kind(StrEnum):
    """The kinds of frames, with the names that the kit has for them."""

    # To the process.
    MESSAGE = "M"
    TIMER = "T"
    LINKS = "K"
    GOROUTINES = "G"
    HEAP = "H"
    # From the process.
    IDLE = "I"
    BUSY = "B"
    SERVES = "S"
    CALLS = "C"
    GIVES_UP = "U"
    REPLIES = "R"
    LOCKS = "L"
    EXITS = "X"
    REFUSES = "F"
    PRINTED = "P"
    """Standard output or error. Go's runtime writes these frames."""
    # In both directions.
    ANSWER = "A"


class Ended(Exception):
    """The process has ended."""


class Hangs(Exception):
    """The process does not come to rest."""

    def __init__(self, is_asleep: bool) -> None:
        self.is_asleep = is_asleep
        """Whether it is blocked in a system call. Otherwise it computes."""


def frame(kind: Kind, number: int = 0, body: bytes = b"") -> bytes:
    """Return a frame for the process."""
    return _HEADER.pack(b"", b"L", kind.encode(), number, len(body)) + body


class GoChild:
    """A running program. It ends with `stop`, or when this process does."""

    def __init__(self, words: Sequence[str], folder: str, environment: Mapping[str, str]) -> None:
        with guard.suspended():
            self._process = subprocess.Popen(
                words,
                cwd=folder,
                env=environment,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                bufsize=0,
            )
        assert self._process.stdin
        assert self._process.stdout
        self._input, self._output = self._process.stdin, self._process.stdout
        self._poll = select.poll()
        self._poll.register(self._output, select.POLLIN)
        self._unread = bytearray()
        self._next_look = 0.0
        self._busy_since: float | None = None
        """Its processor time at the watchdog's first look since it was last at rest."""
        self._last_seen = 0.0
        self._looks_asleep = 0
        self.rests()

    def send(self, frames: bytes) -> None:
        """Write to the process. If it has ended, `receive` says so."""
        left = memoryview(frames)
        with suppress(BrokenPipeError):
            while left:
                left = left[self._input.write(left) :]

    def receive(self) -> Frame:
        """Wait for the next frame. Raises `Ended` and `Hangs`."""
        while (found := self._whole_frame()) is None:
            if self._poll.poll(1000 * LOOK_EVERY):
                self._read()
            if perf_counter() >= self._next_look:
                self._look()
        return found

    def rests(self) -> None:
        """Tell the watchdog that all goroutines wait for something."""
        self._next_look, self._busy_since = perf_counter() + LOOK_EVERY, None

    def _whole_frame(self) -> Frame | None:
        unread = self._unread
        if len(unread) < _HEADER.size:
            return None
        _, source, kind, number, length = _HEADER.unpack_from(unread)
        end = _HEADER.size + length
        if len(unread) < end:
            return None
        body = bytes(memoryview(unread)[_HEADER.size : end])
        del unread[:end]
        return kind.decode() if source == b"L" else Kind.PRINTED, number, body

    def _read(self) -> None:
        piece = os.read(self._output.fileno(), 1 << 16)
        if not piece:
            raise Ended
        self._unread += piece
        self._looks_asleep = -1  # the next look may find it waiting for us

    def _look(self) -> None:
        self._next_look = perf_counter() + LOOK_EVERY
        with suppress(psutil.Error):  # if it has ended, so has its output
            process = psutil.Process(self._process.pid)
            used = sum(process.cpu_times()[:2])
            is_asleep = used == self._last_seen and process.status() == psutil.STATUS_SLEEPING
            self._last_seen, self._looks_asleep = used, self._looks_asleep + 1 if is_asleep else 0
            if self._busy_since is None:
                self._busy_since = used
            if self._looks_asleep >= LOOKS_ASLEEP or used - self._busy_since > MOST_BUSY:
                raise Hangs(self._looks_asleep >= LOOKS_ASLEEP)

    def last_stacks(self) -> str:
        """Make a process that hangs print the stacks of its goroutines, which ends it. Return them."""
        with suppress(Ended):
            self._process.send_signal(signal.SIGQUIT)
            while self._poll.poll(1000 * LAST_WORDS_WITHIN):
                self._read()
        # The signal may have come between a header and its body, so the frames cannot be trusted any more.
        text = bytes(self._unread).rpartition(b"SIGQUIT")[2]
        pieces = text.split(b"\0\0PB")[1:]
        return b"".join(piece[_HEADER.size - 4 :] for piece in pieces).decode(errors="replace")

    def stop(self) -> int:
        """End the process, and return its exit status."""
        with guard.suspended():
            self._process.kill()
            self._input.close()
            self._output.close()
            return self._process.wait()
