"""Process control: kill a process when its parent dies, and adopt orphans. Most of it works only on Linux."""

import contextlib
import ctypes
import os
import resource
import secrets
import signal
import socket
import sys
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

import psutil

from common import platforms

STDIN_FILENO: Final = 0
STDOUT_FILENO: Final = 1
STDERR_FILENO: Final = 2
PR_SET_PDEATHSIG: Final = 1
PR_SET_CHILD_SUBREAPER: Final = 36
SYS_tgkill: Final = {"x86_64": 234, "aarch64": 131}.get(os.uname().machine)
"""The number of the system call that signals one thread. Not every C library has a function for it."""

_libc = ctypes.CDLL(None, use_errno=True) if platforms.LINUX else None


def _prctl(option: int, value: int) -> None:
    if _libc is not None and _libc.prctl(option, value, 0, 0, 0) != 0:
        raise OSError(ctypes.get_errno(), f"prctl({option}, {value}) failed")


def become_subreaper() -> None:
    """From now on, adopt each descendant of this process whose own parent dies. Does nothing outside Linux."""
    _prctl(PR_SET_CHILD_SUBREAPER, 1)


def die_with_parent(parent: int) -> None:
    """Ask the kernel to kill this process when `parent` dies. If `parent` is already dead, end this process at once."""
    _prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    if os.getppid() != parent:
        os._exit(1)


def outlive_parent() -> None:
    """Undo `die_with_parent`."""
    _prctl(PR_SET_PDEATHSIG, 0)


def children(pid: int) -> list[int]:
    """Return the processes whose parent is `pid`, including zombies."""
    pids: list[int] = []
    try:
        # The kernel keeps this list, so reading it is much faster than looking at all processes.
        for thread in os.listdir(f"/proc/{pid}/task"):
            with open(f"/proc/{pid}/task/{thread}/children", "rb", buffering=0) as file:
                pids += map(int, file.read().split())
    except OSError:  # not Linux, a kernel without this list, or a thread that has just ended
        return [each for each in psutil.pids() if parent_of(each) == pid]
    return pids


def tree(pid: int, enough: int = sys.maxsize) -> list[int]:
    """Return a process and all its descendants. If there are more than `enough`, only some of them are returned."""
    pids = [pid]
    for parent in pids:  # the loop also visits the processes that it appends
        pids += children(parent)
        if len(pids) > enough:
            break
    return pids


def parent_of(pid: int) -> int | None:
    """Return the parent of a process, or None if we cannot find the process."""
    try:
        if not platforms.LINUX:
            return psutil.Process(pid).ppid()
        with open(f"/proc/{pid}/status", "rb", buffering=0) as file:  # psutil reads a file that the process can lock
            _, _, rest = file.read().partition(b"\nPPid:")
            return int(rest.split(maxsplit=1)[0])
    except OSError, SystemError, psutil.Error:
        return None


def redirect_output(log: Path) -> None:
    """Append the output of this process to `log` from now on, and give it an empty input."""
    null = os.open(os.devnull, os.O_RDONLY)
    out = os.open(log, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o644)
    os.dup2(null, STDIN_FILENO)
    os.dup2(out, STDOUT_FILENO)
    os.dup2(out, STDERR_FILENO)
    os.close(null)
    os.close(out)
    # Write each line at once, so that it is in the log even if the process is killed.
    sys.stdout.reconfigure(line_buffering=True)  # type: ignore[union-attr]


def describe_exit(code: int) -> str:
    """Describe an exit code, for example "exit status 1" or "signal SIGKILL"."""
    if code >= 0:
        return f"exit status {code}"
    try:
        return f"signal {signal.Signals(-code).name}"
    except ValueError:  # most real-time signals have no name
        return f"signal {-code}"


def kill(pid: int) -> None:
    """Send SIGKILL to a process, which may have ended already."""
    _send(pid, signal.SIGKILL)


def pause(pid: int) -> None:
    """Stop a process and its group with SIGSTOP. It may have ended already.

    Linux gives a signal for a process to only one of its threads. If that thread waits in the kernel, the others run
    on meanwhile. So each thread gets the signal, too. The first thread that takes it stops all others.
    """
    with contextlib.suppress(OSError):
        platforms.signal_group(pid, signal.SIGSTOP)
        if _libc is not None and SYS_tgkill is not None:
            for thread in os.listdir(f"/proc/{pid}/task"):
                arguments = [ctypes.c_long(each) for each in (SYS_tgkill, pid, int(thread), signal.SIGSTOP)]
                _libc.syscall(*arguments)


def kill_children(should_kill: Callable[[int], bool]) -> None:
    """Kill some children of this process with all their descendants, and wait for them.

    All of them are stopped before the first is killed. Otherwise, a fork bomb could start new processes faster than
    this function kills them.
    """
    while chosen := [pid for pid in children(os.getpid()) if should_kill(pid)]:
        stopped = _stop_trees(chosen)
        for pid in stopped:
            kill(pid)
        for pid in stopped:  # parents come first: when a parent has ended, we inherit its children
            with contextlib.suppress(ChildProcessError):
                os.waitpid(pid, 0)


def _stop_trees(roots: list[int]) -> list[int]:
    """Stop these processes and their descendants, until no new ones appear. Return them all, parents first."""
    stopped: list[int] = []
    while True:
        running: list[int] = []
        for root in roots:
            running += [pid for pid in tree(root) if pid not in stopped]
        if not running:
            return stopped
        for pid in running:
            _send(pid, signal.SIGSTOP)
        stopped += running


def _send(pid: int, number: signal.Signals) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, number)


def unique_loopback_address() -> str:
    """Return a loopback address that no other run uses, or 127.0.0.1 if the system has only that one.

    When a server dies, another process can get its port. With an address of its own, a run cannot get calls that are
    meant for a dead server of another run.
    """
    octets = [str(1 + secrets.randbelow(254)) for _ in range(3)]  # each from 1 to 254
    address = "127." + ".".join(octets)
    with socket.socket() as probe:
        try:
            probe.bind((address, 0))
        except OSError:
            return "127.0.0.1"
    return address


def lower_limits(limits: Mapping[int, int]) -> None:
    """Set these limits of the kernel for this process, unless they are lower already. This cannot be undone."""
    for kind, wanted in limits.items():
        _, hard = resource.getrlimit(kind)
        limit = wanted if hard == resource.RLIM_INFINITY else min(wanted, hard)
        resource.setrlimit(kind, (limit, limit))
