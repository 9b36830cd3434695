"""The clerk of the shard master."""

from itertools import count

from lab3_shardkv.calls import PAUSE, ask_in_turn

from common.host import Host
from common.protocol import NOBODY, Config
from lab3_shardkv.shardmaster.core import Op


class Clerk:
    """One client. It does one operation at a time."""

    def __init__(self, host: Host, servers: list[str]) -> None:
        self.host = host
        self.servers = servers
        self.client = host.random.getrandbits(62)
        self._numbers = count(1)

    async def join(self, gid: int, servers: list[str]) -> None:
        await self._ask(Op("join", self.client, next(self._numbers), gid, servers, 0))

    async def leave(self, gid: int) -> None:
        await self._ask(Op("leave", self.client, next(self._numbers), gid, [], 0))

    async def move(self, shard: int, gid: int) -> None:
        await self._ask(Op("move", self.client, next(self._numbers), gid, [], shard))

    async def query(self, num: int = -1) -> Config:
        return await self._ask(Op("query", self.client, 0, NOBODY, [], num))

    async def try_query(self) -> Config | None:
        """Return the newest configuration, or None if no master answers."""
        return await ask_in_turn(self.host, self.servers, Op("query", self.client, 0, NOBODY, [], -1))

    async def _ask(self, op: Op) -> Config:
        while (config := await ask_in_turn(self.host, self.servers, op)) is None:
            await self.host.sleep(PAUSE)
        return config
