"""The final check of the primary/backup service, after a storm, an attack or a generated scenario."""

import asyncio
from collections import Counter
from collections.abc import Collection, Sequence
from typing import Any

from pbservice_helpers import A_WHILE, UNCHANGED, Service, about_view

from common.protocol import PING_INTERVAL, View
from labs.testing import ANSWER_WITHIN, Clerk, Cluster, Message, NotInTime


class PingCounts:
    """Counts the Pings and their replies. Make it before any fault, and tap the links to the view service."""

    def __init__(self, cluster: Cluster) -> None:
        self._sent: Counter[tuple[str, str]] = Counter()
        self._unanswered: Counter[str] = Counter()
        cluster.trap_if(self._count)

    def _count(self, message: Message) -> bool:
        if message.method == "Ping" and message.is_reply:
            self._unanswered[message.src] -= 1
        elif message.method == "Ping":
            self._unanswered[message.src] += 1
            self._sent[message.src, message.text().rpartition(" ")[2]] += 1
        return False  # only watch, and catch nothing

    def allow_takeover(self, view: View) -> bool:
        """Whether the number of this view has certainly arrived from its primary (rule A5) and its backup (rule B11).

        A reply does not show which Ping it answers. But one of these Pings was answered if they outnumber all Pings of
        that server that have no reply.
        """
        return all(self._sent[name, str(view.viewnum)] > self._unanswered[name] for name in (view.primary, view.backup))


async def check_recovery(
    service: Service,
    pending: Collection[asyncio.Task[Any]],
    keys: Sequence[str],
    lost: Collection[str] = (),
    pings: PingCounts | None = None,
) -> None:
    """Check that the service answers the `pending` operations, gets a backup, and survives its primary.

    All faults must have ended, and two servers must run. `lost` has the servers that may lack the data. If the view
    service is left with such a primary, the service may stop (rules A4 and A5), unless `pings` shows that the backup
    can take over. If it stops, only wrong answers count.
    """
    cluster = service.cluster
    reader = await service.clerk("last-reader")
    if lost:
        await cluster.sleep(10 * PING_INTERVAL)
    view = await service.view()
    can_take_over = pings is not None and view.backup not in lost and pings.allow_takeover(view)
    if view.primary in lost and not can_take_over and not await _still_works(service, reader, keys):
        cluster.cancel(*pending)
        await service.check_new_service()
        return
    await service.finish_after_faults(pending, within=3 * ANSWER_WITHIN)
    values = {key: await service.get(reader, key) for key in keys}
    view = await settled_view(service)
    await service.kill_primary(view.primary, after_put=False)
    is_quiet = not cluster.history.in_flight()  # the last write of a dead clerk may take effect at any time
    for key, value in values.items():
        await (service.check(reader, key, value, UNCHANGED) if is_quiet else service.get(reader, key))


async def _still_works(service: Service, reader: Clerk, keys: Sequence[str]) -> bool:
    """Whether a service that may have stopped answers Gets of these keys."""
    for key in keys:
        get = service.cluster.spawn(reader.get(key))
        if not await service.cluster.finishes(get, A_WHILE):
            service.cluster.cancel(get)
            return False
    return True


async def settled_view(service: Service) -> View:
    """Wait until the view stays the same and both servers have the data, and return the view."""
    for _ in range(10):
        view = await service.until(
            lambda view: bool(view.backup), "a primary and a backup, since all servers are alive"
        )
        await service.settle()
        if await service.view() == view:
            return service.real(view)
    view = await service.view()
    with about_view(view):
        raise NotInTime(f"the view kept changing (now {view}), although all servers were alive and all links were up")
