"""The clerk: a client that finds the group of a key's shard and asks the group's servers."""

from common.host import Host
from common.protocol import Config, Value, shard_of

from ..shardmaster.clerk import Clerk as MasterClerk
from ..shardmaster.clerk import Dialer
from .messages import Operation


class Clerk:
    """One client. It does one operation at a time."""

    def __init__(self, host: Host, masters: list[str]) -> None:
        self.host = host
        self.masters = MasterClerk(host, masters)
        self.dialer = Dialer(host)
        self.config: Config | None = None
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
        self.config = self.config or await self.masters.query()
        while True:
            gid = self.config.shards[shard_of(key, len(self.config.shards))]
            reply = await self.dialer.once(self.config.groups.get(gid, []), op)
            if isinstance(reply, Value):
                return reply.value
            await self.host.sleep(0.1)
            self.config = await self.masters.try_query() or self.config
