"""The harness's own calls to servers. Their replies have limits, so that they cannot fill its memory."""

import asyncio
from collections.abc import Callable
from typing import Final, cast

import msgspec

from common import links
from common.tcp import Client
from common.wire import FrameReader
from labs.processes.paced_channel import PacedChannel

MAX_REPLY_BYTES: Final = 16 * 1024 * 1024
"""The maximum length of a reply to the harness, in bytes. The longest reply in a graded test has 12 MB."""
MAX_TOTAL_REPLY_BYTES: Final = 256 * 1024 * 1024
"""The maximum length of all replies to the harness during a test. No graded test needs more than 190 MB."""
BYTES_PER_ELEMENT: Final = 64
"""A decoded reply needs more memory than its bytes. So each element of a list or a map adds this much to its length."""


class HarnessClient(PacedChannel, Client):
    """The harness's own connection to a server. It limits how many bytes the server may send."""

    def __init__(self, endpoint: links.Endpoint, is_right: Callable[[], bool], count: Callable[[int], bool]) -> None:
        """`is_right` says whether the expected server listens at `endpoint`, and not another process.

        `count` is called with the length of each piece of a reply. It returns True if the replies in this test are too
        long in total.
        """
        super().__init__(endpoint)
        self._reader = FrameReader(MAX_REPLY_BYTES)
        self._is_right = is_right
        self._count = count

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        if self._is_right():
            super().connection_made(transport)
        else:
            cast(asyncio.Transport, transport).abort()

    def malformed(self, reason: str) -> None:
        self.connection_lost(ValueError(f"its reply is invalid: {reason}"))

    def data_received(self, data: bytes) -> None:
        if self._count(len(data)):
            self.abort()
        else:
            super().data_received(data)


def count_elements(value: object) -> int:
    """Count the elements of all lists and maps in a reply. All elements of one list or map have the same type."""
    if isinstance(value, msgspec.Struct):
        return sum(map(count_elements, msgspec.structs.astuple(value)))
    items = list(value.values()) if isinstance(value, dict) else value
    if not isinstance(items, list) or not items:
        return 0
    if isinstance(items[0], str | int | float):
        return len(items)
    return len(items) + sum(map(count_elements, items))
