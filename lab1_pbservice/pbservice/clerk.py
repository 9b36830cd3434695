"""The clerk: a client that sends each request to the primary until it gets an answer."""

from itertools import count
from typing import Any, Final

from common.host import BadRequest, CallFailed, Host
from common.protocol import PING_INTERVAL, GetView, Value
from common.wire import Request
from lab1_pbservice.pbservice.core import MAX_ENTRY
from lab1_pbservice.pbservice.messages import NotPrimary, Read, TooLong, Write

OPERATION_TIMEOUT: Final = 0.8
"""Seconds to wait for a reply. Together with the longest pause, this is less than the second of rule B6."""
FIRST_PAUSE: Final = 0.005
"""Seconds between the first two tries. Each further pause is twice as long, up to a ping interval."""


class Clerk:
    """One client. It does one operation at a time. Writes raise `BadRequest` if the key and value are too long."""

    def __init__(self, host: Host, viewserver: str) -> None:
        self.host = host
        self.viewserver = viewserver
        self.primary = ""
        """The last known primary, or "" if the clerk must ask the view service."""
        self.client = host.random.getrandbits(62)
        self._numbers = count(1)

    async def get(self, key: str) -> str:
        """Return the value of `key`, or the empty string if it was never written."""
        reply: Value = await self._ask(Read(key))
        return reply.value

    async def put(self, key: str, value: str) -> None:
        """Set the value of `key`."""
        await self._write(key, value, append=False)

    async def append(self, key: str, value: str) -> None:
        """Add `value` to the end of the value of `key`."""
        await self._write(key, value, append=True)

    async def _write(self, key: str, value: str, append: bool) -> None:
        write = Write(self.client, next(self._numbers), key, value, append)
        if len(key) + len(value) > MAX_ENTRY or isinstance(await self._ask(write), TooLong):
            raise BadRequest(
                f"The key {key[:100]!r} and its value would be too long: together at most {MAX_ENTRY} characters."
            )

    async def _ask(self, request: Request[Any]) -> Any:
        pause = FIRST_PAUSE
        while True:
            try:
                if not self.primary:
                    self.primary = (await self.host.call(self.viewserver, GetView(), timeout=OPERATION_TIMEOUT)).primary
                if self.primary:
                    reply = await self.host.call(self.primary, request, timeout=OPERATION_TIMEOUT)
                    if not isinstance(reply, NotPrimary):
                        return reply
            except CallFailed:
                pass  # The request may have been executed. Sending the same one again does no harm.
            self.primary = ""
            await self.host.sleep(pause)
            pause = min(2 * pause, PING_INTERVAL)
