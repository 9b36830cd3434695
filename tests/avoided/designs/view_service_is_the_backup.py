"""In this design, the view service takes the place of the backup.

The primary sends it each write, but does not wait long for the reply.
"""

from typing import Any

from common.host import CallFailed, Host, every
from common.protocol import PING_INTERVAL, GetView, Ping, View
from common.wire import Request
from lab1_pbservice.pbservice.core import Replica
from lab1_pbservice.pbservice.messages import NotPrimary, Read, Write
from lab1_pbservice.pbservice.server import PBServer
from lab1_pbservice.roles import ROLES
from lab1_pbservice.viewservice.core import TICKS_PER_PING
from lab1_pbservice.viewservice.server import ViewServer


class Saved(Request[View]):
    """The newest writes of the primary."""

    viewnum: int
    writes: list[Write]


class Load(Request[list[Write]]):
    """Get all writes."""


class Keeper(ViewServer):
    """A view service that also keeps a list of all writes."""

    async def run(self) -> None:
        writes: list[Write] = []

        def save(request: Saved) -> View:
            if request.viewnum == self.service.view.viewnum:
                writes.extend(request.writes)
            return self.service.view

        await self.host.serve({Ping: self.ping, GetView: self.get_view, Saved: save, Load: lambda _: writes})
        await every(self.host, PING_INTERVAL / TICKS_PER_PING, self.tick)


class Alone(PBServer):
    """A primary that gets its data from the view service, and saves it there."""

    loaded = 0
    store: Replica
    unsaved: list[Write]

    async def operation(self, request: Read | Write) -> Any:  # type: ignore[override]
        view = self.replica.view
        if not self.replica.is_primary:
            return NotPrimary()
        try:
            if self.loaded != view.viewnum:
                writes = await self.host.call(self.viewserver, Load())
                if self.loaded != view.viewnum:
                    self.loaded, self.store, self.unsaved = view.viewnum, Replica("", 0), []
                    self.store.execute(writes)
        except CallFailed:
            return NotPrimary()
        if isinstance(request, Write):
            self.unsaved.append(request)
        (reply,) = self.store.execute([request])
        count = len(self.unsaved)
        try:
            now = await self.host.call(self.viewserver, Saved(view.viewnum, self.unsaved[:]), timeout=0.05)
        except CallFailed:
            return reply
        if now != view:
            return NotPrimary()
        del self.unsaved[:count]
        return reply


async def viewserver(host: Host) -> None:
    await Keeper(host).run()


async def pbserver(host: Host, viewserver: str) -> None:
    await Alone(host, viewserver).run()


ROLES |= {"viewserver": viewserver, "pbserver": pbserver}
