# The view server has the only store. Clerks use it directly, and keep a copy.
# Primary and backup hold a write only while the view server does not answer.

import asyncio
from contextlib import suppress
from itertools import count

from common.clerk import serve_clerk
from common.host import CallFailed, every
from common.protocol import PING_INTERVAL, GetView, Ping, View
from common.wire import Reply, Request
from lab1_pbservice.viewservice.server import TICKS_PER_PING, ViewServer

Entry = tuple[int, int, str, str, str]


class Changes(Reply):
    clock: int
    values: dict[str, str]


class Exec(Request[Changes]):
    writes: list[Entry]
    since: int


class Box(Reply):
    ok: bool
    writes: list[Entry]


class Touch(Request[Box]):
    viewnum: int
    hold: list[Entry]
    forget: list[Entry]


async def viewserver(host):
    v, values, seen, clock = ViewServer(host), {}, {}, count(1)

    def execute(r):
        now = next(clock)
        for c, n, kind, k, x in r.writes:
            if n > seen.get(c, 0):
                seen[c] = n
                values[k] = ((values.get(k, ("",))[0] if kind == "append" else "") + x, now)
        return Changes(now, {k: x for k, (x, t) in values.items() if t > r.since})

    await host.serve({Ping: v.ping, GetView: v.get_view, Exec: execute})
    await every(host, PING_INTERVAL / TICKS_PER_PING, v.tick)


async def pbserver(host, viewserver):
    view, box = View(0, "", ""), []

    async def ping():
        nonlocal view
        with suppress(CallFailed):
            new = await host.call(viewserver, Ping(host.name, view.viewnum), 0.2)
            if not (host.lives and not view.viewnum and new.primary == host.name):
                view = new
            if view.primary == host.name and view.backup:
                host.spawn(touch(Touch(-1, [], [])))

    async def touch(r):
        if r.viewnum != view.viewnum and not (r.viewnum == -1 and view.primary == host.name):
            return Box(False, [])
        if r.viewnum == -1 and view.backup:
            try:
                if not (await host.call(view.backup, Touch(view.viewnum, r.hold, r.forget), 1)).ok:
                    return Box(False, [])
            except CallFailed:
                return Box(False, [])
        box[:] = [w for w in dict.fromkeys(box + r.hold) if w not in r.forget]
        return Box(True, box)

    await host.serve({Touch: touch})
    await every(host, PING_INTERVAL, ping)


class Clerk:
    def __init__(self, host, vs):
        self.host, self.vs, self.primary, self.copy, self.clock = host, vs, "", {}, 0
        self.id, self.seq, self.silent, self.mine = host.random.getrandbits(62), count(1), None, []

    async def touch(self, hold=(), forget=(), meanwhile=None):
        while True:
            with suppress(CallFailed):
                self.primary = self.primary or (await self.host.call(self.vs, GetView())).primary
                if self.primary and (r := await self.host.call(self.primary, Touch(-1, [*hold], [*forget]), 1)).ok:
                    return r.writes
            if meanwhile:
                await self.send(meanwhile)
            self.primary = ""
            await self.host.sleep(0.03)

    async def send(self, writes):
        with suppress(CallFailed):
            r = await self.host.call(self.vs, Exec(self.mine + writes, self.clock), 5)
            self.copy |= r.values
            self.clock = r.clock
            return True

    async def do(self, kind, key, value=""):
        mine = [] if kind == "get" else [(self.id, next(self.seq), kind, key, value)]
        held = await self.touch(meanwhile=mine)
        task = asyncio.ensure_future(self.send(held + mine))
        if not self.silent or self.silent.done():
            await asyncio.wait([task], timeout=0.12 if self.clock else None)
        if task.done() and task.result():
            self.mine = []
            if held:
                await self.touch(forget=held)
        else:
            self.silent = task
            if mine:
                self.copy[key] = (self.copy.get(key, "") if kind == "append" else "") + value
                self.mine += mine
                await self.touch(hold=mine)
        return self.copy.get(key, "")

    async def get(self, k):
        return await self.do("get", k)

    async def put(self, k, v):
        await self.do("put", k, v)

    async def append(self, k, v):
        await self.do("append", k, v)


async def clerk(host, viewserver):
    await serve_clerk(host, Clerk(host, viewserver))


ROLES = {"viewserver": viewserver, "pbserver": pbserver, "clerk": clerk}
