# A proposer reads from a majority, and writes the newest value with a time stamp. Nobody makes promises.
# So two proposers can decide on different values.

import asyncio
from typing import Any

from common.host import CallFailed, Handlers
from common.wire import Reply, Request
from lab2_kvpaxos.paxos.core import DECIDED
from lab2_kvpaxos.paxos.paxos import Fate, Paxos


class Stored(Reply):
    """The value that a peer has, if any."""

    value: bytes | None
    is_decided: bool
    at: float = 0.0


class Store(Request[Stored]):
    """Ask a peer to replace its value. Without a value, only ask for the one that it has."""

    seq: int
    value: bytes | None
    at: float = 0.0


class Delegate(Request[Stored]):
    """Ask a peer to propose a value."""

    seq: int
    value: bytes


def init(self: Any, *arguments: Any, **options: Any) -> None:
    """Start a peer without values."""
    honest(self, *arguments, **options)
    self.stored, self.proposals = {}, {}

    async def delegate(request: Delegate) -> Stored:
        self.start(request.seq, request.value)
        await self.proposals[request.seq]
        return store(self, Store(request.seq, None))

    more: Handlers = {Store: lambda request: store(self, request), Delegate: delegate}
    self.handlers = {**self.handlers, **more}


def store(self: Any, request: Store) -> Stored:
    """Replace the value, unless it is decided."""
    fate, value = self.status(request.seq)
    if fate is not Fate.PENDING:
        return Stored(value, True)
    if request.value is not None:
        self.core.highest = max(self.core.highest, request.seq)
        self.stored[request.seq] = max(self.stored.get(request.seq, (0.0, b"")), (request.at, request.value))
    at, value = self.stored.get(request.seq, (0.0, None))
    return Stored(value, False, at)


def start(self: Any, seq: int, value: bytes) -> None:
    """Propose a value until the instance is decided."""

    async def propose() -> None:
        while self.status(seq)[0] is Fate.PENDING:
            decided = await decide(self, seq, value)
            if decided is None:
                await self.host.sleep(0.02)
            elif self.status(seq)[0] is Fate.PENDING:
                self.core.learn(seq, decided, DECIDED)
                for peer in self._others:
                    self.core.owe(peer, [seq])
                self._after()

    self.core.highest = max(self.core.highest, seq)
    if seq not in self.proposals:
        self.proposals[seq] = self.host.spawn(propose())


async def decide(self: Paxos, seq: int, value: bytes) -> bytes | None:
    """Try once. Return the decided value, or None if there is no majority."""
    for peer in self.peers[: self.core.me]:
        for _ in range(4):
            if reply := await ask(self, peer, Delegate(seq, value)):
                return reply.value
            await self.host.sleep(0.02)  # so a short fault does not lead to a second leader
    for writes in False, True:
        request = Store(seq, value if writes else None, self.host.now())
        replies = await asyncio.gather(*(ask(self, self.peers[peer], request) for peer in self._others))
        found = [*filter(None, replies), store(self, request)]
        for reply in found:
            if reply.is_decided:
                return reply.value
        if len(found) < self.core.quorum:
            return None
        newest = max(found, key=lambda reply: reply.at).value
        if writes and newest != value:
            return None
        value = value if newest is None else newest
    return value


async def ask(self: Paxos, peer: str, request: Store | Delegate) -> Stored | None:
    """Return the reply of a peer, or None if the call fails."""
    try:
        return await self.host.call(peer, request, timeout=0.2 if isinstance(request, Delegate) else 0.7)
    except CallFailed:
        return None


honest = Paxos.__init__
Paxos.__init__, Paxos.start = init, start  # type: ignore[method-assign]
