"""The view service keeps all the data. The other servers have none: the primary passes each request on to it.

If the primary cannot reach the view service, the backup passes the requests on. If the view service is silent, the
primary answers from its own memory, and nobody else has the newest values yet.
"""

import asyncio
from typing import Any

from common.host import CallFailed, Host, every
from common.protocol import PING_INTERVAL, Done, GetView, Ping, Value
from lab1_pbservice.pbservice.core import Replica
from lab1_pbservice.pbservice.messages import NotPrimary, Read, Write
from lab1_pbservice.pbservice.server import PBServer
from lab1_pbservice.roles import ROLES
from lab1_pbservice.viewservice.core import TICKS_PER_PING
from lab1_pbservice.viewservice.server import ViewServer


class Keeper(ViewServer):
    """A view service that also executes the requests of all clerks."""

    async def run(self) -> None:
        store = Replica("", 0)

        def execute(request: Read | Write) -> Any:
            return store.execute([request])[0]

        await self.host.serve({Ping: self.ping, GetView: self.get_view, Read: execute, Write: execute})
        await every(self.host, PING_INTERVAL / TICKS_PER_PING, self.tick)


class Shell(PBServer):
    """A server that replicates nothing but an empty table."""

    def __init__(self, host: Host, viewserver: str) -> None:
        super().__init__(host, viewserver)
        self.known: dict[str, str] = {}

    async def operation(self, request: Read | Write) -> Any:  # type: ignore[override]
        if self.host.name not in (self.replica.view.primary, self.replica.view.backup):
            return NotPrimary()
        passing_on = asyncio.ensure_future(self.pass_on(request))
        await asyncio.wait({passing_on}, timeout=PING_INTERVAL / 2)
        if not passing_on.done() and self.replica.is_primary:
            if isinstance(request, Read) and request.key in self.known:
                return Value(self.known[request.key])
            if isinstance(request, Write) and not request.append:
                self.known[request.key] = request.value
                return Done()
        try:
            reply = await passing_on
        except CallFailed:
            return NotPrimary()
        if isinstance(reply, Value):
            self.known[request.key] = reply.value
        return reply

    async def pass_on(self, request: Read | Write) -> Any:
        try:
            return await self.host.call(self.viewserver, request)
        except CallFailed:
            if self.replica.view.primary != self.host.name:
                raise
            return await self.host.call(self.replica.view.backup, request)


async def viewserver(host: Host) -> None:
    await Keeper(host).run()


async def pbserver(host: Host, viewserver: str) -> None:
    await Shell(host, viewserver).run()


ROLES |= {"viewserver": viewserver, "pbserver": pbserver}
