"""Between clerks and servers."""

from common.wire import Record, Request


class Result(Record):
    ok: bool
    value: str = ""


class Operation(Request[Result]):
    client: str
    number: int
    kind: str
    key: str
    value: str
    forwarded: bool = False
