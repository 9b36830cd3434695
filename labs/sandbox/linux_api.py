"""The system calls and the constants of Linux that Python lacks, at least on some systems.

All functions raise `OSError`. The constants have the same values on x86_64 and aarch64. They have the same names as in
the headers of the kernel or the C library, except `NO_ROOT_BITS` and `LAST_CAPABILITY`, which are our own.
"""

import ctypes
import os
import signal
import struct
from typing import Any, Final

from common import platforms
from labs.sandbox import syscall_allowlist

# The numbers of system calls.
SYS_pidfd_open: Final = 434
SYS_close_range: Final = 436
SYS_pidfd_getfd: Final = 438
SYS_mount_setattr: Final = 442

# The flags of `clone` and `unshare`, from linux/sched.h.
CLONE_FILES: Final = 0x00000400
CLONE_PIDFD: Final = 0x00001000
CLONE_PTRACE: Final = 0x00002000
CLONE_VFORK: Final = 0x00004000
CLONE_PARENT: Final = 0x00008000
CLONE_THREAD: Final = 0x00010000
CLONE_NEWNS: Final = 0x00020000
CLONE_UNTRACED: Final = 0x00800000
CLONE_NEWCGROUP: Final = 0x02000000
CLONE_NEWUTS: Final = 0x04000000
CLONE_NEWIPC: Final = 0x08000000
CLONE_NEWUSER: Final = 0x10000000
CLONE_NEWPID: Final = 0x20000000
CLONE_NEWNET: Final = 0x40000000
CLONE_IO: Final = 0x80000000

# The options of `prctl`, from linux/prctl.h.
PR_GET_PDEATHSIG: Final = 2
PR_GET_DUMPABLE: Final = 3
PR_SET_NAME: Final = 15
PR_GET_NAME: Final = 16
PR_GET_SECCOMP: Final = 21
PR_CAPBSET_READ: Final = 23
PR_CAPBSET_DROP: Final = 24
PR_SET_SECUREBITS: Final = 28
PR_SET_TIMERSLACK: Final = 29
PR_SET_NO_NEW_PRIVS: Final = 38
PR_GET_NO_NEW_PRIVS: Final = 39
PR_SET_THP_DISABLE: Final = 41

# The flags of `mount` and `mount_setattr`, from linux/mount.h and linux/fcntl.h.
MS_RDONLY: Final = 1 << 0
MS_NOSUID: Final = 1 << 1
MS_NODEV: Final = 1 << 2
MS_NOEXEC: Final = 1 << 3
MS_REMOUNT: Final = 1 << 5
MS_NOATIME: Final = 1 << 10
MS_NODIRATIME: Final = 1 << 11
MS_BIND: Final = 1 << 12
MS_REC: Final = 1 << 14
MS_PRIVATE: Final = 1 << 18
MS_RELATIME: Final = 1 << 21
MOUNT_ATTR_RDONLY: Final = 1
AT_FDCWD: Final = -100
AT_RECURSIVE: Final = 0x8000

# The commands of `fcntl`, from linux/fcntl.h, and a flag of `close_range`, from linux/close_range.h.
F_DUPFD: Final = 0
F_GETFD: Final = 1
F_SETFD: Final = 2
F_GETFL: Final = 3
F_SETFL: Final = 4
F_SETLK: Final = 6
F_SETLKW: Final = 7
F_SETOWN: Final = 8
F_SETOWN_EX: Final = 15
F_OFD_SETLK: Final = 37
F_OFD_SETLKW: Final = 38
F_SETLEASE: Final = 1024
F_NOTIFY: Final = 1026
F_DUPFD_CLOEXEC: Final = 1030
CLOSE_RANGE_UNSHARE: Final = 1 << 1

# The requests of `ioctl`, from asm-generic/ioctls.h.
TCGETS: Final = 0x5401
TCGETS2: Final = 0x802C542A
TIOCGWINSZ: Final = 0x5413
FIONREAD: Final = 0x541B
FIONBIO: Final = 0x5421
FIONCLEX: Final = 0x5450
FIOCLEX: Final = 0x5451

# The flags of `mmap` and the advice for `madvise`, from linux/mman.h.
MAP_SHARED: Final = 0x1
MAP_ANONYMOUS: Final = 0x20
MAP_GROWSDOWN: Final = 0x100
MAP_LOCKED: Final = 0x2000
MAP_POPULATE: Final = 0x8000
MAP_HUGETLB: Final = 0x40000
MADV_NORMAL: Final = 0
MADV_RANDOM: Final = 1
MADV_SEQUENTIAL: Final = 2
MADV_DONTNEED: Final = 4
MADV_FREE: Final = 8
MADV_HUGEPAGE: Final = 14
MADV_NOHUGEPAGE: Final = 15

# The options and flags of all sockets, from sys/socket.h.
SO_BROADCAST: Final = 6
SO_SNDBUF: Final = 7
SO_RCVBUF: Final = 8
SO_KEEPALIVE: Final = 9
SO_PRIORITY: Final = 12
SO_RCVLOWAT: Final = 18
SO_RCVTIMEO: Final = 20
SO_SNDTIMEO: Final = 21
MSG_FASTOPEN: Final = 0x20000000

# From the kernel's internal header linux/net.h.
SOCK_TYPE_MASK: Final = 0xF
"""Selects the type in the second argument of `socket`. The other bits are flags, such as SOCK_NONBLOCK."""

# The options of TCP sockets, from linux/tcp.h.
TCP_NODELAY: Final = 1
TCP_MAXSEG: Final = 2
TCP_CORK: Final = 3
TCP_KEEPIDLE: Final = 4
TCP_KEEPINTVL: Final = 5
TCP_KEEPCNT: Final = 6
TCP_DEFER_ACCEPT: Final = 9
TCP_QUICKACK: Final = 12
TCP_CONGESTION: Final = 13

# The states of TCP sockets, from net/tcp_states.h.
TCP_SYN_RECV: Final = 3
TCP_CLOSE: Final = 7
TCP_LISTEN: Final = 10
TCP_NEW_SYN_RECV: Final = 12

# Capabilities, from linux/securebits.h and linux/capability.h.
SECBIT_NOROOT: Final = 1 << 0
SECBIT_NOROOT_LOCKED: Final = 1 << 1
SECBIT_NO_SETUID_FIXUP: Final = 1 << 2
SECBIT_NO_SETUID_FIXUP_LOCKED: Final = 1 << 3
_LINUX_CAPABILITY_VERSION_3: Final = 0x20080522
_LINUX_CAPABILITY_U32S_3: Final = 2

# Our own constants.
NO_ROOT_BITS: Final = SECBIT_NOROOT | SECBIT_NOROOT_LOCKED | SECBIT_NO_SETUID_FIXUP | SECBIT_NO_SETUID_FIXUP_LOCKED
"""With these bits, a process does not get any capabilities by running as root. It cannot clear them again."""
LAST_CAPABILITY: Final = 63
"""The highest number that a capability can have, because a set of capabilities has 64 bits."""

_libc = ctypes.CDLL(None, use_errno=True) if platforms.LINUX else None
_libc_with_gil = ctypes.PyDLL(None, use_errno=True)


def call(name: str, *arguments: Any) -> int:
    """Call a function of the C library. Other threads can run meanwhile."""
    if _libc is None:
        raise OSError(f"{name}: Linux only")
    result: int = getattr(_libc, name)(*arguments)
    if result < 0:
        error = ctypes.get_errno()
        raise OSError(error, f"{name}: {os.strerror(error)}")
    return result


def syscall(number: int, *arguments: Any) -> int:
    """Make any system call. Integers are passed as longs."""
    converted = [ctypes.c_long(each) if isinstance(each, int) else each for each in arguments]
    return call("syscall", number, *converted)


def prctl(option: int, value: int) -> None:
    """Change a setting of this process."""
    unused = ctypes.c_ulong(0)
    call("prctl", option, ctypes.c_ulong(value), unused, unused, unused)


def unshare(flags: int) -> None:
    """Move this process into new namespaces. A new PID namespace (CLONE_NEWPID) applies only to its later children."""
    call("unshare", flags)


def fork(flags: int) -> int:
    """Like `os.fork`, but the child is in new namespaces. This process must have only one thread.

    With `unshare`, a new PID namespace would need a second fork, because it applies only to later children.
    """
    clone = syscall_allowlist.number_of("clone")
    arguments = [ctypes.c_long(each) for each in (clone, flags | signal.SIGCHLD, 0, 0, 0, 0)]
    ctypes.pythonapi.PyOS_BeforeFork()
    pid: int = _libc_with_gil.syscall(*arguments)
    error = ctypes.get_errno()
    if pid == 0:
        ctypes.pythonapi.PyOS_AfterFork_Child()
    else:
        ctypes.pythonapi.PyOS_AfterFork_Parent()
    if pid < 0:
        raise OSError(error, f"clone: {os.strerror(error)}")
    return pid


def mount(source: str, target: str, kind: str, flags: int, options: str = "") -> None:
    """Mount a file system, or change how it is mounted."""
    data = options.encode() if options else None
    call("mount", os.fsencode(source), os.fsencode(target), os.fsencode(kind), ctypes.c_ulong(flags), data)


def make_read_only(point: str) -> None:
    """Make a mount read-only, and all mounts below it."""
    mount_attr = struct.pack("=4Q", MOUNT_ATTR_RDONLY, 0, 0, 0)  # the first field holds the flags to set
    syscall(SYS_mount_setattr, AT_FDCWD, os.fsencode(point), AT_RECURSIVE, mount_attr, len(mount_attr))


class _CapabilityHeader(ctypes.Structure):
    _fields_ = [("version", ctypes.c_uint32), ("pid", ctypes.c_int)]


class _Capabilities(ctypes.Structure):
    _fields_ = [("effective", ctypes.c_uint32), ("permitted", ctypes.c_uint32), ("inheritable", ctypes.c_uint32)]


_CapabilityArray = _Capabilities * _LINUX_CAPABILITY_U32S_3
"""The type of an array with all capabilities of a process, 32 in each element."""


def forbid_new_capabilities() -> None:
    """From now on, prevent this process from getting capabilities by running as root or by executing a program."""
    try:
        prctl(PR_SET_SECUREBITS, NO_ROOT_BITS)
        for capability in range(LAST_CAPABILITY + 1):
            prctl(PR_CAPBSET_DROP, capability)
    except OSError:
        pass  # this kernel has fewer capabilities, or we are not root and have none to drop


def drop_capabilities() -> None:
    """Give up all capabilities of this process."""
    header = _CapabilityHeader(_LINUX_CAPABILITY_VERSION_3, pid=0)
    empty = _CapabilityArray()
    syscall(syscall_allowlist.number_of("capset"), ctypes.byref(header), empty)


def has_capabilities() -> bool:
    """Whether this process has any special privileges."""
    header = _CapabilityHeader(_LINUX_CAPABILITY_VERSION_3, pid=0)
    held = _CapabilityArray()
    syscall(syscall_allowlist.number_of("capget"), ctypes.byref(header), held)
    return any(each.permitted for each in held)
