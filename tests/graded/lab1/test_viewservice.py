"""The course's original tests of the view service.

The servers ck1 to ck4 are simulated by the test: they send Pings and do nothing else.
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

    ck1 pings. Catches: a view server that never chooses a primary, or whose first view does not have number 1.
    """

    async def scenario(players: Players) -> None:
        expect_equal("GetView().primary before any Ping", (await players.view()).primary, "")
        view = await players.rounds({"ck1": 0}, lambda view: view.primary == "ck1", SHORT)
        expect_view(view, View(1, "ck1", ""), "the first server to ping becomes primary of view 1")

    await play(cluster, scenario)


@graded(part="A", points=2, within=20.0, rules="A3 A4", unhurried=True, symptom="wrong")
async def test_first_backup(cluster: Cluster) -> None:
    """First backup.

    ck1 is primary, then ck2 starts to ping as well. Catches: a view server that never makes an idle server backup, or
    that skips a view number.
    """

    async def scenario(players: Players) -> None:
        before = await players.reach({"ck1": 0}, "ck1", "")
        view = await players.rounds({"ck1": before.viewnum, "ck2": 0}, lambda view: view.backup == "ck2", SHORT)
        expect_view(view, View(before.viewnum + 1, "ck1", "ck2"), "an idle server becomes backup where there is none")

    await play(cluster, scenario)


@graded(part="A", points=2, within=20.0, rules="A2 A4", unhurried=True, symptom="wrong")
async def test_backup_takes_over(cluster: Cluster) -> None:
    """Backup takes over if primary fails.

    The primary stops pinging. Catches: a view server that never notices the death, or that keeps the dead primary in
    the view as backup.
    """

    async def scenario(players: Players) -> None:
        before = await players.pair()
        players.silence("ck1")
        view = await players.rounds(
            {"ck2": before.viewnum}, lambda view: view.primary == "ck2" and not view.backup, SHORT
        )
        expect_view(view, View(before.viewnum + 1, "ck2", ""), f"ck1 sent no Ping for more than {DEAD_PINGS} intervals")

    await play(cluster, scenario)


@graded(part="A", points=1, within=20.0, rules="A3 A4", unhurried=True, symptom="wrong")
async def test_restarted_server_becomes_backup(cluster: Cluster) -> None:
    """Restarted server becomes backup.

    ck1 dies as primary and comes back. Catches: a view server that ignores a server forever after it has died once.
    """

    async def scenario(players: Players) -> None:
        view = await players.pair()
        players.silence("ck1")
        before = await players.reach({"ck2": view.viewnum}, "ck2", "")
        view = await players.rounds({"ck1": 0, "ck2": before.viewnum}, lambda view: view.backup == "ck1", SHORT)
        expect_view(view, View(before.viewnum + 1, "ck2", "ck1"), "ck1 pings again, so it is alive and idle")

    await play(cluster, scenario)


@graded(part="A", points=2, within=20.0, rules="A4", unhurried=True, symptom="wrong")
async def test_idle_server_becomes_backup(cluster: Cluster) -> None:
    """Idle third server becomes backup if primary fails.

    The primary stops pinging, and ck3 starts. The change may take more than one view. Catches: a view server that
    does not make an idle server backup after the primary's death, or that skips a view number.
    """

    async def scenario(players: Players) -> None:
        await players.pair()
        players.silence("ck1")
        wanted = ("ck2", "ck3")
        view = await players.rounds(
            {"ck3": 0, "ck2": NEWEST}, lambda view: (view.primary, view.backup) == wanted, SHORT
        )
        expect_roles(view, *wanted, "ck1 has stopped pinging, and ck3 is alive and idle")
        expect_view(view, View(players.views[-2].viewnum + 1, *wanted), "views are numbered without gaps")

    await play(cluster, scenario)


@graded(part="A", points=2, within=20.0, rules="A1 A4", unhurried=True, symptom="wrong")
async def test_restarted_primary_is_dead(cluster: Cluster) -> None:
    """Restarted primary treated as dead.

    The primary sends Ping(0), because it has restarted and lost its data. Catches: a view server that treats the
    primary's Ping(0) as an ordinary Ping.
    """

    async def scenario(players: Players) -> None:
        before = await players.pair()
        view = await players.rounds({"ck1": 0, "ck2": before.viewnum}, lambda view: view.primary != "ck1", SHORT)
        expect_equal("GetView().primary", view.primary, "ck2", "ck1 has restarted, so only ck2 still has the data")

    await play(cluster, scenario)


@graded(part="A", points=1, within=20.0, rules="A2 A4", unhurried=True, symptom="wrong")
async def test_dead_backup_is_removed(cluster: Cluster) -> None:
    """Dead backup is removed from view.

    The backup stops pinging, and there is no idle server to replace it. Catches: a view server that keeps the dead
    backup in the view.
    """

    async def scenario(players: Players) -> None:
        await players.pair()
        players.silence("ck2")
        view = await players.rounds({"ck1": NEWEST}, count=LONG)
        expect_roles(view, "ck1", "", f"ck2 sent no Ping for {LONG} intervals")

    await play(cluster, scenario)


@graded(part="A", points=2, within=20.0, rules="A5", unhurried=True, symptom="wrong")
async def test_waits_for_acknowledgement(cluster: Cluster) -> None:
    """Viewserver waits for primary to ack view.

    The primary of a new view dies before it acknowledges the view. The backup continues to send Pings with the new view
    number. Catches: a view server that changes the view without an acknowledgement, or that accepts one from the
    backup.
    """

    async def scenario(players: Players) -> None:
        before = await players.reach({"ck1": 0}, "ck1", "")
        view = await players.rounds({"ck2": 0, "ck1": before.viewnum}, differs(before), LONG)
        expect_view(view, View(before.viewnum + 1, "ck1", "ck2"), "an idle server becomes backup where there is none")
        players.silence("ck1")
        after = await players.rounds({"ck2": view.viewnum}, differs(view), LONG)
        expect_view(after, view, f"ck1 died before it sent Ping({view.viewnum}), so this view must stay")

    await play(cluster, scenario)


@graded(part="A", points=1, within=20.0, rules="A6", unhurried=True, symptom="wrong")
async def test_uninitialised_server_is_no_primary(cluster: Cluster) -> None:
    """Uninitialized server can't become primary.

    Primary and backup die at the same time, while ck3, which was never in a view, keeps pinging. Catches: a view server
    that makes ck3 primary, although ck3 has no data.
    """

    async def scenario(players: Players) -> None:
        await players.pair()
        await players.rounds({"ck1": NEWEST, "ck2": NEWEST, "ck3": 0}, count=SHORT)
        players.silence("ck1", "ck2")
        view = await players.rounds({"ck3": 0}, lambda view: view.primary == "ck3", SHORT)
        if view.primary == "ck3":
            raise AssertionError(f"GetView() gave {view}, but ck3 was never primary or backup, so it has no data")

    await play(cluster, scenario)
