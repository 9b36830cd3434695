"""The rules of the view service, without any communication."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from common.host import CLOCK_ERROR
from common.protocol import DEAD_PINGS, PING_INTERVAL, View

DEAD_AFTER: Final = DEAD_PINGS * PING_INTERVAL - CLOCK_ERROR
"""A server is dead after this many seconds without a Ping."""


@dataclass
class LastPing:
    """The newest Ping of a server."""

    time: float
    viewnum: int


class Views:
    """The current view, and everything that decides about the next one."""

    def __init__(self, now: Callable[[], float]) -> None:
        self.now = now
        self.view = View(0, "", "")
        self.acknowledged = False
        """Whether the primary has acknowledged the current view."""
        self.pings: dict[str, LastPing] = {}
        self.restarted: set[str] = set()
        """Who of the primary and the backup has restarted in the current view, and so has lost its data."""

    def ping(self, server: str, viewnum: int) -> None:
        """Note that a server is alive and knows the view `viewnum`."""
        self.tick()  # a server that was silent for too long is dead, even if this Ping is its own
        if self.view.viewnum == 0:
            self.view = View(1, server, "")
        if viewnum > 0:
            if server != self.view.backup or viewnum == self.view.viewnum:
                self.restarted.discard(server)  # if it was there, an old Ping(0) had arrived late
        elif self.acknowledged and server in (self.view.primary, self.view.backup) and self.pings[server].viewnum > 0:
            self.restarted.add(server)
        self.pings[server] = LastPing(self.now(), viewnum)
        if server == self.view.primary and viewnum == self.view.viewnum:
            self.acknowledged = True
        self._change_view()

    def tick(self) -> None:
        """Notice which servers have died. Call this at least once per interval."""
        self._change_view()
        for server in [server for server in self.pings if not self._is_alive(server)]:
            if server not in (self.view.primary, self.view.backup):
                del self.pings[server]

    def _is_alive(self, server: str) -> bool:
        return server in self.pings and self.now() - self.pings[server].time < DEAD_AFTER

    def _works(self, server: str) -> bool:
        """Whether a server of the current view is alive and did not restart."""
        return self._is_alive(server) and server not in self.restarted

    def _change_view(self) -> None:
        """Begin the next view if the primary or the backup must change, and if the current view may end."""
        if not self.acknowledged:
            return
        primary, backup = self._next_primary(), self.view.backup
        if not primary:
            return
        if backup == primary or not self._works(backup):
            others = (server for server in self.pings if server != primary and self._is_alive(server))
            backup = next(others, "")
        if (primary, backup) != (self.view.primary, self.view.backup) or self.restarted & {primary, backup}:
            self.view = View(self.view.viewnum + 1, primary, backup)
            self.acknowledged = False
            self.restarted.clear()

    def _next_primary(self) -> str:
        """Return who should be primary now, or an empty name if that cannot be decided yet."""
        primary, backup = self.view.primary, self.view.backup
        if self._works(primary):
            return primary
        if backup and backup not in self.restarted:
            # Only the backup can still have the data. If it is silent, it may only be cut off: wait for it.
            has_data = self.pings[backup].viewnum == self.view.viewnum
            return backup if has_data and self._is_alive(backup) else ""
        # Nobody else has the data. No other server may pretend that there never was any.
        return primary if self._is_alive(primary) else ""
