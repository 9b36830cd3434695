"""The requests that the tests of transactions send, besides those of lab 3 in `common/protocol.py`."""

# `lab up` can send and save the messages that this module has, so it imports those of lab 3, too.
from common.protocol import Append, Done, Get, Join, Leave, Move, Put, Value  # noqa: F401
from common.wire import Reply, Request


class Values(Reply):
    """The value of each key that was asked for. A key that was never written has the empty string."""

    values: dict[str, str]


class MultiGet(Request[Values]):
    """Read several keys at one moment. A clerk answers this."""

    keys: list[str]


class MultiPut(Request[Done]):
    """Set several keys at one moment. A clerk answers this."""

    values: dict[str, str]


class Swap(Request[Done]):
    """Exchange the values of two keys. A clerk answers this."""

    first: str
    second: str


class Locks(Reply):
    """What a server holds for transactions."""

    keys: list[str]
    """The locked keys, in any order."""
    attempts: int
    """The number of attempts, finished or not, of which it has a record as coordinator or participant."""


class GetLocks(Request[Locks]):
    """Read the locks on this server, as far as it has applied its log. It does not ask other servers."""
