"""The view service: short orders of Pings, silences and restarts. `viewservice_orders.py` checks their views."""

import asyncio
from collections.abc import Iterator
from functools import cache
from typing import Final

from viewservice_helpers import Players, about_newest_view
from viewservice_orders import (
    ENDS_WITH_A_LATE_PING,
    FALLS_SILENT,
    LAGS,
    RECOVERS,
    RESTARTS,
    SEEMS_TO_RESTART,
    STARTS,
    Event,
    Order,
)

from labs.testing import Cluster, graded

SUITE = "viewservice"

PAIR: Final = [("pb-2", STARTS)]
PAIR_WITHOUT_DATA: Final = [("pb-2", LAGS)]
UNACKNOWLEDGED: Final = [("pb-1", LAGS), ("pb-2", STARTS)]

GRADED: Final = [
    [("pb-1", RESTARTS), ("pb-2", STARTS)],
    [("pb-1", FALLS_SILENT), ("pb-1", RESTARTS)],
    [("pb-1", FALLS_SILENT), ("pb-2", STARTS)],
    [*PAIR, ("pb-1", ENDS_WITH_A_LATE_PING)],
    [*PAIR, ("pb-1", RESTARTS), ("pb-2", RESTARTS), ("pb-2", RESTARTS), ("pb-1", FALLS_SILENT)],
    [*PAIR, ("pb-2", FALLS_SILENT), ("pb-1", RESTARTS)],
    [*PAIR, ("pb-1 pb-2", FALLS_SILENT), ("pb-1", RESTARTS)],
    [*PAIR, ("pb-1 pb-2", FALLS_SILENT), ("pb-3", STARTS), ("pb-2", RESTARTS)],
    [*PAIR, ("pb-3", STARTS), ("pb-3", FALLS_SILENT), ("pb-1", FALLS_SILENT)],
    [*PAIR, ("pb-3", STARTS), ("pb-2", FALLS_SILENT), ("pb-2", RECOVERS), ("pb-3", RESTARTS), ("pb-1", RESTARTS)],
    [*PAIR, ("pb-2", LAGS), ("pb-1", FALLS_SILENT), ("pb-1", RECOVERS)],
    [*PAIR_WITHOUT_DATA, ("pb-1", FALLS_SILENT), ("pb-2", RESTARTS), ("pb-1", RECOVERS)],
    [*PAIR_WITHOUT_DATA, ("pb-1", FALLS_SILENT), ("pb-2", FALLS_SILENT), ("pb-1", RESTARTS)],
    [*PAIR_WITHOUT_DATA, ("pb-1", FALLS_SILENT), ("pb-3", STARTS), ("pb-1", RECOVERS)],
    [*PAIR_WITHOUT_DATA, ("pb-1", RESTARTS), ("pb-2", FALLS_SILENT), ("pb-3", STARTS)],
    [*PAIR_WITHOUT_DATA, ("pb-1", RESTARTS), ("pb-1", FALLS_SILENT), ("pb-2", RECOVERS)],
    [*PAIR_WITHOUT_DATA, ("pb-3", STARTS), ("pb-1", RESTARTS), ("pb-3", FALLS_SILENT), ("pb-2", RECOVERS)],
    [*UNACKNOWLEDGED, ("pb-2", RESTARTS), ("pb-1", RECOVERS), ("pb-1", FALLS_SILENT)],
    [*UNACKNOWLEDGED, ("pb-2", FALLS_SILENT), ("pb-3", STARTS), ("pb-1", RECOVERS)],
    [*UNACKNOWLEDGED, ("pb-1", FALLS_SILENT), ("pb-1", RESTARTS)],
]
"""The orders of every run."""
LATE_FIRST_PING: Final = [*PAIR_WITHOUT_DATA, ("pb-1", SEEMS_TO_RESTART), ("pb-2", FALLS_SILENT)]
"""One more order for a course with rules A8 and B11, in which pb-2 cannot take over."""
LENGTH: Final = 3
SEEDS: Final = 10
"""This many seeds in a row play all orders of `LENGTH` events."""
MAX_PROCESSES: Final = 6
"""This many real view servers run at once. With more, the test cannot send its Pings in time on a busy machine."""


def next_events(order: list[Event]) -> Iterator[Event]:
    """Yield what can happen after these events."""
    latest = {"pb-1": STARTS} | dict(order)
    for name, action in latest.items():
        yield name, RESTARTS
        if action != FALLS_SILENT:
            yield name, FALLS_SILENT
        if action in (FALLS_SILENT, LAGS):
            yield name, RECOVERS
    if len(latest) < 3:
        yield f"pb-{len(latest) + 1}", STARTS


@cache
def all_orders() -> list[list[Event]]:
    """Return each order of `LENGTH` events, after each of four beginnings."""
    orders = [[], PAIR, PAIR_WITHOUT_DATA, UNACKNOWLEDGED]
    for _ in range(LENGTH):
        orders = [[*order, event] for order in orders for event in next_events(order)]
    return orders


async def play_side_by_side(cluster: Cluster, orders: list[list[Event]]) -> None:
    """Play each order on a view server of its own."""
    starting = asyncio.Lock()
    running = asyncio.Semaphore(MAX_PROCESSES if cluster.world == "process" else len(orders))

    async def play(name: str, order: list[Event]) -> None:
        async with running:
            async with starting:  # many starts at once would delay the Pings of the others
                await cluster.start("viewserver", name)
            players = Players(cluster, name)
            try:
                with about_newest_view(players):
                    await Order.play(players, order)
            except AssertionError:
                await starting.acquire()  # during a start, any failure would be reported as a failure to start
                raise
            await cluster.kill(name)

    names = [f"order{number}-vs" for number, _ in enumerate(orders, len(cluster.names) + 1)]
    await cluster.gather(*map(play, names, orders, strict=True))


@graded(part="A+", points=1, within=90.0, rules="A4 A5 A6 A7", symptom="wrong")
async def test_short_orders(cluster: Cluster) -> None:
    """The views follow the rules in each short order of Pings, silences and restarts.

    Up to three servers start, restart, fall silent and recover. A server that "lags" pings with an old number: as
    primary it acknowledges nothing, and as backup it does not report the data. Each run plays the same fixed orders.
    In the simulation, ten seeds together also play all orders of three events, which do not count for points.
    Looks for: a view server that handles each event alone, but not a second one while it still waits because of the
    first; a view server that still takes a late Ping(0) for a restart after the next Ping (rule A8).
    """
    has_both_rules = cluster.has_rule("A8") and cluster.has_rule("B11")
    await play_side_by_side(cluster, [*GRADED, LATE_FIRST_PING] if has_both_rules else GRADED)
    if cluster.world == "sim":
        await play_side_by_side(cluster, all_orders()[cluster.seed % SEEDS :: SEEDS])
