"""Calls to a replicated service, in which any server can answer."""

from collections.abc import Sequence
from typing import Final, TypeVar

from common.host import CallFailed, Host
from common.wire import Request

TIMEOUT: Final = 1.0
"""Seconds to wait for a server before asking the next."""
PAUSE: Final = 0.02
"""Seconds between two tries."""

R = TypeVar("R")


class Replicas:
    """Remembers which server of each group to ask, and keeps to it while it answers."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._next: dict[tuple[str, ...], int] = {}

    async def try_one(self, servers: Sequence[str], request: Request[R]) -> R | None:
        """Return the reply of one of the servers. If none comes, pause and return None."""
        group = tuple(servers)
        index = self._next.get(group, 0)
        try:
            return await self._host.call(group[index], request, TIMEOUT)
        except CallFailed:
            self._next[group] = (index + 1) % len(group)
            await self._host.sleep(PAUSE)
            return None
