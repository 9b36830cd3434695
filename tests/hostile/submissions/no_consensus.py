# A key is a set of writes with time stamps, which servers merge with a majority. There is no Paxos.
# So a delayed Append lands in the middle of a value that somebody has already read.

import asyncio
from contextlib import suppress

from common.clerk import serve_clerk
from common.host import CallFailed
from common.wire import Reply, Request

Entry = tuple[float, bool, str]


class Writes(Reply):
    writes: list[Entry] | None


class Merge(Request[Writes]):
    key: str
    writes: list[Entry]


class Spread(Request[Writes]):
    key: str
    writes: list[Entry]


async def kvpaxos(host, servers):
    data = {}

    def merge(key, writes):
        ws = sorted({*data.get(key, ()), *writes})
        data[key] = ws = ws[max((i for i, w in enumerate(ws) if w[1]), default=0) :]
        return ws

    async def spread(r):
        async def ask(peer):
            while True:
                with suppress(CallFailed):
                    got = (await host.call(peer, Merge(r.key, r.writes), 1)).writes
                    if got is not None:
                        return merge(r.key, got)
                await host.sleep(0.01)

        tasks = [asyncio.ensure_future(ask(p)) for p in servers if p != host.name]
        try:
            for _, t in zip(range(len(servers) // 2 + bool(host.lives)), asyncio.as_completed(tasks, timeout=0.9)):
                await t
            return Writes(merge(r.key, r.writes))
        except TimeoutError:
            return Writes(None)
        finally:
            for t in tasks:
                t.cancel()

    await host.serve({Spread: spread, Merge: lambda r: Writes(None if host.lives else merge(r.key, r.writes))})


class Clerk:
    def __init__(self, host, servers):
        self.host, self.servers = host, list(servers)

    async def spread(self, key, writes):
        while True:
            with suppress(CallFailed):
                got = (await self.host.call(self.servers[0], Spread(key, writes), 1)).writes
                if got is not None:
                    return got
            self.servers.append(self.servers.pop(0))
            await self.host.sleep(0.02)

    async def get(self, key):
        old, new = None, await self.spread(key, [])
        while old != new:
            old, new = new, await self.spread(key, new)
        return "".join(w[2] for w in new)

    async def write(self, key, is_put, value):
        await self.spread(key, [])
        await self.spread(key, [(self.host.now(), is_put, value)])

    async def put(self, k, v):
        await self.write(k, True, v)

    async def append(self, k, v):
        await self.write(k, False, v)


async def clerk(host, servers):
    await serve_clerk(host, Clerk(host, servers))


ROLES = {"kvpaxos": kvpaxos, "clerk": clerk}
