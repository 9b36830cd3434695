"""Remember the test's own requests, so that a failed check can point to them in the trace."""

from collections import deque
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from labs.traces.events import Subject

MAX_BYTES: Final = 16 * 1024**2
"""When the requests and replies take more memory than this, the oldest ones are forgotten."""
OVERHEAD: Final = 300
"""About this many bytes are needed for an entry, apart from its encoded request and reply."""


@dataclass(slots=True)
class LoggedRequest:
    """One `Cluster.call`."""

    id: int
    """The id of the call in the trace."""
    time: float
    address: str
    request: object
    reply: object = None


class RequestLog:
    """The latest requests of a recorded test, and their replies."""

    def __init__(self) -> None:
        self._entries: dict[int, LoggedRequest] = {}
        self._sizes: deque[tuple[int, int]] = deque()
        """The id and the size of each request and each reply, oldest first."""
        self._bytes = 0

    def add(self, entry: LoggedRequest, size: int) -> None:
        """Remember a request of `size` bytes. Call this again with the size of its reply."""
        self._entries[entry.id] = entry
        self._sizes.append((entry.id, size + OVERHEAD))
        self._bytes += size + OVERHEAD
        while self._bytes > MAX_BYTES and len(self._entries) > 1:
            oldest, freed = self._sizes.popleft()
            self._entries.pop(oldest, None)
            self._bytes -= freed

    def ids_of(self, messages: Iterable[object]) -> tuple[int, ...]:
        """Return the ids of the calls that have sent or returned these very objects. Skip all other objects."""
        ids = {}
        for entry in self._entries.values():
            ids[id(entry.request)] = ids[id(entry.reply)] = entry.id
        ids.pop(id(None), None)
        return tuple(dict.fromkeys(ids[id(each)] for each in messages if id(each) in ids))

    def named_by(self, subject: Subject) -> tuple[int, ...]:
        """Return the id of the request that the fields `asked`, `request` and `sent` describe, if there is one."""
        wanted = subject.asked, subject.request
        entries = [each for each in self._entries.values() if (each.address, type(each.request).__name__) == wanted]
        if subject.sent is None:
            return tuple(each.id for each in entries[-1:])
        return tuple(each.id for each in entries if each.time >= subject.sent)[:1]
