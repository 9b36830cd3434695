"""The requests between groups, and the operations in a group's log."""

from typing import NamedTuple

from lab3_shardkv.calls import NotYet
from lab3_shardkv.shardkv.store import ClientOp, Store

from common.protocol import Config, Done
from common.wire import Record, Request


class MoveId(NamedTuple):
    """The configuration that moves a shard, and this shard."""

    num: int
    shard: int


class Configure(Record, tag=True):
    config: Config


class Install(Record, tag=True):
    move: MoveId
    store: Store


class Delete(Record, tag=True):
    move: MoveId


Op = ClientOp | Configure | Install | Delete


class Fetch(Request[Store | NotYet]):
    """From a shard's new group: send the data."""

    move: MoveId


class HasArrived(Request[Done | NotYet]):
    """From a shard's old group: is the data in your log?"""

    move: MoveId
