"""Calls to a replicated service, in which any server can answer."""

from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final

from common.host import CALL_TIMEOUT, CallFailed, Host
from common.wire import Reply, Request

TIMEOUT: Final = CALL_TIMEOUT
PAUSE: Final = 0.1
"""Seconds between two rounds of calls."""


class NotYet(Reply):
    """This server cannot help, but another one of its group may."""


async def ask_in_turn(host: Host, servers: Sequence[str], request: Request[Any]) -> Any:
    """Ask one server after the other, beginning with the first. Return None if none of them helps."""
    for server in servers:
        with suppress(CallFailed):
            reply = await host.call(server, request, TIMEOUT)
            if not isinstance(reply, NotYet):
                return reply
    return None
