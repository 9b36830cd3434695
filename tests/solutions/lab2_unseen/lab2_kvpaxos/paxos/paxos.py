"""The Paxos library: one peer, with the interface from the course."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import Enum

from common.host import CallFailed, Handlers, Host

from .messages import Accept, Learn, Prepare, Vote

TIMEOUT = 0.7
BATCH_BYTES = 100_000


class Fate(Enum):
    """What a peer knows about an instance."""

    DECIDED = "decided"
    PENDING = "pending"
    FORGOTTEN = "forgotten"


@dataclass
class Instance:
    """A peer's state in one instance. `seen` is the highest ballot that its proposer has used or heard of."""

    promised: int = -1
    accepted: int = -1
    value: bytes = b""
    decision: bytes | None = None
    proposing: bool = False
    seen: int = 0


class Paxos:
    """One Paxos peer. `peers` are the names of all peers, including this one. Pass its `handlers` to `host.serve`."""

    def __init__(self, host: Host, peers: Sequence[str], on_decided: Callable[[], None] = lambda: None) -> None:
        self.host = host
        self.peers = list(peers)
        self.handlers: Handlers = {Prepare: self._on_prepare, Accept: self._on_accept, Learn: self._on_learn}
        self._on_decided = on_decided
        self._me = self.peers.index(host.name)
        self._others = [peer for peer in peers if peer != host.name]
        self._instances: dict[int, Instance] = {}
        self._dones = [-1] * len(peers)
        self._max = -1
        self._untold: dict[str, dict[int, bytes]] = {}

    async def open(self) -> None:
        """Prepare for the first request. Without a disk, there is nothing to do."""

    def start(self, seq: int, value: bytes) -> None:
        """Propose `value` for the instance `seq`, unless the instance is decided or forgotten. Return at once."""
        if self._is_pending(seq):
            instance = self._instance(seq)
            if not instance.proposing and not self.host.lives:
                instance.proposing = True
                self.host.spawn(self._propose(seq, instance, value))

    def status(self, seq: int) -> tuple[Fate, bytes | None]:
        """Return what this peer knows about the instance, and the value if it is decided."""
        if seq < self.min():
            return Fate.FORGOTTEN, None
        decision = self._instances[seq].decision if seq in self._instances else None
        return Fate.PENDING if decision is None else Fate.DECIDED, decision

    def done(self, seq: int) -> None:
        """Declare that the application on this peer no longer needs the instances up to and including `seq`."""
        self._merge([seq if peer == self.host.name else -1 for peer in self.peers])

    def max(self) -> int:
        """Return the highest instance that this peer knows of, or -1 if it knows of none."""
        return self._max

    def min(self) -> int:
        """Return the lowest instance that is not forgotten."""
        return min(self._dones) + 1

    def _is_pending(self, seq: int) -> bool:
        return self.status(seq)[0] is Fate.PENDING

    def _instance(self, seq: int) -> Instance:
        self._max = max(self._max, seq)
        return self._instances.setdefault(seq, Instance())

    def _merge(self, dones: list[int]) -> None:
        before = self.min()
        self._dones = list(map(max, self._dones, dones))
        if (lowest := self.min()) > before:
            for table in (self._instances, *self._untold.values()):
                for seq in [seq for seq in table if seq < lowest]:
                    del table[seq]

    def _may_vote(self, request: Prepare | Accept) -> bool:
        return request.seq >= self.min() and not self.host.lives

    def _on_prepare(self, request: Prepare) -> Vote:
        self._merge(request.dones)
        if not self._may_vote(request):
            return Vote(self._dones, False)
        instance = self._instance(request.seq)
        if request.ballot < instance.promised or instance.decision is not None:
            return Vote(self._dones, False, instance.promised, decision=instance.decision)
        instance.promised = request.ballot
        return Vote(self._dones, True, instance.promised, instance.accepted, instance.value)

    def _on_accept(self, request: Accept) -> Vote:
        self._merge(request.dones)
        if not self._may_vote(request):
            return Vote(self._dones, False)
        instance = self._instance(request.seq)
        if request.ballot < instance.promised:
            return Vote(self._dones, False, instance.promised)
        instance.promised = request.ballot
        instance.accepted, instance.value = request.ballot, request.value
        return Vote(self._dones, True)

    def _on_learn(self, request: Learn) -> Vote:
        self._merge(request.dones)
        for seq, value in request.decisions.items():
            self._learn(seq, value)
        return Vote(self._dones, True)

    def _learn(self, seq: int, value: bytes) -> None:
        if self._is_pending(seq):
            instance = self._instance(seq)
            instance.decision = instance.value if instance.value == value else value  # keep only one copy
            self._on_decided()

    async def _propose(self, seq: int, instance: Instance, own: bytes) -> None:
        size, limit = len(self.peers), 0.02
        while self._is_pending(seq):
            ballot = instance.seen = (max(instance.seen, instance.promised) // size + 1) * size + self._me
            if promises := await self._phase(instance, Prepare(self._dones, seq, ballot)):
                best = max(promises, key=lambda vote: vote.accepted)
                value = own if best.accepted < 0 else best.value
                if await self._phase(instance, Accept(self._dones, seq, ballot, value)):
                    self._decide(seq, value)
            if self._is_pending(seq):
                await self.host.sleep(self.host.random.uniform(0.005, limit))
                limit = min(1.5 * limit, 0.5)

    async def _phase(self, instance: Instance, request: Prepare | Accept) -> list[Vote]:
        """Return the yes votes of a majority, or none if the phase fails."""
        votes: asyncio.Queue[Vote] = asyncio.Queue()

        async def ask(peer: str) -> None:
            votes.put_nowait(await self._call(peer, request))

        votes.put_nowait(self.handlers[type(request)](request))
        for peer in self._others:
            self.host.spawn(ask(peer))
        yes: list[Vote] = []
        for missing in reversed(range(len(self.peers))):
            vote = await votes.get()
            instance.seen = max(instance.seen, vote.promised)
            if vote.decision is not None:
                self._decide(request.seq, vote.decision)
                break
            if vote.ok:
                yes.append(vote)
            if 2 * len(yes) > len(self.peers):
                return yes
            if vote.promised > request.ballot or 2 * (len(yes) + missing) <= len(self.peers):
                break
        return []

    async def _call(self, peer: str, request: Prepare | Accept | Learn) -> Vote:
        try:
            vote = await self.host.call(peer, request, TIMEOUT)
        except CallFailed:
            return Vote(self._dones, False)
        self._merge(vote.dones)
        return vote

    def _decide(self, seq: int, value: bytes) -> None:
        self._learn(seq, value)
        if seq < self.min():
            return
        for peer in self._others:
            if peer not in self._untold:
                self._untold[peer] = {}
                self.host.spawn(self._announce(peer))
            self._untold[peer][seq] = value

    async def _announce(self, peer: str) -> None:
        """Send a peer all decisions that it has not confirmed, in batches."""
        untold, pause = self._untold[peer], 0.02
        while untold:
            batch, size = {}, 0
            for seq, value in untold.items():
                batch[seq] = value
                size += len(value)
                if size > BATCH_BYTES:
                    break
            if (await self._call(peer, Learn(self._dones, batch))).ok:
                for seq in batch:
                    untold.pop(seq, None)
                pause = 0.02
            else:
                await self.host.sleep(pause)
                pause = min(2 * pause, 0.3)
        del self._untold[peer]
