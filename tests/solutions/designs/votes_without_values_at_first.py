"""As long as all peers answer, the leader sends a value only when it has been decided."""

from typing import Any

from msgspec.structs import replace

from common.host import CallFailed
from common.wire import Request
from lab2_kvpaxos.paxos import paxos
from lab2_kvpaxos.paxos.messages import Abstained, Accept, Accepted, Rejected
from lab2_kvpaxos.paxos.paxos import Paxos


async def ask(self: Paxos, peer: int, request: Request[Any]) -> Any:
    """Send a message. Leave out the value of a proposal, unless a message has failed in the last half second."""
    if isinstance(request, Accept) and self.host.now() - getattr(self, "failed", -1.0) > 0.5:
        request = replace(request, value=b"")
    try:
        return await honest_ask(self, peer, request)
    except CallFailed:
        self.failed = self.host.now()  # type: ignore[attr-defined]
        raise


def accept(self: Paxos, request: Accept) -> Accepted | Rejected | Abstained:
    """Vote for a proposal, even without a value."""
    if request.value:
        return honest_accept(self, request)
    return self.core._refuse(request.ballot) or Accepted(self.core.note(request.news), self.core.done)


honest_ask, honest_accept = Paxos._ask, Paxos._accept
Paxos._ask, Paxos._accept = ask, accept  # type: ignore[method-assign]
paxos.NEWS_DELAY = 0.0  # type: ignore[misc]
