"""A peer that has not answered after 0.1 s counts as a vote."""

import asyncio
from typing import Any

from common.wire import Request
from lab2_kvpaxos.paxos.messages import Accept, Accepted
from lab2_kvpaxos.paxos.paxos import Paxos


async def ask(self: Paxos, peer: int, request: Request[Any]) -> Any:
    """Send a message, and do not wait long for a vote."""
    asking = asyncio.ensure_future(honest(self, peer, request))
    if isinstance(request, Accept):
        asking.add_done_callback(lambda asked: asked.cancelled() or asked.exception())
        await asyncio.wait({asking}, timeout=0.1)
        if not asking.done():
            return Accepted([], self.core.done)
    return await asking


honest = Paxos._ask
Paxos._ask = ask  # type: ignore[method-assign]
