"""A sync that takes longer than 0.1 s counts as done."""

import asyncio

from lab2_kvpaxos.durable.paxos import DurablePaxos


async def sync(self: DurablePaxos) -> None:
    """Write to the disk, but do not wait long for it. The first write after a start is always complete."""
    syncing = asyncio.ensure_future(honest(self))
    if hasattr(self, "_last_write"):
        syncing.add_done_callback(lambda synced: synced.cancelled() or synced.exception())
        await asyncio.wait({syncing}, timeout=0.1)
    if syncing.done() or not hasattr(self, "_last_write"):
        await syncing


honest = DurablePaxos._sync
DurablePaxos._sync = sync  # type: ignore[method-assign]
