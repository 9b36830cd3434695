"""The requests that move a shard, and the operations in a group's log. `num` is the configuration that moves it."""

from lab3_shardkv.shardkv.store import ClientOp, Store

from common.protocol import Done
from common.wire import Record, Request


class Release(Record, tag=True):
    num: int
    shard: int


class Install(Record, tag=True):
    num: int
    shard: int
    store: Store


Op = ClientOp | Release | Install


class Assign(Request[Done]):
    """From a master: take over a shard. `old_servers` is empty if no group has had it."""

    num: int
    shard: int
    old_servers: list[str]


class Fetch(Request[Store]):
    """From a shard's new group: stop serving it, and send the data."""

    num: int
    shard: int
