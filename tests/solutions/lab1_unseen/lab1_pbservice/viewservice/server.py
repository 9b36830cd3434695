"""The view service."""

from typing import NamedTuple

from common.host import Host, every
from common.protocol import DEAD_PINGS, PING_INTERVAL, GetView, Ping, View


class Heard(NamedTuple):
    """A server's newest Ping."""

    time: float
    viewnum: int


class ViewServer:
    """The server that runs the view service."""

    def __init__(self, host: Host) -> None:
        self.host = host
        self.view = View(0, "", "")
        self.heard: dict[str, Heard] = {}
        self.acknowledged = False
        self.backup_restarted = False

    async def run(self) -> None:
        """Run this server forever."""
        await self.host.serve({Ping: self.ping, GetView: self.get_view})
        await every(self.host, PING_INTERVAL / 2, self.tick)

    def ping(self, request: Ping) -> View:
        """Record a Ping, and return the view that follows from it."""
        me, viewnum = request.me, request.viewnum
        if self.view.viewnum == 0:
            self._begin(me, "")
        elif me == self.view.primary and viewnum == self.view.viewnum:
            self.acknowledged = True
        elif me == self.view.backup and viewnum == 0 and self.heard[me].viewnum > 0:
            self.backup_restarted = True
        self.heard[me] = Heard(self.host.now(), viewnum)
        self._advance()
        return self.view

    def get_view(self, request: GetView) -> View:
        """Return the current view."""
        return self.view

    def tick(self) -> None:
        """Replace and forget dead servers."""
        self._advance()
        members = (self.view.primary, self.view.backup)
        self.heard = {name: heard for name, heard in self.heard.items() if name in members or self._alive(name)}

    def _alive(self, name: str) -> bool:
        return name in self.heard and self.host.now() - self.heard[name].time < DEAD_PINGS * PING_INTERVAL

    def _backup_for(self, primary: str) -> str:
        return next((name for name in self.heard if name != primary and self._alive(name)), "")

    def _advance(self) -> None:
        if not self.acknowledged:
            return
        primary, backup = self.view.primary, self.view.backup
        restarted = self.heard[primary].viewnum == 0
        if restarted or not self._alive(primary):
            if self._alive(backup) and self.heard[backup].viewnum == self.view.viewnum:
                self._begin(backup, self._backup_for(backup))
            elif restarted and self.view.viewnum == 1:
                self._begin(primary, "")
        elif not self._alive(backup):
            successor = self._backup_for(primary)
            if successor != backup:
                self._begin(primary, successor)
        elif self.backup_restarted:
            self._begin(primary, backup)

    def _begin(self, primary: str, backup: str) -> None:
        self.view = View(self.view.viewnum + 1, primary, backup)
        self.acknowledged = self.backup_restarted = False
