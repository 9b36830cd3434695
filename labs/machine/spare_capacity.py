"""Decide whether the machine has room for one more test than the usual number.

The tests of unfinished work often do nothing but wait for their time limit. Many more of them fit on a core than of the
tests of a correct solution. We cannot know beforehand which kind a test is, so we measure. The invariant:

    An extra test starts only while cores are idle, and while a reserve of memory and of processes is free.

These are measured for the whole machine and for its container. So all jobs of `lab grade` draw on one budget, and the
programs of other users count, too. The question is asked anew for each test. So when tests begin to compute, their
number falls back to the usual one.

The load of a new test takes a moment to show. So extra tests start one at a time, with a pause between them.
"""

import os
import time
from typing import Final, NamedTuple

import psutil

from labs.machine import available_resources, control_groups
from labs.machine.available_resources import TEST_MEMORY, TEST_PROCESSES

PACE_VARIABLE: Final = "LAB_PACE_FD"
"""`lab grade` sets this environment variable to a `pace_file` for those of its jobs that may run extra tests."""
MAX_TESTS_PER_CORE: Final = 16
"""One `lab test` runs at most this many tests on each core, however little they compute."""
MIN_IDLE_FRACTION: Final = 0.3
"""An extra test needs this share of the cores to be idle. A test's load comes in bursts, which need room."""
RESERVE_FRACTION: Final = 0.25
"""This share of the memory and of the allowed processes stays free, because the running tests may still grow."""
MEASURING_SECONDS: Final = 1.0
"""The idle time is an average over this many seconds."""
RAMP_UP_SECONDS: Final = 16.0
"""It takes this long to start as many extra tests as the machine can hold. On two cores, two start in each second."""


class SpareCapacity:
    """Admits extra tests."""

    def __init__(self, pace_file: int | None = None, processes: int = TEST_PROCESSES) -> None:
        """A test may need this many `processes`.

        `pace_file` is the descriptor of a file that several processes share, so that they take turns. It is empty.
        Its time of modification says when one of them has last taken a turn.
        """
        self.max_tests = round(MAX_TESTS_PER_CORE * available_resources.cores())
        self._pause = RAMP_UP_SECONDS / available_resources.max_parallel_tests(MAX_TESTS_PER_CORE, processes)
        self._processes = processes
        self._pace_file = pace_file
        self._last_turn = 0.0
        self._meter = IdleMeter()

    def admits_test(self) -> bool:
        """Whether an extra test may start now. Call this several times a second while tests are waiting."""
        has_idle_cores = self._meter.idle_cores() >= MIN_IDLE_FRACTION * available_resources.cores()
        return has_idle_cores and self._take_turn() and has_reserve(self._processes)

    def _take_turn(self) -> bool:
        """Return False if the last turn was too recent. If two processes ask at once, both may get one: no harm."""
        last_turn = self._last_turn if self._pace_file is None else os.stat(self._pace_file).st_mtime
        if abs(time.time() - last_turn) < self._pause:  # the clock may have been set back
            return False
        self._last_turn = time.time()
        if self._pace_file is not None:
            os.utime(self._pace_file, (self._last_turn, self._last_turn))
        return True


def has_reserve(processes: int) -> bool:
    """Whether the reserves of memory and processes would still be free if one more test ran, with these processes."""
    if available_resources.free_memory() - TEST_MEMORY < RESERVE_FRACTION * available_resources.memory():
        return False
    allowed = available_resources.process_limit()
    return allowed is None or allowed.free - processes >= RESERVE_FRACTION * allowed.limit


class IdleMeter:
    """Measures how many of the cores that this process may use are idle."""

    def __init__(self) -> None:
        self._reading = _read_counters()
        self._idle_cores = 0.0

    def idle_cores(self) -> float:
        """Return the average of the latest `MEASURING_SECONDS`, or 0 if so much time has not passed yet."""
        if time.monotonic() - self._reading.clock >= MEASURING_SECONDS:
            before, self._reading = self._reading, _read_counters()
            unused = [now - then for now, then in zip(self._reading.unused, before.unused, strict=False)]
            self._idle_cores = min(unused) / (self._reading.clock - before.clock)
        return self._idle_cores


class _Reading(NamedTuple):
    clock: float
    unused: list[float]
    """Counters of unused CPU seconds: one for our cores, and one for each quota. Only their growth has a meaning."""


def _read_counters() -> _Reading:
    clock = time.monotonic()
    cores = psutil.cpu_times(percpu=True)
    if hasattr(os, "sched_getaffinity") and len(ours := os.sched_getaffinity(0)) < len(cores):
        cores = [core for number, core in enumerate(cores) if number in ours]
    idle = sum(core.idle for core in cores)  # without the time in which a core waited for the disk
    unused = [idle]
    for group in control_groups.own():
        if (quota := group.max_cores()) < len(cores):
            used = group.cpu_seconds()
            if used is None:  # assume that the group has caused all the load on our cores
                used = len(cores) * clock - idle
            unused.append(quota * clock - used)
    return _Reading(clock, unused)
