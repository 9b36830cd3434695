"""Labs 2 and 3 without replication. The first server keeps all data, and the others pass requests on to it."""

from contextlib import suppress

from msgspec.msgpack import decode, encode

from common import protocol as p
from common.host import CallFailed
from common.wire import Reply, Request

REPLIES = {
    **dict.fromkeys((p.Put, p.Append, p.Join, p.Leave, p.Move, p.Start), p.Done),
    p.Get: p.Value,
    p.Query: p.Config,
    p.Status: p.Decided | p.Pending,
    p.Submit: p.Place,
    p.GetApplied: p.Applied,
}


class Passed(Reply):
    reply: bytes  # empty if the first server did not answer


class Pass(Request[Passed]):
    id: int
    kind: str
    request: bytes


class Data:
    def __init__(self):
        self.values, self.decided, self.log, self.replies = {}, {}, [], {}
        self.configs = [p.Config(0, [p.NOBODY] * p.DEFAULT_SHARDS, {})]

    def execute_once(self, passed):
        if passed.id not in self.replies:
            request = decode(passed.request, type=getattr(p, passed.kind))
            self.replies[passed.id] = Passed(encode(self.execute(request) or p.Done()))
        return self.replies[passed.id]

    def execute(self, request):
        newest = self.configs[-1]
        match request:
            case p.Get(key):
                return p.Value(self.values.get(key, ""))
            case p.Put(key, value):
                self.values[key] = value
            case p.Append(key, value):
                self.values[key] = self.values.get(key, "") + value
            case p.Start(seq, value):
                self.decided.setdefault(seq, value)
            case p.Status(seq):
                return p.Decided(self.decided[seq]) if seq in self.decided else p.Pending()
            case p.Submit(operation):
                self.log.append(operation)
                return p.Place(len(self.log) - 1)
            case p.GetApplied():
                return p.Applied(self.log)
            case p.Query(num):
                return self.configs[num] if 0 <= num < len(self.configs) else newest
            case p.Join(gid, servers) if gid not in newest.groups:
                self.balance({**newest.groups, gid: servers})
            case p.Leave(gid) if gid in newest.groups:
                self.balance({other: servers for other, servers in newest.groups.items() if other != gid})
            case p.Move(shard, gid) if gid in newest.groups and newest.shards[shard] != gid:
                shards = [*newest.shards[:shard], gid, *newest.shards[shard + 1 :]]
                self.configs.append(p.Config(newest.num + 1, shards, newest.groups))
        return None

    def balance(self, groups):
        shards = [gid if gid in groups else p.NOBODY for gid in self.configs[-1].shards]
        while groups:
            least = min(groups, key=shards.count)
            most = p.NOBODY if p.NOBODY in shards else max(groups, key=shards.count)
            if most != p.NOBODY and shards.count(most) - shards.count(least) <= 1:
                break
            shards[shards.index(most)] = least
        self.configs.append(p.Config(len(self.configs), shards, groups))


async def one_server(host, masters=(), servers=(), peers=(), gid=None, shards=None):
    first = (masters or servers or peers)[0]
    known, asking = {}, set()

    async def relay(passed):
        with suppress(CallFailed):
            return await host.call(first, passed, 0.3)
        return Passed(b"")

    async def ask(request):
        passed = Pass(host.random.getrandbits(62), type(request).__name__, encode(request))
        while not (reply := (await relay(passed)).reply):
            await host.sleep(0.1)
        return decode(reply, type=REPLIES[type(request)])

    async def learn(request):
        await ask(request)
        known[request.seq] = await ask(p.Status(request.seq))
        asking.discard(request.seq)

    def start(request):
        host.spawn(learn(request))
        return p.Done()

    def status(request):
        if request.seq not in asking and not isinstance(known.get(request.seq), p.Decided):
            asking.add(request.seq)
            host.spawn(learn(request))
        return known.get(request.seq, p.Pending())

    async def get_shards(_):
        config = await ask(p.Query(-1))
        states = ["serving" if owner == gid else "gone" for owner in config.shards]
        return p.Shards(config.num, [p.Shard(shard, state, config.num, 0) for shard, state in enumerate(states)])

    await host.serve(
        {
            **dict.fromkeys(REPLIES, ask),
            Pass: Data().execute_once if host.name == first else relay,
            p.Start: start,
            p.Status: status,
            p.GetShards: get_shards,
        }
    )


ROLES = dict.fromkeys(("clerk", "paxos", "rsm", "kvpaxos", "shardmaster", "masterclerk", "shardkv"), one_server)
