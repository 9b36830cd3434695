"""The clerk: a client that asks one server after another until one of them answers."""

from contextlib import suppress
from typing import Final, Literal

from common.host import CallFailed, Host
from raftkv.store import Execute, Op

PAUSE: Final = 0.05
"""Seconds between two tries."""


class Clerk:
    """One client. It does one operation at a time. `servers` are the servers that it knows: one, some or all."""

    def __init__(self, host: Host, servers: list[str]) -> None:
        self.host = host
        self.servers = servers
        self._client = host.random.getrandbits(62)
        self._seq = 0
        self._asked = 0

    async def get(self, key: str) -> str:
        """Return the value of `key`, or the empty string if it was never written."""
        return await self._ask("get", key)

    async def put(self, key: str, value: str) -> None:
        """Set the value of `key`."""
        await self._ask("put", key, value)

    async def append(self, key: str, value: str) -> None:
        """Add `value` to the end of the value of `key`."""
        await self._ask("append", key, value)

    async def _ask(self, kind: Literal["get", "put", "append"], key: str, value: str = "") -> str:
        self._seq += 1
        request = Execute(Op(self._client, self._seq, kind, key, value))
        while True:
            with suppress(CallFailed):
                if (result := await self.host.call(self.servers[self._asked], request)) is not None:
                    return result
            self._asked = (self._asked + 1) % len(self.servers)
            await self.host.sleep(PAUSE)
