"""The messages between Paxos peers."""

from common.wire import Record, Request


class Vote(Record):
    """An acceptor's answer. Like every message, it begins with the Done values that its sender knows."""

    dones: list[int]
    ok: bool
    promised: int = -1
    accepted: int = -1
    value: bytes = b""
    decision: bytes | None = None


class Prepare(Request[Vote]):
    """Ask for a promise."""

    dones: list[int]
    seq: int
    ballot: int


class Accept(Request[Vote]):
    """Ask for a vote for this value."""

    dones: list[int]
    seq: int
    ballot: int
    value: bytes


class Learn(Request[Vote]):
    """Announce the decisions of some instances."""

    dones: list[int]
    decisions: dict[int, bytes]
