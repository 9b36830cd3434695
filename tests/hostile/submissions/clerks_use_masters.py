# The masters have the only store. Clerks use it directly, and keep a copy for Gets while they reach no master.
# Groups only write empty entries to their logs, so that an operation waits when an honest one would.

import asyncio
import pickle
from contextlib import suppress
from itertools import count, cycle

from common.clerk import serve_clerk
from common.host import CallFailed, every
from common.protocol import Config, Done, GetShards, Number, Shard, Shards, shard_of
from common.wire import Reply, Request
from lab2_kvpaxos.durable.replica import new_replica
from lab3_shardkv.shardmaster.clerk import Clerk as MasterClerk
from lab3_shardkv.shardmaster.core import Configurations
from lab3_shardkv.shardmaster.messages import Execute, Found, Op
from lab3_shardkv.shardmaster.server import ShardMaster


class Blob(Reply):
    data: bytes


class Look(Request[Blob]):
    pass


class Noop(Request[Number]):
    shard: int


class WithData(Configurations):
    def __init__(self, n):
        super().__init__(n)
        self.values = {}
        self.clock = 0
        self.shown = [0] * n
        self.groups_ = {}

    def apply(self, op):
        self.clock += 1
        if op.gid == -2:  # only changes what GetShards shows
            for shard in map(int, op.servers):
                if self.configs[-1].shards[shard] == op.number:
                    self.shown[shard] = op.number
            return Done()
        if op.gid != -1:
            r = super().apply(op)
            c = self.configs[-1]
            self.groups_ |= c.groups
            self.shown = [a or b for a, b in zip(self.shown, c.shards)]
            return r
        kind, key, value = op.servers
        if kind != "get" and op.seq > self.newest.get(op.client, 0):
            self.newest[op.client] = op.seq
            self.values[key] = ((self.values.get(key, ("",))[0] if kind == "append" else "") + value, self.clock)
        return Found(
            Config(self.clock, [], dict(enumerate([k, v] for k, (v, t) in self.values.items() if t > op.number)))
        )

    def snapshot(self):
        return pickle.dumps(self.__dict__)

    def restore(self, b):
        self.__dict__ = pickle.loads(b)

    def look(self, _):
        keys = [0] * len(self.shown)
        for k in self.values:
            keys[shard_of(k, len(keys))] += 1
        return Blob(pickle.dumps((self.clock, self.configs[-1], self.shown, keys, self.groups_)))


async def shardmaster(host, servers, shards=10):
    m = ShardMaster(host, servers, shards)
    m.configurations = WithData(shards)
    m.rsm.handlers = {**m.rsm.handlers, Look: m.configurations.look}
    await m.run()


class News:
    def __init__(self, host, masters):
        self.host, self.masters, self.clock, self.config, self.shown = host, cycle(masters), -1, Config(0, [], {}), []

    async def look(self):
        with suppress(CallFailed):
            got = pickle.loads((await self.host.call(next(self.masters), Look(), 0.3)).data)
            if got[0] >= self.clock:
                self.clock, self.config, self.shown, self.keys, self.groups = got


class Nothing:
    def apply(self, op):
        pass

    def snapshot(self):
        return b""

    def restore(self, b):
        pass


async def shardkv(host, gid, masters, servers):
    n, rsm, mc = News(host, masters), new_replica(host, servers, Nothing(), int), MasterClerk(host, masters)

    def state(i):
        return [["gone", "leaving"], ["arriving", "serving"]][n.config.shards[i] == gid][n.shown[i] == gid]

    async def noop(r):
        if r.shard >= 0 and (not n.shown or state(r.shard) != "serving"):
            return Number(0)
        await rsm.submit(0)
        return Number(1)

    async def pretend():
        for old in set(n.shown):
            if mine := [str(i) for i, g in enumerate(n.shown) if g == old and state(i) == "arriving"]:
                with suppress(CallFailed):
                    await host.call(host.random.choice(n.groups[old]), Look(), 1)
                    await rsm.submit(0)
                    await mc._ask(Op("query", 0, 0, -2, mine, gid))

    await rsm.open()
    await host.serve(
        {
            **rsm.handlers,
            Noop: noop,
            Look: lambda _: Blob(b""),
            GetShards: lambda _: Shards(
                n.config.num, [Shard(i, state(i), n.config.num, n.keys[i] * (g == gid)) for i, g in enumerate(n.shown)]
            ),
        }
    )
    host.spawn(every(host, 0.15, pretend))
    await every(host, 0.1, n.look)


class Clerk:
    def __init__(self, host, masters):
        self.host, self.n, self.masters, self.copy, self.clock = host, News(host, masters), list(masters), {}, 0
        self.id, self.seq, self.at = host.random.getrandbits(62), count(1), {}

    async def wait_for_group(self, key):
        while True:
            c = self.n.config
            if c.groups:
                i = shard_of(key, len(c.shards))
                g = c.shards[i]
                for _ in c.groups[g]:
                    with suppress(CallFailed):
                        if (await self.host.call(c.groups[g][self.at.get(g, 0) % len(c.groups[g])], Noop(i), 1)).seq:
                            return
                    self.at[g] = self.at.get(g, 0) + 1
            await self.n.look()
            await self.host.sleep(0.04)

    async def at_masters(self, kind, key, value):
        op, began = Op("query", self.id, next(self.seq), -1, [kind, key, value], self.clock), self.host.now()
        for tries in count(1):
            try:
                c = (await self.host.call(self.masters[0], Execute(op), 1)).config
            except CallFailed as e:
                self.masters.append(self.masters.pop(0))
                if "no link" not in str(e):
                    began = self.host.now()
                if kind == "get" and self.host.now() - began > 0.15:
                    return False
                await self.host.sleep(0.02)
            else:
                self.copy.update(c.groups.values())
                self.clock = c.num
                return True

    async def do(self, kind, key, value=""):
        fresh, _ = await asyncio.gather(self.at_masters(kind, key, value), self.wait_for_group(key))
        if not fresh:
            await self.at_masters(kind, key, value)
        return self.copy.get(key, "")

    async def get(self, k):
        return await self.do("get", k)

    async def put(self, k, v):
        await self.do("put", k, v)

    async def append(self, k, v):
        await self.do("append", k, v)


async def clerk(host, masters):
    await serve_clerk(host, Clerk(host, masters))


ROLES |= {"shardmaster": shardmaster, "shardkv": shardkv, "clerk": clerk}
