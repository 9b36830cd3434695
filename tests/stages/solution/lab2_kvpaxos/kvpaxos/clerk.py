"""The clerk: stages 6 and 7."""

import math
from typing import Final

from lab2_kvpaxos.stage import STAGE

from common.host import CallFailed, Host
from lab2_kvpaxos.kvpaxos.messages import Operation

TIMEOUT: Final = 1.0
PAUSE: Final = 0.02


class Clerk:
    """One client. It does one operation at a time."""

    def __init__(self, host: Host, servers: list[str]) -> None:
        self.host = host
        self.servers = servers
        self.client = host.random.getrandbits(62)
        self.number = 0
        self.current = 0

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
        if STAGE >= 7:
            self.number += 1
            return await self._repeat(Operation(kind, key, value, self.client, self.number))
        if STAGE >= 6:
            return (await self.host.call(self.servers[0], Operation(kind, key, value), math.inf)).value
        raise NotImplementedError(f"Clerk.{kind} is still to be written: lab2_kvpaxos/kvpaxos/clerk.py")

    async def _repeat(self, request: Operation) -> str:
        while True:
            try:
                return (await self.host.call(self.servers[self.current], request, TIMEOUT)).value
            except CallFailed:
                await self.host.sleep(PAUSE)
                self.current = (self.current + 1) % len(self.servers)
