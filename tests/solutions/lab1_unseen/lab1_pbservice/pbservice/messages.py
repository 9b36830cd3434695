"""The messages from clerks to servers, and between servers."""

from common.protocol import Done, Value
from common.wire import Record, Reply, Request


class Refused(Reply):
    """This server does not have the role that the request needs."""


class Empty(Reply):
    """The backup needs a transfer, which must carry this ticket."""

    ticket: int


class Operation(Request[Value | Refused]):
    """A Get, Put or Append. Each client numbers its operations from 1."""

    client: int
    number: int
    kind: str
    key: str
    value: str


class Store(Record):
    """The values, and the number of each client's last write."""

    values: dict[str, str]
    executed: dict[int, int]

    def apply(self, op: Operation) -> Value:
        """Execute an operation, unless it is a repeated write."""
        if op.kind == "get":
            return Value(self.values.get(op.key, ""))
        if op.number > self.executed.get(op.client, 0):
            self.executed[op.client] = op.number
            before = self.values.get(op.key, "") if op.kind == "append" else ""
            self.values[op.key] = before + op.value
        return Value("")


class Forward(Request[Done | Empty | Refused]):
    """Execute these operations in order. Without any, it only asks whether the backup has the data."""

    viewnum: int
    operations: list[Operation]


class Transfer(Request[Done]):
    """Offer all data to the backup. The next Forward shows whether it took them."""

    viewnum: int
    ticket: int
    store: Store
