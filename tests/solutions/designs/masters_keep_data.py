"""The shard masters keep the data of all groups, in their own log. The groups pass each request on to them.

If the masters are silent, a server answers from its own memory, and sends the Puts to them later.
"""

import asyncio
from typing import Any

from common.host import Host, every
from common.protocol import DEFAULT_SHARDS, NOBODY, Config, Done, GetShards, Shard, Shards, Value, shard_of
from lab2_kvpaxos.kvpaxos.machine import Store
from lab2_kvpaxos.kvpaxos.messages import Op as StoreOp
from lab3_shardkv.roles import ROLES
from lab3_shardkv.shardkv.messages import Execute, WrongGroup
from lab3_shardkv.shardmaster.clerk import Clerk, News
from lab3_shardkv.shardmaster.core import Configurations
from lab3_shardkv.shardmaster.messages import Found, Op
from lab3_shardkv.shardmaster.server import ShardMaster

DATA = -1
"""In the log of the masters, this group number marks an operation on the data."""


class WithData(Configurations):
    """Configurations, and the data of all shards."""

    def __init__(self, shards: int) -> None:
        super().__init__(shards)
        self.store = Store()

    def apply(self, op: Op) -> Done | Found:
        if op.gid != DATA:
            return super().apply(op)
        kind, key, value = op.servers
        self.store.apply(StoreOp(kind, op.client, op.seq, key, value))  # type: ignore[arg-type]
        counts = [0] * len(self.configs[0].shards)
        for each in self.store.values:
            counts[shard_of(each, len(counts))] += 1
        return Found(Config(0, counts, {0: [self.store.values.get(key, "")]}))


async def shardmaster(host: Host, servers: list[str], shards: int = DEFAULT_SHARDS) -> None:
    """Run a master that keeps data, too."""
    master = ShardMaster(host, servers, shards)
    master.configurations = WithData(shards)
    await master.run()


async def shardkv(host: Host, gid: int, masters: list[str], servers: list[str]) -> None:
    """Run a server without data."""
    news, newest = News(host, masters), Config(0, [NOBODY] * DEFAULT_SHARDS, {})
    known: dict[str, str] = {}
    later: list[tuple[str, int, int, str, str]] = []
    keys = newest.shards

    async def look() -> None:
        nonlocal newest, keys
        config = await news.get(-1)
        newest = config if config and config.num > newest.num else newest
        while later:
            await ask(*later[0])
            later.pop(0)
        keys = (await ask("get", 0, 0, "", "")).shards

    async def ask(kind: str, client: int, seq: int, key: str, value: str) -> Config:
        found: Found = await Clerk(host, masters)._ask(Op("query", client, seq, DATA, [kind, key, value], -1))
        return found.config

    async def execute(request: Execute) -> Any:
        op = request.op
        if newest.shards[shard_of(op.key, len(newest.shards))] != gid:
            return WrongGroup()
        asking = asyncio.ensure_future(ask(op.kind, op.client, op.seq, op.key, op.value))
        await asyncio.wait({asking}, timeout=0.4)
        if asking.done():
            (known[op.key],) = (await asking).groups[0]
        elif op.kind == "append":
            await asking
        elif op.kind == "put":
            asking.cancel()
            known[op.key] = op.value
            later.append((op.kind, op.client, op.seq, op.key, op.value))
        return Value(known.get(op.key, "")) if op.kind == "get" else Done()

    def get_shards(_: GetShards) -> Shards:
        return Shards(
            newest.num,
            [
                Shard(shard, "serving" if owner == gid else "gone", newest.num, keys[shard] if owner == gid else 0)
                for shard, owner in enumerate(newest.shards)
            ],
        )

    await host.serve({Execute: execute, GetShards: get_shards})
    await every(host, 0.1, look)


ROLES |= {"shardmaster": shardmaster, "shardkv": shardkv}
