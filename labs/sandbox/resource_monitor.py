"""Measure the servers' memory, disk space and CPU time, and find the server that has to be stopped.

The kernel limits each process separately. The limits for all servers together are checked by the harness. Control
groups could do that too, but we can rarely create them.
"""

import contextlib
import errno
import os
import select
import stat
import sys
import time
from collections import Counter
from collections.abc import Iterable, Iterator
from itertools import islice
from pathlib import Path
from typing import Final, NamedTuple

from labs.machine.available_resources import cores
from labs.machine.resource_usage import cpu_clock_of, memory_in, status_of
from labs.sandbox.limits import Limits, format_size

BLOCK_SIZE: Final = 512
"""The unit in which the system reports the size of files, in bytes."""
SHARED_MEMORY: Final = "/dev/zero"
"""The kernel shows this name for shared memory."""
SOCKET_PREFIX: Final = " socket:["
"""In the kernel's list of mapped files, the name of a socket begins like this."""
INODE_FIELD: Final = 4
"""The index of the inode in a line of the kernel's list of mapped files."""
MAX_MAPS_BYTES: Final = 4_000_000
"""At most this many bytes of the kernel's list of mapped files are read. A longer list would take seconds."""
TOO_MANY_MAPS: Final = "too many"
"""Stands for a list of mapped files that is longer than `MAX_MAPS_BYTES`."""
MAIN_THREAD_EXITED_REASON: Final = "its main thread exited, so the harness cannot measure its memory and files"
"""The reason for stopping a "headless" process: one whose main thread has ended while others still run."""
UNREADABLE_REASON: Final = "it ran a program that nobody may read, so the harness cannot measure its files"
THREAD_EXIT_TIMEOUT: Final = 1.0
"""When a process dies, its other threads may end this many seconds later than its first one."""
MAX_SCAN_ATTEMPTS: Final = 10
"""If files move while a folder is measured, we start again, up to this many attempts.

One move is no reason to stop a server: the harness itself moves files when it changes links.
"""
SCAN_RETRY_DELAY: Final = 0.002
"""Seconds between two of these attempts."""
POLL_INTERVAL: Final = 0.01
"""Seconds between two checks whether a dying process has ended."""
ATOMIC_LISTING_ENTRIES: Final = 100
"""The kernel lists up to this many names of a folder in one step, so that none of them can move meanwhile."""
MAX_PATH_DEPTH: Final = 100
"""A path may have this many parts. It would take many seconds to count files that are nested more deeply."""
MAX_WATCHERS: Final = 50
"""How many epolls and similar objects a server may have. All processes of a user share the kernel's limit for them."""
MAX_WATCHES: Final = 10_000
"""How many files all epolls of a server may watch. It can add the same file many times, under different descriptors."""
MAX_WATCHES_PER_FILE: Final = 100
"""How many times a server may watch one file. The kernel tells all watchers about each event, often in an interrupt."""
MIN_FILE_BYTES: Final = 4096
"""Every file counts as at least this many bytes, even if it is empty."""
REMEASURE_CPU_SECONDS: Final = 0.04
"""A server is measured again when it has used this many seconds of CPU time."""
MAX_MEASUREMENT_AGE: Final = 4.0
"""After this many seconds, a server is measured again even if it only waits."""
LOWEST_PRIORITY: Final = 19
"""The lowest priority of a process."""
CPU_HOG_FRACTION: Final = 0.8
"""Servers that use more than this share of all cores are CPU hogs. No solution of the labs does that for long."""
CPU_HOG_SECONDS: Final = 3.0
"""After this many seconds, CPU hogs get the lowest priority."""


class Usage(NamedTuple):
    """The resources that one server uses, together with the processes that it has started."""

    memory: int = 0
    processes: int = 0
    disk: int = 0
    output: int = 0
    hidden: str = ""
    """If the server hides files from this measurement, this message says how. Otherwise it is empty."""


class UsageMeter:
    """The latest measurement of one server.

    A server needs CPU time to fill memory or files. So while it only waits, it is rarely measured.
    """

    def __init__(self) -> None:
        self.usage = Usage()
        self._processes: list[int] = []
        self._cpu_time = 0.0
        """The CPU time that `_processes` had used when they were last measured."""
        self._measured_at = 0.0

    def is_due(self, processes: list[int]) -> bool:
        """Whether the server must be measured again. If so, the caller has to do that now, and to set `usage`."""
        try:
            processor_time = sum(time.clock_gettime(cpu_clock_of(process)) for process in processes)
        except OSError:  # a process has just ended
            return True
        now = time.monotonic()
        is_idle = processes == self._processes and processor_time - self._cpu_time < REMEASURE_CPU_SECONDS
        if is_idle and now - self._measured_at < MAX_MEASUREMENT_AGE:
            return False
        self._processes = processes
        self._cpu_time = processor_time
        self._measured_at = now
        return True


def find_limit_violation(used: dict[str, Usage], limits: Limits) -> tuple[str, str] | None:
    """Return the server that must be stopped and the reason, or None if all limits are kept.

    The limits apply to all servers together, except the limit of output. The server that uses most is stopped.
    """
    for resource in ("memory", "processes", "disk"):
        amounts = {name: getattr(usage, resource) for name, usage in used.items()}
        total = sum(amounts.values())
        limit = getattr(limits, resource)
        if total > limit:
            name = max(amounts, key=lambda name: amounts[name])
            return name, _describe_excess(resource, amounts[name], total, limit)
    for name, usage in used.items():
        if usage.hidden:
            return name, usage.hidden
        if usage.output > limits.output:
            return name, f"it wrote {format_size(usage.output)} of output, and {format_size(limits.output)} are allowed"
    return None


def _describe_excess(resource: str, own: int, total: int, limit: int) -> str:
    if resource == "processes":
        return f"it had {own} processes and threads, all servers together {total}, and {limit} are allowed"
    own_use = f"held {format_size(own)} of memory" if resource == "memory" else f"had files of {format_size(own)}"
    return f"it {own_use}, all servers together {format_size(total)}, and {format_size(limit)} are allowed"


def measure_usage(processes: Iterable[int], folder: Path, limits: Limits) -> Usage:
    """Return the resources that a server's processes and its folder use. `hidden_files` searches for further files.

    Stop counting the files in the folder as soon as they are larger than the limit.
    """
    memory = tasks = disk = 0
    processes = list(processes)
    hidden = ""
    for process in processes:
        if _is_headless_alive(process):
            hidden = MAIN_THREAD_EXITED_REASON
        with contextlib.suppress(OSError):  # the process has ended, or we may not read its data
            status = status_of(f"/proc/{process}")
            memory += memory_in(status)
            tasks += status.get("Threads", 0)
    try:
        disk = size_of_files(processes, folder, limits.disk)
    except OSError as error:
        hidden = f"it made a folder that the harness cannot read ({error.strerror})"
    return Usage(memory, tasks, disk, hidden=hidden)


def hidden_files(processes: Iterable[int], epolls: Iterable[select.epoll] | None = None) -> str:
    """Describe how these processes keep files open without a descriptor. Return "" if they have no such files.

    If the harness has made the epolls for these processes, pass them as `epolls`. With None, the search finds only the
    epolls for which a process still has a descriptor.

    A process can delay this search, by changing its own memory map.
    """
    for process in processes:
        if _is_headless_alive(process):
            return MAIN_THREAD_EXITED_REASON
        try:
            if reason := _hidden_files(f"/proc/{process}", epolls):
                return reason
        except OSError as error:  # usually, the process has ended, or runs as another user
            if isinstance(error, PermissionError) and _living_user(process) == os.geteuid():
                return UNREADABLE_REASON
    return ""


def _living_user(process: int) -> int | None:
    """Return the user of a process, or None if its main thread has ended."""
    try:
        status = status_of(f"/proc/{process}")
    except OSError:
        return None
    return status["Uid"] if _has_first_thread(status) else None


def _has_first_thread(status: dict[str, int]) -> bool:
    """Whether the main thread of a process still runs. When it has ended, the status shows no memory."""
    return "RssAnon" in status


def size_of_files(processes: Iterable[int], folder: Path, enough: int = sys.maxsize) -> int:
    """Return the size of all files in the folder, plus that of the deleted files that these processes keep open.

    Stop counting the files in the folder when they have more than `enough` bytes.
    """
    nameless: dict[tuple[int, int], int] = {}
    for process in processes:
        with contextlib.suppress(OSError):  # the process has ended, or we may not read its data
            nameless |= _nameless_files(f"/proc/{process}")
    return size_of(folder, enough) + sum(nameless.values())


def has_main_thread_exited(process: int) -> bool:
    """Whether the main thread of a process has ended, while others still run.

    Then the kernel shows the memory and the files of the process only under the ids of the other threads. These could
    replace each other faster than we can look at them.
    """
    try:
        status = status_of(f"/proc/{process}")
    except OSError:
        return False
    return not _has_first_thread(status) and status.get("Threads", 0) > 1


def _is_headless_alive(process: int) -> bool:
    """Whether a process is headless, and lives on.

    A dying process is headless for a moment, too, so we wait and see. If the process stops being headless but is still
    alive, it has got a new main thread by running a program. Then the result is True, too.
    """
    if not has_main_thread_exited(process):
        return False
    deadline = time.monotonic() + THREAD_EXIT_TIMEOUT
    while has_main_thread_exited(process):
        if time.monotonic() > deadline:
            return True
        time.sleep(POLL_INTERVAL)
    return _living_user(process) is not None


def _open_files(proc: str) -> Iterator[tuple[str, os.stat_result]]:
    """Yield each descriptor of a process, and its file."""
    for descriptor in os.listdir(f"{proc}/fd"):
        with contextlib.suppress(OSError):  # it has just been closed
            yield descriptor, os.stat(f"{proc}/fd/{descriptor}")


def _nameless_files(proc: str) -> dict[tuple[int, int], int]:
    """Return the sizes of open files and folders that are deleted, by device and inode."""
    deleted = (file for _, file in _open_files(proc) if file.st_nlink == 0)
    return {(file.st_dev, file.st_ino): file.st_blocks * BLOCK_SIZE for file in deleted}


def _hidden_files(proc: str, epolls: Iterable[select.epoll] | None) -> str:
    """Describe how one process hides files, or return "". `proc` is its folder in /proc."""
    mapped = _deleted_maps(proc)
    files = list(_open_files(proc))
    # The inodes of the deleted files that are still open. Other files are left out, because a file on another device
    # can have the same inode.
    opened = {str(file.st_ino) for _, file in files if file.st_nlink == 0}
    # An epoll or a similar object has no file type.
    watchers = [f"{proc}/fdinfo/{descriptor}" for descriptor, file in files if stat.S_IFMT(file.st_mode) == 0]
    if len(watchers) > MAX_WATCHERS:
        return f"it watched files with more than {MAX_WATCHERS} epoll descriptors"
    if epolls is not None:
        watchers = [f"/proc/self/fdinfo/{epoll.fileno()}" for epoll in epolls]
    watched = Counter(file for watcher in watchers for file in _watched(watcher))
    if watched.total() > MAX_WATCHES:
        return f"it watched more than {MAX_WATCHES} files with epoll"
    if max(watched.values(), default=0) > MAX_WATCHES_PER_FILE:
        return f"it watched the same file more than {MAX_WATCHES_PER_FILE} times with epoll"
    if TOO_MANY_MAPS in mapped:
        return "it mapped more files than the harness can check"
    if SOCKET_PREFIX in mapped:
        return "it mapped a socket, which then stays open without a descriptor"
    mapped -= opened
    if mapped:
        mapped &= _deleted_maps(proc)  # the process may have unmapped and closed a file since the first scan
        mapped -= _deleted_maps("/proc/self")  # an update of the machine may have deleted libraries that we use, too
    if mapped:
        return "it hid a deleted file from the harness: it mapped the file and closed it"
    return ""


def _watched(fdinfo: str) -> list[bytes]:
    """Return the inode of each file that an epoll watches. `fdinfo` is the epoll's file in /proc.

    Stop reading when there are far more than `MAX_WATCHES`.
    """
    with contextlib.suppress(FileNotFoundError), open(fdinfo, "rb") as lines:
        watches = (line for line in islice(lines, 2 * MAX_WATCHES) if line.startswith(b"tfd:"))
        return [line.partition(b" ino:")[2] for line in watches]
    return []


def _deleted_maps(proc: str) -> set[str]:
    """Return the inodes of the deleted files that a process has mapped.

    The result also contains `SHARED_MEMORY` if it has mapped shared memory, `SOCKET_PREFIX` if it has mapped a socket,
    and `TOO_MANY_MAPS` if the list of its files is too long.
    """
    with open(f"{proc}/maps", "rb") as file:
        text = file.read(MAX_MAPS_BYTES)
    if len(text) == MAX_MAPS_BYTES:
        return {TOO_MANY_MAPS}
    if SOCKET_PREFIX.encode() in text:
        return {SOCKET_PREFIX}
    if b"(deleted)" not in text:
        return set()
    lines = [line.decode("latin-1") for line in text.split(b"\n") if b"(deleted)" in line]
    return {SHARED_MEMORY if SHARED_MEMORY in line else line.split()[INODE_FIELD] for line in lines}


def disk_usage_of(path: Path) -> int:
    """Return the length of a file or the disk space that it uses, whichever is larger. Return 0 if it is missing."""
    try:
        file = path.stat()
    except FileNotFoundError:
        return 0
    return max(file.st_size, file.st_blocks * BLOCK_SIZE)


def size_of(folder: Path, enough: int) -> int:
    """Return the size of all files below a folder in bytes. Stop counting as soon as the size is above `enough`.

    Raises `OSError` if a folder cannot be read, for example because it is nested too deeply. Also raises it if
    files move during each of the `MAX_SCAN_ATTEMPTS`, because then no attempt sees all of them.
    """
    for _ in range(MAX_SCAN_ATTEMPTS):
        with contextlib.suppress(FileNotFoundError, NotADirectoryError):  # a file has just moved
            size, file_count, changed_at = _count(folder, enough)
            # No file was missed if the kernel has listed them all in one step, or if no folder has changed since.
            was_one_step = len(changed_at) == 1 and file_count <= ATOMIC_LISTING_ENTRIES
            if size > enough or was_one_step or changed_at == _change_times(changed_at):
                return size
        if not folder.exists():
            return 0
        time.sleep(SCAN_RETRY_DELAY)
    raise OSError(errno.EBUSY, "it moves its files while they are counted")


def _change_times(folders: Iterable[str]) -> dict[str, int]:
    """Return the time when each folder last changed, or 0 if it does not exist any more."""
    times = dict.fromkeys(folders, 0)
    for folder in times:
        with contextlib.suppress(OSError):
            times[folder] = os.stat(folder).st_mtime_ns
    return times


def _count(folder: Path, enough: int) -> tuple[int, int, dict[str, int]]:
    """Return the size of all files, their number, and the time of each folder's last change before it was read."""
    size = file_count = 0
    unread = [str(folder)]
    changed_at: dict[str, int] = {}
    while unread and size <= enough:
        current = unread.pop()
        if current.count("/") > MAX_PATH_DEPTH:
            raise OSError(errno.ENAMETOOLONG, os.strerror(errno.ENAMETOOLONG))
        changed_at |= _change_times([current])
        with os.scandir(current) as entries:
            for entry in entries:
                file_count += 1
                size += max(MIN_FILE_BYTES, entry.stat(follow_symlinks=False).st_blocks * BLOCK_SIZE)
                if entry.is_dir(follow_symlinks=False):
                    unread.append(entry.path)
                if size > enough:
                    break
    return size, file_count, changed_at


class CpuHogDetector:
    """Notices servers that keep all processors busy."""

    def __init__(self) -> None:
        self._checked_at = self._modest_at = time.monotonic()
        """The time of the latest check, and of the latest check at which the servers did not hog the CPU."""
        self._used_before = 0.0

    def is_sustained(self, used: float) -> bool:
        """Whether the servers have hogged the CPU for too long. Call this regularly, with their CPU time so far."""
        now = time.monotonic()
        if used - self._used_before < CPU_HOG_FRACTION * cores() * (now - self._checked_at):
            self._modest_at = now
        self._checked_at = now
        self._used_before = used
        return now - self._modest_at > CPU_HOG_SECONDS


def lower_priority(processes: Iterable[int]) -> None:
    """Give these processes the lowest priority, so that all others on this machine run first."""
    pids = set(processes)
    for process in pids:
        with contextlib.suppress(OSError):
            for task in os.listdir(f"/proc/{process}/task"):
                os.setpriority(os.PRIO_PROCESS, int(task), LOWEST_PRIORITY)
            # Linux can divide processors among sessions. Then the server's session needs the lowest priority, too.
            if os.getsid(process) in pids:
                Path(f"/proc/{process}/autogroup").write_text(str(LOWEST_PRIORITY))
