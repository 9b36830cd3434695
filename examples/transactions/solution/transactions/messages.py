"""The messages from clerks to groups and between groups, and the entries of a group's log.

Each request is also an entry of the log, so it has a tag.
"""

from typing import Literal

from common.protocol import Config, Done
from common.wire import Record, Reply, Request


class Result(Reply):
    """The values that were read: the answer to an operation, or a yes vote."""

    values: dict[str, str]


class Refused(Reply):
    """A no vote, or a request that may succeed later."""


class WrongGroup(Reply):
    """The operation's smallest key belongs to another group."""


class Execute(Request[Result | Refused | WrongGroup], tag=True):
    """An operation of a clerk. For a put or an append, `values` has one value for each key."""

    client: int
    number: int
    kind: Literal["get", "put", "append", "swap"]
    keys: list[str]
    values: list[str]


class TxPrepare(Request[Result | Refused], tag=True):
    """Lock these keys for an attempt, and return their values."""

    coordinator: int
    attempt: int
    keys: list[str]


class TxCommit(Request[Done], tag=True):
    """Write these values and unlock. The coordinator has decided all its attempts below `decided_below`."""

    coordinator: int
    attempt: int
    decided_below: int
    writes: dict[str, str]


class TxAbort(Request[Done], tag=True):
    """Like `TxCommit`, but write nothing."""

    coordinator: int
    attempt: int
    decided_below: int


class TxForget(Request[Done], tag=True):
    """Forget the ended attempts below `decided_below`."""

    coordinator: int
    decided_below: int


class Give(Request[Done | Refused], tag=True):
    """Take over a shard that moves in the configuration `num`."""

    num: int
    shard: int
    values: dict[str, str]
    executed: dict[int, tuple[int, Result]]


class Decide(Record, tag=True):
    """Commit an attempt with the values that the participants have read, or abort it if `values` is None."""

    attempt: int
    values: dict[str, str] | None


class Finish(Record, tag=True):
    """Forget an attempt, because all participants have confirmed the decision."""

    attempt: int


class Reminded(Record, tag=True):
    """The group `gid` has confirmed a `TxForget` with this number."""

    gid: int
    decided_below: int


class NextConfig(Record, tag=True):
    """Adopt this configuration, if it is the next one."""

    config: Config


class Given(Record, tag=True):
    """Delete a shard, because its owner in the configuration `num` has it."""

    num: int
    shard: int


Entry = Execute | TxPrepare | TxCommit | TxAbort | TxForget | Give | Decide | Finish | Reminded | NextConfig | Given
