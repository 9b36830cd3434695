"""The messages between Paxos peers. From stage 4 on, `done` has the Done values that the sender knows."""

from common.wire import Reply, Request


class Answer(Reply):
    """The reply to any request. Only a promise reports `accepted` and `value`."""

    ok: bool
    done: dict[str, int]
    promised: int = -1
    accepted: int = -1
    value: bytes = b""


class Prepare(Request[Answer]):
    """Phase 1: ask for a promise."""

    seq: int
    ballot: int
    done: dict[str, int]


class Accept(Request[Answer]):
    """Phase 2: ask for a vote."""

    seq: int
    ballot: int
    value: bytes
    done: dict[str, int]


class Learn(Request[Answer]):
    """Announce a decision."""

    seq: int
    value: bytes
    done: dict[str, int]
