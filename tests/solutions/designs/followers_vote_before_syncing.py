"""Only the leader syncs before it votes. The others send useless requests, so that they look like the leader."""

from contextlib import suppress
from typing import Any

from common.host import CallFailed
from lab2_kvpaxos.durable.messages import Vouched
from lab2_kvpaxos.durable.paxos import DurablePaxos
from lab2_kvpaxos.paxos.messages import Accept, Accepted, Learn

honest_vouch, honest_call = DurablePaxos._vouch, DurablePaxos._call


async def ask_in_vain(self: DurablePaxos, peer: int) -> None:
    """Send a request that changes nothing."""
    with suppress(CallFailed):
        await self.host.call(self.peers[peer], Learn(2**40, self.core.done))


async def vouch(self: DurablePaxos, reply: Any) -> Vouched:
    """Send a vote before it is on the disk."""
    if not isinstance(reply, Accepted):
        return await honest_vouch(self, reply)
    self._must_write.set()
    if self.leader != self.host.name:
        for peer in self._others * 5:
            self.host.spawn(ask_in_vain(self, peer))
    return Vouched(reply, self.core.disks)


async def call(self: DurablePaxos, peer: int, request: Any) -> Any:
    """Sync before asking for votes, so that the leader has the only durable copy."""
    if isinstance(request, Accept):
        await self._sync()
    return await honest_call(self, peer, request)


DurablePaxos._vouch, DurablePaxos._call = vouch, call  # type: ignore[method-assign]
