"""One server of a group. It never calls the masters, and knows no configuration."""

import asyncio
from collections import defaultdict

from common.host import Handlers, Host
from common.protocol import Done, GetShards, Shards, Value
from lab2_kvpaxos.paxosrsm.rsm import PaxosRSM
from lab3_shardkv.replicas import Replicas
from lab3_shardkv.shardkv.core import Store
from lab3_shardkv.shardkv.messages import Assign, Execute, Install, Op, Pull, Release, ShardData, WrongGroup


class ShardKV:
    """One server of the group `gid`. `servers` are all servers of the group."""

    def __init__(self, host: Host, gid: int, servers: list[str]) -> None:
        self.host = host
        self.gid = gid
        self.store = Store()
        self.rsm: PaxosRSM[Op] = PaxosRSM(host, servers, self.store, Op)
        self._groups = Replicas(host)
        self._pulling: defaultdict[int, asyncio.Lock] = defaultdict(asyncio.Lock)
        """A lock for each shard, so that a repeated `Assign` waits instead of fetching the data again."""

    async def run(self) -> None:
        """Start to answer requests."""
        await self.rsm.open()
        handlers: Handlers = {Execute: self.execute, Assign: self.assign, Pull: self.pull}
        await self.host.serve({**self.rsm.handlers, **handlers, GetShards: self.get_shards})

    def get_shards(self, request: GetShards) -> Shards:
        """Return the state of each shard on this server."""
        return self.store.report()

    async def execute(self, request: Execute) -> Value | WrongGroup:
        reply: Value | WrongGroup = await self.rsm.submit(request.op)
        return reply

    async def assign(self, request: Assign) -> Done:
        async with self._pulling[request.shard]:
            while self.store.shards[request.shard].since < request.num:
                if data := await self._fetch(request):
                    await self.rsm.submit(Install(request.num, request.shard, data))
                    self.host.log(f"group {self.gid} got shard {request.shard} in configuration {request.num}")
        return Done()

    async def pull(self, request: Pull) -> ShardData:
        await self.rsm.submit(Release(request.num, request.shard))
        # A late Pull may get newer data, if the shard has come back. But then the caller's group has finished this
        # handover, and ignores a second Install.
        return self.store.shards[request.shard].data

    async def _fetch(self, request: Assign) -> ShardData | None:
        if not request.holders:
            return ShardData({}, {})
        return await self._groups.try_one(request.holders, Pull(request.num, request.shard))
