"""Nothing is replicated. The view service keeps the only copy of the data, and the primary passes requests to it."""

from common.host import CallFailed, Host, every
from common.protocol import PING_INTERVAL, Done, GetView, Ping, Value
from common.wire import Request
from lab1_pbservice.pbservice.core import Replica
from lab1_pbservice.pbservice.messages import Read, TooLong, Write
from lab1_pbservice.pbservice.server import PBServer
from lab1_pbservice.roles import ROLES
from lab1_pbservice.viewservice.core import TICKS_PER_PING
from lab1_pbservice.viewservice.server import ViewServer


class Execute(Request[Value | Done | TooLong]):
    """Execute one operation at the view service. Without a write, it is a Get."""

    key: str
    write: Write | None


class Empty(PBServer):
    """A server without data."""

    async def do_batch(self) -> None:
        if self.replica.view.backup and not await self.forward([]):
            return
        if self._queue:
            operation = self._queue[0][0]
            request = Execute(operation.key, operation if isinstance(operation, Write) else None)
            try:
                self.answer(await self.host.call(self.viewserver, request, timeout=0.5))
            except CallFailed:
                return
            self._work.set()


async def viewserver(host: Host) -> None:
    server, data = ViewServer(host), Replica(host.name, 0)

    def execute(request: Execute) -> Value | Done | TooLong:
        return data.execute([request.write or Read(request.key)])[0]

    await host.serve({Ping: server.ping, GetView: server.get_view, Execute: execute})
    await every(host, PING_INTERVAL / TICKS_PER_PING, server.tick)


async def pbserver(host: Host, viewserver: str) -> None:
    await Empty(host, viewserver).run()


ROLES |= {"viewserver": viewserver, "pbserver": pbserver}
