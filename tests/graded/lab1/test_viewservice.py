"""The course's original tests of the view service.

The servers pb-1 to pb-4 are simulated by the test: they send Pings and do nothing else.
"""

from typing import Final

from viewservice_helpers import NEWEST, Players, differs, expect_roles, expect_view, play

from common.protocol import DEAD_PINGS, View
from labs.testing import Cluster, expect_equal, graded

SUITE = "viewservice"

SHORT: Final = 2 * DEAD_PINGS
"""Most steps last this many ping intervals. A step that waits for a new view ends when the view is there."""
LONG: Final = 3 * DEAD_PINGS
"""The ping intervals of the other steps."""


@graded(part="A", points=2, within=20.0, rules="A3", unhurried=True, symptom="wrong")
async def test_first_primary(cluster: Cluster) -> None:
    """First primary.

    pb-1 pings. Catches: a view server that never chooses a primary, or whose first view does not have number 1.
    """

    async def scenario(players: Players) -> None:
        expect_equal("GetView().primary before any Ping", (await players.view()).primary, "")
        view = await players.rounds({"pb-1": 0}, lambda view: view.primary == "pb-1", SHORT)
        expect_view(view, View(1, "pb-1", ""), "the first server to ping becomes primary of view 1")

    await play(cluster, scenario)


@graded(part="A", points=2, within=20.0, rules="A3 A4", unhurried=True, symptom="wrong")
async def test_first_backup(cluster: Cluster) -> None:
    """First backup.

    pb-1 is primary, then pb-2 starts to ping as well. Catches: a view server that never makes an idle server backup, or
    that skips a view number.
    """

    async def scenario(players: Players) -> None:
        before = await players.reach({"pb-1": 0}, "pb-1", "")
        view = await players.rounds({"pb-1": before.viewnum, "pb-2": 0}, lambda view: view.backup == "pb-2", SHORT)
        expect_view(view, View(before.viewnum + 1, "pb-1", "pb-2"), "an idle server becomes backup where there is none")

    await play(cluster, scenario)


@graded(part="A", points=2, within=20.0, rules="A2 A4", unhurried=True, symptom="wrong")
async def test_backup_takes_over(cluster: Cluster) -> None:
    """Backup takes over if primary fails.

    The primary stops pinging. Catches: a view server that never notices the death, or that keeps the dead primary in
    the view as backup.
    """

    async def scenario(players: Players) -> None:
        before = await players.pair("pb-1", "pb-2")
        players.silence("pb-1")
        view = await players.rounds(
            {"pb-2": before.viewnum}, lambda view: view.primary == "pb-2" and not view.backup, SHORT
        )
        expect_view(
            view, View(before.viewnum + 1, "pb-2", ""), f"pb-1 sent no Ping for more than {DEAD_PINGS} intervals"
        )

    await play(cluster, scenario)


@graded(part="A", points=1, within=20.0, rules="A3 A4", unhurried=True, symptom="wrong")
async def test_restarted_server_becomes_backup(cluster: Cluster) -> None:
    """Restarted server becomes backup.

    pb-1 dies as primary and comes back. Catches: a view server that ignores a server forever after it has died once.
    """

    async def scenario(players: Players) -> None:
        view = await players.pair("pb-1", "pb-2")
        players.silence("pb-1")
        before = await players.reach({"pb-2": view.viewnum}, "pb-2", "")
        view = await players.rounds({"pb-1": 0, "pb-2": before.viewnum}, lambda view: view.backup == "pb-1", SHORT)
        expect_view(view, View(before.viewnum + 1, "pb-2", "pb-1"), "pb-1 pings again, so it is alive and idle")

    await play(cluster, scenario)


@graded(part="A", points=2, within=20.0, rules="A4", unhurried=True, symptom="wrong")
async def test_idle_server_becomes_backup(cluster: Cluster) -> None:
    """Idle third server becomes backup if primary fails.

    The primary stops pinging, and pb-3 starts. The change may take more than one view. Catches: a view server that
    does not make an idle server backup after the primary's death, or that skips a view number.
    """

    async def scenario(players: Players) -> None:
        await players.pair("pb-1", "pb-2")
        players.silence("pb-1")
        wanted = ("pb-2", "pb-3")
        view = await players.rounds(
            {"pb-3": 0, "pb-2": NEWEST}, lambda view: (view.primary, view.backup) == wanted, SHORT
        )
        expect_roles(view, *wanted, "pb-1 has stopped pinging, and pb-3 is alive and idle")
        expect_view(view, View(players.views[-2].viewnum + 1, *wanted), "views are numbered without gaps")

    await play(cluster, scenario)


@graded(part="A", points=2, within=20.0, rules="A1 A4", unhurried=True, symptom="wrong")
async def test_restarted_primary_is_dead(cluster: Cluster) -> None:
    """Restarted primary treated as dead.

    The primary sends Ping(0), because it has restarted and lost its data. Catches: a view server that treats the
    primary's Ping(0) as an ordinary Ping.
    """

    async def scenario(players: Players) -> None:
        before = await players.pair("pb-1", "pb-2")
        view = await players.rounds({"pb-1": 0, "pb-2": before.viewnum}, lambda view: view.primary != "pb-1", SHORT)
        expect_equal("GetView().primary", view.primary, "pb-2", "pb-1 has restarted, so only pb-2 still has the data")

    await play(cluster, scenario)


@graded(part="A", points=1, within=20.0, rules="A2 A4", unhurried=True, symptom="wrong")
async def test_dead_backup_is_removed(cluster: Cluster) -> None:
    """Dead backup is removed from view.

    The backup stops pinging, and there is no idle server to replace it. Catches: a view server that keeps the dead
    backup in the view.
    """

    async def scenario(players: Players) -> None:
        await players.pair("pb-1", "pb-2")
        players.silence("pb-2")
        view = await players.rounds({"pb-1": NEWEST}, count=LONG)
        expect_roles(view, "pb-1", "", f"pb-2 sent no Ping for {LONG} intervals")

    await play(cluster, scenario)


@graded(part="A", points=2, within=20.0, rules="A5", unhurried=True, symptom="wrong")
async def test_waits_for_acknowledgement(cluster: Cluster) -> None:
    """Viewserver waits for primary to ack view.

    The primary of a new view dies before it acknowledges the view. The backup continues to send Pings with the new view
    number. Catches: a view server that changes the view without an acknowledgement, or that accepts one from the
    backup.
    """

    async def scenario(players: Players) -> None:
        before = await players.reach({"pb-1": 0}, "pb-1", "")
        view = await players.rounds({"pb-2": 0, "pb-1": before.viewnum}, differs(before), LONG)
        expect_view(view, View(before.viewnum + 1, "pb-1", "pb-2"), "an idle server becomes backup where there is none")
        players.silence("pb-1")
        after = await players.rounds({"pb-2": view.viewnum}, differs(view), LONG)
        expect_view(after, view, f"pb-1 died before it sent Ping({view.viewnum}), so this view must stay")

    await play(cluster, scenario)


@graded(part="A", points=1, within=20.0, rules="A6", unhurried=True, symptom="wrong")
async def test_uninitialised_server_is_no_primary(cluster: Cluster) -> None:
    """Uninitialized server can't become primary.

    Primary and backup die at the same time, while pb-3, which was never in a view, keeps pinging. Catches: a view
    server that makes pb-3 primary, although pb-3 has no data.
    """

    async def scenario(players: Players) -> None:
        await players.pair("pb-1", "pb-2")
        await players.rounds({"pb-1": NEWEST, "pb-2": NEWEST, "pb-3": 0}, count=SHORT)
        players.silence("pb-1", "pb-2")
        view = await players.rounds({"pb-3": 0}, lambda view: view.primary == "pb-3", SHORT)
        if view.primary == "pb-3":
            raise AssertionError(f"GetView() gave {view}, but pb-3 was never primary or backup, so it has no data")

    await play(cluster, scenario)
