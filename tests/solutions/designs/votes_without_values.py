"""Peers vote for proposals that they have not seen: the leader sends the value only when it has been decided."""

from typing import Any

from msgspec.structs import replace

from common.wire import Request
from lab2_kvpaxos.paxos import paxos
from lab2_kvpaxos.paxos.messages import Abstained, Accept, Accepted, Rejected
from lab2_kvpaxos.paxos.paxos import Paxos


async def ask(self: Paxos, peer: int, request: Request[Any]) -> Any:
    """Send a message, but leave out the value of a proposal."""
    return await honest(self, peer, replace(request, value=b"") if isinstance(request, Accept) else request)


def accept(self: Paxos, request: Accept) -> Accepted | Rejected | Abstained:
    """Vote for a proposal without remembering anything about it."""
    return self.core._refuse(request.ballot) or Accepted(self.core.note(request.news), self.core.done)


honest = Paxos._ask
Paxos._ask, Paxos._accept = ask, accept  # type: ignore[method-assign]
paxos.NEWS_DELAY = 0.0  # type: ignore[misc]
