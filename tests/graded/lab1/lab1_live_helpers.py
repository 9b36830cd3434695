"""Played servers and waits for views. Sessions of `lab up` use them, and so do saved tests of such sessions."""

import contextlib
from typing import Final

from common.protocol import PING_INTERVAL, GetView, Ping, View
from labs.testing import Actor, CallFailed, Cluster, ServerStopped

VIEW_WITHIN: Final = 10.0
"""Seconds to wait for a view."""
NOBODY: Final = "nobody"
"""The word for "no server" in commands."""


class PlayedServer(Actor):
    """An imitated server.

    It only sends Pings to the view service, each with the newest view number in the replies so far.
    """

    def __init__(self, cluster: Cluster, name: str, viewserver: str = "vs") -> None:
        self.name = name
        self.view = View(0, "", "")
        """The view in the last answer."""
        self._viewserver = viewserver
        super().__init__(cluster, self._ping())

    async def _ping(self) -> None:
        while True:
            with contextlib.suppress(CallFailed, ServerStopped):  # the view service may be dead, so keep trying
                ping = Ping(self.name, self.view.viewnum)
                self.view = await self.cluster.call(self._viewserver, ping, timeout=PING_INTERVAL)
            await self.cluster.sleep(PING_INTERVAL)


async def until_view(cluster: Cluster, primary: str, backup: str, within: float = VIEW_WITHIN) -> None:
    """Wait for a view with this primary and this backup. An empty name means nobody. Raises `NotInTime`."""
    seen = "no view was seen"

    async def is_there() -> bool:
        nonlocal seen
        try:
            view = await cluster.peek("vs", GetView(), timeout=1.0)
        except CallFailed:
            return False
        seen = f"the view is {view}"
        return (view.primary, view.backup) == (primary, backup)

    what = f"a view with primary {primary or 'nobody'} and backup {backup or 'nobody'}"
    await cluster.until(is_there, within, lambda: f"{what} ({seen})")


async def until_replicated(cluster: Cluster, within: float = VIEW_WITHIN) -> None:
    """Wait until the primary and its backup know the view, and the backup has the data.

    The harness cannot see this directly. But both servers learn the view from the reply to a Ping, and an idle primary
    then sends the data at once. So when both have sent five more Pings, the backup has the data. Raises `NotInTime`.
    """
    view = await cluster.peek("vs", GetView(), timeout=within)
    for name in filter(cluster.running, (view.primary, view.backup)):
        await cluster.until_sent(name, "vs", 5, within)
