"""Keep a peer's persistent state in one file.

Invariant: the file always has one whole state, so the snapshot and the log belong together. Writing all of it after
each change is slow for a large snapshot, but short to read.
"""

import asyncio
from collections.abc import Callable
from typing import Final

import msgspec

from common.disk import Disk
from raftkv.core import Stable

FILE: Final = "state"
DRAFT: Final = "draft"


class Storage:
    """Without a disk, it keeps nothing."""

    def __init__(self, disk: Disk | None) -> None:
        self._disk = disk
        self._saved = Stable()
        self._one_at_a_time = asyncio.Lock()

    async def load(self) -> Stable:
        """Return the state that was saved last."""
        if self._disk is not None and (data := await self._disk.read(FILE)):
            self._saved = msgspec.msgpack.decode(data, type=Stable)
        return self._saved

    async def save(self, current: Callable[[], Stable]) -> None:
        """Return when the state of this moment, or a later one, is durable. Callers that wait share one write."""
        if self._disk is None:
            return
        async with self._one_at_a_time:
            state = current()
            if state != self._saved:
                await self._disk.write(DRAFT, msgspec.msgpack.encode(state))
                await self._disk.sync()
                await self._disk.rename(DRAFT, FILE)
                await self._disk.sync()
                self._saved = state
