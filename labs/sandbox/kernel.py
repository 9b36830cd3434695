"""System calls that Python has no function for. All functions raise `OSError`."""

import ctypes
import os
import signal
import struct
from typing import Any, Final

from common import platforms
from labs.sandbox import system_calls

CLONE_NEWNS: Final = 0x00020000
CLONE_NEWUTS: Final = 0x04000000
CLONE_NEWIPC: Final = 0x08000000
CLONE_NEWUSER: Final = 0x10000000
CLONE_NEWPID: Final = 0x20000000
CLONE_NEWNET: Final = 0x40000000

PR_CAPBSET_DROP: Final = 24
PR_SET_SECUREBITS: Final = 28
PR_SET_NO_NEW_PRIVS: Final = 38
PR_SET_THP_DISABLE: Final = 41

NO_ROOT_BITS: Final = 0b1111
"""Securebits, locked. With them, a process does not get any capabilities by running as root."""
MS_RDONLY, MS_NOSUID, MS_NODEV, MS_NOEXEC, MS_REMOUNT = 1, 2, 4, 8, 32
MS_NOATIME, MS_NODIRATIME, MS_BIND, MS_REC, MS_PRIVATE, MS_RELATIME = 1024, 2048, 4096, 1 << 14, 1 << 18, 1 << 21
MOUNT_SETATTR, AT_FDCWD, AT_RECURSIVE = 442, -100, 0x8000
CAPABILITY_VERSION: Final = 0x20080522
LAST_CAPABILITY: Final = 63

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
    return call("syscall", number, *(ctypes.c_long(each) if isinstance(each, int) else each for each in arguments))


def prctl(option: int, *arguments: int) -> None:
    """Change a setting of this process."""
    call("prctl", option, *(ctypes.c_ulong(each) for each in (*arguments, 0, 0, 0, 0)[:4]))


def unshare(flags: int) -> None:
    """Move this process into new namespaces. A new PID namespace (CLONE_NEWPID) applies only to its later children."""
    call("unshare", flags)


def fork(flags: int) -> int:
    """Like `os.fork`, but the child is in new namespaces. This process must have only one thread.

    With `unshare`, a new PID namespace would need a second fork, because it applies only to later children.
    """
    arguments = [*map(ctypes.c_long, (system_calls.number_of("clone"), flags | signal.SIGCHLD, 0, 0, 0, 0))]
    ctypes.pythonapi.PyOS_BeforeFork()
    pid: int = _libc_with_gil.syscall(*arguments)
    error = ctypes.get_errno()
    (ctypes.pythonapi.PyOS_AfterFork_Parent if pid else ctypes.pythonapi.PyOS_AfterFork_Child)()
    if pid < 0:
        raise OSError(error, f"clone: {os.strerror(error)}")
    return pid


def mount(source: str, target: str, kind: str, flags: int, options: str = "") -> None:
    """Mount a file system, or change how it is mounted."""
    call("mount", *map(os.fsencode, (source, target, kind)), ctypes.c_ulong(flags), options.encode() or None)


def make_read_only(point: str) -> None:
    """Make a mount read-only, and all mounts below it."""
    change = struct.pack("=4Q", MS_RDONLY, 0, 0, 0)
    syscall(MOUNT_SETATTR, AT_FDCWD, os.fsencode(point), AT_RECURSIVE, change, len(change))


class _CapabilityHeader(ctypes.Structure):
    _fields_ = [("version", ctypes.c_uint32), ("pid", ctypes.c_int)]


class _Capabilities(ctypes.Structure):
    _fields_ = [("effective", ctypes.c_uint32), ("permitted", ctypes.c_uint32), ("inheritable", ctypes.c_uint32)]


def bar_capabilities() -> None:
    """From now on, prevent this process from getting capabilities by running as root or by executing a program."""
    try:
        prctl(PR_SET_SECUREBITS, NO_ROOT_BITS)
        for capability in range(LAST_CAPABILITY + 1):
            prctl(PR_CAPBSET_DROP, capability)
    except OSError:
        pass  # this kernel has fewer capabilities, or we are not root and have none to drop


def drop_capabilities() -> None:
    """Give up all capabilities of this process."""
    none = (_Capabilities * 2)()
    syscall(system_calls.number_of("capset"), ctypes.byref(_CapabilityHeader(CAPABILITY_VERSION, 0)), none)


def has_capabilities() -> bool:
    """Whether this process has any special privileges."""
    held = (_Capabilities * 2)()
    syscall(system_calls.number_of("capget"), ctypes.byref(_CapabilityHeader(CAPABILITY_VERSION, 0)), held)
    return any(each.permitted for each in held)
