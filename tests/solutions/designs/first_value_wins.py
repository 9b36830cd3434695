"""There are no ballots. The first peer that can be reached proposes, and each peer keeps the first value it gets."""

from contextlib import suppress
from typing import Any

from common.host import CallFailed, Handlers
from common.wire import Reply, Request
from lab2_kvpaxos.paxos.core import DECIDED
from lab2_kvpaxos.paxos.paxos import Fate, Paxos


class Kept(Reply):
    """The value that a peer keeps."""

    value: bytes


class Keep(Request[Kept]):
    """Ask a peer to keep a value, unless it already has one. If `always` is true, it must replace its value."""

    seq: int
    value: bytes
    always: bool


class PassOn(Request[Kept]):
    """Ask a peer to propose a value. The reply contains the decided value."""

    seq: int
    value: bytes


def init(self: Paxos, *arguments: Any, **options: Any) -> None:
    """Start a peer with an empty memory of first values."""
    self.kept, self.begun = {}, set()  # type: ignore[attr-defined]
    honest(self, *arguments, **options)
    more: Handlers = {Keep: lambda request: keep(self, request), PassOn: lambda request: pass_on(self, request)}
    self.handlers = {**self.handlers, **more}


def keep(self: Paxos, request: Keep) -> Kept:
    """Keep the first value."""
    self.core.highest = max(self.core.highest, request.seq)
    fate, value = self.status(request.seq)
    if fate is Fate.DECIDED:
        return Kept(value or b"")
    kept: dict[int, bytes] = self.kept  # type: ignore[attr-defined]
    if request.always or request.seq not in kept:
        kept[request.seq] = request.value
    return Kept(kept[request.seq])


async def pass_on(self: Paxos, request: PassOn) -> Kept:
    """Propose a value for another peer."""
    self.start(request.seq, request.value)
    while self.status(request.seq)[0] is Fate.PENDING:
        await self.host.sleep(0.002)
    return Kept(self.status(request.seq)[1] or b"")


def start(self: Paxos, seq: int, value: bytes) -> None:
    """Propose a value."""
    self.core.highest = max(self.core.highest, seq)
    begun: set[int] = self.begun  # type: ignore[attr-defined]
    if self.status(seq)[0] is Fate.PENDING and seq not in begun:
        begun.add(seq)
        self.host.spawn(propose(self, seq, value))


async def propose(self: Paxos, seq: int, value: bytes) -> None:
    """Let the first peer that can be reached decide."""
    while self.status(seq)[0] is Fate.PENDING:
        for peer in self.peers[: self.core.me]:
            try:
                decided: bytes | None = (await self.host.call(peer, PassOn(seq, value), timeout=0.2)).value
                break
            except CallFailed:
                pass
        else:
            decided = await decide(self, seq, value)
        if decided is not None and self.status(seq)[0] is Fate.PENDING:
            self.core.learn(seq, decided, DECIDED)
            self._after()
        await self.host.sleep(0.01)


async def decide(self: Paxos, seq: int, value: bytes) -> bytes | None:
    """Return the value that a majority keeps, or None if there is no majority."""
    value = keep(self, Keep(seq, value, False)).value
    for always in False, True:
        found = [value]
        for peer in self._others:
            with suppress(CallFailed):
                found.append((await self.host.call(self.peers[peer], Keep(seq, value, always), timeout=0.2)).value)
        if len(found) < self.core.quorum:
            return None
        value = next((other for other in found if other != value), value)
        keep(self, Keep(seq, value, True))
        if len(set(found)) == 1:
            break
    return value


honest = Paxos.__init__
Paxos.__init__, Paxos.start = init, start  # type: ignore[method-assign]
