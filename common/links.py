"""Socket files: the network is a folder that a person can read with `ls` and cut with `rm`.

The file `net/<src>/<dst>` exists exactly when src can call dst, and contains `host port`. Each server x writes its
own socket file, `net/<x>/<x>`, as soon as it listens. The harness makes the others as hard links to the server's
own file or to the file of a tap, or as copies. A tap sits between two servers, and can lose or delay their messages. A
server checks before each call whether the link has changed, so a cut affects every new call at once.
"""

import os
import re
from pathlib import Path
from typing import Final, NamedTuple

from common import platforms

NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,99}")
ADDRESS: Final = "LAB_ADDRESS"
"""The environment variable with the address at which servers listen. Without it, they listen at 127.0.0.1."""
LIVES: Final = ".lives"
DISK: Final = "disk"
"""A server calls its disk by this name, as if the disk were another server. So no server can have this name."""


class Endpoint(NamedTuple):
    """The address on which a server listens."""

    host: str
    port: int


Identity = tuple[int, int, int]
"""Identifies the file behind a link: device, inode, and modification time in nanoseconds.

The identity changes when the server restarts, and when a tap is put on the link, because both create a new file.
"""


def check_name(name: str) -> str:
    """Return `name` if it is a valid name for a server. Raises `ValueError` otherwise."""
    if not NAME.fullmatch(name):
        raise ValueError(f"invalid name {name[:200]!r}: use up to 100 letters, digits, '_', '.' and '-'")
    return name


def check_address(address: str) -> str:
    """Like `check_name`, for the first argument of `Host.call`. Raises `TypeError` if it is not a string."""
    if address in ("", None):
        error = TypeError if address is None else ValueError
        raise error(
            f"host.call got the empty address {address!r}, as in a view without a primary or backup."
            " Check for this before the call."
        )
    if not isinstance(address, str):
        raise TypeError(f"host.call got the address {address!r:.200}. Pass the name of a server.")
    return check_name(address)


def publish(net: Path, src: str, dst: str, endpoint: Endpoint) -> None:
    """Write the socket file `net/src/dst` in one step, so that nobody can read a half-written file."""
    column = f"{net}/{check_name(src)}"
    if not os.path.isdir(column):
        os.makedirs(column, exist_ok=True)
    draft = f"{column}/.{check_name(dst)}.{os.getpid()}"
    with open(draft, "wb") as file:
        file.write(text(endpoint).encode())
    os.rename(draft, f"{column}/{dst}")


def live(net: Path, name: str) -> int:
    """Count one more start of the server `name`, in `net/name/.lives`. Return the number of earlier starts."""
    path = net / check_name(name) / LIVES
    path.parent.mkdir(parents=True, exist_ok=True)
    path.touch()
    with path.open("r+") as file:  # if the file were truncated first, ext4 would need milliseconds to close it
        lives = int(file.read() or 0)
        file.seek(0)
        file.write(f"{lives + 1}\n")
        if (path.parent / DISK).is_dir():  # With real files, the count must survive a power failure, too.
            file.flush()
            platforms.sync(file.fileno())
    return lives


def look(path: str | Path) -> Identity | None:
    """Return the identity of the file at `path`, or None if there is no link."""
    try:
        found = os.stat(path)
    except OSError:
        return None
    return found.st_dev, found.st_ino, found.st_mtime_ns


def read(path: str | Path) -> Endpoint | None:
    """Return the address in the link at `path`, or None if there is no link. Raises `ValueError` if it is invalid."""
    try:
        with open(path, "rb", buffering=0) as file:
            return parse(file.read().decode(), path)
    except FileNotFoundError:
        return None


def text(endpoint: Endpoint) -> str:
    """Return the content of a socket file."""
    return f"{endpoint.host} {endpoint.port}\n"


def parse(text: str, path: str | Path) -> Endpoint:
    """Return the address in the text of a socket file. Raises `ValueError`, which names `path`, if it is invalid."""
    host, _, port = text.strip().partition(" ")
    if not host or not port.isdigit() or not 0 < int(port) < 65536:
        raise ValueError(f"expected the socket file {path} to hold 'host port', got {text[:100]!r}")
    return Endpoint(host, int(port))


class Watch:
    """Kept for programs of earlier releases. `works` is always false, so they use `look` before each call."""

    changes = 0
    works = False

    def __init__(self, folder: Path) -> None:
        """The folder is not watched."""

    def close(self) -> None:
        """There is nothing to release."""
