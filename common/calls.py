"""Calls to servers that may be slow. The reference solutions use them. The graded tests do not require them.

A fixed timeout stops all progress if every reply takes a little longer. But a timeout that doubles after each failure
makes lost messages expensive. Only a late reply shows the difference between a slow server and a lost message. So after
a timeout, the next calls fail as early as before, but stay open in the background. `Retries` uses a late reply as the
answer, and `Caller` learns from it how long to wait.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from math import inf, sqrt
from typing import Any, Final, TypeVar

from common.host import CallFailed, Host
from common.wire import Request

R = TypeVar("R")

LISTEN: Final = 10
"""A call stays open for this many timeouts. The number grows slowly with each further timeout, and has no limit."""
QUICK: Final = 0.1
"""A server that replies within this many seconds is not slow."""
NEARLY: Final = 0.9
"""This share of a timeout counts as all of it, because timers can end a little early."""


class Retries:
    """Makes the calls for one operation, one at a time, and accepts a late reply to an earlier try.

    Create a new `Retries` for each operation. Use it only if a reply to any try is as good as a reply to the newest.
    """

    def __init__(self, host: Host) -> None:
        self._host = host
        self._deadline = inf
        self._timeouts = 0
        self._replies: list[Any] = []

    def call(self, address: str, request: Request[R], timeout: float) -> Awaitable[R]:
        """Call like `Host.call`, unless a late reply to an earlier try has arrived. Then return that reply."""
        # Nearly all operations need only one try. To keep it cheap, only the next try notices that it has timed out.
        now = self._host.now()
        self._timeouts += now > self._deadline
        self._deadline = now + NEARLY * timeout
        return (self._call_again if self._timeouts else self._host.call)(address, request, timeout)

    async def _call_again(self, address: str, request: Request[R], timeout: float) -> R:
        if not self._replies:
            await _keep_open(self._host, address, request, timeout, self._timeouts, self._replies.append)
        reply: R = self._replies.pop()
        return reply


class Caller:
    """Calls that wait longer for servers whose last reply was slow.

    `is_typical` returns False for replies that even a slow server sends at once, such as refusals.
    """

    def __init__(self, host: Host, is_typical: Callable[[Any], bool] = lambda _: True) -> None:
        self._host = host
        self._is_typical = is_typical
        self._timeouts = 0
        self._listen_until = -inf
        self.extra: dict[str, float] = {}
        """For each slow server, the seconds that are added to the timeout."""

    async def call(self, address: str, request: Request[R], timeout: float) -> R:
        """Call like `Host.call`. `timeout` is the timeout for a server that is not slow."""
        host, began = self._host, self._host.now()
        timeout += self.extra.get(address, 0.0)
        try:
            if began < self._listen_until:
                heard = partial(self._heard, address, began, timeout)
                return await _keep_open(host, address, request, timeout, self._timeouts, heard)
            self._timeouts = 0
            reply = await host.call(address, request, timeout)
        except CallFailed:
            if host.now() - began > NEARLY * timeout:
                self._timeouts += 1
                self._listen_until = host.now() + _open_for(timeout, self._timeouts)
            raise
        self._heard(address, began, timeout, reply)
        return reply

    def _heard(self, address: str, began: float, timeout: float, reply: object) -> None:
        seconds = self._host.now() - began
        if seconds > QUICK and self._is_typical(reply):
            # The timeout grows in steps, so one reply after a long outage does not make it huge.
            self.extra[address] = 3 * min(seconds, timeout)
        elif address in self.extra and self._is_typical(reply):
            del self.extra[address]


def _open_for(timeout: float, timeouts: int) -> float:
    return LISTEN * timeout * sqrt(timeouts)


async def _keep_open(
    host: Host, address: str, request: Request[R], timeout: float, timeouts: int, heard: Callable[[R], None]
) -> R:
    """Call like `Host.call`, after this many `timeouts`. Pass the reply to `heard`, even if it is late."""
    replies: list[R] = []

    async def listen() -> None:
        with suppress(CallFailed):
            replies.append(await host.call(address, request, _open_for(timeout, timeouts)))
            heard(replies[0])

    await asyncio.wait([host.spawn(listen())], timeout=timeout)
    if not replies:
        raise CallFailed(f"no reply from {address}")
    return replies[0]
