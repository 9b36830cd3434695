"""A replicated state machine: stages 5 and 8."""

import asyncio
from collections.abc import Sequence
from typing import Any, Final, Generic, Protocol, TypeVar

from lab2_kvpaxos.stage import STAGE
from msgspec.msgpack import decode, encode

from common.host import Handlers, Host
from common.wire import Record
from lab2_kvpaxos.paxos.paxos import Paxos

Op = TypeVar("Op")
AnyOp = TypeVar("AnyOp", contravariant=True)

IDLE: Final = 0.5
"""Seconds without a decision, after which a replica looks for decisions that it has missed."""


class Machine(Protocol[AnyOp]):
    """A deterministic state machine."""

    def apply(self, op: AnyOp) -> Any:
        """Execute an operation and return its result."""


class Entry(Record):
    """The value of one instance. `op` is None in a no-op."""

    id: int
    op: bytes | None


class PaxosRSM(Generic[Op]):
    """One replica. Pass its `handlers` to `host.serve`."""

    def __init__(self, host: Host, peers: Sequence[str], machine: Machine[Op], op_type: Any) -> None:
        self.host = host
        self.machine = machine
        self.op_type = op_type
        self._decided = asyncio.Event()
        self.paxos = Paxos(host, peers, self._decided.set)
        self.handlers: Handlers = {**self.paxos.handlers}
        self._next_seq = 0
        self._lock = asyncio.Lock()

    async def open(self) -> None:
        """Prepare for the first request."""
        if STAGE >= 8:
            self.host.spawn(self._catch_up())

    def submit(self, op: Op) -> asyncio.Future[Any]:
        """Apply `op` once, and return a future of its result."""
        if STAGE >= 5:
            result = asyncio.Future[Any]()
            self.host.spawn(self._answer(op, result))
            return result
        raise NotImplementedError("PaxosRSM.submit is still to be written: lab2_kvpaxos/paxosrsm/rsm.py")

    async def _answer(self, op: Op, result: asyncio.Future[Any]) -> None:
        outcome = await self._add(encode(op))
        if not result.cancelled():
            result.set_result(outcome)

    async def _add(self, op: bytes | None) -> Any:
        """Propose an entry for one instance after the other, until it wins one. Return its result."""
        mine = Entry(self.host.random.getrandbits(62), op)
        async with self._lock:
            while True:
                self.paxos.start(self._next_seq, encode(mine))
                entry = await self._next_entry()
                result = None if entry.op is None else self.machine.apply(decode(entry.op, type=self.op_type))
                if STAGE >= 8:
                    self.paxos.done(self._next_seq)
                self._next_seq += 1
                if entry.id == mine.id:
                    return result

    async def _next_entry(self) -> Entry:
        """Wait for the next decision. After a restart it may be forgotten, and then this waits forever (rule B6)."""
        while (value := self.paxos.status(self._next_seq)[1]) is None:
            self._decided.clear()
            await self._decided.wait()
        return decode(value, type=Entry)

    async def _catch_up(self) -> None:
        while True:
            before = self._next_seq
            await self.host.sleep(IDLE)
            if self._next_seq == before:
                await self._add(None)
