"""Measure the memory and the CPU time of processes."""

import contextlib
import glob
import os
import re
import threading
import time
from collections.abc import Iterable
from functools import lru_cache
from typing import Final, NamedTuple

import psutil

from common import platforms

MEMORY_FIELDS: Final = ("RssAnon", "RssShmem", "VmSwap", "VmPTE")
"""The kinds of memory that are counted. All other memory of a process is a cache of files."""
STATUS_FIELDS: Final = re.compile(rf"^({'|'.join(MEMORY_FIELDS)}|Threads|Uid):\s*(\d+)".encode(), re.MULTILINE)
"""The fields of a process's status that are needed here."""
CPUCLOCK_SCHED: Final = 2
"""The kind of clock that counts the exact CPU time."""
CLOCK_KIND_BITS: Final = 3
"""In the id of a process's clock, this many low bits hold the kind of clock. The others hold the inverted pid."""


def memory_of(process: int) -> int | None:
    """Return the memory of a process in bytes: 0 if it has ended, and None if this system cannot measure it."""
    try:
        return memory_in(status_of(f"/proc/{process}")) if platforms.LINUX else platforms.unshared_memory(process)
    except OSError:
        return 0


def memory_in(status: dict[str, int]) -> int:
    """Return the bytes of memory in the status of a process, without caches of files."""
    return 1024 * sum(status.get(kind, 0) for kind in MEMORY_FIELDS)


def status_of(proc: str) -> dict[str, int]:
    """Return `STATUS_FIELDS` of a process. `proc` is its folder in /proc. Memory is in KiB."""
    with open(f"{proc}/status", "rb", buffering=0) as file:
        return {name.decode(): int(number) for name, number in STATUS_FIELDS.findall(file.read())}


class SchedulerTimes(NamedTuple):
    """The seconds in which a process had work to do, summed over its threads."""

    running: float
    waiting: float
    """The time in which it waited for a core."""


def scheduler_times_of(process: int) -> SchedulerTimes:
    """Return the times of a process since its start. They are 0 if it has ended, or if this system lacks them.

    They are also 0 if it has a lower priority than the harness, as a CPU hog in the sandbox. It is meant to wait.
    """
    with contextlib.suppress(OSError):
        if os.getpriority(os.PRIO_PROCESS, process) > os.getpriority(os.PRIO_PROCESS, 0):
            return SchedulerTimes(0, 0)
    running = waiting = 0
    for path in glob.glob(f"/proc/{process}/task/*/schedstat"):
        with contextlib.suppress(OSError, ValueError), open(path, "rb") as file:
            ran, waited, *_ = map(int, file.read().split())
            running += ran
            waiting += waited
    return SchedulerTimes(running / 1e9, waiting / 1e9)


class CpuTimeMeter:
    """Measures the CPU time of servers. Several threads may ask for it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._used: dict[int, float] = {}
        """The CPU time of each running process, by process id."""
        self._used_by_ended = 0.0
        """The CPU time of all processes that have ended."""

    def seconds(self) -> float:
        """Return the CPU time that all processes have used so far."""
        with self._lock:
            for process in list(self._used):
                try:
                    self._used[process] = _cpu_seconds_of(process)
                except OSError, psutil.Error:
                    self._used_by_ended += self._used.pop(process)
            return self._used_by_ended + sum(self._used.values())

    def scheduler_times(self) -> list[SchedulerTimes]:
        """Return the times of each process that still runs."""
        with self._lock:
            return [scheduler_times_of(process) for process in self._used]

    def add(self, processes: Iterable[int]) -> None:
        """Measure these processes from now on, too."""
        with self._lock:
            for process in processes:
                self._used.setdefault(process, 0.0)


def _cpu_seconds_of(process: int) -> float:
    """Return the CPU time of a process. Raises `OSError` or `psutil.Error` if it has ended."""
    if platforms.LINUX:  # there, psutil counts in steps of 10 ms, which is too coarse for `load_monitor`
        return time.clock_gettime(cpu_clock_of(process))
    times = _psutil_process(process).cpu_times()
    return times.user + times.system


@lru_cache
def _psutil_process(process: int) -> psutil.Process:
    """Making this object takes as long as a measurement, and each server is measured 20 times in a second."""
    return psutil.Process(process)


def cpu_clock_of(process: int) -> int:
    """Return the clock that counts the CPU time of all threads of a process, as clock_getcpuclockid(3) does."""
    return (~process << CLOCK_KIND_BITS) | CPUCLOCK_SCHED
