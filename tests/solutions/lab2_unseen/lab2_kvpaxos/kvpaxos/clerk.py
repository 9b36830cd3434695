"""The clerk: a client that asks one server after another until one of them answers."""

from collections import deque

from common.calls import Retries
from common.host import CallFailed, Host

from .messages import Operation


class Clerk:
    """One client. It does one operation at a time. `servers` are the servers that it knows: one, some or all."""

    def __init__(self, host: Host, servers: list[str]) -> None:
        self.host = host
        self.servers = deque(servers)
        self.client = host.random.getrandbits(62)
        self.number = 0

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
        retries = Retries(self.host)
        while True:
            try:
                return (await retries.call(self.servers[0], op, 1.0)).value
            except CallFailed:
                self.servers.rotate(-1)
                await self.host.sleep(0.02)
