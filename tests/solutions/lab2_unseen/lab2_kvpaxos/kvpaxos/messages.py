"""The messages from clerks to servers."""

from common.protocol import Value
from common.wire import Request


class Operation(Request[Value]):
    """A Get, Put or Append. Each client numbers its operations from 1."""

    client: int
    number: int
    kind: str
    key: str
    value: str
