"""A seccomp filter: it allows only the system calls that servers need, and lets the harness make each connection.

A filter (man 2 seccomp) is a small program. The kernel runs it at every system call of a process and its descendants.
system_calls.py lists the allowed calls. They include no local or datagram sockets, shared memory, message queues,
keyrings or file locks.

A server can start threads, but no processes, because the labs do not need any. So a server leaves no processes behind.
This also makes measurements of processor time more exact: a short process could end before we measure it.

A server cannot wait until its files are on the disk. No lab needs that, because disks that survive a server's death are
in the harness. A server that waits could keep the disk busy with a few bytes, and so disturb others.

Processes of the same user can send each other signals, and change each other's limits. Servers of different submissions
may run as the same user, and so may the harness. So a server can do this only to itself. It cannot send itself
SIGCONT, because this would cancel the signal with which a test pauses it.

If `ask` is true, each `connect` also waits for the harness. The harness reads the address. If there is a link to it,
the harness makes a connection of its own, and puts it in the place of the server's socket. It never lets the server's
own `connect` continue, because the server could change the address in its memory after the harness has read it. And it
never connects the server's own socket, because the server could use or change that one at the same time.

The same with each `socketpair`: many programs need it, for example asyncio. But it makes local sockets, and a server
could hide open files from us in messages between them. So the harness makes two TCP sockets instead.

The harness also makes each epoll, and keeps it. Otherwise, a server could close an epoll while a thread waits for it.
The epoll would then go on watching files, and we could not count them.

No other call may wait for the harness. A signal can interrupt such a call, and few programs would repeat it.
"""

import contextlib
import ctypes
import errno
import fcntl
import os
import platform
import resource
import select
import signal
import socket
import struct
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager
from functools import cache
from typing import BinaryIO, Final, NamedTuple

from labs.sandbox import kernel, system_calls
from labs.sandbox.foreign import ForeignSocket

SET_MODE_FILTER: Final = 1
NEW_LISTENER: Final = 1 << 3
WAIT_KILLABLE: Final = 1 << 5
"""While a process waits for the harness, only signals that kill it can interrupt it."""

RECEIVE, ANSWER, IS_VALID, ADD_FILE = 0xC0502100, 0xC0182101, 0x40082102, 0x40182103
"""The ioctl requests for the listener: receive a message, answer it, check whether it is still valid, and give the
process an open file."""
ADDED: Final = struct.Struct("=QIIII")
"""The request that gives the process an open file: id, flags, our descriptor, the new one, and the new one's flags."""
REPLACE: Final = 1
"""With this flag, the process gets the file in the place of another one."""
NOTICE: Final = struct.Struct("=QIIiIQ6Q")
"""The message about a system call: id, pid, flags, number of the call, architecture, instruction pointer, arguments."""

ALLOW, KILL, REFUSE, ASK = 0x7FFF0000, 0x80000000, 0x00050000, 0x7FC00000
"""The possible results of a filter. The number of the error is added to `REFUSE`."""
LOAD, JUMP_IF_EQUAL, JUMP_IF_GREATER, JUMP_IF_ANY_BIT, AND, RETURN = 0x20, 0x15, 0x25, 0x45, 0x54, 0x06
NUMBER_AT, ARCHITECTURE_AT, ARGUMENTS_AT = 0, 4, 16

NOT_FOR_THREADS: Final = 0xFE82F000
"""The flags of `clone` that no usual thread needs. They create namespaces, for example. With CLONE_VFORK, a thread
could wait in the kernel for as long as it likes, and keep a signal that should pause the server."""
THREAD: Final = 0x00010000 | 0x00000400
"""These flags of `clone` create a thread, not a process, and let it share the table of open files. With a table of its
own, a thread could hide files from us."""
OWN_FILES: Final = 2
"""With this flag, the call `close_range` also gives a thread its own table of open files."""
SHARED_WITHOUT_FILE: Final = 0x21
"""With these flags of `mmap`, MAP_SHARED and MAP_ANONYMOUS, a process can share memory with its children. Servers have
no children, so they do not need this. And we could not measure it: all the memory stays in use even if the server
unmaps everything but one page."""
WAY_TO_OPEN: Final = os.O_ACCMODE | os.O_TRUNC
DIRECT: Final = getattr(os, "O_DIRECT", 0)
PAST_THE_CACHE: Final = DIRECT | os.O_SYNC
"""With these flags, each `write` waits for the disk."""
WAYS_TO_OPEN: Final = (os.O_RDONLY, os.O_WRONLY, os.O_RDWR, os.O_WRONLY | os.O_TRUNC, os.O_RDWR | os.O_TRUNC)
"""How `open` may open a file. Before version 3, Landlock lets a server empty each file that it may read, by opening it
with O_RDONLY and O_TRUNC."""
FILE_COMMANDS: Final = (0, 1, 2, 3, 4, 1030)
"""The allowed commands of `fcntl`: duplicate a descriptor, and read or change its flags. Others lock files, watch
folders, or send signals to other processes."""
DEVICE_REQUESTS: Final = (0x5401, 0x802C542A, 0x5413, 0x541B, 0x5421, 0x5450, 0x5451)
"""The allowed requests of `ioctl`: is this a terminal, how large is it, how many bytes can be read, and do calls wait.
Others reserve disk space, or send signals to other processes."""
PROCESS_OPTIONS: Final = (2, 3, 15, 16, 21, 23, 29, 38, 39)
"""The allowed options of `prctl`, such as the name of a thread. With others, a process could hide from us, or
outlive its keeper."""
SOCKET_OPTIONS: Final = (6, 7, 8, 9, 12, 18, 20, 21)
"""The allowed options of all sockets, such as SO_KEEPALIVE."""
TCP_OPTIONS: Final = (1, 2, 3, 4, 5, 6, 9, 12, 13)
"""The allowed options of TCP, such as TCP_NODELAY. With TCP_FASTOPEN_CONNECT, `connect` would only seem to work: the
first data opens the connection, and by then another server could listen at the port. With TCP_USER_TIMEOUT or
TCP_LINGER2, a closed connection could occupy its port long after the end of the server."""
ADVICE: Final = (0, 1, 2, 4, 8, 14, 15)
"""The allowed values for `madvise`. With others, a server can keep its memory map locked for seconds. Meanwhile, we can
neither read the address in a `connect` nor measure the server."""
POPULATE: Final = 0xA000
"""With these flags of `mmap`, MAP_LOCKED and MAP_POPULATE, the same is possible."""
GROWS_DOWN: Final = 0x100
"""With this flag of `mmap`, the memory is a stack, and the kernel's limit for data does not apply to it."""
HUGE_PAGES: Final = 0x40000
"""With this flag of `mmap`, the memory comes from a reserve of the machine, and our measurements would miss it."""
MSG_FASTOPEN: Final = 0x20000000
"""With this flag, sending data also opens the connection."""
MOST_POLLED: Final = 128
"""How many files `poll` and `select` may wait for. While a thread waits, these files stay open even if the server
closes their descriptors. So each thread could hide them, with their buffers. `epoll` does not keep files open."""
MOST_EPOLLS: Final = 50
"""How many epolls a server may make in its life. Most programs make one."""
TYPE_OF_SOCKET: Final = 0xF
ASKED: Final = ("connect", "socketpair", "epoll_create", "epoll_create1")
"""The calls that wait for the harness."""

ARCHITECTURES: Final = {"x86_64": 0xC000003E, "aarch64": 0xC00000B7}


Connect = Callable[[str, int], AbstractContextManager[socket.socket]]
"""A function that connects to a host and a port. It raises `OSError` if the server may not do that."""


class _FilterProgram(ctypes.Structure):
    _fields_ = [("length", ctypes.c_ushort), ("code", ctypes.c_char_p)]


def step(code: int, value: int, if_true: int = 0, if_false: int = 0) -> bytes:
    """Encode one instruction. `if_true` and `if_false` say how many of the next instructions a jump skips."""
    return struct.pack("=HBBI", code, if_true, if_false, value)


def on(number: int, *steps: bytes) -> bytes:
    """Run these steps for the system call with this number. Every path through them must return a result."""
    return step(JUMP_IF_EQUAL, number, 0, len(steps)) + b"".join(steps)


def refuse(error: int) -> bytes:
    """Let the system call fail with this error."""
    return step(RETURN, REFUSE | error)


ALLOWED: Final = step(RETURN, ALLOW)
NOTHING: Final = refuse(0)
"""The system call does nothing, but seems to succeed."""


def begin() -> list[bytes]:
    """Return the first steps of every filter. After them, the number of the system call is loaded."""
    architecture = ARCHITECTURES[platform.machine()]
    return [
        step(LOAD, ARCHITECTURE_AT),
        step(JUMP_IF_EQUAL, architecture, 1, 0),
        step(RETURN, KILL),
        step(LOAD, NUMBER_AT),
    ]


def only(index: int, values: Sequence[int], error: int = errno.EPERM, mask: int = 0xFFFFFFFF) -> list[bytes]:
    """Refuse the call unless the bits in `mask` of this argument have one of these values."""
    skips = [step(JUMP_IF_EQUAL, value, len(values) - number) for number, value in enumerate(values)]
    return [step(LOAD, ARGUMENTS_AT + 8 * index), step(AND, mask), *skips, refuse(error)]


def _refuse_if(index: int, comparison: int, value: int, error: int = errno.EPERM) -> list[bytes]:
    """Refuse the call if the comparison of this argument with `value` is true. `comparison` is one of the jumps."""
    return [step(LOAD, ARGUMENTS_AT + 8 * index), step(comparison, value, 0, 1), refuse(error)]


def if_equal(index: int, value: int, steps: Sequence[bytes], mask: int = 0xFFFFFFFF) -> list[bytes]:
    """Run these steps only if the bits in `mask` of this argument have this value.

    Some commands of a call have fewer arguments than others. A filter sees random values in the place of the rest.
    """
    return [step(LOAD, ARGUMENTS_AT + 8 * index), step(AND, mask), step(JUMP_IF_EQUAL, value, 0, len(steps)), *steps]


def without(index: int, flags: int, error: int = errno.EPERM) -> list[bytes]:
    """Refuse the call if this argument has any of these flags."""
    return _refuse_if(index, JUMP_IF_ANY_BIT, flags, error)


def _ignore_options() -> list[bytes]:
    """Let `setsockopt` do nothing if the option is SO_LINGER, SO_REUSEADDR or SO_REUSEPORT.

    With SO_LINGER, closing a socket can wait for ever. A server could block the harness in this way. It could also
    close files together with such a socket: they then have no descriptor any more, but still use disk space.

    With SO_REUSEADDR, a server could take the port of another submission's server between its `bind` and `listen`.
    With SO_REUSEPORT, several servers could listen at one port, and the gate would see only one of them.
    """
    return [
        step(LOAD, ARGUMENTS_AT + 8),
        step(JUMP_IF_EQUAL, socket.SOL_SOCKET, 0, 5),
        step(LOAD, ARGUMENTS_AT + 16),
        step(JUMP_IF_EQUAL, socket.SO_LINGER, 2, 0),
        step(JUMP_IF_EQUAL, socket.SO_REUSEADDR, 1, 0),
        step(JUMP_IF_EQUAL, socket.SO_REUSEPORT, 0, 1),
        NOTHING,
    ]


def conditions(process: int) -> dict[str, list[bytes]]:
    """Return the steps that check the arguments of some system calls. `process` is the id of the server."""
    itself = only(0, (0, process))
    return {
        "fork": [refuse(errno.EPERM)],  # "not permitted" is clearer than "not implemented"
        "vfork": [refuse(errno.EPERM)],
        "clone": [*without(0, NOT_FOR_THREADS), *only(0, (THREAD,), mask=THREAD)],
        "open": [*only(1, WAYS_TO_OPEN, mask=WAY_TO_OPEN), *without(1, PAST_THE_CACHE, errno.EINVAL)],
        "openat": [*only(2, WAYS_TO_OPEN, mask=WAY_TO_OPEN), *without(2, PAST_THE_CACHE, errno.EINVAL)],
        "fsync": [NOTHING],
        "fdatasync": [NOTHING],
        "msync": [NOTHING],
        "close_range": without(2, OWN_FILES),
        "fallocate": [refuse(errno.EOPNOTSUPP)],  # programs then write the data, so that we can measure it
        "fcntl": [*only(1, FILE_COMMANDS), *if_equal(1, fcntl.F_SETFL, without(2, DIRECT, errno.EINVAL))],
        "ioctl": only(1, DEVICE_REQUESTS, errno.ENOTTY),
        "mmap": [*only(3, (0, 1, 0x20), mask=SHARED_WITHOUT_FILE), *without(3, POPULATE | GROWS_DOWN | HUGE_PAGES)],
        "madvise": only(2, ADVICE, errno.EINVAL),
        "poll": _refuse_if(1, JUMP_IF_GREATER, MOST_POLLED, errno.EINVAL),
        "ppoll": _refuse_if(1, JUMP_IF_GREATER, MOST_POLLED, errno.EINVAL),
        "select": _refuse_if(0, JUMP_IF_GREATER, MOST_POLLED, errno.EINVAL),
        "pselect6": _refuse_if(0, JUMP_IF_GREATER, MOST_POLLED, errno.EINVAL),
        "prctl": only(0, PROCESS_OPTIONS, errno.EINVAL),
        "kill": [*itself, *_refuse_if(1, JUMP_IF_EQUAL, signal.SIGCONT)],
        "tgkill": [*itself, *_refuse_if(2, JUMP_IF_EQUAL, signal.SIGCONT)],
        "prlimit64": [*itself, *_refuse_if(1, JUMP_IF_EQUAL, resource.RLIMIT_CORE)],  # see `limits.NO_CORE`
        "setrlimit": _refuse_if(0, JUMP_IF_EQUAL, resource.RLIMIT_CORE),
        "socket": [
            *only(0, (socket.AF_INET, socket.AF_INET6), errno.EACCES),
            *only(1, (socket.SOCK_STREAM,), errno.EACCES, TYPE_OF_SOCKET),
            *only(2, (0, socket.IPPROTO_TCP), errno.EPROTONOSUPPORT),
            *only(0, (socket.AF_INET,), errno.EAFNOSUPPORT),  # programs then use IPv4
        ],
        "socketpair": [
            *only(0, (socket.AF_UNIX,), errno.EACCES),
            *only(1, (socket.SOCK_STREAM,), errno.EACCES, TYPE_OF_SOCKET),
        ],
        "setsockopt": [
            *_ignore_options(),
            *only(1, (socket.SOL_SOCKET, socket.IPPROTO_TCP), errno.ENOPROTOOPT),
            *if_equal(1, socket.SOL_SOCKET, only(2, SOCKET_OPTIONS, errno.ENOPROTOOPT)),
            *if_equal(1, socket.IPPROTO_TCP, only(2, TCP_OPTIONS, errno.ENOPROTOOPT)),
        ],
        "sendto": without(3, MSG_FASTOPEN, errno.EOPNOTSUPP),
        "sendmsg": without(2, MSG_FASTOPEN, errno.EOPNOTSUPP),
        "sendmmsg": without(3, MSG_FASTOPEN, errno.EOPNOTSUPP),
    }


@cache
def program(ask: bool, process: int) -> bytes:
    """Return the filter for a server with this process id, as instructions for the kernel."""
    calls = system_calls.allowed()
    checks = conditions(process)
    steps = begin()
    for name, number in calls.items():
        last = step(RETURN, ASK) if ask and name in ASKED else ALLOWED
        steps.append(on(number, *checks.get(name, ()), last))
    return b"".join([*steps, refuse(errno.ENOSYS)])


def load(code: bytes, flags: int = 0) -> int:
    """Apply a filter to this process and its descendants, forever. If `flags` ask for a listener, return it.

    The process must have `PR_SET_NO_NEW_PRIVS` or root's privileges.
    """
    filter_ = ctypes.byref(_FilterProgram(len(code) // 8, code))
    return kernel.syscall(system_calls.number_of("seccomp"), SET_MODE_FILTER, flags, filter_)


def install(ask: bool = False) -> int | None:
    """Apply our filter to this process and its descendants. The process must have `PR_SET_NO_NEW_PRIVS`.

    If `ask` is true, return a file descriptor. Another process must use it to answer the calls in `ASKED`.
    Raises `OSError`.
    """
    listener = load(program(ask, os.getpid()), NEW_LISTENER | WAIT_KILLABLE if ask else 0)
    return listener if ask else None


class PendingSystemCall(NamedTuple):
    """A system call of a server. The server waits for the harness to answer it."""

    number: int
    task: int
    """The id of the thread that makes the call."""
    call: int
    """The number of the system call."""
    arguments: tuple[int, ...]


def receive(listener: int) -> PendingSystemCall | None:
    """Return the next attempt, or None if the process has ended."""
    buffer = bytearray(NOTICE.size)
    try:
        fcntl.ioctl(listener, RECEIVE, buffer)
    except OSError:
        return None
    number, task, _, call, _, _, *arguments = NOTICE.unpack(buffer)
    return PendingSystemCall(number, task, call, tuple(arguments))


def perform(
    listener: int, process: int, attempt: PendingSystemCall, connect: Connect, epolls: "list[select.epoll]"
) -> None:
    """Make the connection, the pair of sockets or the epoll that the server wants. Answer the attempt.

    `process` is the server's only process. `epolls` are the epolls that it has got so far.
    """
    calls, result = system_calls.allowed(), 0
    try:
        if attempt.call == calls["connect"]:
            _connect(listener, process, attempt, connect)
        elif attempt.call == calls["socketpair"]:
            _make_pair(listener, attempt)
        else:
            result = _make_epoll(listener, attempt, epolls)
        answer(listener, attempt, 0, result)
    except TimeoutError:  # Python's own has no number
        answer(listener, attempt, errno.ETIMEDOUT)
    except (OSError, ValueError, OverflowError, struct.error) as reason:
        answer(listener, attempt, getattr(reason, "errno", None) or errno.EACCES)


def _connect(listener: int, process: int, attempt: PendingSystemCall, connect: Connect) -> None:
    """Replace the server's socket by a connection to the address that the server wants."""
    descriptor, position, length, *_ = attempt.arguments
    with _memory_of(listener, attempt) as memory:
        address = _read_address(memory, position, min(length, 128))
    with ForeignSocket(process, descriptor) as theirs:
        _check_waiting(listener, attempt)
        if not theirs.is_unused:
            raise OSError(errno.EISCONN, "this socket is in use")
        options, is_blocking = theirs.options(), theirs.is_blocking
    with connect(*address) as ours:
        for level, option, value in options:
            ours.setsockopt(level, option, value)
        ours.setblocking(is_blocking)
        _give(listener, attempt, ours.fileno(), in_place_of=descriptor)


def _make_pair(listener: int, attempt: PendingSystemCall) -> None:
    """Give the server two sockets that are connected to each other, and write their descriptors to its memory."""
    _, kind, _, position, *_ = attempt.arguments
    with _memory_of(listener, attempt) as memory, socket.create_server(("127.0.0.1", 0)) as server:
        with socket.create_connection(server.getsockname()) as one, server.accept()[0] as other:
            if other.getpeername() != one.getsockname():
                raise OSError(errno.EAGAIN, "somebody else has connected to this port")
            for end in (one, other):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                end.setblocking(not kind & socket.SOCK_NONBLOCK)
            descriptors = [_give(listener, attempt, end.fileno()) for end in (one, other)]
        memory.seek(position)
        memory.write(struct.pack("=2i", *descriptors))


def _make_epoll(listener: int, attempt: PendingSystemCall, epolls: "list[select.epoll]") -> int:
    """Give the server a new epoll, and add it to `epolls`. Return its descriptor in the server."""
    if len(epolls) >= MOST_EPOLLS:
        raise OSError(errno.EMFILE, "too many epolls")
    epolls.append(epoll := select.epoll())
    return _give(listener, attempt, epoll.fileno())


@contextlib.contextmanager
def _memory_of(listener: int, attempt: PendingSystemCall) -> Iterator[BinaryIO]:
    """Open the memory of the thread that makes a call. Raises `OSError` if this thread has ended.

    Its id could then belong to any other process, even to the harness. So we first open the file, and then check that
    the call still waits. An open file keeps leading to the same memory.
    """
    with open(f"/proc/{attempt.task}/mem", "r+b", buffering=0) as memory:
        _check_waiting(listener, attempt)
        yield memory


def _check_waiting(listener: int, attempt: PendingSystemCall) -> None:
    fcntl.ioctl(listener, IS_VALID, struct.pack("=Q", attempt.number))  # fails if the thread has ended


def _give(listener: int, attempt: PendingSystemCall, ours: int, in_place_of: int | None = None) -> int:
    """Give the server one of our open files, perhaps in the place of another one. Return its descriptor there."""
    there = (0, 0) if in_place_of is None else (REPLACE, in_place_of)
    request = ADDED.pack(attempt.number, there[0], ours, there[1], os.O_CLOEXEC)
    descriptor: int = fcntl.ioctl(listener, ADD_FILE, bytearray(request))
    return descriptor


def answer(listener: int, attempt: PendingSystemCall, error: int, result: int = 0) -> None:
    """Let the server's call fail with this error. If `error` is 0, the call returns `result`."""
    with contextlib.suppress(OSError):  # the process may have ended
        fcntl.ioctl(listener, ANSWER, struct.pack("=QqiI", attempt.number, result, -error, 0))


def _read_address(memory: BinaryIO, address: int, length: int) -> tuple[str, int]:
    """Read an address from the memory of a thread. Raises `ValueError` if it is not an IPv4 address."""
    memory.seek(address)
    data = memory.read(length)
    family, port, host = struct.unpack_from("=H2s4s", data)
    if family != socket.AF_INET:
        raise ValueError("this is not an IPv4 address")
    return socket.inet_ntoa(host), int.from_bytes(port, "big")
