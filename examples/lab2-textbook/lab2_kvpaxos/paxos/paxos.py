"""The Paxos library: one peer, with the interface from the course. See part A of the assignment.

Any peer may propose for any instance at any time. It picks a new ballot, and sends three messages to each other peer.
So three peers need six calls when nothing fails (rule A7).

1. Prepare: a majority promises to refuse lower ballots, and reports what it has accepted so far.
2. Accept: a majority accepts a value. From this moment the value is decided.
3. Decided: the other peers learn the value.

A decision never changes, because any two majorities share a peer. Suppose that a majority accepts "blue" under
ballot 3. The next higher ballot that completes phase 1 has a promise from one of these peers. That promise reports
"blue", and no promise reports a higher ballot. So the new proposer must propose "blue", and so must all later ones.
"""

import asyncio
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from enum import Enum
from typing import Final, TypeVar

from common.host import CallFailed, Handlers, Host
from lab2_kvpaxos.paxos.acceptor import NO_BALLOT, Acceptor
from lab2_kvpaxos.paxos.messages import (
    Accept,
    Accepted,
    Decided,
    DoneByPeer,
    Learned,
    PeerReply,
    PeerRequest,
    Prepare,
    Promise,
    Refused,
)

Vote = TypeVar("Vote", Promise, Accepted)

TIMEOUT: Final = 0.5
"""Seconds that a peer may take to answer."""
PAUSE: Final = 0.02
"""Seconds to wait before an unanswered message is sent again."""


class Fate(Enum):
    """What a peer knows about an instance."""

    DECIDED = "decided"
    PENDING = "pending"
    FORGOTTEN = "forgotten"


@dataclass
class Instance:
    """This peer's state for one instance. Each has its own acceptor and proposer, so none waits (rule A10)."""

    acceptor: Acceptor = field(default_factory=Acceptor)
    proposing: bool = False
    decision: bytes | None = None


class Paxos:
    """One Paxos peer. `peers` are the names of all peers, including this one. Pass its `handlers` to `host.serve`."""

    def __init__(self, host: Host, peers: Sequence[str], on_decided: Callable[[], None] = lambda: None) -> None:
        self.host = host
        self.peers = list(peers)
        self.handlers: Handlers = {Prepare: self._prepare, Accept: self._accept, Decided: self._learn}
        self._on_decided = on_decided
        self._others = [peer for peer in peers if peer != host.name]
        self._instances: dict[int, Instance] = {}
        self._max = -1  # not computed from `_instances`, because forgotten instances count, too (rule A11)
        self._done: DoneByPeer = (-1,) * len(peers)
        self._highest_ballot = NO_BALLOT  # used by this peer, or seen in a refusal
        self._unannounced = {peer: asyncio.Queue[int]() for peer in self._others}
        # Rule B6: after a restart, this peer could break a promise or use a ballot twice. So it only learns.
        self._restarted = host.lives > 0
        for peer in self._others:
            host.spawn(self._keep_announcing(peer))

    async def open(self) -> None:
        """Prepare for the first request. Without a disk, there is nothing to restore."""

    def start(self, seq: int, value: bytes) -> None:
        """Propose `value` for the instance `seq`, unless the instance is decided or forgotten. Return at once."""
        instance = self._instance(seq)
        if instance is not None and not instance.proposing and not self._restarted:
            instance.proposing = True
            self.host.spawn(self._propose(seq, value))

    def status(self, seq: int) -> tuple[Fate, bytes | None]:
        """Return what this peer knows about the instance, and the value if it is decided. Do not ask other peers."""
        if seq < self.min():
            return Fate.FORGOTTEN, None
        instance = self._instances.get(seq)
        if instance is None or instance.decision is None:
            return Fate.PENDING, None
        return Fate.DECIDED, instance.decision

    def done(self, seq: int) -> None:
        """Declare that the application on this peer no longer needs the instances up to and including `seq`."""
        self._merge_done(tuple(seq if peer == self.host.name else -1 for peer in self.peers))

    def max(self) -> int:
        """Return the highest instance that this peer knows of, or -1 if it knows of none."""
        return self._max

    def min(self) -> int:
        """Return the lowest instance that is not forgotten. Some peer is not done with this instance yet."""
        return min(self._done) + 1

    # Step 1: the acceptor answers. No handler has an `await`, so nothing changes between its check and its reply.

    def _prepare(self, request: Prepare) -> Promise | Refused:
        self._merge_done(request.done)
        acceptor = self._acceptor(request.seq)
        if acceptor is None:
            return Refused(NO_BALLOT, self._done)
        if not acceptor.prepare(request.ballot):
            return Refused(acceptor.promised, self._done)
        return Promise(acceptor.accepted, acceptor.value, self._done)

    def _accept(self, request: Accept) -> Accepted | Refused:
        self._merge_done(request.done)
        acceptor = self._acceptor(request.seq)
        if acceptor is None:
            return Refused(NO_BALLOT, self._done)
        if not acceptor.accept(request.ballot, request.value):
            return Refused(acceptor.promised, self._done)
        return Accepted(self._done)

    def _acceptor(self, seq: int) -> Acceptor | None:
        """Return the acceptor of an instance, or None if this peer must not vote in it."""
        instance = self._instance(seq)
        return None if instance is None or self._restarted else instance.acceptor

    def _learn(self, request: Decided) -> Learned:
        self._merge_done(request.done)
        self._decide(request.seq, request.value)
        return Learned(self._done)

    def _decide(self, seq: int, value: bytes) -> None:
        instance = self._instance(seq)
        if instance is not None and instance.decision is None:
            instance.decision = value
            self._on_decided()

    # Step 2: the proposer.

    async def _propose(self, seq: int, value: bytes) -> None:
        """Try higher and higher ballots, until the instance is decided (rule A5) or forgotten (rule A12)."""
        longest_pause = PAUSE
        while self._is_pending(seq):
            if await self._try_ballot(seq, self._next_ballot(), value):
                return
            # Two proposers could outbid each other forever. Random, growing pauses let one of them finish.
            await self.host.sleep(self.host.random.uniform(0, longest_pause))
            longest_pause = min(2 * longest_pause, TIMEOUT)

    async def _try_ballot(self, seq: int, ballot: int, value: bytes) -> bool:
        """Run both phases once. Return whether this ballot decided the instance."""
        promises = await self._ask_all(Prepare(seq, ballot, self._done), Promise)
        if promises is None:
            return False

        highest = max(promises, key=lambda promise: promise.accepted)
        if highest.accepted != NO_BALLOT:
            value = highest.value  # rule A3: this value may be decided already
        if await self._ask_all(Accept(seq, ballot, value, self._done), Accepted) is None:
            return False

        self._decide(seq, value)
        for peer in self._others:
            self._unannounced[peer].put_nowait(seq)
        return True

    def _next_ballot(self) -> int:
        """Return a new, higher ballot (rule A1). Of three peers, the first uses 3, 6, 9, and the second 4, 7, 10."""
        next_round = self._highest_ballot // len(self.peers) + 1
        self._highest_ballot = next_round * len(self.peers) + self.peers.index(self.host.name)
        return self._highest_ballot

    # Step 3: lost messages, many instances, and forgetting.

    async def _call(self, peer: str, request: PeerRequest, needed: Callable[[], bool]) -> PeerReply | None:
        """Repeat a request until the peer answers. Return None if the answer is no longer `needed`."""
        while needed():
            try:
                reply: PeerReply = await self.host.call(peer, request, TIMEOUT)
            except CallFailed:
                await self.host.sleep(PAUSE)
            else:
                self._merge_done(reply.done)
                return reply
        return None

    async def _keep_announcing(self, peer: str) -> None:
        """Send our decisions to a peer (rule A9). They go one at a time, so retries do not flood a dead peer."""
        while True:
            await self._announce(peer, await self._unannounced[peer].get())

    async def _announce(self, peer: str, seq: int) -> None:
        _, value = self.status(seq)
        if value is not None:  # it may have been forgotten meanwhile
            await self._call(peer, Decided(seq, value, self._done), needed=lambda: seq >= self.min())

    def _instance(self, seq: int) -> Instance | None:
        """Find or create an instance. Return None if it is forgotten: nothing may bring it back (rule A12)."""
        if seq < self.min():
            return None
        self._max = max(self._max, seq)
        return self._instances.setdefault(seq, Instance())

    def _is_pending(self, seq: int) -> bool:
        fate, _ = self.status(seq)
        return fate is Fate.PENDING

    def _merge_done(self, done: DoneByPeer) -> None:
        """Keep the higher number for each peer, and free the instances that all peers are done with (rule A6)."""
        old_min = self.min()
        self._done = tuple(max(ours, theirs) for ours, theirs in zip(self._done, done, strict=True))
        if self.min() > old_min:
            self._instances = {seq: instance for seq, instance in self._instances.items() if seq >= self.min()}

    # Step 4: ask all acceptors at once.

    async def _ask_all(self, request: Prepare | Accept, vote_type: type[Vote]) -> list[Vote] | None:
        """Run one phase. Return the votes of a majority, or None if the ballot has failed.

        Each phase has its own queue, which gets one item for each peer. So no peer counts twice, and a late reply
        cannot count for another ballot (rule A8).
        """
        replies = asyncio.Queue[PeerReply | None]()
        counting = True

        async def ask(peer: str) -> None:
            reply = await self._call(peer, request, needed=lambda: counting and self._is_pending(request.seq))
            replies.put_nowait(reply)

        own_reply = self._prepare(request) if isinstance(request, Prepare) else self._accept(request)  # rule A4
        replies.put_nowait(own_reply)
        for peer in self._others:
            self.host.spawn(ask(peer))
        votes = await self._count_votes(replies, vote_type)
        counting = False
        return votes

    async def _count_votes(self, replies: asyncio.Queue[PeerReply | None], vote_type: type[Vote]) -> list[Vote] | None:
        """Stop at the first majority (rules A8 and B10), or when an acceptor reports a higher ballot (rule A5)."""
        votes: list[Vote] = []
        for _ in self.peers:
            reply = await replies.get()
            if isinstance(reply, Refused) and reply.promised != NO_BALLOT:
                self._highest_ballot = max(self._highest_ballot, reply.promised)
                return None
            if isinstance(reply, vote_type):
                votes.append(reply)
            if len(votes) > len(self.peers) // 2:
                return votes
        return None
