"""The view service: stages 1 to 3."""

from lab1_pbservice.stage import STAGE

from common.host import Host, every
from common.protocol import DEAD_PINGS, PING_INTERVAL, GetView, Ping, View


class ViewServer:
    """The server that runs the view service."""

    def __init__(self, host: Host) -> None:
        self.host = host
        self.view = View(0, "", "")
        self.acknowledged = False
        self.pinged_at: dict[str, float] = {}
        self.numbers: dict[str, int] = {}
        """The number in each server's newest Ping."""
        self.backup_restarted = False
        """Whether that has happened since the current view was acknowledged."""

    async def run(self) -> None:
        """Run this server forever."""
        await self.host.serve({Ping: self.ping, GetView: self.get_view})
        await every(self.host, PING_INTERVAL / 2, self.tick)

    def get_view(self, request: GetView) -> View:
        """Return the current view."""
        return self.view

    def ping(self, request: Ping) -> View:
        """Record that a server is alive, and return the current view."""
        if self.view.viewnum == 0:
            self._begin(request.me, "")
        if STAGE >= 2:
            self._record(request)
            self.tick()
        return self.view

    def tick(self) -> None:
        """Begin the next view if one is needed and allowed."""
        if STAGE >= 2 and self.acknowledged:
            self._advance()
        if STAGE >= 3:
            for name in list(self.numbers):
                if not self._is_alive(name) and name not in (self.view.primary, self.view.backup):
                    del self.numbers[name], self.pinged_at[name]

    def _record(self, ping: Ping) -> None:
        if ping.me == self.view.primary and ping.viewnum == self.view.viewnum:
            self.acknowledged = True
        if STAGE >= 3 and ping.me == self.view.backup and self.acknowledged:
            self.backup_restarted |= ping.viewnum == 0 and self.numbers[ping.me] > 0
        self.numbers[ping.me] = ping.viewnum
        self.pinged_at[ping.me] = self.host.now()

    def _advance(self) -> None:
        primary, backup = self.view.primary, self.view.backup
        if self._is_alive(primary) and self.numbers[primary] > 0:
            successor = backup if self._is_alive(backup) else self._living_besides(primary)
            if successor != backup or self.backup_restarted:
                self._begin(primary, successor)
        elif self._can_take_over(backup):
            self._begin(backup, self._living_besides(backup))
        elif STAGE >= 3 and self.view.viewnum == 1 and self.numbers[primary] == 0:
            self._begin(primary, "")  # so that the server can tell its restart from its first start

    def _can_take_over(self, backup: str) -> bool:
        if STAGE >= 3 and self.numbers.get(backup) != self.view.viewnum:
            return False
        return self._is_alive(backup)

    def _is_alive(self, name: str) -> bool:
        return name in self.pinged_at and self.host.now() - self.pinged_at[name] < DEAD_PINGS * PING_INTERVAL

    def _living_besides(self, primary: str) -> str:
        return next((name for name in self.pinged_at if name != primary and self._is_alive(name)), "")

    def _begin(self, primary: str, backup: str) -> None:
        self.view = View(self.view.viewnum + 1, primary, backup)
        self.acknowledged = self.backup_restarted = False
