"""The history of a run: the operations of the clients, their results, and when each operation began and ended."""

import math
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any, Final, Literal

import msgspec

OperationKind = Literal["get", "put", "append", "cas"]

LONGEST: Final = 16 * 1024**2
"""The greatest length of a saved history, in bytes. A wrong server could otherwise fill the disk with long values."""


class Operation(msgspec.Struct, omit_defaults=True, gc=False, rename={"return_": "return"}):
    """One operation of one client. Times are in seconds, on one clock for the whole run.

    `return_` is None if no reply has come. Then the operation may already have been executed, may still be executed, or
    may be lost.
    """

    client: str
    op: OperationKind
    key: str
    value: str | None = None
    """The value that was put or appended."""
    result: str | None = None
    """The value that a get returned."""
    call: float = msgspec.field(default_factory=float)  # with `= 0.0`, msgspec would leave out calls at 0.0
    return_: float | None = None
    expected: str | None = None
    """A cas writes `value` only if the key has this value. The result is "yes" or "no"."""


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
        self.calls: list[HarnessCall] = []
        """The test's own requests. They are only kept for a lab with its own check of histories, and are not saved."""
        self.on_event: Callable[[int, Operation], None] = lambda number, operation: None
        """This function is called for each call and each answer, with the number of the operation (from 1)."""
        self._open: dict[int, tuple[int, Operation]] = {}
        self._latest = -math.inf

    def __iter__(self) -> Iterator[Operation]:
        return iter(self.operations)

    def __len__(self) -> int:
        return len(self.operations)

    def begin(self, client: str, op: OperationKind, key: str, value: str | None, now: float) -> Operation:
        """Add an operation that a client begins now. Pass the returned value to `end`."""
        operation = Operation(client, op, key, value, None, self.stamp(now))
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
        """Return the time of an event that happens now."""
        self._latest = now if now > self._latest else math.nextafter(self._latest, math.inf)
        return self._latest

    def write(self, path: Path) -> None:
        """Save the history as JSON lines, unless it is longer than `LONGEST`. A part of it could not be checked."""
        encoder = msgspec.json.Encoder()
        lines: list[bytes] = []
        size = 0
        for operation in self.operations:
            lines.append(encoder.encode(operation) + b"\n")
            size += len(lines[-1])
            if size > LONGEST:
                return
        path.write_bytes(b"".join(lines))

    @classmethod
    def read(cls, path: Path) -> "History":
        """Return a saved history. Raises `msgspec.DecodeError`."""
        return cls(msgspec.json.Decoder(Operation).decode_lines(path.read_bytes()))
