"""The clerk: a client that finds the group of a key's shard, and asks one server of that group after another."""

from itertools import count

from common.host import Host
from common.protocol import NOBODY, Config, Value, shard_of
from lab3_shardkv.replicas import PAUSE, Replicas
from lab3_shardkv.shardkv.messages import ClientOp, Execute, Kind
from lab3_shardkv.shardmaster.clerk import Clerk as MasterClerk


class Clerk:
    """One client. It does one operation at a time."""

    def __init__(self, host: Host, masters: list[str]) -> None:
        self.host = host
        self.client = host.random.getrandbits(62)
        self._numbers = count(1)
        self._masters = MasterClerk(host, masters)
        self._groups = Replicas(host)
        self._config = Config(0, [NOBODY], {})

    async def get(self, key: str) -> str:
        """Return the value of `key`, or the empty string if it was never written."""
        return await self._ask("get", key)

    async def put(self, key: str, value: str) -> None:
        """Set the value of `key`."""
        await self._ask("put", key, value)

    async def append(self, key: str, value: str) -> None:
        """Add `value` to the end of the value of `key`."""
        await self._ask("append", key, value)

    async def _ask(self, kind: Kind, key: str, value: str = "") -> str:
        seq = next(self._numbers)  # the same in every try, at every group
        while True:
            shard = shard_of(key, len(self._config.shards))
            if servers := self._config.groups.get(self._config.shards[shard]):
                op = ClientOp(kind, self.client, seq, shard, key, value)
                if isinstance(reply := await self._groups.try_one(servers, Execute(op)), Value):
                    return reply.value
            await self.host.sleep(PAUSE)
            self._config = await self._masters.query()
