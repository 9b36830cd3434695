"""The requests to a group, and the operations in its log. `num` is the configuration that moves a shard."""

from typing import Literal

from common.protocol import Done, Value
from common.wire import Record, Reply, Request

Kind = Literal["get", "put", "append"]


class ShardData(Record):
    """Everything that moves with a shard."""

    values: dict[str, str]
    executed: dict[int, int]
    """The duplicate table: the `seq` of each client's newest write to this shard."""


class ClientOp(Record, tag=True):
    """A client's operation. `seq` counts the operations of each client from 1."""

    kind: Kind
    client: int
    seq: int
    shard: int
    key: str
    value: str


class Release(Record, tag=True):
    """Stop serving a shard."""

    num: int
    shard: int


class Install(Record, tag=True):
    """Start serving a shard."""

    num: int
    shard: int
    data: ShardData


Op = ClientOp | Release | Install


class WrongGroup(Reply):
    """Nothing was done, because this group does not serve the shard."""


class Execute(Request[Value | WrongGroup]):
    """From a clerk: execute an operation. The value in the reply to a write is empty."""

    op: ClientOp


class Assign(Request[Done]):
    """From a master: take over a shard. The reply comes when the group has installed it."""

    num: int
    shard: int
    holders: list[str]
    """The servers of the old group. Empty if no group has had the shard."""


class Pull(Request[ShardData]):
    """From a shard's new group: release the shard, and send its data."""

    num: int
    shard: int
