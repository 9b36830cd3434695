"""The messages from clerks to groups, and between groups."""

from common.protocol import Config, Value
from common.wire import Record, Reply, Request


class WrongGroup(Reply):
    """The group does not serve this shard now."""


class Operation(Request[Value | WrongGroup], tag=True):
    """A Get, Put or Append. Each client numbers its operations from 1."""

    client: int
    number: int
    kind: str
    key: str
    value: str


class Store(Record):
    """The values of one shard, and the number of each client's last write."""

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


class Deliver(Request[bool], tag=True):
    """The data of a shard that configuration `num` moves. The reply says whether it is in the new group's log."""

    shard: int
    num: int
    store: Store


class Discard(Record, tag=True):
    """An entry of the log: delete the copy that was kept for this move."""

    shard: int
    num: int


class Advance(Record, tag=True):
    """An entry of the log: begin the next configuration."""

    config: Config
