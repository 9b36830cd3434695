"""The messages from clerks to servers, and between servers."""

from common.protocol import Done, Value
from common.wire import Reply, Request


class Refused(Reply):
    """This server did nothing, because it has another role or is not ready."""


class Operation(Request[Value | Refused]):
    """A clerk's "get", "put" or "append". Servers read `client` and `number` from stage 5 on."""

    kind: str
    key: str
    value: str
    client: int
    number: int


class Forward(Request[Done | Refused]):
    """Stage 6: the primary asks its backup to execute an operation."""

    viewnum: int
    operation: Operation


class NeedsData(Reply):
    """The backup has no data. `life` differs after each restart."""

    life: int


class CheckBackup(Request[Done | NeedsData | Refused]):
    """Stage 7: the primary asks its backup whether it has the data."""

    viewnum: int


class Transfer(Request[Done | Refused]):
    """Stage 7: all the data. The backup reads `life` from stage 9 on."""

    viewnum: int
    life: int
    values: dict[str, str]
    executed: dict[int, int]
