"""The differences between Linux and macOS. Other modules ask this one, instead of testing for the system themselves.

The sandbox exists only on Linux, so it uses the features of Linux directly. Every server imports this module, and
should start quickly. So the functions that need psutil import it themselves.
"""

import contextlib
import errno
import fcntl
import os
import resource
import socket
import subprocess
import sys
from typing import Final

LINUX: Final = sys.platform == "linux"
THIS_THREAD: Final = getattr(resource, "RUSAGE_THREAD", resource.RUSAGE_SELF)
"""For `resource.getrusage`. macOS reports only on the whole process."""
ONLY_THE_PLACE: Final = getattr(os, "O_PATH", os.O_NONBLOCK)
"""With this flag, opening a file does not wait. On Linux, it does not need the right to read the file either."""
OPEN_MAX: Final = 10_240
"""The limit for open files that we ask for if macOS reports "unlimited", but refuses it."""
MEMORY_UNKNOWN: Final = "memory was not measured, because this system does not show it for other processes"


def sync(descriptor: int) -> None:
    """Make an open file, or the names in an open folder, survive a power failure.

    On macOS, `fsync` leaves the data in the cache of the drive.
    """
    if hasattr(fcntl, "F_FULLFSYNC"):
        try:
            fcntl.fcntl(descriptor, fcntl.F_FULLFSYNC)
            return
        except OSError as error:  # some file systems have only `fsync`
            if error.errno not in (errno.ENOTSUP, errno.EOPNOTSUPP, errno.ENOTTY, errno.EINVAL):
                raise
    os.fsync(descriptor)


def set_congestion_control(connection: socket.socket, algorithm: bytes) -> None:
    """Choose the congestion control algorithm of a TCP connection, if the system lets us."""
    if hasattr(socket, "TCP_CONGESTION"):
        with contextlib.suppress(OSError):  # if the system forbids it, we only lose some speed
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, algorithm)


def signal_group(leader: int, number: int) -> None:
    """Send a signal to a process group, which may have ended already."""
    with contextlib.suppress(ProcessLookupError):
        try:
            os.killpg(leader, number)
        except PermissionError:  # macOS answers like this if only zombies are left in the group
            if LINUX:
                raise


def is_asleep(pid: int) -> bool:
    """Whether a process waits in a system call. It does not if it waits for the processor, is paused, or has ended.

    On macOS, psutil calls a process "running" even while it sleeps. Only `ps` has the right to look more closely.
    If `ps` fails, the answer is True, so also check that the process uses no CPU time.
    """
    import psutil

    try:
        status = psutil.Process(pid).status()
    except psutil.Error:
        return False
    if LINUX or status != psutil.STATUS_RUNNING:
        return bool(status == psutil.STATUS_SLEEPING)
    try:
        state = subprocess.check_output(["/bin/ps", "-o", "state=", "-p", str(pid)], stderr=subprocess.DEVNULL)
    except OSError, subprocess.CalledProcessError:
        return True
    return state.strip().startswith((b"S", b"I"))  # after 20 s of sleep, a process is "idle"


def usable_cores() -> int:
    """Return the number of processors on which this process may run."""
    return len(os.sched_getaffinity(0)) if hasattr(os, "sched_getaffinity") else os.cpu_count() or 1


def raise_file_limit() -> None:
    """Let this process open as many files as the system permits."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    for wanted in (hard, max(soft, OPEN_MAX)):
        with contextlib.suppress(ValueError, OSError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
            return


def memory_limits(more: int) -> dict[int, int]:
    """Return the limits of the kernel that let this process grow by only `more` bytes. macOS refuses such limits."""
    import psutil

    return {resource.RLIMIT_DATA: psutil.Process().memory_info().data + more} if LINUX else {}


def return_freed_memory() -> None:
    """Give freed memory back to the system. Otherwise glibc keeps it, and a process stays as large as at its peak."""
    with contextlib.suppress(ImportError, OSError, AttributeError):  # other C libraries have no such function
        import ctypes

        ctypes.CDLL(None).malloc_trim(0)


def unshared_memory(pid: int) -> int | None:
    """Return the bytes that a process shares with no other, or 0 if it has ended.

    Return None if the system refuses to show them. macOS shows them only to root.
    """
    import psutil

    try:
        return int(psutil.Process(pid).memory_full_info().uss)
    except psutil.NoSuchProcess:
        return 0
    except psutil.AccessDenied:
        return None
