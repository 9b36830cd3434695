"""The clerk: stages 4 and 5."""

from contextlib import suppress

from lab1_pbservice.stage import STAGE

from common.host import CallFailed, Host
from common.protocol import GetView, Value
from lab1_pbservice.pbservice.messages import Operation


class Clerk:
    """One client. It does one operation at a time."""

    def __init__(self, host: Host, viewserver: str) -> None:
        self.host = host
        self.viewserver = viewserver
        self.primary = ""
        self.client = host.random.getrandbits(62) if STAGE >= 5 else 0
        self.number = 0

    async def get(self, key: str) -> str:
        """Return the value of `key`, or the empty string if it was never written."""
        return await self._send("get", key, "")

    async def put(self, key: str, value: str) -> None:
        """Set the value of `key`."""
        await self._send("put", key, value)

    async def append(self, key: str, value: str) -> None:
        """Add `value` to the end of the value of `key`."""
        await self._send("append", key, value)

    async def _send(self, kind: str, key: str, value: str) -> str:
        if STAGE < 4:
            raise NotImplementedError("the clerk is still to be written: lab1_pbservice/pbservice/clerk.py")
        if STAGE >= 5:
            self.number += 1
        operation = Operation(kind, key, value, self.client, self.number)
        while True:
            if self.primary:
                with suppress(CallFailed):
                    reply = await self.host.call(self.primary, operation, timeout=0.5)
                    if isinstance(reply, Value):
                        return reply.value
            await self.host.sleep(0.02)
            with suppress(CallFailed):
                self.primary = (await self.host.call(self.viewserver, GetView(), timeout=0.4)).primary
