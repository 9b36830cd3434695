"""The backup stores nothing. It passes the writes on to the view service, and a new primary loads them from there."""

from typing import Literal

from common.host import CallFailed, Host, every
from common.protocol import PING_INTERVAL, GetView, Ping
from common.wire import Request
from lab1_pbservice.pbservice.core import Replica
from lab1_pbservice.pbservice.messages import Read, Write
from lab1_pbservice.pbservice.server import PBServer
from lab1_pbservice.roles import ROLES
from lab1_pbservice.viewservice.core import TICKS_PER_PING
from lab1_pbservice.viewservice.server import ViewServer

Answer = Literal["saved", "later", "refused"]


class Save(Request[Answer]):
    """The newest writes of the primary."""

    viewnum: int
    writes: list[Write]


class Load(Request[tuple[dict[str, str], dict[int, int]]]):
    """Get all values, and the duplicate table."""


class Keeper(ViewServer):
    """A view service that also keeps the data."""

    async def run(self) -> None:
        store = Replica("", 0)

        def save(request: Save) -> Answer:
            if request.viewnum != self.service.view.viewnum:
                return "refused"
            store.execute(request.writes)
            return "saved"

        await self.host.serve(
            {Ping: self.ping, GetView: self.get_view, Save: save, Load: lambda _: (store.values, store.newest)}
        )
        await every(self.host, PING_INTERVAL / TICKS_PER_PING, self.tick)


class Relay(PBServer):
    """A server that has data only while it is primary."""

    loaded = False
    unsaved: list[Write]

    async def run(self) -> None:
        await self.host.serve({Read: self.operation, Write: self.operation, Save: self.relay})
        self.host.spawn(self.lead(), name="lead")
        await every(self.host, PING_INTERVAL, self.ping)

    async def relay(self, request: Save) -> Answer:
        if request.viewnum != self.replica.view.viewnum:
            return "refused"
        self.replica.complete_in = request.viewnum
        return await self.save(request)

    async def save(self, request: Save) -> Answer:
        try:
            return await self.host.call(self.viewserver, request, timeout=0.04) if request.writes else "saved"
        except CallFailed:
            return "later"

    def refuse_all(self) -> None:
        self.loaded = False
        super().refuse_all()

    async def do_batch(self) -> None:
        view, batch = self.replica.view, self._next_batch()
        try:
            if not self.loaded:
                data = await self.host.call(self.viewserver, Load())
                if self.replica.view != view:
                    return
                (self.replica.values, self.replica.newest), self.unsaved, self.loaded = data, [], True
            request = Save(view.viewnum, [*self.unsaved, *(op for op in batch if isinstance(op, Write))])
            answer = await (self.host.call(view.backup, request) if view.backup else self.save(request))
        except CallFailed:
            answer = "refused"
        if answer == "refused" or self.replica.view != view:
            await self.host.sleep(0.02)
        else:
            self.unsaved = request.writes if answer == "later" else []
            for reply in self.replica.execute(batch):
                self.answer(reply)
        if self._queue:
            self._work.set()


async def viewserver(host: Host) -> None:
    await Keeper(host).run()


async def pbserver(host: Host, viewserver: str) -> None:
    await Relay(host, viewserver).run()


ROLES |= {"viewserver": viewserver, "pbserver": pbserver}
