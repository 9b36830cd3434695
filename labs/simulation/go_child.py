"""The real process of a simulated Go server: its pipes, its frames and its watchdog.

The frames are described in `labs/go/simulation/kit/lockstep/steps.go`.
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

from common import platforms
from labs.simulation import determinism_guard
from labs.support import awake_clock

MAX_BUSY_CPU_SECONDS: Final = 5.0
"""A server may use this many seconds of CPU time without becoming idle. After that, it counts as hanging."""
MAX_LOOP_SEARCH_CPU_SECONDS: Final = 15.0
"""The same limit while the kit looks for the loop, which slows the loop down."""
WATCHDOG_INTERVAL: Final = 0.25
"""Real seconds between two polls of the watchdog, which checks whether the process hangs."""
MAX_POLLS_ASLEEP: Final = 8
"""If the watchdog finds a process asleep this many times in a row, the process is blocked in a system call."""
MAX_CPU_SECONDS_ASLEEP: Final = 0.005
"""A process that is asleep may wake up briefly. It uses less CPU time than this between two polls."""
STACK_DUMP_TIMEOUT: Final = 10.0
"""Real seconds to wait for each piece of output while a hanging server prints its stacks."""
READ_SIZE: Final = 1 << 16
"""The most bytes that are read from the process at once."""

_HEADER: Final = struct.Struct(">2sccqI")
"""The header of a frame: two zero bytes, the source, the kind, a number, and the length of the body."""
_LOCKSTEP: Final = b"L"
"""The value of the header's field "source" in the kit's frames. Go's runtime uses another value, for printed text."""
_OUTPUT_HEADER_PREFIX: Final = b"\0\0PB"
"""The first bytes of the header that Go's runtime writes before printed text."""

Frame = tuple[str, int, bytes]
"""The `FrameKind`, the number and the body of a frame."""


class FrameKind(StrEnum):
    """The kinds of frames, with the names that the kit has for them."""

    # To the process.
    MESSAGE = "M"
    TIMER = "T"
    LINKS = "K"
    GOROUTINES = "G"
    HEAP = "H"
    VARIABLES = "V"
    FIND_LOOP = "W"
    # From the process.
    IDLE = "I"
    BUSY = "B"
    SERVES = "S"
    CALLS = "C"
    GIVES_UP = "U"
    CANNOT_DIAL = "D"
    REPLIES = "R"
    LOCKS = "L"
    EXITS = "X"
    REFUSES = "F"
    LOOPS = "O"
    PIECE = "Z"
    PRINTED = "P"
    """Standard output or error. Go's runtime writes these frames."""
    # In both directions.
    ANSWER = "A"


class ChildExited(Exception):
    """The process has ended."""


class ChildHung(Exception):
    """The process does not become idle."""

    def __init__(self, is_asleep: bool) -> None:
        self.is_asleep = is_asleep
        """Whether the process is blocked in a system call. Otherwise it keeps computing."""


def encode_frame(kind: FrameKind, number: int = 0, body: bytes = b"") -> bytes:
    """Return a frame for the process."""
    return _HEADER.pack(b"\0\0", _LOCKSTEP, kind.encode(), number, len(body)) + body


class GoChild:
    """The running program of a Go server. It ends when `stop` is called, or when the simulation's process ends."""

    def __init__(
        self, words: Sequence[str], folder: str, environment: Mapping[str, str], descriptors: Sequence[int] = ()
    ) -> None:
        """The process inherits the open files in `descriptors`."""
        with determinism_guard.suspended():
            self._process = subprocess.Popen(
                words,
                cwd=folder,
                env=environment,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT,
                bufsize=0,
                pass_fds=descriptors,
            )
        assert self._process.stdin
        assert self._process.stdout
        self._input, self._output = self._process.stdin, self._process.stdout
        self._poll = select.poll()
        self._poll.register(self._output, select.POLLIN)
        self._unread = bytearray()
        self.is_searching = False
        """Whether the process has been asked to find a busy loop."""
        self._next_poll = 0.0
        self._used_at_first_poll: float | None = None
        """The CPU time of the process at the watchdog's first poll since the process was last idle."""
        self._used_at_last_poll = 0.0
        self._polls_asleep = 0
        self.note_idle()

    def send(self, frames: bytes) -> None:
        """Write to the process. If it has ended, do nothing: the next `receive` raises `ChildExited`."""
        unsent = memoryview(frames)
        with suppress(BrokenPipeError):
            while unsent:
                unsent = unsent[self._input.write(unsent) :]

    def receive(self) -> Frame:
        """Wait for the next frame. Raises `ChildExited` and `ChildHung`."""
        while (received := self._take_frame()) is None:
            if self._poll.poll(1000 * WATCHDOG_INTERVAL):
                self._read()
            if perf_counter() >= self._next_poll:
                self._check_for_hang()
        return received

    def ask_copy(self, question: bytes) -> bytes | None:
        """Send a question that a forked copy of the process answers in pieces. Return None if the copy has failed.

        The process sleeps meanwhile, so the watchdog rests. The copy has a time limit of its own. Raises `ChildExited`.
        """
        self.send(question)
        pieces: list[bytes] = []
        while True:
            while (received := self._take_frame()) is None:
                self._read()
            kind, status, body = received
            if kind == FrameKind.ANSWER:
                return None if status else b"".join(pieces)
            if kind == FrameKind.PIECE:
                pieces.append(body)

    def note_idle(self) -> None:
        """Tell the watchdog that all goroutines wait for something."""
        self._next_poll = perf_counter() + WATCHDOG_INTERVAL
        self._used_at_first_poll = None

    def _take_frame(self) -> Frame | None:
        """Remove the first frame from the unread bytes, and return it. Return None if it is not complete yet."""
        unread = self._unread
        if len(unread) < _HEADER.size:
            return None
        _, source, kind, number, length = _HEADER.unpack_from(unread)
        end = _HEADER.size + length
        if len(unread) < end:
            return None
        body = bytes(memoryview(unread)[_HEADER.size : end])
        del unread[:end]
        if source != _LOCKSTEP:
            return FrameKind.PRINTED, number, body
        return kind.decode(), number, body

    def _read(self) -> None:
        piece = os.read(self._output.fileno(), READ_SIZE)
        if not piece:
            raise ChildExited
        self._unread += piece
        self._polls_asleep = -1  # the next poll does not count, because the process may be waiting for the harness

    def _check_for_hang(self) -> None:
        """Raise `ChildHung` if the process has slept or computed for too long."""
        self._next_poll = perf_counter() + WATCHDOG_INTERVAL
        with suppress(psutil.Error):  # if the process has ended, `_read` will notice the end of its output
            times = psutil.Process(self._process.pid).cpu_times()
            used = times.user + times.system
            if used - self._used_at_last_poll < MAX_CPU_SECONDS_ASLEEP and platforms.is_asleep(self._process.pid):
                self._polls_asleep += 1
            else:
                self._polls_asleep = 0
            self._used_at_last_poll = used
            if self._used_at_first_poll is None:
                self._used_at_first_poll = used
            if self._polls_asleep >= MAX_POLLS_ASLEEP:
                raise ChildHung(is_asleep=True)
            if used - self._used_at_first_poll > (
                MAX_LOOP_SEARCH_CPU_SECONDS if self.is_searching else MAX_BUSY_CPU_SECONDS
            ):
                raise ChildHung(is_asleep=False)

    def last_stacks(self) -> str:
        """End a hanging process with SIGQUIT, and return the stacks of its goroutines, which Go then prints."""
        with suppress(ChildExited):
            self._process.send_signal(signal.SIGQUIT)
            while any(self._poll.poll(1000 * timeout) for timeout in awake_clock.timeouts(STACK_DUMP_TIMEOUT)):
                self._read()
        # The signal may have come between a header and its body, so the frames cannot be trusted any more.
        _, _, text = bytes(self._unread).rpartition(b"SIGQUIT")
        pieces = text.split(_OUTPUT_HEADER_PREFIX)[1:]
        rest_of_header = _HEADER.size - len(_OUTPUT_HEADER_PREFIX)
        return b"".join(piece[rest_of_header:] for piece in pieces).decode(errors="replace")

    def stop(self) -> int:
        """End the process, and return its exit status."""
        with determinism_guard.suspended():
            self._process.kill()
            self._input.close()
            self._output.close()
            return self._process.wait()
