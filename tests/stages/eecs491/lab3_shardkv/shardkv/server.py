"""One server of a group. The masters tell it which shards to fetch."""

from lab3_shardkv.calls import PAUSE, Caller
from lab3_shardkv.shardkv.store import Execute, Store, WrongGroup
from lab3_shardkv.stage import STAGE

from common.host import Handlers, Host
from common.protocol import Done, Value
from lab2_kvpaxos.paxosrsm.rsm import PaxosRSM
from lab3_shardkv.shardkv.core import Group
from lab3_shardkv.shardkv.messages import Assign, Fetch, Install, Op, Release


class ShardKV:
    """One server of the group `gid`."""

    def __init__(self, host: Host, gid: int, servers: list[str]) -> None:
        self.host = host
        self.group = Group()
        self.caller = Caller(host)
        self.rsm: PaxosRSM[Op] = PaxosRSM(host, servers, self.group, Op)

    async def run(self) -> None:
        if STAGE < 5:
            raise NotImplementedError("the server is still to be written: lab3_shardkv/shardkv/server.py")
        handlers: Handlers = {Execute: self.execute, Assign: self.assign, Fetch: self.fetch}
        await self.host.serve({**self.rsm.handlers, **handlers})

    async def execute(self, request: Execute) -> Value | WrongGroup:
        reply: Value | WrongGroup = await self.rsm.submit(request.op)
        return reply

    async def assign(self, request: Assign) -> Done:
        while self.group.is_new(request.num, request.shard):
            if store := await self._data_for(request):
                await self.rsm.submit(Install(request.num, request.shard, store))
            else:
                await self.host.sleep(PAUSE)
        return Done()

    async def fetch(self, request: Fetch) -> Store:
        await self.rsm.submit(Release(request.num, request.shard))
        return self.group.stores[request.shard].export()

    async def _data_for(self, request: Assign) -> Store | None:
        if not request.old_servers:
            return Store({}, {})
        if STAGE < 6:
            raise NotImplementedError("moving a shard is still to be written: lab3_shardkv/shardkv/server.py")
        return await self.caller.ask(request.old_servers, Fetch(request.num, request.shard))
