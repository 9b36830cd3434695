"""Calls to a replicated service."""

from contextlib import suppress
from typing import Final, TypeVar

from lab3_shardkv.stage import STAGE

from common.host import CallFailed, Host
from common.wire import Reply, Request

PAUSE: Final = 0.1
"""Seconds between two rounds of calls."""

R = TypeVar("R")


class NotYet(Reply):
    """This server is behind. Another one of its group may be able to answer."""


class Caller:
    """Asks the servers of a group in turn, beginning with the one that answered last."""

    def __init__(self, host: Host) -> None:
        self.host = host
        self.answered_last: dict[tuple[str, ...], int] = {}

    async def ask(self, servers: list[str], request: Request[R]) -> R | None:
        """Return the first useful reply, or None after one round without any."""
        first = self.answered_last.get(tuple(servers), 0)
        order = servers[first:] + servers[:first] if STAGE >= 3 else servers[:1]
        for server in order:
            with suppress(CallFailed):
                reply = await self.host.call(server, request)
                if not isinstance(reply, NotYet):
                    self.answered_last[tuple(servers)] = servers.index(server)
                    return reply
        return None
