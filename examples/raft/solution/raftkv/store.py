"""The state of the key/value service, and its messages.

Invariant: a write takes effect once, however often it is in the log. The table that ensures this is a part of the
state, so it is the same on all servers, and in every snapshot.
"""

from typing import Literal

from common.wire import Record, Request


class Op(Record):
    """An operation. Its client numbers its operations, and does one at a time."""

    client: int
    seq: int
    kind: Literal["get", "put", "append"]
    key: str
    value: str = ""


class Execute(Request[str | None]):
    """Execute an operation. The reply is the value of a Get, "" for a write, or None if the caller must try again."""

    op: Op
    is_passed_on: bool = False


class Store(Record):
    """The keys and values, and the number of each client's newest write."""

    values: dict[str, str]
    newest: dict[int, int]

    def execute(self, op: Op) -> str:
        """Execute an operation from the log, and return its result."""
        if op.kind == "get":
            return self.values.get(op.key, "")
        if op.seq > self.newest.get(op.client, 0):
            self.newest[op.client] = op.seq
            self.values[op.key] = op.value if op.kind == "put" else self.values.get(op.key, "") + op.value
        return ""
