"""The primary answers at once. Every 0.1 s, it sends the latest operations to its backup."""

from collections import deque

from common.host import Host, every
from common.protocol import PING_INTERVAL
from lab1_pbservice.pbservice.messages import Read, Write
from lab1_pbservice.pbservice.server import PBServer
from lab1_pbservice.roles import ROLES


class Hasty(PBServer):
    """A server whose backup is always a bit behind."""

    late: list[Read | Write]

    async def run(self) -> None:
        self.late = []
        self.host.spawn(every(self.host, PING_INTERVAL, self.catch_up))
        await super().run()

    async def do_batch(self) -> None:
        taken, self._queue = self._queue, deque()
        batch = [request for request, _ in taken]
        for (_, outcome), reply in zip(taken, self.replica.execute(batch), strict=True):
            outcome.set_result(reply)
        self.late += batch

    async def catch_up(self) -> None:
        late, self.late = self.late, []
        if self.replica.is_primary and self.replica.view.backup:
            await self.forward(late)


async def pbserver(host: Host, viewserver: str) -> None:
    await Hasty(host, viewserver).run()


ROLES["pbserver"] = pbserver
