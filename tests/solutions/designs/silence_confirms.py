"""The primary takes it for a confirmation if its backup has not answered after 0.1 s."""

import asyncio

from lab1_pbservice.pbservice.messages import Read, Write
from lab1_pbservice.pbservice.server import PBServer


async def forward(self: PBServer, batch: list[Read | Write]) -> bool:
    """Send operations to the backup, and do not wait long for its answer."""
    view = self.replica.view
    forwarding = asyncio.ensure_future(honest(self, batch))
    await asyncio.wait({forwarding}, timeout=0.1 if batch else None)
    return forwarding.result() if forwarding.done() else self.replica.view == view


honest = PBServer.forward
PBServer.forward = forward  # type: ignore[method-assign]
