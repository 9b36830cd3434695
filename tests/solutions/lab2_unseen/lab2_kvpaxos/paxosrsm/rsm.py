"""A replicated state machine: all replicas apply the same operations in the same order."""

import asyncio
from collections.abc import Sequence
from itertools import islice
from typing import Any, Generic, Protocol, TypeVar

import msgspec

from common.host import Handlers, Host
from common.wire import encode

from ..paxos.paxos import Paxos

BATCH = 16
IDLE = 0.5

Op = TypeVar("Op")
AnyOp = TypeVar("AnyOp", contravariant=True)


class Machine(Protocol[AnyOp]):
    """A deterministic state machine: the same operations in the same order lead to the same state and results."""

    def apply(self, op: AnyOp) -> Any:
        """Execute an operation and return its result."""


class PaxosRSM(Generic[Op]):
    """One replica. Pass its `handlers` to `host.serve`. `op_type` is a class, or a union of classes."""

    def __init__(self, host: Host, peers: Sequence[str], machine: Machine[Op], op_type: Any) -> None:
        self.host = host
        self.machine = machine
        self.op_type = op_type
        self._wake = asyncio.Event()
        self.paxos = Paxos(host, peers, self._wake.set)
        self.handlers: Handlers = {**self.paxos.handlers}
        self._next = 0
        self._proposed = -1
        self._lost = False  # a replica whose proposal has lost may be behind, so it proposes again at once
        self._waiting: dict[int, tuple[bytes, asyncio.Future[Any]]] = {}

    async def open(self) -> None:
        """Start to follow the log."""
        self.host.spawn(self._follow())
        self.host.spawn(self._probe())

    def submit(self, op: Op) -> "asyncio.Future[Any]":
        """Apply `op` once, and return a future of its result. This needs a majority of the replicas."""
        result: asyncio.Future[Any] = asyncio.Future()
        self._waiting[self.host.random.getrandbits(62)] = encode(op), result
        self._wake.set()
        return result

    async def _follow(self) -> None:
        while True:
            await self._wake.wait()
            self._wake.clear()
            while self._apply_next():
                pass
            if self._waiting or self._lost:
                self._propose()

    async def _probe(self) -> None:
        """Propose even an empty batch when the log stands still, to find missed decisions and spread Done values."""
        while True:
            before = self._next
            await self.host.sleep(self.host.random.uniform(IDLE, 2 * IDLE))
            if self._next == before:
                self._propose()

    def _propose(self) -> None:
        if self._proposed < self._next:
            self._proposed = self._next
            batch = [(tag, op) for tag, (op, _) in islice(self._waiting.items(), BATCH)]
            self.paxos.start(self._next, encode((self.host.name, batch)))

    def _apply_next(self) -> bool:
        _, entry = self.paxos.status(self._next)
        if entry is None:
            return False
        author, batch = msgspec.msgpack.decode(entry, type=tuple[str, list[tuple[int, bytes]]])
        for tag, op in batch:
            outcome = self.machine.apply(msgspec.msgpack.decode(op, type=self.op_type))
            if tag in self._waiting:
                _, result = self._waiting.pop(tag)
                if not result.done():
                    result.set_result(outcome)
        self._lost = self._proposed == self._next and author != self.host.name
        self.paxos.done(self._next)
        self._next += 1
        return True
