"""The played peers of a random history: their logs, their votes and their leader. Nothing here waits or judges.

They keep the rules of Figure 2, and are a majority without the real peer. So they can elect leaders and commit entries
behind its back, and each of their messages could have come from a correct Raft. They all learn of a new term at once.
"""

import hashlib
from collections.abc import Sequence
from functools import lru_cache, reduce
from random import Random
from typing import NamedTuple

from raft_messages import AppendEntries, Entry, InstallSnapshot, RequestVote
from raft_stage import REAL, PeerRequest, take_entries

Log = list[Entry]
"""A whole log from index 1, including the entries that are in a snapshot."""


def end_of(log: Log) -> tuple[int, int]:
    """Return the last term and the last index. The log with the greater pair is more up to date (§5.4.1)."""
    return log[-1].term if log else 0, len(log)


def begins_with(log: Log, beginning: Log) -> bool:
    """Whether a log has all entries of another one."""
    return log[: len(beginning)] == beginning


def shared(log: Log, other: Log) -> Log:
    """Return the entries before the first difference of two logs."""
    if begins_with(log, other):
        return other
    pairs = enumerate(zip(log, other, strict=False))
    return log[: next((index for index, (ours, theirs) in pairs if ours != theirs), len(other))]


def merged(log: Log, covered: Log) -> Log:
    """Return a follower's log after it has accepted a request that covers this part of the leader's log."""
    return log if begins_with(log, covered) else covered


def reach(request: AppendEntries | InstallSnapshot) -> int:
    """Return the last index that a request covers."""
    if isinstance(request, InstallSnapshot):
        return request.last_included_index
    return request.prev_log_index + len(request.entries)


def digest(log: Log) -> str:
    """Return the state of the tests' machine (`probes.Tape`) after it has applied a log."""
    return reduce(_apply, [entry.command for entry in log], "")


@lru_cache(maxsize=4096)
def _apply(state: str, command: str | None) -> str:
    return hashlib.sha256(repr((state, command)).encode()).hexdigest()[:16]


class PlayedReply(NamedTuple):
    """The reply of a played peer to any request."""

    yes: bool
    term: int
    retry_from: int = 0


class Cast:
    """All peers but the real one."""

    def __init__(self, names: Sequence[str], random: Random) -> None:
        self.names = names
        self.random = random
        self.majority = (len(names) + 1) // 2 + 1
        self.logs: dict[str, Log] = {name: [] for name in names}
        self.led: dict[int, Log] = {}
        """The log of each term's leader, played or real."""
        self.commit_index = 0
        self.term = 0
        self.leader = ""
        """The played leader of this term, if there is one."""
        self._votes: dict[str, str] = {}
        self._ends = dict.fromkeys(names, (0, 0))
        """Where the logs ended when this term began."""

    def adopt(self, term: int) -> None:
        """Move to a term, if it is higher."""
        if term > self.term:
            self.term, self.leader, self._votes = term, "", {}
            self._ends = {name: end_of(log) for name, log in self.logs.items()}

    # --- among themselves --------------------------------------------------------------------------------------------

    def elect(self, term: int) -> None:
        """Elect a leader, in this term if enough votes are left. Those with the oldest logs vote for it."""
        self.adopt(term)
        if len(self.names) - len(self._votes) < self.majority:
            self.adopt(self.term + 1)
        free = [name for name in self.names if name not in self._votes]
        free.sort(key=lambda name: (self._ends[name], self.random.random()))
        self.leader = self.random.choice(free[self.majority - 1 :])
        self._votes |= dict.fromkeys([*free[: self.majority - 1], self.leader], self.leader)
        self.led[self.term] = self.logs[self.leader]

    def submit(self, count: int) -> None:
        """Give the leader some commands."""
        log = self.logs[self.leader]
        new = [Entry(self.term, f"{self.term}.{len(log) + 1 + number}") for number in range(count)]
        self.led[self.term] = self.logs[self.leader] = log + new

    def commit(self) -> None:
        """Copy a part of the leader's log to its voters. Commit it if it ends in this term."""
        log = self.logs[self.leader]
        part = log[: self.random.randint(self.commit_index, len(log))]
        for name in [name for name, vote in self._votes.items() if vote == self.leader]:
            self.logs[name] = merged(self.logs[name], part)
        if end_of(part)[0] == self.term:
            self.commit_index = len(part)

    # --- requests to the real peer -----------------------------------------------------------------------------------

    def candidacies(self) -> list[RequestVote]:
        """Let all who have not voted be candidates. Return the requests of all candidates of this term."""
        candidates = [name for name in self.names if self._votes.setdefault(name, name) == name]
        return [RequestVote(self.term, name, self._ends[name][1], self._ends[name][0]) for name in candidates]

    def append(self, prev: int, count: int) -> AppendEntries:
        """Return the leader's request with up to `count` entries after an index, or after the end of its log."""
        log = self.logs[self.leader]
        term, prev = end_of(log[: max(prev, 0)])
        return AppendEntries(self.term, self.leader, prev, term, log[prev : prev + count], self.commit_index)

    def snapshot(self, index: int) -> InstallSnapshot:
        """Return the leader's snapshot of the nearest committed index."""
        log = self.logs[self.leader][: min(max(index, 1), self.commit_index)]
        return InstallSnapshot(self.term, self.leader, len(log), log[-1].term, digest(log).encode())

    # --- requests of the real peer -----------------------------------------------------------------------------------

    def receive(self, name: str, request: PeerRequest) -> PlayedReply:
        """Let a peer handle a request that the referee has accepted."""
        self.adopt(request.term)
        log = [*self.logs[name]]
        if request.term < self.term:
            return PlayedReply(False, self.term)
        if isinstance(request, RequestVote):
            is_up_to_date = (request.last_log_term, request.last_log_index) >= end_of(log)
            return PlayedReply(is_up_to_date and self._votes.setdefault(name, REAL) == REAL, self.term)
        if isinstance(request, InstallSnapshot):
            self.logs[name] = merged(log, self.led.get(self.term, [])[: reach(request)])
            return PlayedReply(True, self.term)
        retry_from = take_entries(log, request)
        self.logs[name] = log
        return PlayedReply(not retry_from, self.term, retry_from)
