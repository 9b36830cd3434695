"""Keep servers that flood the harness with messages from blocking its event loop.

The same loop watches time limits and resources. Left alone, it would handle all bytes that have arrived on all
connections before it does anything else, and that can take minutes. So the connections take turns, and together they
get only a few milliseconds in each iteration of the loop. A server that sends more has to wait.
"""

import asyncio
import time
from collections import deque
from functools import lru_cache
from typing import Final

from common.tcp import Channel
from labs.support.gc_tuning import reuse_large_buffers

CHUNK_BYTES: Final = 4096
"""A connection handles this many bytes in one turn."""
LARGE_CHUNK_BYTES: Final = 16 * CHUNK_BYTES
"""In the middle of a long message, one turn may handle up to this many bytes, because they only have to be copied."""
TIME_SLICE_SECONDS: Final = 0.01
"""When all connections together have worked for this many seconds, they wait for the event loop's next iteration."""


class PacedChannel(Channel):
    """The harness's end of a connection with a server."""

    _unread = memoryview(b"")

    def data_received(self, data: bytes) -> None:
        self._unread = memoryview(data)  # the earlier bytes are all handled, because reading was paused until then
        _pacer(self.loop).add(self)
        self.pause_reading(bool(self._unread), "waits for its turn")

    def take_turn(self) -> bool:
        """Handle some of the received bytes. Return whether there are more."""
        size = min(max(CHUNK_BYTES, self._reader.unfinished), LARGE_CHUNK_BYTES)
        piece, self._unread = self._unread[:size], self._unread[size:]
        if self.transport is not None and not self.transport.is_closing():
            super().data_received(bytes(piece))
        if not self._unread:
            self._unread = memoryview(b"")  # even an empty view keeps its bytes in memory
            self.pause_reading(False, "waits for its turn")
        return bool(self._unread)

    def buffered(self) -> int:
        return super().buffered() + len(self._unread)


class _Pacer:
    """The connections of one event loop that have bytes to handle."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._waiting: deque[PacedChannel] = deque()
        self._budget_left = TIME_SLICE_SECONDS
        reuse_large_buffers()

    def add(self, channel: PacedChannel) -> None:
        """Give a connection turns until it has handled its bytes."""
        self._waiting.append(channel)
        self._work()

    def _work(self) -> None:
        while self._waiting and self._budget_left > 0:
            channel = self._waiting.popleft()
            began = time.monotonic()
            if channel.take_turn():
                self._waiting.append(channel)
            self._budget_left -= time.monotonic() - began
            if self._budget_left <= 0:
                self._loop.call_soon(self._next_iteration)

    def _next_iteration(self) -> None:
        self._budget_left = TIME_SLICE_SECONDS
        self._work()


_pacer = lru_cache(maxsize=1)(_Pacer)
"""`_pacer(loop)` returns the pacer of this event loop. One cached pacer is enough: only one loop runs at a time."""
