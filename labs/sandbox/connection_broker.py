"""Make each connection that a server asks for, if the server may have it.

When a confined server calls `connect`, the kernel lets it wait and notifies the harness through a descriptor, the
"listener" (see seccomp.py). The harness then connects in the server's place.

A server may connect to its taps, to its disk and to itself. For any other address it gets the error "connection
refused". So every request to another server passes a tap, which refuses it if the link is cut.

If another server listened at a server's own address, the two could talk without a tap. So we check before and after
each connection that the right socket listens.
"""

import _thread
import asyncio
import contextlib
import errno
import os
import resource
import select
import socket
import struct
import threading
import time
from collections.abc import Callable, Iterator
from functools import cache
from typing import Final

from common.links import Endpoint
from labs.machine import tcp_table
from labs.machine.tcp_table import LISTENING
from labs.processes import process_control
from labs.sandbox import linux_api, seccomp
from labs.sandbox.resource_monitor import BLOCK_SIZE

MAX_PENDING_CONNECTIONS: Final = 64
"""How many connections of a server may be in progress at once."""
CONNECT_TIMEOUT: Final = 0.5
"""Seconds within which a connection must be established."""
POLL_INTERVAL: Final = 0.001
"""Seconds between two checks whether a connection has a socket at its other end."""
UNESTABLISHED_STATES: Final = (linux_api.TCP_SYN_RECV, linux_api.TCP_LISTEN, linux_api.TCP_NEW_SYN_RECV)
"""The kernel reports one of these states if a connection has no socket at the other end yet."""
ANY_ADDRESS: Final = socket.inet_aton("0.0.0.0")
LOOPBACK: Final = socket.inet_aton("127.0.0.1")
NO_PEER: Final = Endpoint("0.0.0.0", 0)
"""The other end of a listening socket."""

# The kernel answers questions about sockets through a netlink socket (man 7 sock_diag).
NETLINK_SOCK_DIAG: Final = 4
SOCK_DIAG_BY_FAMILY: Final = 20
"""The type of a request about a socket, and of an answer that describes one."""
NLMSG_ERROR: Final = 2
"""The type of an answer that contains no socket."""
NLM_F_REQUEST: Final = 1
NLM_F_ACK: Final = 4
"""With this flag, the kernel answers each request."""
INET_DIAG_NOCOOKIE: Final = b"\xff" * 8
"""A request can select a socket by its "cookie", which is a unique number. This value means that any cookie matches."""
NLMSGHDR: Final = struct.Struct("=IHHII")
"""The header of each message: length, type, flags, sequence number, and port id."""
INET_DIAG_REQ_V2: Final = struct.Struct("=BBBxI 2s2s 4s12x 4s12x 4x8s")
"""A request about one socket: family, protocol, extensions, states, both ports, both hosts, and a cookie."""

# The positions of fields in an answer, in bytes. After its header comes a `struct inet_diag_msg`.
NLMSG_TYPE_OFFSET: Final = 4
IDIAG_STATE_OFFSET: Final = NLMSGHDR.size + 1
IDIAG_UID_OFFSET: Final = NLMSGHDR.size + 64
"""The socket's user. Its inode follows."""
NETLINK_BUFFER_BYTES: Final = 65_536
"""The size of the buffer for one part of the kernel's answer, in bytes. No part is longer."""


class ConnectionBroker:
    """Makes the connections of one server. It stops by itself when the server has ended.

    The server shares its sockets with us and can change them at any moment. Then even closing a socket could block. So
    all work on these sockets happens in threads, and never in the harness's event loop.
    """

    def __init__(self, listener: int, process: int, is_allowed: Callable[[Endpoint], bool]) -> None:
        """`process` is the server's only process.

        `is_allowed` says whether an address is that of one of its taps or of its disk. Other threads call it, too.
        """
        self._listener = listener
        self._process = process
        self._is_allowed = is_allowed
        self._free_slots = threading.Semaphore(MAX_PENDING_CONNECTIONS)
        self.epolls: list[select.epoll] = []
        """All epolls that the server has made, even those that it has closed."""
        self.read = 0
        """The bytes that we have read from the disk for the server.

        We read each address from the server's memory. If that memory is a mapped file, this can use the disk.
        """
        self._loop = asyncio.get_running_loop()
        self._loop.add_reader(listener, self._readable)

    def close(self) -> None:
        """Stop answering. All further connections of the server fail."""
        if self._listener >= 0:
            self._loop.remove_reader(self._listener)
            os.close(self._listener)
            self._listener = -1
            self.epolls = []  # Python closes them when no thread uses them any more

    def _readable(self) -> None:
        poll = select.poll()
        poll.register(self._listener, select.POLLIN)
        events = dict(poll.poll(0)).get(self._listener, 0)
        if events & select.POLLIN:
            pending_call = seccomp.receive(self._listener)
            if pending_call is None:
                return
            if self._free_slots.acquire(blocking=False):
                self._start_thread(pending_call)
            else:
                seccomp.answer(self._listener, pending_call, errno.EAGAIN)
        elif events:  # the server has ended
            self.close()

    def _start_thread(self, pending_call: seccomp.PendingSystemCall) -> None:
        with contextlib.ExitStack() as on_error:  # without an answer, the server would wait forever
            on_error.callback(seccomp.answer, self._listener, pending_call, errno.EAGAIN)
            on_error.callback(self._free_slots.release)
            listener = os.dup(self._listener)
            on_error.callback(os.close, listener)
            # `threading.Thread.start` would block the event loop until the new thread runs. This call does not.
            _thread.start_new_thread(self._perform, (listener, pending_call))
            on_error.pop_all()

    def _perform(self, listener: int, pending_call: seccomp.PendingSystemCall) -> None:
        try:
            seccomp.perform(listener, self._process, pending_call, self._connection, self.epolls)
        finally:
            self.read += resource.getrusage(resource.RUSAGE_THREAD).ru_inblock * BLOCK_SIZE
            os.close(listener)
            self._free_slots.release()

    @contextlib.contextmanager
    def _connection(self, host: str, port: int) -> Iterator[socket.socket]:
        """Connect to this address. Raises `OSError` if the server may not do that."""
        refused = ConnectionRefusedError(errno.ECONNREFUSED, "there is no link to this address")
        own_inode = None
        if not self._is_allowed(Endpoint(host, port)):  # then the server may only connect to itself
            own_inode = owned_listener_inode(self._process, port) if host == "127.0.0.1" else None
            if own_inode is None:
                raise refused
        with socket.socket() as connection:
            connection.settimeout(CONNECT_TIMEOUT)
            connection.connect((host, port))
            if is_pending(connection):
                raise TimeoutError("nobody accepts the connection")
            if not is_expected_listener(port, own_inode):  # meanwhile, another server has taken the port
                raise refused
            yield connection


def is_pending(connection: socket.socket) -> bool:
    """Wait until an established connection has a socket at its other end. Return True if that takes too long.

    Until then, another server could take the port, and would get the connection.
    """
    deadline = time.monotonic() + CONNECT_TIMEOUT
    while _has_one_end(connection):
        if time.monotonic() > deadline:
            return True
        time.sleep(POLL_INTERVAL)
    return False


def _has_one_end(connection: socket.socket) -> bool:
    """Whether the kernel has not yet created the socket at the other end of this connection."""
    answer = _ask(Endpoint(*connection.getpeername()), Endpoint(*connection.getsockname()))
    if len(answer) <= IDIAG_STATE_OFFSET or answer[NLMSG_TYPE_OFFSET] == NLMSG_ERROR:
        return False
    return answer[IDIAG_STATE_OFFSET] in UNESTABLISHED_STATES


@cache
def _kernel_answers() -> bool:
    """Whether `_ask` works on this machine. Without the kernel module tcp_diag, it never finds a socket."""
    with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", 0)) as listener:
        answer = _ask(Endpoint(*listener.getsockname()), NO_PEER)
        return bool(answer) and answer[NLMSG_TYPE_OFFSET] == SOCK_DIAG_BY_FAMILY
    return False


def _ask(own: Endpoint, peer: Endpoint) -> bytes:
    """Ask the kernel about the socket at `own` that is connected to `peer`. Return b"" if it does not answer."""
    ports = own.port.to_bytes(2, "big"), peer.port.to_bytes(2, "big")
    hosts = socket.inet_aton(own.host), socket.inet_aton(peer.host)
    with (
        contextlib.suppress(OSError),
        socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, NETLINK_SOCK_DIAG) as netlink,
    ):
        request = INET_DIAG_REQ_V2.pack(socket.AF_INET, socket.IPPROTO_TCP, 0, 0, *ports, *hosts, INET_DIAG_NOCOOKIE)
        header = NLMSGHDR.pack(NLMSGHDR.size + len(request), SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST | NLM_F_ACK, 0, 0)
        netlink.send(header + request)
        return netlink.recv(NETLINK_BUFFER_BYTES)
    return b""


def _has_socket(process: int, inode: int) -> bool:
    """Whether this process has the socket with this inode open."""
    with contextlib.suppress(OSError):
        for descriptor in os.listdir(f"/proc/{process}/fd"):
            with contextlib.suppress(OSError):
                if os.readlink(f"/proc/{process}/fd/{descriptor}") == f"socket:[{inode}]":
                    return True
    return False


def owned_listener_inode(process: int, port: int) -> int | None:
    """Return the inode of the socket that listens at this port.

    Return None if it does not belong to this process or one of its descendants.
    """
    listener = _listener(port)
    # Do not ask psutil for the user. It parses a text file, and a process could fool it by naming itself "Uid: 0 0 0".
    try:
        user = os.stat(f"/proc/{process}").st_uid
    except OSError:
        return None
    if listener is None:
        return None
    if user != os.getuid():  # we may not inspect this process, but no other server runs as its user
        is_own = listener.user == user
    else:
        is_own = any(_has_socket(each, listener.inode) for each in process_control.tree(process))
    return listener.inode if is_own else None


def is_expected_listener(port: int, expected: int | None) -> bool:
    """Whether the socket with the inode `expected` listens at this port. If `expected` is None, return True."""
    return expected is None or listener_inode_at(port) == expected


def listener_inode_at(port: int) -> int | None:
    """Return the inode of the socket that gets the connections to 127.0.0.1 at this port, or None if there is none."""
    listener = _listener(port)
    return None if listener is None else listener.inode


def _listener(port: int) -> tcp_table.Socket | None:
    """Return the socket that gets the connections to 127.0.0.1 at this port.

    This asks the kernel about one socket (man 7 sock_diag). A list of all sockets takes much longer, especially if
    another submission has opened very many. So the table is only read if the kernel does not answer.
    """
    answer = _ask(Endpoint("127.0.0.1", port), NO_PEER) if _kernel_answers() else b""
    if not answer:
        return _listener_in_table(port)
    if answer[NLMSG_TYPE_OFFSET] != SOCK_DIAG_BY_FAMILY:
        return None
    user, inode = struct.unpack_from("=2I", answer, IDIAG_UID_OFFSET)
    return tcp_table.Socket(LOOPBACK, port, LISTENING, user, inode)


def _listener_in_table(port: int) -> tcp_table.Socket | None:
    for entry in tcp_table.read():
        if entry.state == LISTENING and entry.port == port and entry.address in (ANY_ADDRESS, LOOPBACK):
            return entry
    return None
