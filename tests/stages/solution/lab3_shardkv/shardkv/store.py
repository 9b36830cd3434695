"""A clerk's operations, and the data of one shard."""

from typing import Literal

from common.protocol import Value
from common.wire import Record, Reply, Request

Kind = Literal["get", "put", "append"]


class ClientOp(Record, tag=True):
    client: int
    seq: int
    kind: Kind
    shard: int
    key: str
    value: str


class WrongGroup(Reply):
    """Nothing was done, because this group does not serve the shard."""


class Execute(Request[Value | WrongGroup]):
    """From a clerk. The value in the reply to a write is empty."""

    op: ClientOp


class Store(Reply):
    """The values of one shard, and the `seq` of each client's newest write to it."""

    values: dict[str, str]
    executed: dict[int, int]

    def execute(self, op: ClientOp) -> Value:
        old = self.values.get(op.key, "")
        if op.kind == "get":
            return Value(old)
        if op.seq > self.executed.get(op.client, 0):
            self.executed[op.client] = op.seq
            self.values[op.key] = old + op.value if op.kind == "append" else op.value
        return Value("")

    def export(self) -> Store:
        """Return the data for the shard's new group."""
        return Store(dict(self.values), dict(self.executed))
