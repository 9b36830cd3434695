"""The first peer decides alone, as soon as a majority of the peers is alive. The others only learn the decisions."""

from common.host import CallFailed
from lab2_kvpaxos.paxos.core import DECIDED
from lab2_kvpaxos.paxos.messages import Abstained, Accept, Accepted, Prepare
from lab2_kvpaxos.paxos.paxos import PEER_TIMEOUT, Fate, Paxos


def start(self: Paxos, seq: int, value: bytes) -> None:
    """Propose a value. The first peer accepts the first value that it receives."""
    if self.status(seq)[0] is Fate.PENDING and seq not in self.core.wanted:
        self.core.highest = max(self.core.highest, seq)
        self.core.wanted[seq] = value
        self.host.spawn(propose(self, seq, value))


async def propose(self: Paxos, seq: int, value: bytes) -> None:
    """Get a value decided."""
    while self.status(seq)[0] is Fate.PENDING:
        for peer in range(self.core.me):
            if await is_reached(self, peer, Accept(0, seq, value, [], self.core.done)):
                break
        else:
            if await reaches_majority(self) and self.status(seq)[0] is Fate.PENDING:
                self.core.learn(seq, value, DECIDED)
                self._after()
        await self.host.sleep(0.02)


async def is_reached(self: Paxos, peer: int, request: Accept | Prepare) -> bool:
    """Call a peer once. Return whether it answers."""
    try:
        reply = await self.host.call(self.peers[peer], request, timeout=PEER_TIMEOUT)
    except CallFailed:
        return False
    self.core.merge_done(reply.done)
    return True


async def reaches_majority(self: Paxos) -> bool:
    """Ask one peer after the other whether it is alive, until there are enough."""
    alive = 1
    for peer in {*range(self.core.size)} - {self.core.me}:
        if alive < self.core.quorum:
            alive += await is_reached(self, peer, Prepare(0, 0, [], self.core.done))
    return alive >= self.core.quorum


def accept(self: Paxos, request: Accept) -> Accepted:
    """Let the first peer decide a proposal that another peer has sent."""
    self.core.merge_done(request.done)
    self.start(request.seq, request.value)
    return Accepted([], self.core.done)


def prepare(self: Paxos, request: Prepare) -> Abstained:
    """Say that this peer is alive."""
    self.core.merge_done(request.done)
    return Abstained(self.core.done)


Paxos.start = start  # type: ignore[method-assign]
Paxos._accept = accept  # type: ignore[method-assign]
Paxos._prepare = prepare  # type: ignore[method-assign]
