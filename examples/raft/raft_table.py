"""The state table of the Raft lab: entries by peers.

A leader shows its entries by sending them, and a follower by acknowledging them. No message has a follower's commit
index, so only `GetState` shows it.
"""

from collections.abc import Iterable
from typing import Any, Final

from raft_messages import GetState

from common.wire import Request
from labs.testing import Cell, SeenCall, StateTable

BETWEEN_PEERS: Final = ("RequestVote", "AppendEntries", "InstallSnapshot")


class Logs(StateTable):
    """Each peer's role, term and commit index, and the term of each of its entries."""

    title = "Logs"
    legend = "Under each index: the entry's term. * committed"
    facts = ("role", "term", "vote", "commit", "snapshot")

    def __init__(self) -> None:
        super().__init__()
        self._highest = 0
        """No row has an entry with a higher index."""

    def row_group(self, server: str) -> str:
        """Put all peers in one group. A failure then shows them all, because majorities matter."""
        return "" if self.roles.get(server, "clerk") == "clerk" else "peers"

    def questions(self, server: str) -> Iterable[Request[Any]]:
        """Ask each real peer for its state."""
        return [] if self.roles[server] in ("clerk", "puppet") else [GetState()]

    def sent(self, call: SeenCall) -> None:
        """Note what a request shows about a candidate or a leader."""
        peer = call.src
        if call.method not in BETWEEN_PEERS or not self._is_current(peer, call.request):
            return
        term = call.request["term"]
        if call.method != "RequestVote":
            self._enter(peer, term, "leader")
            self._holds(peer, call.request)
        elif term > self.number(peer, "term"):  # in the same term, it may have won or lost by now
            self._enter(peer, term, "candidate")
        match call.request:
            case {"last_log_index": int(index), "last_log_term": int(last)} if index not in self.row(peer):
                self._entry(peer, index, last)
            case {"leader_commit": int(index)} if index > self.number(peer, "commit"):
                self._commit(peer, index)
            case {"entries": _} if not isinstance(call.request.get("leader_commit"), int):
                self.put(peer, "commit", None)  # the trace has cut it off
            case {"last_included_index": int(index)}:
                self.put(peer, "snapshot", index)

    def answered(self, call: SeenCall) -> None:
        """Note what a reply shows about its sender."""
        peer = call.dst
        if call.method == "GetState":
            self._reported(peer, call.reply)
        if call.method not in BETWEEN_PEERS or not self._is_current(peer, call.reply):
            return
        term, reply = call.reply["term"], call.reply
        is_same_term = term == call.request.get("term")
        if is_same_term and (reply.get("granted") or reply.get("success")):
            self._enter(peer, term, "follower")
        elif term > self.number(peer, "term"):
            self._enter(peer, term, "")
        elif is_same_term and call.method != "RequestVote" and self.row(peer).get("role") != Cell("follower"):
            self._enter(peer, term, "")  # it should have given way to this leader, but the reply does not show it
        if reply.get("granted"):
            self.put(peer, "vote", call.request.get("candidate"))
        if reply.get("success"):
            self._holds(peer, call.request)
            if call.request.get("leader_commit") != self.number(peer, "commit"):
                self.put(peer, "commit", None)
        elif call.method == "InstallSnapshot" and is_same_term:
            self._drop(peer, 0)  # the reply does not say what it has kept
            self.put(peer, "commit", None)
            self.put(peer, "snapshot", None)

    def _is_current(self, peer: str, message: Any) -> bool:
        """Whether a peer has made this message in its newest term. It may have waited for its disk since."""
        match message:
            case {"term": int(term)}:
                return peer in self.roles and term >= self.number(peer, "term")
        return False

    def _reported(self, peer: str, state: Any) -> None:
        match state:
            case {"role": role, "term": term, "commit_index": commit, "snapshot_index": snapshot, "log": list(log)}:
                self._enter(peer, term, role)
                self._drop(peer, 0)
                self.put(peer, "snapshot", snapshot or None)
                self.put(peer, "commit", commit)
                self._entries(peer, snapshot + 1, log)

    def _enter(self, peer: str, term: int, role: str) -> None:
        if term != self.number(peer, "term"):
            self.put(peer, "vote", None)
        self.put(peer, "term", Cell(str(term), term))
        if self.roles.get(peer) == "puppet":
            self.put(peer, "role", Cell("(the test)", mark="faint"))
            return
        self.put(peer, "role", role or None)
        self.label(peer, f"{role} of term {term}" if role else f"in term {term}", "leads" if role == "leader" else "")

    def _holds(self, peer: str, request: Any) -> None:
        match request:
            case {"prev_log_index": int(prev), "prev_log_term": int(term), "entries": list(entries)}:
                if self.number(peer, prev) not in (-1, term):
                    self._drop(peer, 0)  # its messages contradict each other
                elif prev not in self.row(peer) and prev > self.number(peer, "snapshot"):
                    self._entry(peer, prev, term)
                self._entries(peer, prev + 1, entries)

    def _entries(self, peer: str, first: int, entries: list[Any]) -> None:
        for index, entry in enumerate(entries, first):
            match entry:
                case {"term": int(term), "command": command}:
                    if self.number(peer, index) not in (-1, term):
                        self._drop(peer, index)
                    self._entry(peer, index, term, "no command" if command is None else str(command))
                case _ if self.row(peer).get("role") != Cell("leader"):  # the trace lacks the other new entries
                    self._drop(peer, index)

    def _entry(self, peer: str, index: int, term: int, command: str = "") -> None:
        if index > 0:
            self._highest = max(self._highest, index)
            is_committed = index <= self.number(peer, "commit") or self.row(peer).get(index, Cell("")).mark
            self.put(peer, index, Cell(str(term), term, "strong" if is_committed else "", command))

    def _commit(self, peer: str, commit: int) -> None:
        for index in self._indexes(peer, self.number(peer, "commit") + 1, commit):
            cell = self.row(peer)[index]
            self.put(peer, index, Cell(cell.text, cell.colour, "strong", cell.detail))
        self.put(peer, "commit", commit)

    def _drop(self, peer: str, first: int) -> None:
        for index in self._indexes(peer, first, self._highest):
            self.put(peer, index, None)

    def _indexes(self, peer: str, first: int, last: int) -> list[int]:
        """Return the indexes of a peer's entries in a range. Rows grow long, and a wrong peer may name a huge range."""
        row = self.row(peer)
        if last - first < len(row):
            return [index for index in range(first, last + 1) if index in row]
        return [index for index in row if isinstance(index, int) and first <= index <= last]


TABLE: Final = Logs
