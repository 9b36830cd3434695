"""Remember the test's own requests, so that a failed check can point to them in the trace."""

from collections import defaultdict, deque
from collections.abc import Iterable, Sequence
from enum import Enum
from typing import Final, NamedTuple

from labs.traces.events import Subject

LARGE_MESSAGE_BYTES: Final = 64 * 1024
"""Messages with more bytes are kept apart, so that a few of them do not displace thousands of others."""
MAX_BYTES: Final = 16 * 1024**2
"""When the large messages or the others take more memory than this, the oldest of them are forgotten."""
ENTRY_OVERHEAD_BYTES: Final = 300
"""About this many bytes are needed for an entry, apart from its message."""
_SHARED_TYPES: Final = (type(None), int, float, str, bytes, tuple, frozenset, Enum)
"""Python may use one object for equal values of these types, wherever they come from."""


class LoggedMessage(NamedTuple):
    """The request or the reply of a `Cluster.call`."""

    call: int
    """The id of the call in the trace."""
    time: float
    address: str
    message: object
    size: int


class _LatestMessages:
    """A queue of at most `MAX_BYTES`."""

    def __init__(self) -> None:
        self.entries: deque[LoggedMessage] = deque()
        self._bytes = 0

    def add(self, entry: LoggedMessage) -> None:
        self.entries.append(entry)
        self._bytes += entry.size + ENTRY_OVERHEAD_BYTES
        while self._bytes > MAX_BYTES:
            self._bytes -= self.entries.popleft().size + ENTRY_OVERHEAD_BYTES


class RequestLog:
    """The latest requests of a recorded test, and their replies."""

    def __init__(self) -> None:
        self._small = _LatestMessages()
        self._large = _LatestMessages()

    def add(self, entry: LoggedMessage) -> None:
        """Remember a request or a reply."""
        queue = self._large if entry.size > LARGE_MESSAGE_BYTES else self._small
        queue.add(entry)

    def _entries(self) -> list[LoggedMessage]:
        return sorted([*self._small.entries, *self._large.entries], key=lambda entry: entry.call)

    def ids_of(self, messages: Iterable[object]) -> tuple[int, ...]:
        """Return the ids of the calls that have sent or returned these very objects.

        Skip each object that does not identify exactly one call.
        """
        calls: defaultdict[int, set[int]] = defaultdict(set)
        for entry in self._entries():
            if not isinstance(entry.message, _SHARED_TYPES):
                calls[id(entry.message)].add(entry.call)
        found = [calls[id(each)] for each in messages]
        return tuple(dict.fromkeys(min(ids) for ids in found if len(ids) == 1))

    def compared(self, answers: Sequence[object], subject: Subject) -> tuple[int, ...]:
        """Return the ids of the calls with these answers, the wrong one first. Return none if that one is unknown."""
        wrong = self.ids_of(answers[:1]) or self.named_by(subject)
        return tuple(dict.fromkeys((*wrong, *self.ids_of(answers[1:])))) if wrong else ()

    def named_by(self, subject: Subject) -> tuple[int, ...]:
        """Return the id of the request that the fields `asked`, `request` and `sent` describe, if there is one."""
        wanted = subject.asked, subject.request
        entries = [each for each in self._entries() if (each.address, type(each.message).__name__) == wanted]
        if subject.sent is None:
            return tuple(each.call for each in entries[-1:])
        return tuple(each.call for each in entries if each.time >= subject.sent)[:1]
