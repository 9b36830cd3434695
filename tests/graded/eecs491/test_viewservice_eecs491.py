"""The public tests of the view service in EECS 491. One Ping and one interval must be enough for each change.

The course plays nine steps on one view server. Here each step is a test, which first repeats the steps before it. The
servers pb-1 to pb-3 are simulated by the test: they send Pings and do nothing else.
"""

from typing import Final

from viewservice_helpers import Players, Scenario, expect_view, play

from common.protocol import DEAD_PINGS, PING_INTERVAL, View
from labs.testing import Cluster, NoStart, expect_equal, graded

SUITE = "viewservice"

MARGIN: Final = PING_INTERVAL / 10
"""Seconds that a Ping gets to arrive."""


async def play_up_to(cluster: Cluster, last: Scenario) -> None:
    """Play the steps before `last` to reach its starting state, and then this step."""

    async def scenario(players: Players) -> None:
        try:
            for step in STEPS[: STEPS.index(last)]:
                await step(players)
        except AssertionError as error:
            raise NoStart(str(error)) from None
        await last(players)

    await play(cluster, scenario, exact=True)


async def _first_primary(players: Players) -> None:
    expect_equal("GetView().primary before any Ping", (await players.view()).primary, "")
    await players.ping("pb-1", 0)
    await players.wait(PING_INTERVAL)
    expect_view(await players.view(), View(1, "pb-1", ""), "the first server to ping becomes primary of view 1")


@graded(part="A", points=2, within=30.0, rules="A3 A10", unhurried=True, symptom="wrong")
async def test_first_primary(cluster: Cluster) -> None:
    """First primary.

    pb-1 pings once. One interval later, it must be the primary of view 1. Catches: a view server that needs several
    Pings or ticks to choose a primary.
    """
    await play_up_to(cluster, _first_primary)


async def _first_backup(players: Players) -> None:
    view = await players.rounds({"pb-1": 1, "pb-2": 0}, count=1)
    expect_view(view, View(2, "pb-1", "pb-2"), "one interval has passed since the first Ping of pb-2")


@graded(part="A", points=2, within=30.0, rules="A4 A10", unhurried=True, symptom="wrong")
async def test_first_backup(cluster: Cluster) -> None:
    """First backup.

    pb-1 acknowledges view 1, and pb-2 pings once. One interval later, pb-2 must be backup. Catches: a view server that
    needs several Pings or ticks to choose a backup, or that skips a view number.
    """
    await play_up_to(cluster, _first_backup)


async def _backup_takes_over(players: Players) -> None:
    await players.ping("pb-1", 2)
    view = await players.rounds({"pb-2": 2}, count=DEAD_PINGS + 1)
    expect_view(view, View(3, "pb-2", ""), "pb-1 has sent no Ping for six intervals")


@graded(part="A", points=2, within=30.0, rules="A2 A4", unhurried=True, symptom="wrong")
async def test_backup_takes_over(cluster: Cluster) -> None:
    """Backup takes over if primary fails.

    The primary stops pinging. Six intervals later, its backup must be primary. Catches: a view server that notices the
    death too late, or that keeps the dead primary as backup.
    """
    await play_up_to(cluster, _backup_takes_over)


async def _restarted_server_becomes_backup(players: Players) -> None:
    view = await players.rounds({"pb-2": 3, "pb-1": 0}, count=1)
    expect_view(view, View(4, "pb-2", "pb-1"), "pb-1 has pinged again, so it is alive and idle")


@graded(part="A", points=1, within=30.0, rules="A4 A10", unhurried=True, symptom="wrong")
async def test_restarted_server_becomes_backup(cluster: Cluster) -> None:
    """Restarted server becomes backup.

    pb-1 comes back and pings once. One interval later, it must be backup. Catches: a view server that ignores a server
    after it has died once.
    """
    await play_up_to(cluster, _restarted_server_becomes_backup)


async def _idle_server_becomes_backup(players: Players) -> None:
    fourth = players.cluster.now() + (DEAD_PINGS - 1) * PING_INTERVAL
    await players.ping("pb-2", 4)
    await players.rounds({"pb-1": 4}, count=DEAD_PINGS - 2)
    await players.ping("pb-1", 4)
    # The test's own calls take time. The Ping of pb-3 must still arrive before pb-2 may be declared dead.
    await players.wait(max(0.0, fourth - MARGIN - players.cluster.now()))
    await players.ping("pb-3", 0)
    await players.wait(2 * PING_INTERVAL + 2 * MARGIN)
    expect_view(await players.view(), View(5, "pb-1", "pb-3"), "pb-3 was alive and idle when pb-2 died")


@graded(part="A", points=2, within=30.0, rules="A2 A11", unhurried=True, symptom="wrong")
async def test_idle_server_becomes_backup(cluster: Cluster) -> None:
    """Idle third server becomes backup if primary fails.

    The primary stops pinging, and pb-3 pings once four intervals later. After two more intervals, the very next view
    must have a new primary and pb-3 as backup. Catches: a death that is declared too early or too late; two views for
    one change.
    """
    await play_up_to(cluster, _idle_server_becomes_backup)


async def _restarted_primary_is_dead(players: Players) -> None:
    await players.ping("pb-1", 5)
    view = await players.rounds({"pb-1": 0, "pb-3": 5}, count=1)
    expect_view(view, View(6, "pb-3", "pb-1"), "pb-1 has restarted, so only pb-3 still has the data")


@graded(part="A", points=2, within=30.0, rules="A1 A11", unhurried=True, symptom="wrong")
async def test_restarted_primary_is_dead(cluster: Cluster) -> None:
    """Detect restarted primary.

    The primary sends Ping(0). One interval later, it and its backup must have changed roles, in one view. Catches: a
    view server that treats the primary's Ping(0) as an ordinary Ping, or that leaves this server out of the view.
    """
    await play_up_to(cluster, _restarted_primary_is_dead)


async def _dead_backup_is_removed(players: Players) -> None:
    view = await players.rounds({"pb-3": 6}, count=DEAD_PINGS + 1)
    expect_view(view, View(7, "pb-3", ""), "pb-1 has sent no Ping for more than six intervals")


@graded(part="A", points=1, within=30.0, rules="A2 A4", unhurried=True, symptom="wrong")
async def test_dead_backup_is_removed(cluster: Cluster) -> None:
    """Dead backup is removed from view.

    The backup stops pinging, and no server is idle. Six intervals later, the view must have no backup. Catches: a view
    server that keeps the dead backup in the view.
    """
    await play_up_to(cluster, _dead_backup_is_removed)


async def _waits_for_acknowledgement(players: Players) -> None:
    view = await players.rounds({"pb-1": 0, "pb-3": 7}, count=1)
    expect_view(view, View(8, "pb-3", "pb-1"), "pb-1 has pinged again, and pb-3 has acknowledged view 7")
    after = await players.rounds({"pb-1": 8}, count=DEAD_PINGS + 1)
    expect_view(after, view, "pb-3 has not sent Ping(8), so this view must stay")


@graded(part="A", points=2, within=30.0, rules="A5", unhurried=True, symptom="wrong")
async def test_waits_for_acknowledgement(cluster: Cluster) -> None:
    """Viewserver waits for primary to ack view.

    The primary of a new view dies before it acknowledges the view. Its backup pings for six intervals. Catches: a view
    server that changes the view without an acknowledgement, or that accepts one from the backup.
    """
    await play_up_to(cluster, _waits_for_acknowledgement)


async def _uninitialised_server_is_no_primary(players: Players) -> None:
    await players.ping("pb-1", 8)
    await players.ping("pb-3", 8)
    await players.rounds({"pb-2": 0}, count=DEAD_PINGS + 1)
    await players.ping("pb-2", 0)
    if (view := await players.view()).primary == "pb-2":
        raise AssertionError(f"GetView() gave {view}, but pb-2 was neither primary nor backup, so it has no data")


@graded(part="A", points=1, within=30.0, rules="A6", unhurried=True, symptom="wrong")
async def test_uninitialised_server_is_no_primary(cluster: Cluster) -> None:
    """Uninitialized server can't become primary.

    Primary and backup die at the same time, while pb-2, which has restarted, pings for six intervals. Catches: a view
    server that makes pb-2 primary, although it has no data.
    """
    await play_up_to(cluster, _uninitialised_server_is_no_primary)


STEPS: Final[list[Scenario]] = [
    _first_primary,
    _first_backup,
    _backup_takes_over,
    _restarted_server_becomes_backup,
    _idle_server_becomes_backup,
    _restarted_primary_is_dead,
    _dead_backup_is_removed,
    _waits_for_acknowledgement,
    _uninitialised_server_is_no_primary,
]
