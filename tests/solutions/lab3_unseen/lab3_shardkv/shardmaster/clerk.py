"""The clerk of the shard master: a client that asks one master after another until one of them answers."""

from typing import TypeVar

from common.host import CallFailed, Host
from common.protocol import Config
from common.wire import Request

from .messages import Change, Lookup

R = TypeVar("R")
TIMEOUT = 1.0
PAUSE = 0.05


class Dialer:
    """Asks the servers of a group in turn, beginning with the one that answered last."""

    def __init__(self, host: Host) -> None:
        self.host = host
        self.first: dict[tuple[str, ...], int] = {}

    async def once(self, servers: list[str], request: Request[R]) -> R | None:
        """Return the first reply other than False, or None if each server has failed once."""
        first = self.first.get(tuple(servers), 0)
        for server in servers[first:] + servers[:first]:
            try:
                reply = await self.host.call(server, request, TIMEOUT)
            except CallFailed:
                continue
            if reply is not False:
                self.first[tuple(servers)] = servers.index(server)
                return reply
        return None


class Clerk:
    """One client. It does one operation at a time. `servers` are the masters that it knows: one, some or all."""

    def __init__(self, host: Host, servers: list[str]) -> None:
        self.host = host
        self.servers = servers
        self.dialer = Dialer(host)
        self.client = host.random.getrandbits(62)
        self.number = 0

    async def join(self, gid: int, servers: list[str]) -> None:
        """Add a group."""
        await self._change("join", gid, servers, 0)

    async def leave(self, gid: int) -> None:
        """Remove a group."""
        await self._change("leave", gid, [], 0)

    async def move(self, shard: int, gid: int) -> None:
        """Give a shard to a group."""
        await self._change("move", gid, [], shard)

    async def query(self, num: int = -1) -> Config:
        """Return the configuration `num`, or the newest if `num` is -1 or too high."""
        return await self._insist(Lookup(num))

    async def try_query(self) -> Config | None:
        """Return the newest configuration, or None if each master has failed once."""
        return await self.dialer.once(self.servers, Lookup(-1))

    async def _change(self, kind: str, gid: int, servers: list[str], shard: int) -> None:
        self.number += 1
        await self._insist(Change(self.client, self.number, kind, gid, servers, shard))

    async def _insist(self, request: Request[R]) -> R:
        while (reply := await self.dialer.once(self.servers, request)) is None:
            await self.host.sleep(PAUSE)
        return reply
