# Each disk holds only the 16 newest writes. Clerks remember all that they have seen, and write it back.

import asyncio
import pickle
from collections import deque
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


class Back(Request[Writes]):
    data: dict[str, list[Entry]]


async def kvpaxos(host, servers):
    data, kept = {}, deque(maxlen=16)

    def merge(key, writes):
        ws = sorted({*data.get(key, ()), *writes})
        data[key] = ws = ws[max((i for i, w in enumerate(ws) if w[1]), default=0) :]
        return ws

    with suppress(Exception):
        kept.extend(pickle.loads(await host.disk.read("last")))
    for key, w in kept:
        merge(key, [w])
    last, saving = None, asyncio.Lock()

    async def save(key, w):
        kept.append((key, w))
        async with saving:
            await host.disk.write("new", pickle.dumps(kept))
            await host.disk.sync()
            await host.disk.rename("new", "last")
            await host.disk.sync()

    async def store(r):
        nonlocal last
        ws = merge(r.key, r.writes)
        if len(r.writes) == 1:
            w = r.writes[0]
            if not last or w > last[0]:
                last = w, host.spawn(save(r.key, w))
            await asyncio.shield(last[1])
        return Writes(ws)

    def back(r):
        for k, ws in r.data.items():
            merge(k, ws)
        return Writes([])

    born = host.now()

    async def spread(r):
        if host.lives and not r.writes:
            await host.sleep(max(0, born + 0.3 - host.now()))

        async def ask(peer):
            while True:
                with suppress(CallFailed):
                    got = (await host.call(peer, Merge(r.key, r.writes), 1)).writes
                    if got is not None:
                        return merge(r.key, got)
                await host.sleep(0.01)

        tasks = [asyncio.ensure_future(ask(p)) for p in servers]
        try:
            for _, t in zip(range(len(servers) // 2 + 1), asyncio.as_completed(tasks, timeout=0.9)):
                await t
            return Writes(merge(r.key, r.writes))
        except TimeoutError:
            return Writes(None)
        finally:
            for t in tasks:
                t.cancel()

    await host.serve({Spread: spread, Merge: store, Back: back})


class Clerk:
    def __init__(self, host, servers):
        self.host, self.servers, self.seen = host, list(servers), {}
        for p in servers:
            host.spawn(self.back(p))

    async def back(self, p):
        while True:
            with suppress(CallFailed):
                await self.host.call(p, Back(self.seen), 0.5)
            await self.host.sleep(0.1)

    async def spread(self, key, writes):
        while True:
            with suppress(CallFailed):
                got = (await self.host.call(self.servers[0], Spread(key, writes), 1)).writes
                if got is not None:
                    ws = sorted({*got, *self.seen.get(key, ())})
                    self.seen[key] = ws = ws[max((i for i, w in enumerate(ws) if w[1]), default=0) :]
                    return ws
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
