"""The requests to a master, and the operations in its log."""

from typing import Literal

from common.protocol import Config
from common.wire import Record, Request


class Change(Record, tag=True):
    client: int
    seq: int
    kind: Literal["join", "leave", "move"]
    gid: int
    servers: list[str]
    shard: int


class Read(Record, tag=True):
    num: int


class Ask(Request[Config]):
    """From a clerk. The reply to a change is the newest configuration."""

    op: Change | Read
