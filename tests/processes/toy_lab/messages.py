"""The requests to the toy servers."""

from common.wire import Request


class Echo(Request[str]):
    """Wait for `seconds`, and return the text."""

    text: str
    seconds: float = 0.0


class Add(Request[int]):
    """Add a number to the sum, and return the new sum."""

    number: int


class Numbers(Request[list[int]]):
    """Return the numbers that were added, in the order of their arrival."""


class Send(Request[list[str]]):
    """Ask another server to add these numbers, all at once. Return each reply, or why the call failed."""

    to: str
    numbers: list[int]
    timeout: float = 60.0


class Lend(Request[str]):
    """Take the server's lock. If `to` names another server, send it a `Lend` while holding the lock."""

    to: str = ""


class Spin(Request[None]):
    """Block the event loop forever."""


class Flood(Request[None]):
    """Write this many lines, each with a thousand characters, to the log."""

    lines: int


class Peak(Request[None]):
    """Allocate 60 MB. Keep the last `kept` megabytes, and leave the others to the garbage collector."""

    kept: int


class Crash(Request[None]):
    """Raise an exception in the handler."""


class Leave(Request[int]):
    """Start a daemon: a process without a parent, in its own session. It ignores SIGTERM. Return its pid."""
