"""Lets the harness inspect a server's socket, through a duplicate of the server's file descriptor.

A server can keep its socket locked for seconds. Some methods of Python's own sockets let no other thread run while they
wait for the kernel, so they would stop the whole harness. All calls here let other threads run.
"""

import ctypes
import os
import socket
from typing import Final, Self

from labs.sandbox import linux_api

SOCKET_OPTIONS: Final = (
    (socket.IPPROTO_TCP, socket.TCP_NODELAY),
    (socket.SOL_SOCKET, socket.SO_KEEPALIVE),
    (socket.SOL_SOCKET, socket.SO_RCVTIMEO),
    (socket.SOL_SOCKET, socket.SO_SNDTIMEO),
)
"""The options that programs set before they connect a socket."""
MAX_OPTION_BYTES: Final = 16
"""At most this many bytes of an option are read. The timeouts in `SOCKET_OPTIONS` have this size."""


def duplicate_descriptor(process: int, descriptor: int) -> int:
    """Return a duplicate of another process's file descriptor. Raises `OSError`."""
    handle = linux_api.syscall(linux_api.SYS_pidfd_open, process, 0)  # conda's Pythons have no `os.pidfd_open`
    try:
        return linux_api.syscall(linux_api.SYS_pidfd_getfd, handle, descriptor, 0)
    finally:
        os.close(handle)


class ForeignSocket:
    """A duplicate of a server's TCP socket. If the descriptor is something else, reading options raises `OSError`."""

    def __init__(self, process: int, descriptor: int) -> None:
        self._descriptor = duplicate_descriptor(process, descriptor)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        os.close(self._descriptor)  # the server's own descriptor stays open

    @property
    def is_unused(self) -> bool:
        """Whether the socket has no connection and does not listen."""
        tcp_info = self._option(socket.IPPROTO_TCP, socket.TCP_INFO)
        state = tcp_info[0]
        return state == linux_api.TCP_CLOSE

    @property
    def is_blocking(self) -> bool:
        """Whether the calls on this socket wait."""
        return os.get_blocking(self._descriptor)

    def options(self) -> list[tuple[int, int, bytes]]:
        """Return the options that programs set before they connect a socket, as arguments for `setsockopt`."""
        return [(level, option, self._option(level, option)) for level, option in SOCKET_OPTIONS]

    def _option(self, level: int, option: int) -> bytes:
        value = ctypes.create_string_buffer(MAX_OPTION_BYTES)
        length = ctypes.c_uint32(MAX_OPTION_BYTES)
        linux_api.call("getsockopt", self._descriptor, level, option, value, ctypes.byref(length))
        return value.raw[: length.value]
