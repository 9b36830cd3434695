"""Make each connection that a server asks for, if a link allows it.

If there is no such link, the server gets the error "connection refused". When a link is cut, its open connections are
closed.

A server may always connect to its own address. But if another server listened at this address, the two could talk
although their link is cut. So we check before and after each connection that the right socket listens.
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
from collections.abc import Callable, Iterator, Mapping, Set
from functools import cache, partial
from typing import Final, NamedTuple

from common.links import Endpoint
from labs.processes import system, tcp_table
from labs.processes.tcp_table import LISTENING
from labs.sandbox import seccomp
from labs.sandbox.consumption import BLOCK
from labs.sandbox.foreign import ForeignSocket, disconnect

MOST_WAITING: Final = 64
"""How many connections of a server may be in progress at once."""
CONNECT_WITHIN: Final = 0.5
"""Seconds within which a connection must be established."""
UNFINISHED: Final = (3, 10, 12)
"""The kernel reports one of these states if a connection has no socket at the other end yet."""
GRACE: Final = 0.5
"""Seconds for which a connection may stay open if its link now leads to another address, for example to a tap. So calls
in progress can still be answered."""
MOST_TRIES: Final = 8
"""If a connection is still open after we have tried to close it this many times, the server prevents that.

The time since the cut does not matter, because on a busy machine we may try late.
"""
MOST_MISSED: Final = 3
"""A server is hiding an open connection if this many searches in a row do not find its descriptor. A single search can
miss a connection that is just being closed."""
CLOSE_WITHIN: Final = 3.0
"""Closing connections takes a few milliseconds. If it takes more seconds than this, the server delays it."""
MOST_CLOSED: Final = 32
"""After this many new connections, we forget those that are closed. Otherwise, a cut would have to check them all."""
SOCK_DIAG: Final = 4
"""The kernel's service for information about sockets."""
ONE_SOCKET: Final = struct.Struct("=IHHII BBBxI 2s2s 4s12x 4s12x 4x8s")
"""A request to this service about one socket: length, type, flags, number, port id, family, protocol, extensions,
states, both ports, both hosts, and a cookie."""
GET, DESTROY = 20, 21
"""Two types of requests: get information about sockets, and end a connection."""
ANSWER_ME: Final = 5
"""With these flags, the kernel answers each request."""
STATE_AT, COOKIE_AT, USER_AT, INODE_AT, ERROR_AT = 17, 60, 80, 84, 16
"""The positions of the socket's state, cookie, user and inode, and of an error in the answer."""
ANY_COOKIE: Final = b"\xff" * 8
"""A cookie is a number that only one socket ever has. A request with this value instead fits any socket."""
END_WITH_ERROR: Final = 2
"""The type of an answer that contains no socket."""
MAX_ANSWER: Final = 65_536
"""The size of the buffer for one part of the kernel's answer, in bytes. No part is longer."""
HERE: Final = (bytes(4), b"\x7f\0\0\x01")
"""A socket at one of these addresses gets connections to 127.0.0.1: 0.0.0.0 and 127.0.0.1."""
NOBODY: Final = Endpoint("0.0.0.0", 0)
"""The other end of a listening socket."""


Links = Mapping[Endpoint, int | None]
"""The addresses to which a server may connect, with the inode of the socket that must listen there.

This is None for a tap or a disk. They belong to the harness, so no server can listen at their ports.
"""


class Connection(NamedTuple):
    """A connection that we have made for a server."""

    own: Endpoint
    """The address of the server's end."""
    peer: Endpoint
    listener: int | None = None
    """The inode of the socket that listened at `peer`, as in `Links`."""

    def has_link(self, links: Links) -> bool:
        """Whether its link still exists. The address is not enough, because two servers may have named the same one."""
        return (self.peer, self.listener) in links.items()


class Gate:
    """Makes the connections of one server. It stops by itself when the server has ended.

    The server shares its sockets with us and can change them at any moment. Then even closing a socket could block. So
    all work on these sockets happens in threads, and never in the harness's event loop.
    """

    def __init__(self, listener: int, process: int, links: Callable[[], Links]) -> None:
        """`process` is the server's only process.

        `links` returns the addresses to which the server may connect now. Other threads call it, too.
        """
        self._listener = listener
        self._process = process
        self._links = links
        self._waiting = threading.Semaphore(MOST_WAITING)
        self._made: dict[int, Connection] = {}
        """The connections that we have made, by the inode of the server's socket."""
        self._open = 0
        """How many of them were left when we last forgot the closed ones."""
        self._forgetting = threading.Lock()
        self._closing: dict[object, float] = {}
        """For each thread that is closing connections, the time when it began."""
        self._outlived: dict[int, float] = {}
        """Connections that are open although their link is gone: the inode, and the time when this was first seen."""
        self._tries: dict[int, int] = {}
        """The same connections: the inode, and how often we have tried to close it."""
        self._missed: dict[int, int] = {}
        """The same connections: the inode, and how many searches have not found the descriptor."""
        self.epolls: list[select.epoll] = []
        """All epolls that the server has made, even those that it has closed."""
        self.read = 0
        """The bytes that we have read from the disk for the server. It can put an address into a mapped file."""
        self.keeps_connection = False
        """Whether the server keeps a connection open after its link was cut, and does not let us close it."""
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
            attempt = seccomp.receive(self._listener)
            if attempt is None:
                return
            if self._waiting.acquire(blocking=False):
                _in_thread(self._perform, os.dup(self._listener), attempt)
            else:
                seccomp.answer(self._listener, attempt, errno.EAGAIN)
        elif events:
            self.close()

    def _perform(self, listener: int, attempt: seccomp.Attempt) -> None:
        try:
            seccomp.perform(listener, self._process, attempt, self._connection, self.epolls)
        finally:
            self.read += resource.getrusage(resource.RUSAGE_THREAD).ru_inblock * BLOCK
            os.close(listener)
            self._waiting.release()

    @contextlib.contextmanager
    def _connection(self, host: str, port: int) -> Iterator[socket.socket]:
        """Connect to this address. Raises `OSError` if the server may not do that."""
        peer = Endpoint(host, port)
        listener = self._links().get(peer)
        self._check(peer, listener)
        self._forget_closed()
        with socket.socket() as connection:
            connection.settimeout(CONNECT_WITHIN)
            connection.connect((host, port))
            if is_pending(connection):
                raise TimeoutError("nobody accepts the connection")
            self._check(peer, listener)  # meanwhile, another server may have taken the port
            made = Connection(Endpoint(*connection.getsockname()), peer, listener)
            self._made[os.fstat(connection.fileno()).st_ino] = made
            yield connection
            if not made.has_link(self._links()):  # cut just before the server got the connection
                disconnect(connection.fileno())

    def _check(self, peer: Endpoint, listener: int | None) -> None:
        """Raise an error unless there is a link to this address and socket, and the socket listens there."""
        if (peer, listener) not in self._links().items() or not is_right(peer.port, listener):
            raise ConnectionRefusedError(errno.ECONNREFUSED, "there is no link to this address")

    def _forget_closed(self) -> None:
        with self._forgetting:
            if len(self._made) >= self._open + MOST_CLOSED and _kernel_answers():  # its table can miss an open socket
                for inode, made in self._made.copy().items():
                    if (answer := _ask(GET, made)) and _inode_in(answer) != inode:
                        self._made.pop(inode, None)
                self._open = len(self._made)

    @property
    def is_closing(self) -> bool:
        """Whether connections are being closed right now."""
        return bool(self._closing)

    def _close_in_thread(self, work: Callable[[], object]) -> None:
        def close() -> None:
            try:
                work()
            except (OSError, MemoryError):  # the servers have used up our descriptors or our memory
                self.keeps_connection = True
            finally:
                del self._closing[work]

        self._closing[work] = time.monotonic()
        _in_thread(close)

    def end(self, peer: Endpoint) -> None:
        """Close the server's connections to this address, because the link was cut."""
        cut = {inode: made for inode, made in list(self._made.items()) if made.peer == peer}
        if cut:
            self._close_in_thread(partial(_end_all, self._process, cut))

    def end_outlived(self) -> None:
        """Close the server's connections for which there is no link any more.

        If the server does not let us close a connection, `keeps_connection` becomes true.
        """
        links = self._links()
        if began := self._closing.copy().values():
            self.keeps_connection |= time.monotonic() - min(began) > CLOSE_WITHIN
        elif not all(made.has_link(links) for made in list(self._made.values())):
            self._close_in_thread(partial(self._end_outlived, links))

    def _end_outlived(self, links: Links) -> None:
        gone = {inode: made for inode, made in list(self._made.items()) if not made.has_link(links)}
        if not gone:
            return
        still_open = _still_open(gone)
        for inode in gone.keys() - still_open:
            self._made.pop(inode, None)
        now = time.monotonic()
        self._outlived = outlived = {inode: self._outlived.get(inode, now) for inode in still_open}
        late = {inode for inode, since in outlived.items() if now - since >= GRACE}
        self._tries = tries = {inode: self._tries.get(inode, 0) + 1 for inode in late}
        self.keeps_connection |= any(times > MOST_TRIES for times in tries.values())
        found = _end_all(self._process, {inode: gone[inode] for inode in late})
        self._missed = missed = {inode: self._missed.get(inode, 0) + 1 for inode in late - found}
        self.keeps_connection |= any(times >= MOST_MISSED for times in missed.values())


def _in_thread(work: Callable[..., object], *arguments: object) -> None:
    _thread.start_new_thread(work, arguments)  # with `threading`, the event loop would wait until the thread runs


def is_pending(connection: socket.socket) -> bool:
    """Wait until an established connection has a socket at its other end. Return True if that takes too long.

    Until then, another server could take the port, and would get the connection.
    """
    deadline = time.monotonic() + CONNECT_WITHIN
    while pending := _has_one_end(connection):
        if time.monotonic() > deadline:
            break
        time.sleep(0.001)
    return pending


def _has_one_end(connection: socket.socket) -> bool:
    answer = _ask(GET, Connection(Endpoint(*connection.getpeername()), Endpoint(*connection.getsockname())))
    return len(answer) > STATE_AT and answer[4] != END_WITH_ERROR and answer[STATE_AT] in UNFINISHED


def _still_open(connections: Mapping[int, Connection]) -> set[int]:
    """Return the inodes of those connections whose own end is still open.

    The kernel's table takes milliseconds to read, so it is only used if the kernel does not answer our requests.
    """
    answers = [_ask(GET, connection) for connection in connections.values()]
    if all(answers) and _kernel_answers():
        return set(map(_inode_in, answers)) & connections.keys()
    return {each.inode for each in tcp_table.read()} & connections.keys()


def _inode_in(answer: bytes) -> int:
    """Return the inode of the socket in an answer of the kernel, or 0 if no process has such a socket."""
    return int(struct.unpack_from("=I", answer, INODE_AT)[0]) if answer[4] == GET else 0


@cache
def _kernel_answers() -> bool:
    """Whether the kernel finds a socket that we ask for. Without its module tcp_diag, it never finds any."""
    with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", 0)) as listener:
        answer = _ask(GET, Connection(Endpoint(*listener.getsockname()), NOBODY))
        return bool(answer) and answer[4] == GET
    return False


def _destroy(inode: int, connection: Connection) -> bool:
    """End a connection at once, even if the server hides it. Return False if we lack the privileges for that.

    If the connection is closed already, the kernel finds another socket at its port instead, such as that of a tap. So
    we first check which socket it finds, and then name this one by its cookie.
    """
    answer = _ask(GET, connection)
    if answer and answer[4] == GET:
        if _inode_in(answer) not in (inode, 0):
            return True
        answer = _ask(DESTROY, connection, answer[COOKIE_AT : COOKIE_AT + len(ANY_COOKIE)])
    return len(answer) > ERROR_AT and struct.unpack_from("=i", answer, ERROR_AT)[0] in (0, -errno.ENOENT)


def _ask(request: int, connection: Connection, cookie: bytes = ANY_COOKIE) -> bytes:
    """Send the kernel a request about the socket at the own end of a connection. Return b"" if it does not answer."""
    (host, port), (to_host, to_port), _ = connection
    ports, hosts = (port.to_bytes(2, "big"), to_port.to_bytes(2, "big")), map(socket.inet_aton, (host, to_host))
    with contextlib.suppress(OSError), socket.socket(socket.AF_NETLINK, socket.SOCK_DGRAM, SOCK_DIAG) as kernel:
        message = (72, request, ANSWER_ME, 0, 0, socket.AF_INET, socket.IPPROTO_TCP, 0, 0)
        kernel.send(ONE_SOCKET.pack(*message, *ports, *hosts, cookie))
        return kernel.recv(MAX_ANSWER)
    return b""


def _descriptors(process: int, inodes: Set[int]) -> Iterator[tuple[int, int]]:
    """Yield the descriptors with which this process has opened one of these sockets, each with the socket's inode."""
    if not inodes:
        return
    wanted = {f"socket:[{inode}]": inode for inode in inodes}
    with contextlib.suppress(OSError):
        for descriptor in os.listdir(f"/proc/{process}/fd"):
            with contextlib.suppress(OSError):
                inode = wanted.get(os.readlink(f"/proc/{process}/fd/{descriptor}"))
                if inode is not None:
                    yield int(descriptor), inode


def _end_all(process: int, connections: Mapping[int, Connection]) -> set[int]:
    """End these connections of a server. Return those that were found. The server can delay this.

    Usually both ends get the error "connection reset", as after the death of a server. If the server hides a connection
    from us, its own end gets a rare error, which some programs do not expect.
    """
    found = set()
    for descriptor, inode in _descriptors(process, connections.keys()):
        with contextlib.suppress(OSError), ForeignSocket(process, descriptor) as connection:
            if connection.inode == inode:  # the descriptor may belong to another socket already
                connection.disconnect()  # this fails if the descriptor only names the socket (O_PATH)
                found.add(inode)
    return found | {inode for inode in connections.keys() - found if _destroy(inode, connections[inode])}


def own_socket(process: int, port: int) -> int | None:
    """Return the inode of the socket that listens at this port.

    Return None if it does not belong to this process or one of its descendants.
    """
    found = _listener(port)
    try:
        user = os.stat(f"/proc/{process}").st_uid  # psutil would believe a process that calls itself "Uid: 0 0 0"
    except OSError:
        return None
    if found is None:
        return None
    if user != os.getuid():  # we may not inspect this process, but no other server runs as its user
        is_own = found.user == user
    else:
        is_own = any(any(_descriptors(each, {found.inode})) for each in system.tree(process))
    return found.inode if is_own else None


def is_right(port: int, expected: int | None) -> bool:
    """Whether the expected socket listens at this port."""
    return expected is None or socket_at(port) == expected


def socket_at(port: int) -> int | None:
    """Return the inode of the socket that gets the connections to 127.0.0.1 at this port, or None if there is none."""
    found = _listener(port)
    return None if found is None else found.inode


def _listener(port: int) -> tcp_table.Socket | None:
    """Return the socket that gets the connections to 127.0.0.1 at this port.

    This asks the kernel about one socket (man 7 sock_diag). A list of all sockets takes much longer, especially if
    another submission has opened very many. So the table is only read if the kernel does not answer.
    """
    answer = _ask(GET, Connection(Endpoint("127.0.0.1", port), NOBODY)) if _kernel_answers() else b""
    if not answer:
        listening = (each for each in tcp_table.read() if (each.state, each.port) == (LISTENING, port))
        return next((each for each in listening if each.address in HERE), None)
    if answer[4] != GET:
        return None
    return tcp_table.Socket(HERE[1], port, LISTENING, *struct.unpack_from("=2I", answer, USER_AT))
