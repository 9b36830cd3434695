"""The messages between clerks, groups and masters."""

from common.protocol import Config, Done
from common.wire import Request


class Change(Request[Done], tag=True):
    """A Join, Leave or Move. Each client numbers its changes from 1."""

    client: int
    number: int
    kind: str
    gid: int
    servers: list[str]
    shard: int


class Lookup(Request[Config], tag=True):
    """A Query."""

    num: int
