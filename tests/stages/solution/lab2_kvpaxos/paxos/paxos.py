"""One Paxos peer: stages 1 to 4, and 9."""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Final

from lab2_kvpaxos.stage import STAGE

from common.host import CALL_TIMEOUT, CallFailed, Handlers, Host
from lab2_kvpaxos.paxos.messages import Accept, Answer, Learn, Prepare

TIMEOUT: Final = 0.5 if STAGE >= 3 else CALL_TIMEOUT
PAUSE: Final = 0.02
MAX_PAUSE: Final = 0.5


class Fate(Enum):
    """What a peer knows about an instance."""

    DECIDED = "decided"
    PENDING = "pending"
    FORGOTTEN = "forgotten"


@dataclass
class Instance:
    """This peer's state for one instance. The first three fields are the acceptor's."""

    promised: int = -1
    accepted: int = -1
    value: bytes = b""
    highest_seen: int = -1
    proposing: bool = False
    decision: bytes | None = None


class Paxos:
    """One Paxos peer. `peers` are the names of all peers, including this one."""

    def __init__(self, host: Host, peers: Sequence[str], on_decided: Callable[[], None] = lambda: None) -> None:
        self.host = host
        self.peers = list(peers)
        self.handlers: Handlers = {Prepare: self._vote, Accept: self._vote, Learn: self._learn}
        self._on_decided = on_decided
        self._others = [peer for peer in peers if peer != host.name]
        self._instances: dict[int, Instance] = {}
        self._max = -1
        self._done = dict.fromkeys(peers, -1) if STAGE >= 4 else {}
        self._restarted = STAGE >= 9 and host.lives > 0
        self._unannounced = {peer: asyncio.Queue[int]() for peer in self._others}
        for peer in self._others:
            host.spawn(self._keep_announcing(peer))

    async def open(self) -> None:
        """Prepare for the first request. Without a disk, there is nothing to restore."""

    def start(self, seq: int, value: bytes) -> None:
        """Propose `value` for the instance `seq`, unless the instance is decided or forgotten."""
        if not self._is_pending(seq):
            return
        instance = self._instance(seq)
        if not instance.proposing and not self._restarted:
            instance.proposing = True
            self.host.spawn(self._propose(seq, value) if STAGE >= 2 else self._try_ballot(seq, 0, value))

    def status(self, seq: int) -> tuple[Fate, bytes | None]:
        """Return what this peer knows about the instance, and the value if it is decided."""
        if self._is_forgotten(seq):
            return Fate.FORGOTTEN, None
        decision = self._instances[seq].decision if seq in self._instances else None
        return Fate.PENDING if decision is None else Fate.DECIDED, decision

    def done(self, seq: int) -> None:
        """Declare that the application on this peer no longer needs the instances up to and including `seq`."""
        if STAGE >= 4:
            self._merge_done({self.host.name: seq})
            return
        raise NotImplementedError("Paxos.done is still to be written: lab2_kvpaxos/paxos/paxos.py")

    def max(self) -> int:
        """Return the highest instance that this peer knows of, or -1."""
        if STAGE >= 4:
            return self._max
        raise NotImplementedError("Paxos.max is still to be written: lab2_kvpaxos/paxos/paxos.py")

    def min(self) -> int:
        """Return the lowest instance that is not forgotten."""
        if STAGE >= 4:
            return min(self._done.values()) + 1
        raise NotImplementedError("Paxos.min is still to be written: lab2_kvpaxos/paxos/paxos.py")

    # The instances.

    def _instance(self, seq: int) -> Instance:
        self._max = max(self._max, seq)
        return self._instances.setdefault(seq, Instance())

    def _is_pending(self, seq: int) -> bool:
        return self.status(seq)[0] is Fate.PENDING

    def _is_forgotten(self, seq: int) -> bool:
        return STAGE >= 4 and seq < self.min()

    def _merge_done(self, done: dict[str, int]) -> None:
        if STAGE >= 4:
            old_min = self.min()
            self._done = {peer: max(seq, done.get(peer, -1)) for peer, seq in self._done.items()}
            if self.min() > old_min:
                self._instances = {seq: each for seq, each in self._instances.items() if seq >= self.min()}

    def _decide(self, seq: int, value: bytes) -> None:
        if self._is_pending(seq):
            self._instance(seq).decision = value
            self._on_decided()

    # The handlers.

    def _vote(self, request: Prepare | Accept) -> Answer:
        self._merge_done(request.done)
        if self._is_forgotten(request.seq) or self._restarted:
            return Answer(False, self._done)
        if STAGE >= 2:
            instance = self._instance(request.seq)
            if request.ballot < instance.promised:
                return Answer(False, self._done, instance.promised)
            instance.promised = request.ballot
            if isinstance(request, Prepare):
                return Answer(True, self._done, accepted=instance.accepted, value=instance.value)
            instance.accepted, instance.value = request.ballot, request.value
        return Answer(True, self._done)

    def _learn(self, request: Learn) -> Answer:
        self._merge_done(request.done)
        self._decide(request.seq, request.value)
        return Answer(True, self._done)

    # The proposer.

    async def _propose(self, seq: int, value: bytes) -> None:
        limit = PAUSE
        while self._is_pending(seq):
            await self._try_ballot(seq, self._next_ballot(self._instance(seq)), value)
            if self._is_pending(seq):
                await self.host.sleep(self.host.random.uniform(limit / 4, limit))
                limit = min(2 * limit, MAX_PAUSE)

    def _next_ballot(self, instance: Instance) -> int:
        count = len(self.peers)
        highest = max(instance.highest_seen, instance.promised)
        return (highest // count + 1) * count + self.peers.index(self.host.name)

    async def _try_ballot(self, seq: int, ballot: int, value: bytes) -> None:
        promises = await self._ask_all(Prepare(seq, ballot, self._done))
        if not self._is_majority(promises):
            return
        if STAGE >= 2:
            highest = max(promises, key=lambda promise: promise.accepted)
            if highest.accepted >= 0:
                value = highest.value
        if self._is_majority(await self._ask_all(Accept(seq, ballot, value, self._done))):
            self._decide(seq, value)
            for queue in self._unannounced.values():
                queue.put_nowait(seq)

    def _is_majority(self, votes: list[Answer]) -> bool:
        return len(votes) > len(self.peers) // 2

    async def _ask_all(self, request: Prepare | Accept) -> list[Answer]:
        """Run one phase, and return the answers that said yes."""
        answers = asyncio.Queue[Answer | None]()

        async def ask(peer: str) -> None:
            answers.put_nowait(await self._call(peer, request))

        answers.put_nowait(self._vote(request))
        for peer in self._others:
            self.host.spawn(ask(peer))
        votes = []
        for _ in self.peers:
            answer = await answers.get()
            if answer is None:
                continue
            if answer.ok:
                votes.append(answer)
            elif instance := self._instances.get(request.seq):
                instance.highest_seen = max(instance.highest_seen, answer.promised)
            if STAGE >= 3 and (self._is_majority(votes) or answer.promised > request.ballot):
                break
        return votes

    async def _call(self, peer: str, request: Prepare | Accept | Learn) -> Answer | None:
        try:
            answer = await self.host.call(peer, request, TIMEOUT)
        except CallFailed:
            return None
        self._merge_done(answer.done)
        return answer

    async def _keep_announcing(self, peer: str) -> None:
        while True:
            await self._announce(peer, await self._unannounced[peer].get())

    async def _announce(self, peer: str, seq: int) -> None:
        while (value := self.status(seq)[1]) is not None:
            if await self._call(peer, Learn(seq, value, self._done)) is not None:
                return
            await self.host.sleep(PAUSE)
