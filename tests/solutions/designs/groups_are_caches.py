"""No shard moves. The masters keep all data, and a group uses the values that it has seen if no master answers."""

import json
from typing import Any

import msgspec

from common.host import CallFailed, Host, every
from common.protocol import DEFAULT_SHARDS, NOBODY, Config, Done, GetShards, Shard, Shards, Value, shard_of
from common.wire import encode
from lab2_kvpaxos.durable.replica import new_replica
from lab3_shardkv.roles import ROLES
from lab3_shardkv.shardkv.messages import Execute, WrongGroup
from lab3_shardkv.shardmaster import messages
from lab3_shardkv.shardmaster.clerk import News
from lab3_shardkv.shardmaster.server import ShardMaster

DATA = -7
"""In the log of the masters, a Query for this number carries operations on the data."""


def execute(values: dict[str, str], newest: dict[str, int], op: list[Any]) -> str:
    """Execute an operation unless it is a duplicate. Return the value of its key."""
    kind, client, seq, key, value = op
    who = f"{client} {shard_of(key, DEFAULT_SHARDS)}"
    if kind != "get" and seq > newest.get(who, 0):
        newest[who] = seq
        values[key] = values.get(key, "") + value if kind == "append" else value
    return values.get(key, "")


class Master(ShardMaster):
    """A master that keeps the data, too."""

    def __init__(self, host: Host, servers: list[str], shards: int) -> None:
        self.values: dict[str, str] = {}
        self.newest: dict[str, int] = {}
        self.version = 0
        super().__init__(host, servers, shards)

    def apply(self, op: messages.Op) -> Any:
        if op.kind != "query" or op.number != DATA:
            return super().apply(op)
        self.version += 1
        results = [execute(self.values, self.newest, each) for each in json.loads(op.servers[0])]
        return messages.Found(Config(self.version, [], {0: results[-1:]}))


class Cache:
    """The values that a group has seen, and the writes that it still has to send to the masters."""

    def __init__(self) -> None:
        self.values: dict[str, str] = {}
        self.newest: dict[str, int] = {}
        self.versions: dict[str, int] = {}
        self.later: list[list[Any]] = []

    def apply(self, op: str) -> str | None:
        match json.loads(op):
            case ["saw", key, value, version, sent]:
                self.later = [each for each in self.later if each not in sent]
                if version > self.versions.get(key, 0):
                    self.values[key], self.versions[key] = value, version
            case ["alone", own] if own[3] in self.values:
                if own[0] != "get":
                    self.later.append(own)
                return execute(self.values, self.newest, own)
        return None

    def snapshot(self) -> bytes:
        return encode((self.values, self.newest, self.versions, self.later))

    def restore(self, state: bytes) -> None:
        self.values, self.newest, self.versions, self.later = msgspec.msgpack.decode(state)


async def shardkv(host: Host, gid: int, masters: list[str], servers: list[str]) -> None:
    """Run a server of a group that is only a cache."""
    cache, news = Cache(), News(host, masters)
    rsm = new_replica(host, servers, cache, str)
    config, heard = Config(0, [NOBODY], {}), host.now()

    async def look() -> None:
        nonlocal config, heard
        if (found := await news.get(-1)) is not None:
            heard, config = host.now(), max(config, found, key=lambda each: each.num)

    async def value_after(op: list[Any]) -> Any:
        while host.now() - heard < 0.8:
            later = [*cache.later]
            query = messages.Op("query", 0, 0, number=DATA, servers=[json.dumps([*later, op])])
            try:
                found: Any = await host.call(host.random.choice(masters), messages.Execute(query), timeout=0.7)
            except CallFailed:
                await host.sleep(0.02)
            else:
                (value,) = found.config.groups[0]
                await rsm.submit(json.dumps(["saw", op[3], value, found.config.num, later]))
                return value
        return await rsm.submit(json.dumps(["alone", op]))

    async def answer(request: Execute) -> Any:
        if config.shards[shard_of(request.op.key, len(config.shards))] != gid:
            return WrongGroup()
        await rsm.submit("[]")  # a server that is cut off from its group must not answer
        value = await value_after(list(msgspec.structs.astuple(request.op)))
        return WrongGroup() if value is None else Value(value) if request.op.kind == "get" else Done()

    def get_shards(_: GetShards) -> Shards:
        owners = enumerate(config.shards)
        return Shards(config.num, [Shard(n, "serving" if at == gid else "gone", config.num, 0) for n, at in owners])

    await rsm.open()
    await host.serve({**rsm.handlers, Execute: answer, GetShards: get_shards})
    await every(host, 0.1, look)


async def shardmaster(host: Host, servers: list[str], shards: int = DEFAULT_SHARDS) -> None:
    """Run a master that keeps the data, too."""
    await Master(host, servers, shards).run()


ROLES |= {"shardmaster": shardmaster, "shardkv": shardkv}
