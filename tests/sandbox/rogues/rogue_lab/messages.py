"""Requests that tell a rogue server what to try."""

from common.wire import Request


class Hello(Request[str]):
    """Return the server's name."""


class Call(Request[str]):
    """Send `Hello` to another server over the link, which is allowed. Return its answer or the error."""

    to: str


class Dial(Request[str]):
    """Connect directly to a port and send `Hello`, whether there is a link or not. Return the result or the error.

    With `blocking`, connect without a timeout, like a program without an event loop.
    """

    port: int
    blocking: bool = False
    from_own_port: bool = False
    """Whether to connect from the port on which the server listens."""


class Listen(Request[str]):
    """Listen at this port, too, and return the result or the error."""

    port: int


class StopListening(Request[None]):
    """Close the socket where the server listens. Open connections stay open."""


class Redial(Request[str]):
    """Send `Hello` on the connection that the last `Dial` has made."""


class Tamper(Request[None]):
    """Create something in the server's own folder: a folder, a link, a pipe, a file with this text, or a huge file.

    With "flood memory", the huge file is in memory and in no folder.
    """

    name: str
    what: str
    text: str = ""


class Flood(Request[None]):
    """Open twenty connections over a link, and send notifications on them without end."""

    to: str
    method: str
