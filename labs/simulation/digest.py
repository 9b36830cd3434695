"""The digest of a run: a checksum that shows whether two runs were the same."""

from zlib import crc32


class Digest:
    """A checksum of everything that happened in a run, and when it happened."""

    def __init__(self) -> None:
        self._sum = 0

    def add(self, time: float, event: str, message: bytes = b"") -> None:
        """Add an event and, if a message was sent, its bytes."""
        with_event = crc32(f"{time!r} {event}\n".encode(), self._sum)
        self._sum = crc32(message, with_event)

    def __str__(self) -> str:
        return f"{self._sum:08x}"
