"""The final check of the primary/backup service, after a storm, an attack or a generated scenario."""

import asyncio
from collections.abc import Collection, Sequence
from typing import Any

from pbservice_helpers import A_WHILE, UNCHANGED, Service, about_view

from common.protocol import PING_INTERVAL, View
from labs.testing import ANSWER_WITHIN, Clerk, NotInTime


async def check_recovery(
    service: Service, pending: Collection[asyncio.Task[Any]], keys: Sequence[str], lost: Collection[str] = ()
) -> None:
    """Check that the service answers the `pending` operations, gets a backup, and survives its primary.

    All faults must have ended, and two servers must run. `lost` has the servers that may lack the data. If the view
    service is left with such a primary, the service may stop (rules A4 and A5). If it does, only wrong answers count.
    """
    cluster = service.cluster
    reader = await service.clerk("last-reader")
    if lost:
        await cluster.sleep(10 * PING_INTERVAL)
    if (await service.view()).primary in lost and not await _still_works(service, reader, keys):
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
    """Whether a service that may have stopped answers Gets of these keys, and has a backup."""
    for key in keys:
        get = service.cluster.spawn(reader.get(key))
        if not await service.cluster.finishes(get, A_WHILE):
            service.cluster.cancel(get)
            return False
    return bool((await service.view()).backup)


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
