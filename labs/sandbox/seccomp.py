"""A seccomp filter: it allows only the system calls that servers need, and lets the harness make each connection.

A filter (man 2 seccomp) is a small program. The kernel runs it at every system call of a process and its descendants.
syscall_allowlist.py lists the allowed calls. They include no local or datagram sockets, shared memory, message queues,
keyrings or file locks.

A server can start threads, but no processes, because the labs do not need any. So a server leaves no processes behind.
This also makes measurements of CPU time more exact: a short process could end before we measure it.

A server cannot wait until its files are on the disk. No lab needs that, because disks that survive a server's death are
in the harness. A server that waits could keep the disk busy with a few bytes, and so disturb others.

Processes of the same user can send each other signals, and change each other's limits. Servers of different submissions
may run as the same user, and so may the harness. So the filter lets a server signal and limit only itself. It cannot
send itself SIGCONT, because this would cancel the signal with which a test pauses it.

With the layer "links" (the argument `ask` below), each `connect` waits for the harness. The harness learns of the call
through a descriptor, the "listener", and reads the address. If there is a link to it, the harness makes a connection of
its own, and puts it in the place of the server's socket. It never lets the server's own `connect` continue, because the
server could change the address in its memory after the harness has read it. And it never connects the server's own
socket, because the server could use or change that one at the same time.

Each `socketpair` waits for the harness, too. Many programs need this call, for example asyncio. But it makes local
sockets, and a server could hide open files from us in messages between them. So the harness makes two TCP sockets.

The harness also makes each epoll, and keeps it. Otherwise, a server could close an epoll while a thread waits for it.
The epoll would then go on watching files, and we could not count them.

We let no other call wait for the harness: a signal can interrupt a waiting call, and few programs would then repeat it.

We assemble the filter ourselves, without libseccomp. That is a C library, which each machine that grades would have to
install, while this module needs only Python. The library would also replace only the assembly and the calls to the
kernel. The rules about calls and their arguments would still be ours.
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

from labs.sandbox import linux_api, syscall_allowlist
from labs.sandbox.foreign_socket import ForeignSocket

# The arguments of the system call `seccomp`, from linux/seccomp.h.
SECCOMP_SET_MODE_FILTER: Final = 1
SECCOMP_FILTER_FLAG_NEW_LISTENER: Final = 1 << 3
SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV: Final = 1 << 5
"""While a process waits for the harness, only signals that kill it can interrupt it."""

# The results of a filter.
SECCOMP_RET_ALLOW: Final = 0x7FFF0000
SECCOMP_RET_KILL_PROCESS: Final = 0x80000000
SECCOMP_RET_ERRNO: Final = 0x00050000
"""The call fails. The low 16 bits of the result are the number of the error."""
SECCOMP_RET_USER_NOTIF: Final = 0x7FC00000
"""The call waits until the harness answers it through the listener."""

# The `ioctl` requests for the listener, and their arguments.
SECCOMP_IOCTL_NOTIF_RECV: Final = 0xC0502100
SECCOMP_IOCTL_NOTIF_SEND: Final = 0xC0182101
SECCOMP_IOCTL_NOTIF_ID_VALID: Final = 0x40082102
SECCOMP_IOCTL_NOTIF_ADDFD: Final = 0x40182103
SECCOMP_NOTIF: Final = struct.Struct("=QIIiIQ6Q")
"""The message about a system call: id, pid, flags, number of the call, architecture, instruction pointer, arguments."""
SECCOMP_NOTIF_RESP: Final = struct.Struct("=QqiI")
"""The answer to a system call: id, result, negated error, flags."""
SECCOMP_NOTIF_ADDFD: Final = struct.Struct("=QIIII")
"""The request that gives the process an open file: id, flags, our descriptor, the new one, and the new one's flags."""
SECCOMP_ADDFD_FLAG_SETFD: Final = 1
"""With this flag, the process gets the file in the place of another one."""

# The input of a filter is a `struct seccomp_data`. These are the positions of its fields, in bytes.
NR_OFFSET: Final = 0
ARCH_OFFSET: Final = 4
ARGS_OFFSET: Final = 16
ARGUMENT_SIZE: Final = 8

# The values of the field `arch`, from linux/audit.h.
AUDIT_ARCH_X86_64: Final = 0xC000003E
AUDIT_ARCH_AARCH64: Final = 0xC00000B7
ARCHITECTURES: Final = {"x86_64": AUDIT_ARCH_X86_64, "aarch64": AUDIT_ARCH_AARCH64}

# A filter is written in classic BPF. These are the parts of its operation codes, from linux/bpf_common.h.
BPF_LD: Final = 0x00
BPF_ALU: Final = 0x04
BPF_JMP: Final = 0x05
BPF_RET: Final = 0x06
BPF_W: Final = 0x00
BPF_ABS: Final = 0x20
BPF_AND: Final = 0x50
BPF_JEQ: Final = 0x10
BPF_JGT: Final = 0x20
BPF_JSET: Final = 0x40
BPF_K: Final = 0x00

# The operations that our filters use. `LOAD` reads 32 bits of the input, and the jumps and `AND` work on these bits.
LOAD: Final = BPF_LD | BPF_W | BPF_ABS
JUMP_IF_EQUAL: Final = BPF_JMP | BPF_JEQ | BPF_K
JUMP_IF_GREATER: Final = BPF_JMP | BPF_JGT | BPF_K
JUMP_IF_ANY_BIT: Final = BPF_JMP | BPF_JSET | BPF_K
AND: Final = BPF_ALU | BPF_AND | BPF_K
RETURN: Final = BPF_RET | BPF_K
SOCK_FILTER: Final = struct.Struct("=HBBI")
"""One instruction: its operation, how far it jumps if true and if false, and its value."""
ALL_BITS: Final = 0xFFFFFFFF

SOCKADDR_STORAGE_SIZE: Final = 128
"""The size of the longest address of a socket, in bytes."""

NEW_NAMESPACES: Final = (
    linux_api.CLONE_NEWNS
    | linux_api.CLONE_NEWCGROUP
    | linux_api.CLONE_NEWUTS
    | linux_api.CLONE_NEWIPC
    | linux_api.CLONE_NEWUSER
    | linux_api.CLONE_NEWPID
    | linux_api.CLONE_NEWNET
)
"""The flags of `clone` that create a namespace."""
REFUSED_CLONE_FLAGS: Final = (
    NEW_NAMESPACES
    | linux_api.CLONE_PIDFD
    | linux_api.CLONE_PTRACE
    | linux_api.CLONE_VFORK
    | linux_api.CLONE_PARENT
    | linux_api.CLONE_UNTRACED
    | linux_api.CLONE_IO
)
"""The flags of `clone` that no usual thread needs. With CLONE_VFORK, a thread could wait in the kernel for as long as
it likes, and hold back a signal that should pause the server."""
THREAD_CLONE_FLAGS: Final = linux_api.CLONE_THREAD | linux_api.CLONE_FILES
"""These flags of `clone` create a thread, not a process, and let it share the table of open files. With a table of its
own, a thread could hide files from us."""

OPEN_MODE_MASK: Final = os.O_ACCMODE | os.O_TRUNC
OPEN_MODES: Final = (os.O_RDONLY, os.O_WRONLY, os.O_RDWR, os.O_WRONLY | os.O_TRUNC, os.O_RDWR | os.O_TRUNC)
"""The allowed modes of `open`. O_RDONLY with O_TRUNC is left out: before version 3 of Landlock, a server could use this
mode to empty each file that it may read."""
O_DIRECT: Final = getattr(os, "O_DIRECT", 0)
SYNC_IO_FLAGS: Final = O_DIRECT | os.O_SYNC
"""With these flags, each `write` waits for the disk."""
FCNTL_COMMANDS: Final = (
    linux_api.F_DUPFD,
    linux_api.F_GETFD,
    linux_api.F_SETFD,
    linux_api.F_GETFL,
    linux_api.F_SETFL,
    linux_api.F_DUPFD_CLOEXEC,
)
"""The allowed commands of `fcntl`: duplicate a descriptor, and read or change its flags. Others lock files, watch
folders, or send signals to other processes."""
IOCTL_REQUESTS: Final = (
    linux_api.TCGETS,  # is this a terminal?
    linux_api.TCGETS2,
    linux_api.TIOCGWINSZ,  # how large is the terminal?
    linux_api.FIONREAD,  # how many bytes can be read?
    linux_api.FIONBIO,  # set whether calls wait
    linux_api.FIONCLEX,  # set whether `exec` closes the descriptor
    linux_api.FIOCLEX,
)
"""The allowed requests of `ioctl`. Others reserve disk space, or send signals to other processes."""
PRCTL_OPTIONS: Final = (
    linux_api.PR_GET_PDEATHSIG,
    linux_api.PR_GET_DUMPABLE,
    linux_api.PR_SET_NAME,
    linux_api.PR_GET_NAME,
    linux_api.PR_GET_SECCOMP,
    linux_api.PR_CAPBSET_READ,
    linux_api.PR_SET_TIMERSLACK,
    linux_api.PR_SET_NO_NEW_PRIVS,
    linux_api.PR_GET_NO_NEW_PRIVS,
)
"""The allowed options of `prctl`. With others, a process could hide from us, or outlive its fork server."""
SOCKET_OPTIONS: Final = (
    linux_api.SO_BROADCAST,
    linux_api.SO_SNDBUF,
    linux_api.SO_RCVBUF,
    linux_api.SO_KEEPALIVE,
    linux_api.SO_PRIORITY,
    linux_api.SO_RCVLOWAT,
    linux_api.SO_RCVTIMEO,
    linux_api.SO_SNDTIMEO,
)
"""The allowed options of all sockets."""
TCP_OPTIONS: Final = (
    linux_api.TCP_NODELAY,
    linux_api.TCP_MAXSEG,
    linux_api.TCP_CORK,
    linux_api.TCP_KEEPIDLE,
    linux_api.TCP_KEEPINTVL,
    linux_api.TCP_KEEPCNT,
    linux_api.TCP_DEFER_ACCEPT,
    linux_api.TCP_QUICKACK,
    linux_api.TCP_CONGESTION,
)
"""The allowed options of TCP. Some are left out on purpose.

With TCP_FASTOPEN_CONNECT, `connect` would only seem to work: the first data opens the connection, and by then another
server could listen at the port. With TCP_USER_TIMEOUT or TCP_LINGER2, a closed connection could occupy its port long
after the end of the server.
"""

MADVISE_VALUES: Final = (
    linux_api.MADV_NORMAL,
    linux_api.MADV_RANDOM,
    linux_api.MADV_SEQUENTIAL,
    linux_api.MADV_DONTNEED,
    linux_api.MADV_FREE,
    linux_api.MADV_HUGEPAGE,
    linux_api.MADV_NOHUGEPAGE,
)
"""The allowed values for `madvise`. With others, a server can keep its memory map locked for seconds. Meanwhile, we can
neither read the address in a `connect` nor measure the server."""
SHARED_ANONYMOUS_FLAGS: Final = linux_api.MAP_SHARED | linux_api.MAP_ANONYMOUS
"""`mmap` is refused if it has both of these flags, which let a process share memory with its children.

Servers have no children, so they do not need such memory. And we could not measure it: all of it stays in use even if
the server unmaps everything but one page.
"""
REFUSED_MAP_FLAGS: Final = (
    linux_api.MAP_LOCKED  # with this flag or the next, a server can keep its memory map locked for seconds
    | linux_api.MAP_POPULATE
    | linux_api.MAP_GROWSDOWN  # the memory is a stack, and the kernel's limit for data does not apply to it
    | linux_api.MAP_HUGETLB  # the memory comes from a reserve of the machine, and our measurements would miss it
)

MAX_POLLED_DESCRIPTORS: Final = 128
"""How many files `poll` and `select` may wait for. While a thread waits, these files stay open even if the server
closes their descriptors. So each thread could hide them, with their buffers. `epoll` does not keep files open."""
MAX_EPOLLS: Final = 50
"""How many epolls a server may make in its life. Most programs make one."""
BROKERED_SYSCALLS: Final = ("connect", "socketpair", "epoll_create", "epoll_create1")
"""The calls that wait for the harness."""


Connect = Callable[[str, int], AbstractContextManager[socket.socket]]
"""A function that connects to a host and a port. It raises `OSError` if the server may not do that."""


class _FilterProgram(ctypes.Structure):
    _fields_ = [("length", ctypes.c_ushort), ("code", ctypes.c_char_p)]


def instruction(code: int, value: int, if_true: int = 0, if_false: int = 0) -> bytes:
    """Encode one instruction. `if_true` and `if_false` say how many of the next instructions a jump skips."""
    return SOCK_FILTER.pack(code, if_true, if_false, value)


def for_syscall(number: int, *steps: bytes) -> bytes:
    """Run these steps for the system call with this number. Every path through them must return a result."""
    return instruction(JUMP_IF_EQUAL, number, if_false=len(steps)) + b"".join(steps)


def refuse(error: int) -> bytes:
    """Let the system call fail with this error."""
    return instruction(RETURN, SECCOMP_RET_ERRNO | error)


ALLOW: Final = instruction(RETURN, SECCOMP_RET_ALLOW)
FAKE_SUCCESS: Final = refuse(0)
"""The system call does nothing, but seems to succeed."""


def prologue() -> list[bytes]:
    """Return the first steps of every filter. After them, the number of the system call is loaded."""
    architecture = ARCHITECTURES[platform.machine()]
    return [
        instruction(LOAD, ARCH_OFFSET),
        instruction(JUMP_IF_EQUAL, architecture, if_true=1),
        instruction(RETURN, SECCOMP_RET_KILL_PROCESS),
        instruction(LOAD, NR_OFFSET),
    ]


def _load_argument(index: int) -> bytes:
    """Load the low 32 bits of an argument of the system call. The first argument has the index 0."""
    return instruction(LOAD, ARGS_OFFSET + ARGUMENT_SIZE * index)


def refuse_unless(index: int, values: Sequence[int], error: int = errno.EPERM, mask: int = ALL_BITS) -> list[bytes]:
    """Refuse the call unless the bits in `mask` of argument `index` have one of these values."""
    # A match skips the remaining comparisons and the refusal.
    jumps = [instruction(JUMP_IF_EQUAL, value, if_true=len(values) - position) for position, value in enumerate(values)]
    return [_load_argument(index), instruction(AND, mask), *jumps, refuse(error)]


def _refuse_if(index: int, comparison: int, value: int, error: int = errno.EPERM) -> list[bytes]:
    """Refuse the call if the comparison of argument `index` with `value` is true. `comparison` is one of the jumps."""
    return [_load_argument(index), instruction(comparison, value, if_false=1), refuse(error)]


def if_equal(index: int, value: int, steps: Sequence[bytes]) -> list[bytes]:
    """Run these steps only if argument `index` has this value.

    Use this to check an argument that only some commands of a call have, such as the third one of `fcntl`. For the
    other commands, the filter sees a random value in its place.
    """
    return [
        _load_argument(index),
        instruction(AND, ALL_BITS),
        instruction(JUMP_IF_EQUAL, value, if_false=len(steps)),
        *steps,
    ]


def refuse_flags(index: int, flags: int, error: int = errno.EPERM) -> list[bytes]:
    """Refuse the call if argument `index` has any of these flags."""
    return _refuse_if(index, JUMP_IF_ANY_BIT, flags, error)


def _ignore_options() -> list[bytes]:
    """Let `setsockopt` do nothing if the option is SO_LINGER, SO_REUSEADDR or SO_REUSEPORT.

    With SO_LINGER, closing a socket can wait for ever. A server could block the harness in this way. It could also
    close files together with such a socket: they then have no descriptor any more, but still use disk space.

    With SO_REUSEADDR, a server could take the port of another submission's server between its `bind` and `listen`.
    With SO_REUSEPORT, several servers could listen at one port, and the broker would see only one of them.
    """
    check_option = [
        _load_argument(2),
        instruction(JUMP_IF_EQUAL, socket.SO_LINGER, if_true=2),  # each match leads to `FAKE_SUCCESS`
        instruction(JUMP_IF_EQUAL, socket.SO_REUSEADDR, if_true=1),
        instruction(JUMP_IF_EQUAL, socket.SO_REUSEPORT, if_false=1),
        FAKE_SUCCESS,
    ]
    return [_load_argument(1), instruction(JUMP_IF_EQUAL, socket.SOL_SOCKET, if_false=len(check_option)), *check_option]


def _check_open_flags(index: int) -> list[bytes]:
    """Check the flags with which a file is opened. They are in argument `index`."""
    return [*refuse_unless(index, OPEN_MODES, mask=OPEN_MODE_MASK), *refuse_flags(index, SYNC_IO_FLAGS, errno.EINVAL)]


def argument_checks(process: int) -> dict[str, list[bytes]]:
    """Return the steps that check the arguments of some system calls. `process` is the id of the server.

    In each check, the first number is the index of the argument, from 0. The manual page of the call lists them.
    """
    only_itself = refuse_unless(0, (0, process))  # the process id 0 means the caller, or its own process group
    return {
        "fork": [refuse(errno.EPERM)],  # "not permitted" is clearer than "not implemented"
        "vfork": [refuse(errno.EPERM)],
        "clone": [
            *refuse_flags(0, REFUSED_CLONE_FLAGS),
            *refuse_unless(0, (THREAD_CLONE_FLAGS,), mask=THREAD_CLONE_FLAGS),
        ],
        "open": _check_open_flags(1),
        "openat": _check_open_flags(2),
        "fsync": [FAKE_SUCCESS],
        "fdatasync": [FAKE_SUCCESS],
        "msync": [FAKE_SUCCESS],
        "close_range": refuse_flags(2, linux_api.CLOSE_RANGE_UNSHARE),  # it gives a thread its own table of open files
        "fallocate": [refuse(errno.EOPNOTSUPP)],  # programs then write the data, so that we can measure it
        "fcntl": [
            *refuse_unless(1, FCNTL_COMMANDS),
            *if_equal(1, linux_api.F_SETFL, refuse_flags(2, O_DIRECT, errno.EINVAL)),
        ],
        "ioctl": refuse_unless(1, IOCTL_REQUESTS, errno.ENOTTY),
        "mmap": [
            *refuse_unless(
                3, (0, linux_api.MAP_SHARED, linux_api.MAP_ANONYMOUS), mask=SHARED_ANONYMOUS_FLAGS
            ),  # not both
            *refuse_flags(3, REFUSED_MAP_FLAGS),
        ],
        "madvise": refuse_unless(2, MADVISE_VALUES, errno.EINVAL),
        "poll": _refuse_if(1, JUMP_IF_GREATER, MAX_POLLED_DESCRIPTORS, errno.EINVAL),
        "ppoll": _refuse_if(1, JUMP_IF_GREATER, MAX_POLLED_DESCRIPTORS, errno.EINVAL),
        "select": _refuse_if(0, JUMP_IF_GREATER, MAX_POLLED_DESCRIPTORS, errno.EINVAL),
        "pselect6": _refuse_if(0, JUMP_IF_GREATER, MAX_POLLED_DESCRIPTORS, errno.EINVAL),
        "prctl": refuse_unless(0, PRCTL_OPTIONS, errno.EINVAL),
        "kill": [*only_itself, *_refuse_if(1, JUMP_IF_EQUAL, signal.SIGCONT)],
        "tgkill": [*only_itself, *_refuse_if(2, JUMP_IF_EQUAL, signal.SIGCONT)],
        "prlimit64": [*only_itself, *_refuse_if(1, JUMP_IF_EQUAL, resource.RLIMIT_CORE)],  # see `limits.NO_CORE_DUMP`
        "setrlimit": _refuse_if(0, JUMP_IF_EQUAL, resource.RLIMIT_CORE),
        "socket": [
            *refuse_unless(0, (socket.AF_INET, socket.AF_INET6), errno.EACCES),
            *refuse_unless(1, (socket.SOCK_STREAM,), errno.EACCES, mask=linux_api.SOCK_TYPE_MASK),
            *refuse_unless(2, (0, socket.IPPROTO_TCP), errno.EPROTONOSUPPORT),
            *refuse_unless(0, (socket.AF_INET,), errno.EAFNOSUPPORT),  # programs then use IPv4
        ],
        "socketpair": [
            *refuse_unless(0, (socket.AF_UNIX,), errno.EACCES),
            *refuse_unless(1, (socket.SOCK_STREAM,), errno.EACCES, mask=linux_api.SOCK_TYPE_MASK),
        ],
        "setsockopt": [
            *_ignore_options(),
            *refuse_unless(1, (socket.SOL_SOCKET, socket.IPPROTO_TCP), errno.ENOPROTOOPT),
            *if_equal(1, socket.SOL_SOCKET, refuse_unless(2, SOCKET_OPTIONS, errno.ENOPROTOOPT)),
            *if_equal(1, socket.IPPROTO_TCP, refuse_unless(2, TCP_OPTIONS, errno.ENOPROTOOPT)),
        ],
        # With MSG_FASTOPEN, sending data also opens the connection.
        "sendto": refuse_flags(3, linux_api.MSG_FASTOPEN, errno.EOPNOTSUPP),
        "sendmsg": refuse_flags(2, linux_api.MSG_FASTOPEN, errno.EOPNOTSUPP),
        "sendmmsg": refuse_flags(3, linux_api.MSG_FASTOPEN, errno.EOPNOTSUPP),
    }


@cache
def program(ask: bool, process: int) -> bytes:
    """Return the filter for a server with this process id, as instructions for the kernel."""
    calls = syscall_allowlist.allowed()
    checks = argument_checks(process)
    steps = prologue()
    for name, number in calls.items():
        result = instruction(RETURN, SECCOMP_RET_USER_NOTIF) if ask and name in BROKERED_SYSCALLS else ALLOW
        steps.append(for_syscall(number, *checks.get(name, ()), result))
    return b"".join([*steps, refuse(errno.ENOSYS)])


def load(code: bytes, flags: int = 0) -> int:
    """Apply a filter to this process and its descendants, forever. If `flags` ask for a listener, return it.

    The process must have `PR_SET_NO_NEW_PRIVS` or root's privileges.
    """
    sock_fprog = _FilterProgram(len(code) // SOCK_FILTER.size, code)
    return linux_api.syscall(
        syscall_allowlist.number_of("seccomp"), SECCOMP_SET_MODE_FILTER, flags, ctypes.byref(sock_fprog)
    )


def install(ask: bool = False) -> int | None:
    """Apply our filter to this process and its descendants. The process must have `PR_SET_NO_NEW_PRIVS`.

    If `ask` is true, return a file descriptor. Another process must use it to answer the calls in `BROKERED_SYSCALLS`.
    Raises `OSError`.
    """
    code = program(ask, os.getpid())
    if ask:
        return load(code, SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV)
    load(code)
    return None


class PendingSystemCall(NamedTuple):
    """A system call of a server. The server waits for the harness to answer it."""

    id: int
    """The kernel's id for this call. Our answer must contain it."""
    task: int
    """The id of the thread that makes the call."""
    call: int
    """The number of the system call."""
    arguments: tuple[int, ...]


def receive(listener: int) -> PendingSystemCall | None:
    """Return the next system call that waits for an answer, or None if the process has ended."""
    buffer = bytearray(SECCOMP_NOTIF.size)
    try:
        fcntl.ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, buffer)
    except OSError:
        return None
    call_id, task, _flags, call, _architecture, _instruction, *arguments = SECCOMP_NOTIF.unpack(buffer)
    return PendingSystemCall(call_id, task, call, tuple(arguments))


def perform(
    listener: int, process: int, pending: PendingSystemCall, connect: Connect, epolls: list[select.epoll]
) -> None:
    """Make the connection, the pair of sockets or the epoll that the server wants. Then answer its call.

    `process` is the server's only process. `epolls` are the epolls that it has got so far.
    """
    calls = syscall_allowlist.allowed()
    result = 0
    try:
        if pending.call == calls["connect"]:
            _connect(listener, process, pending, connect)
        elif pending.call == calls["socketpair"]:
            _make_pair(listener, pending)
        else:
            result = _make_epoll(listener, pending, epolls)
        answer(listener, pending, 0, result)
    except TimeoutError:  # a timeout of a Python socket has no `errno`
        answer(listener, pending, errno.ETIMEDOUT)
    except (OSError, ValueError, OverflowError, struct.error) as reason:
        answer(listener, pending, getattr(reason, "errno", None) or errno.EACCES)


def _connect(listener: int, process: int, pending: PendingSystemCall, connect: Connect) -> None:
    """Replace the server's socket by a connection to the address that the server wants."""
    descriptor, position, length, *_ = pending.arguments
    with _memory_of(listener, pending) as memory:
        address = _read_address(memory, position, min(length, SOCKADDR_STORAGE_SIZE))
    with ForeignSocket(process, descriptor) as theirs:
        _check_waiting(listener, pending)
        if not theirs.is_unused:
            raise OSError(errno.EISCONN, "this socket is in use")
        options, is_blocking = theirs.options(), theirs.is_blocking
    with connect(*address) as ours:
        for level, option, value in options:
            ours.setsockopt(level, option, value)
        ours.setblocking(is_blocking)
        _give(listener, pending, ours.fileno(), in_place_of=descriptor)


def _make_pair(listener: int, pending: PendingSystemCall) -> None:
    """Give the server two sockets that are connected to each other, and write their descriptors to its memory."""
    _domain, kind, _protocol, position, *_ = pending.arguments
    with _memory_of(listener, pending) as memory, socket.create_server(("127.0.0.1", 0)) as server:
        with socket.create_connection(server.getsockname()) as one, server.accept()[0] as other:
            if other.getpeername() != one.getsockname():
                raise OSError(errno.EAGAIN, "somebody else has connected to this port")
            for end in (one, other):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                end.setblocking(not kind & socket.SOCK_NONBLOCK)
            descriptors = [_give(listener, pending, end.fileno()) for end in (one, other)]
        memory.seek(position)
        memory.write(struct.pack("=2i", *descriptors))


def _make_epoll(listener: int, pending: PendingSystemCall, epolls: list[select.epoll]) -> int:
    """Give the server a new epoll, and add it to `epolls`. Return its descriptor in the server."""
    if len(epolls) >= MAX_EPOLLS:
        raise OSError(errno.EMFILE, "too many epolls")
    epoll = select.epoll()
    epolls.append(epoll)
    return _give(listener, pending, epoll.fileno())


@contextlib.contextmanager
def _memory_of(listener: int, pending: PendingSystemCall) -> Iterator[BinaryIO]:
    """Open the memory of the thread that makes a call. Raises `OSError` if this thread has ended.

    Its id could then belong to any other process, even to the harness. So we first open the file, and then check that
    the call still waits. An open file keeps leading to the same memory.
    """
    with open(f"/proc/{pending.task}/mem", "r+b", buffering=0) as memory:
        _check_waiting(listener, pending)
        yield memory


def _check_waiting(listener: int, pending: PendingSystemCall) -> None:
    """Raise `OSError` if the call does not wait any more, for example because its thread has ended."""
    fcntl.ioctl(listener, SECCOMP_IOCTL_NOTIF_ID_VALID, struct.pack("=Q", pending.id))


def _give(listener: int, pending: PendingSystemCall, ours: int, in_place_of: int | None = None) -> int:
    """Give the server one of our open files, perhaps in the place of another one. Return its descriptor there."""
    if in_place_of is None:
        request = SECCOMP_NOTIF_ADDFD.pack(pending.id, 0, ours, 0, os.O_CLOEXEC)
    else:
        request = SECCOMP_NOTIF_ADDFD.pack(pending.id, SECCOMP_ADDFD_FLAG_SETFD, ours, in_place_of, os.O_CLOEXEC)
    descriptor: int = fcntl.ioctl(listener, SECCOMP_IOCTL_NOTIF_ADDFD, bytearray(request))
    return descriptor


def answer(listener: int, pending: PendingSystemCall, error: int, result: int = 0) -> None:
    """Let the server's call fail with this error. If `error` is 0, the call returns `result`."""
    with contextlib.suppress(OSError):  # the process may have ended
        fcntl.ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, SECCOMP_NOTIF_RESP.pack(pending.id, result, -error, 0))


def _read_address(memory: BinaryIO, position: int, length: int) -> tuple[str, int]:
    """Read a host and a port from the memory of a thread. Raises `ValueError` if it is not an IPv4 address."""
    memory.seek(position)
    sockaddr_in = memory.read(length)
    family, port, host = struct.unpack_from("=H2s4s", sockaddr_in)
    if family != socket.AF_INET:
        raise ValueError("this is not an IPv4 address")
    return socket.inet_ntoa(host), int.from_bytes(port, "big")
