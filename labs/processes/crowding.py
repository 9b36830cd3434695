"""Keep tests that run side by side from slowing each other down so much that a correct solution fails.

How many tests fit on a machine depends on the tests, the solution and the processors. So each test looks before it
starts. Waiting costs little time: while all processors are at work, one more test would only delay the others.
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
"""After this many seconds, a test starts anyway. Other programs may never give way."""


def wait_for_room() -> None:
    """Wait until the machine is not crowded, but no longer than `LONGEST_WAIT`."""
    deadline = time.monotonic() + LONGEST_WAIT
    while is_crowded() and time.monotonic() < deadline:
        time.sleep(random.uniform(0, 0.5))  # or else all waiting tests would start at the same moment


def is_crowded() -> bool:
    """Whether many tasks wait for a processor. Only Linux tells."""
    psutil.cpu_percent()  # begins a measurement
    seen = []
    for _ in range(LOOKS):
        seen.append(_other_runnable_tasks())
        time.sleep(BETWEEN_LOOKS)
    return fmean(seen) > MOST_RUNNABLE * (os.cpu_count() or 1) and psutil.cpu_percent() >= ALL_BUSY


def _other_runnable_tasks() -> int:
    try:
        return int(LOAD.read_text().split()[3].partition("/")[0]) - 1
    except (OSError, IndexError, ValueError):
        return 0
