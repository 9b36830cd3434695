"""Keep tests that run side by side from slowing each other down so much that a correct solution fails.

How many tests fit on a machine depends on the tests, the solution and the processors. So each run of a test looks
before it starts. Waiting costs little time: while all processors are at work, one more test would only delay the rest.

Linux counts the waiting tasks only for the whole machine. So if the harness may use just a few of many processors, no
test waits, and only `busyness` protects the solution.
"""

import os
import random
import time
from pathlib import Path
from statistics import fmean
from typing import Final

import psutil

LOAD: Final = Path("/proc/loadavg")
MOST_RUNNABLE: Final = 2
"""The machine is crowded if more tasks than this are ready to run, for each processor."""
ALL_BUSY: Final = 90
"""It is not crowded if the processors are busy for a smaller percentage of the time.

A container may see only its own processors, but the tasks of the whole machine.
"""
LOOKS: Final = 5
BETWEEN_LOOKS: Final = 0.02
LONGEST_WAIT: Final = 10.0
"""After this many seconds, a run starts anyway."""


class WaitingRoom:
    """Where the runs of one worker wait for their start.

    Other programs may never give way, and a submission has a time limit. So after each wait in vain, the next one is
    half as long. On a machine that stays crowded, all waits together take about twice `LONGEST_WAIT`.
    """

    def __init__(self) -> None:
        self._seconds = LONGEST_WAIT

    def wait(self) -> None:
        """Wait until the machine is not crowded, or until the time is up."""
        deadline = time.monotonic() + self._seconds
        while is_crowded():
            if time.monotonic() >= deadline:
                self._seconds /= 2
                return
            time.sleep(random.uniform(0, 0.5))  # or else all waiting tests would start at the same moment
        self._seconds = LONGEST_WAIT


def is_crowded() -> bool:
    """Whether many tasks wait for a processor. Only Linux tells."""
    processors = os.cpu_count() or 1
    try:
        if _other_runnable_tasks() < processors:
            return False
        psutil.cpu_percent()  # begins a measurement
        seen = []
        for _ in range(LOOKS):
            time.sleep(BETWEEN_LOOKS)
            seen.append(_other_runnable_tasks())
        return fmean(seen) > MOST_RUNNABLE * processors and psutil.cpu_percent() >= ALL_BUSY
    except (OSError, IndexError, ValueError):
        return False


def _other_runnable_tasks() -> int:
    return int(LOAD.read_text().split()[3].partition("/")[0]) - 1
