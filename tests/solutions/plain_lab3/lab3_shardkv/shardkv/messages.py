"""The requests to a group, and the entries of its log. `num` is the configuration that moves a shard."""

from typing import Literal

from lab3_shardkv.calls import NotYet

from common.protocol import Config, Done, Value
from common.wire import Record, Reply, Request

Kind = Literal["get", "put", "append"]


class ShardData(Reply):
    """Everything that moves with a shard."""

    values: dict[str, str]
    executed: dict[int, int]
    """The `seq` of each client's newest write to this shard."""


class ClientOp(Record, tag=True):
    kind: Kind
    client: int
    seq: int
    key: str
    value: str


class Install(Record, tag=True):
    num: int
    shard: int
    data: ShardData


class Configure(Record, tag=True):
    config: Config


class Delete(Record, tag=True):
    num: int
    shard: int


Entry = ClientOp | Configure | Install | Delete


class WrongGroup(Reply):
    """Nothing was done, because this group does not serve the shard."""


class Execute(Request[Value | WrongGroup]):
    """From a clerk. The value in the reply to a write is empty."""

    op: ClientOp


class Fetch(Request[ShardData | NotYet]):
    """From a shard's new group: send the data."""

    num: int
    shard: int


class HasArrived(Request[Done | NotYet]):
    """From a shard's old group: is the data in your log?"""

    num: int
    shard: int
