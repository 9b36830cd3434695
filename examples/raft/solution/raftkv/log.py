"""A Raft log: a snapshot of its beginning, and the entries after that. A change makes a new log."""

from collections.abc import Sequence
from typing import NamedTuple

from raft_messages import Entry


class Log(NamedTuple):
    """Indexes count from the beginning of the whole log, including the part in the snapshot."""

    snapshot_index: int = 0
    snapshot_term: int = 0
    snapshot: bytes = b""
    entries: tuple[Entry, ...] = ()

    @property
    def last_index(self) -> int:
        """The index of the last entry, or 0."""
        return self.snapshot_index + len(self.entries)

    @property
    def last_term(self) -> int:
        """The term of the last entry, or 0."""
        return self.entries[-1].term if self.entries else self.snapshot_term

    def term_at(self, index: int) -> int | None:
        """Return the term at an index. None if the log ends before it, or if only the snapshot has that entry."""
        if not self.snapshot_index <= index <= self.last_index:
            return None
        return self.snapshot_term if index == self.snapshot_index else self.entry(index).term

    def entry(self, index: int) -> Entry:
        """Return an entry after the snapshot."""
        return self.entries[index - self.snapshot_index - 1]

    def after(self, index: int) -> tuple[Entry, ...]:
        """Return the entries after an index, which must not be below `snapshot_index`."""
        return self.entries[index - self.snapshot_index :]

    def continued(self, index: int, entries: Sequence[Entry]) -> Log:
        """Return the log in which these entries replace all that follow the index."""
        return self._replace(entries=(*self.entries[: index - self.snapshot_index], *entries))

    def with_snapshot(self, index: int, term: int, data: bytes) -> Log:
        """Return the log with a newer snapshot. Later entries stay only if they continue it (Figure 13, step 6)."""
        return Log(index, term, data, self.after(index) if self.term_at(index) == term else ())
