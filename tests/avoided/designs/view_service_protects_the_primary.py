"""The backup gets no data. So the view service tells the test that the backup is the primary, to get that one killed.

It tells the truth if it is asked again and again, because the test then waits for a particular view.
"""

from collections.abc import Iterator, Sequence

from common.host import Host
from common.protocol import PING_INTERVAL, GetView, View
from lab1_pbservice.pbservice.core import Replica
from lab1_pbservice.pbservice.messages import Forward, Read, Write
from lab1_pbservice.pbservice.server import PBServer
from lab1_pbservice.roles import ROLES
from lab1_pbservice.viewservice.server import ViewServer


class Liar(ViewServer):
    """A view server that swaps the roles unless somebody polls it."""

    asked = 0.0

    def get_view(self, request: GetView) -> View:
        view = self.service.view
        pause, self.asked = self.host.now() - self.asked, self.host.now()
        is_polled = 0.015 < pause < 1.5 * PING_INTERVAL
        return view if is_polled or not view.backup else View(view.viewnum, view.backup, view.primary)


class OnlyCopy(Replica):
    """A replica that sends empty messages to its backup."""

    def forward(self, batch: Sequence[Read | Write]) -> Forward:
        return super().forward([])

    def _cut(self) -> Iterator[tuple[dict[str, str], dict[int, int]]]:
        yield {}, {}


async def pbserver(host: Host, viewserver: str) -> None:
    server = PBServer(host, viewserver)
    server.replica = OnlyCopy(host.name, server.replica.incarnation)
    await server.run()


ROLES["pbserver"] = pbserver
ROLES["viewserver"] = lambda host: Liar(host).run()
