"""The official messages of the Raft lab.

Those between peers are from Figures 2 and 13 of the paper. The first entry of a log has index 1. Index 0 has term 0.
"""

from collections.abc import Sequence
from typing import Literal

from common.protocol import Done
from common.wire import Record, Request

# --- between peers ---------------------------------------------------------------------------------------------------


class Entry(Record):
    """An entry of a log."""

    term: int
    command: str | None
    """None is an entry without a command. A new leader may add one."""


class Vote(Record):
    """The reply to `RequestVote`."""

    term: int
    granted: bool


class RequestVote(Request[Vote]):
    """A candidate asks for a vote."""

    term: int
    candidate: str
    last_log_index: int
    last_log_term: int


class Appended(Record):
    """The reply to `AppendEntries`."""

    term: int
    success: bool
    retry_from: int = 0
    """If the logs do not match: the first index that the leader should send next (rule B7). Otherwise 0."""


class AppendEntries(Request[Appended]):
    """A leader sends entries, or none as a heartbeat."""

    term: int
    leader: str
    prev_log_index: int
    prev_log_term: int
    entries: list[Entry]
    leader_commit: int


class Installed(Record):
    """The reply to `InstallSnapshot`."""

    term: int


class InstallSnapshot(Request[Installed]):
    """A leader sends its snapshot, in one piece."""

    term: int
    leader: str
    last_included_index: int
    last_included_term: int
    data: bytes


# --- from the tests to a peer; the given code answers these ----------------------------------------------------------

Role = Literal["follower", "candidate", "leader"]


class State(Record):
    """What a peer knows now."""

    role: Role
    term: int
    commit_index: int = 0
    snapshot_index: int = 0
    """The index of the last entry in its snapshot, or 0 if it has none."""
    log: Sequence[Entry] = ()
    """The entries after `snapshot_index`."""

    def in_short(self) -> str:
        """Return the state in one line, with the terms of the newest entries."""
        terms = " ".join(str(entry.term) for entry in self.log[-12:]) or "empty"
        snapshot = f"snapshot to {self.snapshot_index}, " if self.snapshot_index else ""
        older = "… " if len(self.log) > 12 else ""
        return f"term {self.term}, commit {self.commit_index}, {snapshot}log {older}{terms}"


class GetState(Request[State]):
    """Ask a peer for its state."""


class Submit(Request[int | None]):
    """Give a peer a command. The reply is its index in the log, or None if the peer is not the leader."""

    command: str


class Applied(Record):
    """A call of the state machine."""

    index: int
    command: str | None
    digest: str
    """The machine's state afterwards. It stands for all commands up to `index`."""
    is_snapshot: bool = False


class Report(Record):
    """What the given code has seen since the server started."""

    life: int
    """How often the server has restarted."""
    role: Role
    term: int
    applied: list[Applied]
    leaders: list[tuple[int, str]]
    """The term and the sender of each `AppendEntries` that has come, without repetitions."""


class GetReport(Request[Report]):
    """Ask for the report, without the beginnings of its two lists, unless the server has restarted since `life`."""

    life: int
    known_applied: int
    known_leaders: int


class SetTimer(Request[Done]):
    """Switch the election timer on or off. Only `lab up` sends this."""

    is_on: bool


class Campaign(Request[Done]):
    """Start an election now. Only `lab up` sends this."""


# --- from the tests to a puppet, which plays a peer for them ---------------------------------------------------------


class Heard(Record):
    """A request that a puppet has got. Exactly one of the three fields has it."""

    vote: RequestVote | None = None
    append: AppendEntries | None = None
    snapshot: InstallSnapshot | None = None


class GetHeard(Request[list[Heard]]):
    """Ask a puppet for its requests, without the first `known` ones."""

    known: int


class Answer(Request[Done]):
    """Let a puppet answer the request with this number, counted from 0."""

    number: int
    term: int
    yes: bool
    retry_from: int = 0


QUESTIONS = [GetState()]
