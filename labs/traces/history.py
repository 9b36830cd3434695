"""The history of a run: the operations of the clients, their results, and when each operation began and ended."""

import math
from collections.abc import Callable, Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any, Final, Literal

import msgspec

from labs.support import compressed

OperationKind = Literal["get", "put", "append", "cas", "txn", "swap"]

HISTORY_FILE: Final = "history.jsonl"
"""The name of the history in the folder of a test."""
MAX_HISTORY_BYTES: Final = 16 * 1024**2
"""The greatest length of a saved history, in bytes. A wrong server could otherwise fill the disk with long values."""


class Operation(msgspec.Struct, omit_defaults=True, gc=False, rename={"return_": "return"}):
    """One operation of one client. Times are in seconds, on one clock for the whole run.

    `return_` is None if no reply has come. Then the operation may already have been executed, may still be executed, or
    may be lost.
    """

    client: str
    op: OperationKind
    key: str
    """For a txn, this is the first of its keys. The checker uses only `reads` and `writes`."""
    value: str | None = None
    """The value that was put or appended. For a swap, the second key."""
    result: str | None = None
    """The value that a get returned."""
    call: float = msgspec.field(default_factory=float)  # with `= 0.0`, msgspec would leave out calls at 0.0
    return_: float | None = None
    expected: str | None = None
    """A cas writes `value` only if the key has this value. The result is "yes" or "no"."""
    reads: dict[str, str | None] | None = None
    """The keys that a txn reads, with the values that it got, or None without a reply. It reads before it writes."""
    writes: dict[str, str] | None = None
    """The keys that a txn writes, with their new values."""

    @property
    def all_keys(self) -> tuple[str, ...]:
        """The keys that the operation reads or writes."""
        if self.op == "txn":
            return tuple({**(self.reads or {}), **(self.writes or {})})
        return (self.key, self.value or "") if self.op == "swap" else (self.key,)


class HarnessCall(msgspec.Struct):
    """A request that a test has sent with `cluster.call`. `reply` and `return_` are None if no reply has come."""

    address: str
    request: Any
    call: float
    reply: Any = None
    return_: float | None = None


class History:
    """The operations of one run, in the order in which they were called.

    All events have different times. In the simulation, two events often happen at the same time. Then the second one
    gets the next larger float. So the times alone show the order of the events.
    """

    def __init__(self, operations: Iterable[Operation] = ()) -> None:
        self.operations: list[Operation] = list(operations)
        """The operations of all clerks."""
        self.calls: list[HarnessCall] = []
        """The test's own requests. They are only kept for a lab with its own check of histories."""
        self.on_event: Callable[[int, Operation], None] = lambda number, operation: None
        """This function is called for each call and each answer, with the number of the operation (from 1)."""
        self._open: dict[int, tuple[int, Operation]] = {}
        """The operations without an answer, by their `id`, each with its number."""
        self._latest = -math.inf

    def __iter__(self) -> Iterator[Operation]:
        return iter(self.operations)

    def __len__(self) -> int:
        return len(self.operations)

    def begin(self, client: str, op: OperationKind, key: str, value: str | None, now: float) -> Operation:
        """Add an operation that a client begins now. Pass the returned value to `end`."""
        return self._add(Operation(client, op, key, value, None, self.stamp(now)))

    def begin_transaction(
        self, client: str, now: float, reads: Iterable[str] = (), writes: Mapping[str, str] | None = None
    ) -> Operation:
        """Add an operation that atomically reads some keys and then writes some. Finish it with `end_transaction`."""
        asked = dict.fromkeys(reads)
        written = dict(writes or {})
        key = next(iter(asked or written), "")
        return self._add(
            Operation(client, "txn", key, call=self.stamp(now), reads=asked or None, writes=written or None)
        )

    def begin_swap(self, client: str, now: float, first: str, second: str) -> Operation:
        """Add an operation that atomically exchanges the values of two keys. Finish it with `end_transaction`."""
        return self.begin(client, "swap", first, second, now)

    def end_transaction(self, operation: Operation, now: float, values: Mapping[str, str] | None = None) -> None:
        """Add the answer. Raises `AssertionError` unless `values` has exactly the keys that the transaction reads."""
        asked, got = operation.reads or {}, values or {}
        if asked.keys() != got.keys():
            raise AssertionError(f"{operation.client} asked for the keys {list(asked)}, but got values for {list(got)}")
        asked.update(got)
        self.end(operation, None, now)

    def _add(self, operation: Operation) -> Operation:
        self.operations.append(operation)
        self._open[id(operation)] = len(self.operations), operation
        self.on_event(len(self.operations), operation)
        return operation

    def in_flight(self) -> list[Operation]:
        """Return the operations that have no answer yet, oldest first."""
        return [operation for _, operation in self._open.values()]

    def end(self, operation: Operation, result: str | None, now: float) -> None:
        """Add the answer to an operation."""
        operation.result = result
        operation.return_ = self.stamp(now)
        number, _ = self._open.pop(id(operation))
        self.on_event(number, operation)

    def stamp(self, now: float) -> float:
        """Return the time to record for a new event: `now`, or slightly more, so that it is later than all others."""
        self._latest = now if now > self._latest else math.nextafter(self._latest, math.inf)
        return self._latest

    def write(self, path: Path) -> None:
        """Save the history as JSON lines, or save nothing if it is longer than `MAX_HISTORY_BYTES`.

        Saving only a part would be useless, because an incomplete history cannot be checked.
        """
        encoder = msgspec.json.Encoder()
        lines: list[bytes] = []
        size = 0
        for operation in self.operations:
            lines.append(encoder.encode(operation) + b"\n")
            size += len(lines[-1])
            if size > MAX_HISTORY_BYTES:
                return
        path.write_bytes(b"".join(lines))

    @classmethod
    def read(cls, path: Path) -> History:
        """Return a saved history. Raises `msgspec.DecodeError`."""
        return cls(msgspec.json.Decoder(Operation).decode_lines(compressed.read(path)))
