"""The clerk: a client that sends each request to the primary until it gets an answer."""

from contextlib import suppress

from common.host import CallFailed, Host
from common.protocol import GetView, Value

from .messages import Operation

TIMEOUT = 0.5
PAUSE = 0.05


class Clerk:
    """One client. It does one operation at a time."""

    def __init__(self, host: Host, viewserver: str) -> None:
        self.host = host
        self.viewserver = viewserver
        self.client = host.random.getrandbits(62)
        self.number = 0
        self.primary = ""

    async def get(self, key: str) -> str:
        """Return the value of `key`, or the empty string if it was never written."""
        return await self._execute("get", key, "")

    async def put(self, key: str, value: str) -> None:
        """Set the value of `key`."""
        await self._execute("put", key, value)

    async def append(self, key: str, value: str) -> None:
        """Add `value` to the end of the value of `key`."""
        await self._execute("append", key, value)

    async def _execute(self, kind: str, key: str, value: str) -> str:
        self.number += 1
        op = Operation(self.client, self.number, kind, key, value)
        if not self.primary:
            await self._find_primary()
        while True:
            if self.primary:
                with suppress(CallFailed):
                    reply = await self.host.call(self.primary, op, TIMEOUT)
                    if isinstance(reply, Value):
                        return reply.value
            await self.host.sleep(PAUSE)
            await self._find_primary()

    async def _find_primary(self) -> None:
        with suppress(CallFailed):
            self.primary = (await self.host.call(self.viewserver, GetView(), 0.4)).primary
