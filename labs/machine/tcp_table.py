"""The kernel's table of TCP sockets. We read only the one for IPv4, because servers in the sandbox cannot use IPv6."""

import struct
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

FILE: Final = "/proc/net/tcp"
LISTENING: Final = "0A"
"""The state of a listening socket: the kernel's TCP_LISTEN, in hexadecimal as in the table."""


class Socket(NamedTuple):
    """A socket in the table."""

    address: bytes
    port: int
    state: str
    user: int
    inode: int
    """0 if no process has this socket: it is closed already, or not accepted yet."""
    waiting: int = 0
    """The bytes that wait to be sent or read."""


def read() -> Iterator[Socket]:
    """Yield the sockets in the network of this process."""
    for line in Path(FILE).read_text().splitlines()[1:]:
        _, local, _, state, queues, _, _, user, _, inode, *_ = line.split()
        address, port = _hex_pair(local)
        unsent, unread = _hex_pair(queues)
        host = struct.pack("=I", address)  # the kernel prints the four bytes as a number
        yield Socket(host, port, state, int(user), int(inode), unsent + unread)


def _hex_pair(text: str) -> tuple[int, int]:
    """Parse two hexadecimal numbers, such as 0100007F:1F90."""
    first, second = text.split(":")
    return int(first, 16), int(second, 16)
