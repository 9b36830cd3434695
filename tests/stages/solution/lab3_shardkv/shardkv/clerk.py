"""The clerk of the key/value service."""

from lab3_shardkv.calls import PAUSE, Caller
from lab3_shardkv.shardkv.store import ClientOp, Execute, Kind
from lab3_shardkv.stage import STAGE

from common.host import Host
from common.protocol import NOBODY, Config, Value, shard_of
from lab3_shardkv.shardmaster.clerk import Clerk as MasterClerk


class Clerk:
    """One client. It does one operation at a time."""

    def __init__(self, host: Host, masters: list[str]) -> None:
        self.host = host
        self.masters = MasterClerk(host, masters)
        self.caller = Caller(host)
        self.config = Config(0, [NOBODY], {})
        self.client = host.random.getrandbits(62)
        self.seq = 0

    async def get(self, key: str) -> str:
        return await self._ask("get", key, "")

    async def put(self, key: str, value: str) -> None:
        await self._ask("put", key, value)

    async def append(self, key: str, value: str) -> None:
        await self._ask("append", key, value)

    async def _ask(self, kind: Kind, key: str, value: str) -> str:
        if STAGE < 5:
            raise NotImplementedError("the clerk is still to be written: lab3_shardkv/shardkv/clerk.py")
        self.seq += 1
        while True:
            shard = shard_of(key, len(self.config.shards))
            servers = self.config.groups.get(self.config.shards[shard], [])
            reply = await self.caller.ask(servers, Execute(ClientOp(self.client, self.seq, kind, shard, key, value)))
            if isinstance(reply, Value):
                return reply.value
            await self.host.sleep(PAUSE)
            self.config = await self.masters.try_query() or self.config
