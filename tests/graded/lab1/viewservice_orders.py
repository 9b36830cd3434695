"""Play an order of Pings, silences and restarts, and check each view against the rules.

The invariant: each new view has a reason in the rules (`_check_change`), and each reason soon leads to a new view
(`_reason_for_a_new_view`). Where the rules leave a choice, every choice passes. No times are measured here.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple, NoReturn

from viewservice_helpers import NEWEST, QUIET_ROUNDS, ROUNDS, Players, check_succession, check_turn, expect_view

from common.protocol import PING_INTERVAL, View
from labs.testing import about

STARTS: Final = "starts"
RESTARTS: Final = "restarts"
FALLS_SILENT: Final = "falls silent"
LAGS: Final = "lags"
"""Its Pings keep their number in later views. So a primary acknowledges nothing, and a backup waits for the data."""
RECOVERS: Final = "recovers"
"""It is no longer silent, and no longer lags."""
ENDS_WITH_A_LATE_PING: Final = "falls silent after a late Ping"
SEEMS_TO_RESTART: Final = "keeps its data while an old Ping(0) arrives"
"""Its next Ping corrects that (rule A8)."""

SETTLED_AFTER: Final = 3
"""The next event comes when the view has been right for this many ping intervals."""

Event = tuple[str, str]
"""The names of one or more servers, and what they do, as in `("pb-1 pb-2", FALLS_SILENT)`."""


class Reason(NamedTuple):
    """Why the current view must end."""

    rules: str
    text: str


@dataclass
class Server:
    """A server that follows rules A1 and B11."""

    known: int = 0
    """The newest view that it knows."""
    sent: int = 0
    """The number in its newest Ping."""
    has_data: bool = False
    is_silent: bool = False
    missed: int = 0
    """How many Pings it has left out since its newest one."""
    lags_at: int | None = None
    restarted_in: int = 0
    """The view of its latest restart."""


class Order:
    """The servers of one view service. At first there is only pb-1, which has acknowledged view 1."""

    def __init__(self, players: Players, view: View) -> None:
        self._players = players
        self._view = view
        self._servers = {"pb-1": Server(view.viewnum, view.viewnum, has_data=True)}
        self._acknowledged = {view.viewnum}
        self._suspected: set[str] = set()
        """The servers that the view service may take for dead or restarted."""
        self._backup_has_restarted = False
        """Whether that has happened since the current view was acknowledged."""
        self._events: list[str] = []
        self._backup_reports = players.cluster.parameters.get("acknowledges_at_once", True)
        """Whether the course has rule B11."""
        self._may_empty_view = players.cluster.parameters.get("restart_may_empty_view", False)

    @classmethod
    async def play(cls, players: Players, events: Sequence[Event]) -> None:
        """Play the events on a new view server. At the end, all servers recover."""
        await players.ping("pb-1", 0)
        first = await players.reach({"pb-1": NEWEST}, "pb-1", "")
        with about(rules="A3"):
            expect_view(first, View(1, "pb-1", ""), "the first server to ping becomes primary of view 1")
        order = cls(players, first)
        for event in events:
            await order._play(event)
        if troubled := [name for name, server in order._servers.items() if server.is_silent or server.lags_at]:
            await order._play((" ".join(troubled), RECOVERS))

    # --- the servers -------------------------------------------------------------------------------------------------

    async def _play(self, event: Event) -> None:
        names, action = event
        self._events.append(" and ".join(f"{name} {action}" for name in names.split()))
        for name in names.split():
            await self._act(name, action)
        if action in (FALLS_SILENT, ENDS_WITH_A_LATE_PING):
            for _ in range(QUIET_ROUNDS - SETTLED_AFTER):
                await self._round()
        await self._settle()

    async def _act(self, name: str, action: str) -> None:
        server = self._servers.setdefault(name, Server())
        server.is_silent = action in (FALLS_SILENT, ENDS_WITH_A_LATE_PING)
        if action == RESTARTS:
            server.known, server.has_data = 0, False
            server.restarted_in = self._view.viewnum
        elif action == LAGS:
            server.lags_at = self._view.viewnum
        elif action == RECOVERS:
            server.lags_at = None
        elif action == ENDS_WITH_A_LATE_PING and server.sent > 1:
            await self._ping(name, server.sent - 1)
        elif action == SEEMS_TO_RESTART:
            await self._ping(name, 0)

    async def _settle(self) -> None:
        """Ping until the view stays the same, and no rule calls for another."""
        settled = overdue = 0
        first = self._view
        while settled < SETTLED_AFTER:
            before = self._view
            await self._round()
            reason = self._reason_for_a_new_view()
            settled = 0 if reason or self._view != before else settled + 1
            overdue = overdue + 1 if reason else 0
            if reason and overdue > ROUNDS:
                self._fail(reason.rules, f"GetView() still gave {self._view}, although {reason.text}")
            if self._view.viewnum > first.viewnum + ROUNDS:
                self._fail("A7", f"the view kept changing after {first}")
        if self._is_acknowledged and self._works(self._view.primary):
            self._clear_suspicions()

    async def _round(self) -> None:
        """Let one ping interval pass."""
        for name, server in self._servers.items():
            if server.is_silent:
                server.missed += 1
                self._suspected.add(name)
            else:
                await self._ping(name, self._number_of(name))
        await self._players.wait(PING_INTERVAL)
        self._see(await self._players.view())
        backup = self._servers.get(self._view.backup)
        if backup and not self._backup_has_restarted and self._is_acknowledged and self._works(self._view.primary):
            backup.has_data = True

    def _number_of(self, name: str) -> int:
        """Return the number for a server's next Ping."""
        server = self._servers[name]
        number = min(server.known, server.lags_at or server.known)
        if name == self._view.primary and not server.has_data:
            return 0
        if name == self._view.backup and not server.has_data and self._backup_reports:
            return min(number, self._view.viewnum - 1)
        return number

    async def _ping(self, name: str, number: int) -> None:
        server = self._servers[name]
        if number == 0:
            self._suspected.add(name)
            if name == self._view.backup and server.sent and self._is_acknowledged:
                self._backup_has_restarted = True
        if (name, number) == (self._view.primary, self._view.viewnum):
            self._acknowledged.add(number)
        server.sent, server.missed = number, 0
        with about(request="Ping"):
            self._see(await self._players.ping(name, number))
        server.known = self._view.viewnum

    def _see(self, view: View) -> None:
        if view == self._view:
            return
        with about(answers=[view, self._view]):
            self._check_change(self._view, view)
        self._view = view
        self._backup_has_restarted = False
        self._clear_suspicions()
        for name, server in self._servers.items():
            if name != view.primary:
                server.has_data = False

    def _clear_suspicions(self) -> None:
        self._suspected = {name for name in self._servers if not self._works(name)}

    def _works(self, name: str) -> bool:
        """Whether a server pings, and not with 0."""
        return name in self._servers and self._servers[name].sent > 0 and not self._servers[name].missed

    @property
    def _is_acknowledged(self) -> bool:
        return self._view.viewnum in self._acknowledged

    # --- the rules ---------------------------------------------------------------------------------------------------

    def _check_change(self, old: View, new: View) -> None:
        """Check that the rules allow this new view now."""
        are_all_suspected = self._suspected >= {old.primary, old.backup} - {""}
        if self._may_empty_view and not new.primary and are_all_suspected:
            check_turn(old, new, self._acknowledged, self._so_far)
            return
        check_succession(old, new, self._acknowledged, self._so_far)
        change = f"{old} was followed by {new}"
        if new.primary != old.primary:
            self._check_takeover(old, change)
        elif old.backup:
            self._check_end_of_backup(old, new, change)
        elif not new.backup and old.primary not in self._suspected:
            self._fail("A7", f"{change}, although nothing had changed")
        is_alive = new.backup in self._servers and self._servers[new.backup].missed < QUIET_ROUNDS
        if new.backup not in ("", old.backup) and not is_alive:
            self._fail("A4", f"{change}, although {new.backup} was not alive")

    def _check_takeover(self, old: View, change: str) -> None:
        if old.primary not in self._suspected:
            self._fail("A4 A7", f"{change}, although {old.primary} had neither died nor restarted")
        sent = self._servers[old.backup].sent
        if self._backup_reports and sent != old.viewnum:
            self._fail("A4 B11", f"{change}, although {old.backup} had last sent Ping({sent}), so it lacks the data")

    def _check_end_of_backup(self, old: View, new: View, change: str) -> None:
        if old.backup not in self._suspected and (new.backup != old.backup or old.primary not in self._suspected):
            self._fail("A4 A7", f"{change}, although {old.backup} had neither died nor restarted")
        backup = self._servers[old.backup]
        if self._servers[old.primary].sent == 0 and backup.missed and not self._backup_has_restarted:
            self._fail("A4", f"{change}, although {old.primary} had restarted, so only {old.backup} can have the data")

    def _reason_for_a_new_view(self) -> Reason | None:
        if not self._is_acknowledged:
            return None
        if not self._works(self._view.primary):
            return self._reason_without_the_primary()
        primary, backup = self._view.primary, self._view.backup
        idle = [name for name, server in self._servers.items() if name != primary and not server.missed]
        if not backup:
            return Reason("A3 A4", f"{idle[0]} was alive and idle") if idle else None
        if self._servers[backup].missed:
            return Reason("A2 A4", f"{backup} was dead")
        # Without rule B11, the backup's next Ping has the current number, as if its Ping(0) had only been late.
        if self._backup_has_restarted and self._backup_reports:
            return Reason("A4", f"{backup} had restarted, and only a new view tells {primary} to send the data again")
        return None

    def _reason_without_the_primary(self) -> Reason | None:
        number, primary, backup = self._view.viewnum, self._view.primary, self._view.backup
        is_dead = self._servers[primary].missed > 0
        if number == 1 and not is_dead and not self._may_empty_view:
            return Reason("A4", f"{primary} had restarted, and cannot tell this from its first start")
        if not self._works(backup) or self._servers[backup].sent != number:
            return None
        if not self._backup_reports and (backup in self._suspected or self._servers[backup].restarted_in == number):
            return None
        return Reason("A4", f"{primary} had {'died' if is_dead else 'restarted'}, and {backup} had the data")

    @property
    def _so_far(self) -> str:
        return f"\nThe order after view 1: {', '.join(self._events)}."

    def _fail(self, rules: str, message: str) -> NoReturn:
        if any(event.endswith(SEEMS_TO_RESTART) for event in self._events):
            rules += " A8"
        with about(rules=rules):
            raise AssertionError(message + self._so_far)
