"""A replicated state machine: all replicas apply the same operations in the same order.

`await rsm.submit(op)` applies an operation and returns its result. See the first half of part B in the assignment.

The Paxos instances form a log. A replica proposes one entry at a time, for the first instance whose decision it does
not know. It proposes the entry again only after another entry has won that instance. So no entry is decided twice.
"""

import asyncio
from collections import deque
from collections.abc import Sequence
from typing import Any, Final, Generic, NamedTuple, Protocol, TypeVar

from msgspec.msgpack import decode

from common.host import Handlers, Host
from common.wire import Record, encode
from lab2_kvpaxos.paxos.paxos import Paxos

Op = TypeVar("Op")
AnyOp = TypeVar("AnyOp", contravariant=True)

IDLE: Final = 0.5
"""A replica is idle if it has applied nothing for at least this many seconds."""


class Machine(Protocol[AnyOp]):
    """A deterministic state machine: the same operations in the same order lead to the same state and results.

    `snapshot` and `restore` let a replica send its state to another one. No test needs them.
    """

    def apply(self, op: AnyOp) -> Any:
        """Execute an operation and return its result."""

    def snapshot(self) -> bytes:
        """Return the whole state."""
        ...

    def restore(self, state: bytes) -> None:
        """Replace the state with one that `snapshot` returned."""


class Entry(Record):
    """The value of one instance. `replica`, `life` and `number` tell equal operations apart (rule B3)."""

    replica: str
    life: int
    number: int
    op: bytes | None  # None in an empty entry


class Submission(NamedTuple):
    """An entry of this replica that is not applied yet, and the future that its caller waits for."""

    entry: Entry
    result: asyncio.Future[Any]


class PaxosRSM(Generic[Op]):
    """One replica. Pass its `handlers` to `host.serve`."""

    def __init__(self, host: Host, peers: Sequence[str], machine: Machine[Op], op_type: type[Op]) -> None:
        self.host = host
        self.machine = machine
        self.op_type = op_type
        self.paxos = Paxos(host, peers, on_decided=self._apply_decided)
        self.handlers: Handlers = {**self.paxos.handlers}
        self._next_seq = 0  # the first instance that is not applied yet
        self._submitted = 0
        self._waiting: deque[Submission] = deque()  # the oldest comes first

    async def open(self) -> None:
        """Prepare for the first request."""
        await self.paxos.open()
        self.host.spawn(self._catch_up())

    def submit(self, op: Op) -> asyncio.Future[Any]:
        """Apply `op` once, and return a future of its result. This needs a majority of the replicas (rule B9)."""
        return self._enqueue(encode(op))

    def _enqueue(self, op: bytes | None) -> asyncio.Future[Any]:
        self._submitted += 1
        entry = Entry(self.host.name, self.host.lives, self._submitted, op)
        result = asyncio.get_running_loop().create_future()
        self._waiting.append(Submission(entry, result))
        self._propose_oldest()
        return result

    def _propose_oldest(self) -> None:
        """Propose for the next free instance (rule B1). Paxos ignores a second `start` for the same instance."""
        if self._waiting:
            self.paxos.start(self._next_seq, encode(self._waiting[0].entry))

    def _apply_decided(self) -> None:
        """Apply the log in order, up to the first hole (rule B2). Then try the next instance."""
        while True:
            _, value = self.paxos.status(self._next_seq)
            if value is None:
                break
            self._apply(decode(value, type=Entry))
            self.paxos.done(self._next_seq)  # rule B5
            self._next_seq += 1
        self._propose_oldest()

    def _apply(self, entry: Entry) -> None:
        """Execute an entry. If it was submitted here, answer its caller."""
        outcome = None if entry.op is None else self.machine.apply(decode(entry.op, type=self.op_type))
        if self._waiting and self._waiting[0].entry == entry:
            result = self._waiting.popleft().result
            if not result.cancelled():
                result.set_result(outcome)

    async def _catch_up(self) -> None:
        """Propose an empty entry whenever this replica is idle (rule B4).

        A proposer may die before it has announced its decisions. The empty entry loses in each of these instances,
        and so this replica learns their values. The messages also spread the newest `done` numbers.
        """
        while True:
            before = self._next_seq
            await self.host.sleep(self.host.random.uniform(IDLE, 2 * IDLE))
            if self._next_seq == before and not self._waiting:
                self._enqueue(None)
