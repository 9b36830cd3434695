"""The clerk of the shard master: a client that asks one master after another until one of them answers."""

from itertools import count
from typing import TypeVar

from common.host import Host
from common.protocol import Config
from common.wire import Request
from lab3_shardkv.replicas import Replicas
from lab3_shardkv.shardmaster.messages import AddGroup, Change, Changed, GetConfig, MoveShard, Reconfigure, RemoveGroup

R = TypeVar("R")


class Clerk:
    """One client. It does one operation at a time. `servers` are the masters that it knows: one, some or all."""

    def __init__(self, host: Host, servers: list[str]) -> None:
        self.servers = servers
        self.client = host.random.getrandbits(62)
        self._numbers = count(1)
        self._masters = Replicas(host)

    async def join(self, gid: int, servers: list[str]) -> None:
        """Add a group, and wait until it serves its shards."""
        await self._change(AddGroup(gid, servers))

    async def leave(self, gid: int) -> None:
        """Remove a group, and wait until the others serve its shards."""
        await self._change(RemoveGroup(gid))

    async def move(self, shard: int, gid: int) -> None:
        """Give a shard to a group, and wait until the group serves it."""
        await self._change(MoveShard(shard, gid))

    async def query(self, num: int = -1) -> Config:
        """Return the configuration `num`, or the newest if `num` is -1 or too high."""
        return await self._ask(GetConfig(num))

    async def _change(self, change: Change) -> None:
        await self._ask(Reconfigure(Changed(self.client, next(self._numbers), change)))

    async def _ask(self, request: Request[R]) -> R:
        while True:
            if (reply := await self._masters.try_one(self.servers, request)) is not None:
                return reply
