"""The clerk of the shard master."""

from itertools import count

from lab3_shardkv.calls import PAUSE, Caller

from common.host import Host
from common.protocol import Config
from lab3_shardkv.shardmaster.messages import Ask, Change, Read


class Clerk:
    """One client. It does one operation at a time."""

    def __init__(self, host: Host, servers: list[str]) -> None:
        self.host = host
        self.servers = servers
        self.caller = Caller(host)
        self.client = host.random.getrandbits(62)
        self.numbers = count(1)

    async def join(self, gid: int, servers: list[str]) -> None:
        await self._ask(Change(self.client, next(self.numbers), "join", gid, servers, 0))

    async def leave(self, gid: int) -> None:
        await self._ask(Change(self.client, next(self.numbers), "leave", gid, [], 0))

    async def move(self, shard: int, gid: int) -> None:
        await self._ask(Change(self.client, next(self.numbers), "move", gid, [], shard))

    async def query(self, num: int = -1) -> Config:
        return await self._ask(Read(num))

    async def try_query(self) -> Config | None:
        """Return the newest configuration, or None if no master answers."""
        return await self.caller.ask(self.servers, Ask(Read(-1)))

    async def _ask(self, op: Change | Read) -> Config:
        while (config := await self.caller.ask(self.servers, Ask(op))) is None:
            await self.host.sleep(PAUSE)
        return config
