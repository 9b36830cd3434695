"""The kernel's table of TCP sockets. Servers in the sandbox cannot use IPv6."""

import struct
from collections.abc import Iterator
from pathlib import Path
from typing import Final, NamedTuple

FILE: Final = "/proc/net/tcp"
LISTENING: Final = "0A"
"""The state of a listening socket."""


class Socket(NamedTuple):
    """A socket in the table."""

    address: bytes
    port: int
    state: str
    user: int
    inode: int
    """0 if no process has this socket: it is closed already, or not accepted yet."""
    peer_port: int = 0
    waiting: int = 0
    """The bytes that wait to be sent or read."""


def read() -> Iterator[Socket]:
    """Yield the sockets in the network of this process."""
    for line in Path(FILE).read_text().splitlines()[1:]:
        _, local, peer, state, queues, _, _, user, _, inode, *_ = line.split()
        address, port, _, peer_port, unsent, unread = (int(each, 16) for each in f"{local}:{peer}:{queues}".split(":"))
        host = struct.pack("=I", address)  # the kernel prints the four bytes as a number
        yield Socket(host, port, state, int(user), int(inode), peer_port, unsent + unread)
