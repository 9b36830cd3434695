"""The messages from clerks to servers."""

from common.protocol import Value
from common.wire import Request


class Operation(Request[Value]):
    """A "get", "put" or "append". From stage 6 on, `client` and `number` identify it."""

    kind: str
    key: str
    value: str
    client: int = 0
    number: int = 0
