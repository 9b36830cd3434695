"""Calls to a group, of which any server may be dead."""

from math import inf
from typing import Final, TypeVar

from common.calls import Caller
from common.host import CallFailed, Host
from common.wire import Request

R = TypeVar("R")

TIMEOUT: Final = 0.7
"""Seconds to wait for a server before asking the next."""
PAUSE: Final = 0.02
LAST_PAUSE: Final = 0.5
"""Seconds between two tries. The pause begins with `PAUSE` and grows up to `LAST_PAUSE`."""


class GroupCaller:
    """Remembers which server of each group has answered last."""

    def __init__(self, host: Host) -> None:
        self.host = host
        self._caller = Caller(host)
        self._contacts: dict[str, int] = {}

    async def call(self, servers: list[str], request: Request[R], within: float = inf) -> R | None:
        """Ask one server after another. Return the first reply, or None.

        No call begins after `within` seconds. The last one can take much longer if its server was slow before.
        """
        deadline, index = self.host.now() + within, self._contacts.get(servers[0], 0)
        pause = PAUSE
        while self.host.now() < deadline:
            try:
                return await self._caller.call(servers[index % len(servers)], request, TIMEOUT)
            except CallFailed:
                self._contacts[servers[0]] = index = index + 1
                await self.host.sleep(pause)
                pause = min(1.5 * pause, LAST_PAUSE)
        return None
