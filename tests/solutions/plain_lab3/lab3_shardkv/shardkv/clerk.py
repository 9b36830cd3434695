"""The clerk: a client that finds the group of a key's shard, and asks one server of that group after another."""

from itertools import count

from lab3_shardkv.calls import PAUSE, ask_in_turn

from common.host import Host
from common.protocol import NOBODY, Config, Value, shard_of
from lab3_shardkv.shardkv.messages import ClientOp, Execute, Kind
from lab3_shardkv.shardmaster.clerk import Clerk as MasterClerk


class Clerk:
    """One client. It does one operation at a time."""

    def __init__(self, host: Host, masters: list[str]) -> None:
        self.host = host
        self.client = host.random.getrandbits(62)
        self._numbers = count(1)
        self._masters = MasterClerk(host, masters)
        self._config = Config(0, [NOBODY], {})

    async def get(self, key: str) -> str:
        return await self._ask("get", key)

    async def put(self, key: str, value: str) -> None:
        await self._ask("put", key, value)

    async def append(self, key: str, value: str) -> None:
        await self._ask("append", key, value)

    async def _ask(self, kind: Kind, key: str, value: str = "") -> str:
        request = Execute(ClientOp(kind, self.client, next(self._numbers), key, value))
        while True:
            gid = self._config.shards[shard_of(key, len(self._config.shards))]
            reply = await ask_in_turn(self.host, self._config.groups.get(gid, []), request)
            if isinstance(reply, Value):
                return reply.value
            await self.host.sleep(PAUSE)
            self._config = await self._masters.try_query() or self._config
