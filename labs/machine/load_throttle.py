"""Keep tests that run side by side from slowing each other down so much that a correct solution fails.

How many tests fit on a machine depends on the tests, the solution and the processors. So each run of a test checks
the load before it starts. Waiting costs little time: while all processors are at work, one more test would only delay
the rest.

Linux counts the waiting tasks only for the whole machine. So if the harness may use just a few of many processors, no
test waits, and only `load_monitor` protects the solution.

macOS shows only the average number of these tasks in the last minute. So there, tests begin to wait later. On both
systems, they stop waiting as soon as processors are idle.
"""

import os
import random
import time
from pathlib import Path
from statistics import fmean
from typing import Final

import psutil

from common import platforms

LOADAVG_PATH: Final = Path("/proc/loadavg")
TASKS_FIELD: Final = 3
"""The index of a field such as "2/345" in this file: the number of runnable tasks, and of all tasks."""
MAX_RUNNABLE_PER_CORE: Final = 2
"""The machine is overloaded if more tasks than this are ready to run, for each processor."""
BUSY_CPU_PERCENT: Final = 90
"""The machine counts as overloaded only if the processors are also busy for at least this percentage of the time.

The number of tasks alone can mislead: a container may see only its own processors, but the tasks of the whole machine.
"""
SAMPLE_COUNT: Final = 5
"""The runnable tasks are counted this many times, and the average decides."""
SAMPLE_INTERVAL: Final = 0.02
"""Seconds between two of these counts."""
MAX_POLL_INTERVAL: Final = 0.5
"""A waiting run checks again after a random pause of up to this many seconds."""
MAX_WAIT_SECONDS: Final = 10.0
"""After this many seconds, a run starts anyway."""


class LoadThrottle:
    """Delays the runs of one worker while the machine is overloaded.

    Other programs may keep the machine busy for ever, and a submission has a time limit. So if a wait did not help,
    the next one is half as long. On a machine that stays overloaded, all waits together take about twice
    `MAX_WAIT_SECONDS`.
    """

    def __init__(self) -> None:
        self._seconds = MAX_WAIT_SECONDS

    def wait(self) -> None:
        """Wait until the machine is not overloaded, or until the time is up."""
        deadline = time.monotonic() + self._seconds
        while is_overloaded():
            if time.monotonic() >= deadline:
                self._seconds /= 2
                return
            time.sleep(random.uniform(0, MAX_POLL_INTERVAL))  # with equal pauses, all waiting tests would start at once
        self._seconds = MAX_WAIT_SECONDS


def is_overloaded() -> bool:
    """Whether many tasks wait for a processor."""
    processors = os.cpu_count() or 1
    try:
        if _other_runnable_tasks() < processors:
            return False
        _busy_percent()  # begins a measurement
        runnable = []
        for _ in range(SAMPLE_COUNT):
            time.sleep(SAMPLE_INTERVAL)
            runnable.append(_other_runnable_tasks())
        return fmean(runnable) > MAX_RUNNABLE_PER_CORE * processors and _busy_percent() >= BUSY_CPU_PERCENT
    except OSError, IndexError, ValueError:
        return False


def _busy_percent() -> float:
    """Return how busy the processors were since the last call."""
    # Ask for each processor. If the total is asked for several times in a second, macOS repeats an old answer.
    return fmean(psutil.cpu_percent(percpu=True))


def _other_runnable_tasks() -> float:
    if not platforms.LINUX:
        return os.getloadavg()[0]
    tasks = LOADAVG_PATH.read_text().split()[TASKS_FIELD]
    runnable, _, _ = tasks.partition("/")
    return int(runnable) - 1  # without this task
