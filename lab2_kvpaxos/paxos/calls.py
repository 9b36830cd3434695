"""Calls to servers that may be slow.

A fixed timeout stops all progress if every reply takes a little longer. But a timeout that doubles after each failure
makes lost messages expensive. Only a late reply shows the difference between a slow server and a lost message. So after
a timeout, the next calls fail as early as before, but stay open in the background. `Retries` uses a late reply as the
answer, and `Caller` learns from it how long to wait.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from math import sqrt
from typing import Any, Final, TypeVar

from common.host import CallFailed, Host
from common.wire import Request

R = TypeVar("R")

LISTEN: Final = 10
"""A call stays open for this many timeouts. The number grows slowly with each further timeout, and has no limit."""
QUICK: Final = 0.1
"""A server that replies within this many seconds is not slow."""


class _Listener:
    """Calls that stay open in the background if another call has timed out recently."""

    def __init__(self, host: Host) -> None:
        self._host = host
        self._timeouts = 0
        self._listen_until = float("-inf")

    async def _call(self, address: str, request: Request[R], timeout: float, heard: Callable[[R, float], None]) -> R:
        """Call like `Host.call`. Pass the reply and the seconds that it took to `heard`, even if it is late."""
        host, began = self._host, self._host.now()
        try:
            if began < self._listen_until:
                return await self._keep_open(address, request, timeout, heard)
            self._timeouts = 0
            reply = await host.call(address, request, timeout=timeout)
        except CallFailed:
            if host.now() - began > 0.9 * timeout:  # Timers can end a little early.
                self._timeouts += 1
                self._listen_until = host.now() + self._open_for(timeout)
            raise
        heard(reply, host.now() - began)
        return reply

    def _open_for(self, timeout: float) -> float:
        return LISTEN * timeout * sqrt(self._timeouts)

    async def _keep_open(
        self, address: str, request: Request[R], timeout: float, heard: Callable[[R, float], None]
    ) -> R:
        host, began, limit = self._host, self._host.now(), self._open_for(timeout)
        replies: list[R] = []

        async def listen() -> None:
            with suppress(CallFailed):
                replies.append(await host.call(address, request, timeout=limit))
                heard(replies[0], host.now() - began)

        await asyncio.wait([host.spawn(listen())], timeout=timeout)
        if not replies:
            raise CallFailed(f"no reply from {address}")
        return replies[0]


class Retries(_Listener):
    """The tries of one operation. A reply to any of them is as good as a reply to the newest."""

    def __init__(self, host: Host) -> None:
        super().__init__(host)
        self._replies: list[Any] = []

    async def call(self, address: str, request: Request[R], timeout: float) -> R:
        """Call like `Host.call`, unless a late reply to an earlier try has arrived. Then return that reply."""
        if not self._replies:
            await self._call(address, request, timeout, lambda reply, _: self._replies.append(reply))
        reply: R = self._replies.pop()
        return reply


class Caller(_Listener):
    """Calls that wait longer for servers whose last reply was slow.

    `is_typical` returns False for replies that even a slow server sends at once, such as refusals.
    """

    def __init__(self, host: Host, is_typical: Callable[[Any], bool] = lambda _: True) -> None:
        super().__init__(host)
        self._is_typical = is_typical
        self.extra: dict[str, float] = {}
        """For each server, the seconds that are added to the timeout."""

    async def call(self, address: str, request: Request[R], timeout: float) -> R:
        """Call like `Host.call`. `timeout` is the timeout for a server that is not slow."""
        timeout += self.extra.get(address, 0.0)

        def heard(reply: R, seconds: float) -> None:
            if self._is_typical(reply):
                # The timeout grows in steps, so one reply after a long outage does not make it huge.
                self.extra[address] = 3 * min(seconds, timeout) if seconds > QUICK else 0.0

        return await self._call(address, request, timeout, heard)
