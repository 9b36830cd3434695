"""The requests to the masters, and the operations in their log."""

from common.protocol import Config, Done
from common.wire import Record, Request


class AddGroup(Record, tag=True):
    gid: int
    servers: list[str]


class RemoveGroup(Record, tag=True):
    gid: int


class MoveShard(Record, tag=True):
    shard: int
    gid: int


Change = AddGroup | RemoveGroup | MoveShard


class Changed(Record, tag=True):
    """A client's change. `seq` counts the changes of each client from 1."""

    client: int
    seq: int
    change: Change


class Completed(Record, tag=True):
    """All shards of the configuration `num` have arrived at their groups."""

    num: int


class Queried(Record, tag=True):
    """Changes nothing. A master that has applied it knows all changes that were answered before."""


Op = Changed | Completed | Queried


class Reconfigure(Request[Done]):
    """Make a change. The reply comes when the groups serve their new shards."""

    op: Changed


class GetConfig(Request[Config]):
    """Read the configuration `num`, or the newest if `num` is -1 or too high."""

    num: int
