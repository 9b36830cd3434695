"""The processors and the memory that the harness may use. In a container, this is less than the machine has."""

import math
from functools import cache
from pathlib import Path
from typing import Final, NamedTuple

import psutil

from common import platforms

CGROUP_ROOT: Final = Path("/sys/fs/cgroup")

TESTS_PER_CORE: Final = 4
"""Run this many tests with real processes on each core. Such tests mostly wait, so a core can run several.

With a Paxos that has no leader, four tests already keep a core busy. More would save no time, and would bring such a
solution closer to its time limits.
"""
TEST_MEMORY: Final = 250 * 2**20
"""Memory for one running test with its servers, in bytes. Most tests need half of it."""
HARNESS_MEMORY: Final = 100 * 2**20
"""Memory for the rest of the harness, in bytes."""


class Quota(NamedTuple):
    """The limits that Linux's control groups (cgroups) set for a process. Infinity means that there is no limit."""

    cores: float = math.inf
    memory: float = math.inf
    """The limit of memory, in bytes."""


def cores() -> float:
    """Return how many processors this process may use. 0.5 means half of one."""
    return min(platforms.usable_cores(), _own_quota().cores)


def memory() -> float:
    """Return how many bytes of memory this process may use, together with everything else in its container."""
    return min(psutil.virtual_memory().total, _own_quota().memory)


def max_parallel_tests(per_core: int) -> int:
    """Return how many tests to run at the same time, if each core can run `per_core` tests."""
    max_in_memory = (memory() - HARNESS_MEMORY) // TEST_MEMORY
    return max(1, round(min(per_core * cores(), max_in_memory)))


@cache
def _own_quota() -> Quota:
    try:
        return read_quota(Path("/proc/self/cgroup").read_text(), CGROUP_ROOT)
    except OSError:  # not Linux
        return Quota()


def read_quota(membership: str, control_groups: Path) -> Quota:
    """Read the quota of a process. `membership` is the text of its /proc/self/cgroup, which lists its control groups.

    Each group is a folder below `control_groups`, and the limits of its parent groups also apply to it. Inside a
    container, often only the container's own group is visible. Its files are then directly in `control_groups`.
    """
    quotas = [Quota()]
    for line in membership.splitlines():
        _, controllers, group = line.split(":", 2)
        folder = control_groups / controllers
        quotas.append(_quota_of(folder))
        for part in Path(group).parts[1:]:
            folder /= part
            quotas.append(_quota_of(folder))
    return Quota(min(each.cores for each in quotas), min(each.memory for each in quotas))


def _quota_of(group: Path) -> Quota:
    """Read the limits of one control group. For each value, try the file of version 2, and then that of version 1."""
    runtime, _, period = _read(group / "cpu.max").partition(" ")
    runtime = runtime or _read(group / "cpu.cfs_quota_us")
    period = period or _read(group / "cpu.cfs_period_us")
    memory = _read(group / "memory.max") or _read(group / "memory.limit_in_bytes")
    return Quota(cores=_number(runtime) / _number(period or "1"), memory=_number(memory))


def _read(file: Path) -> str:
    try:
        return file.read_text().strip()
    except OSError:
        return ""


def _number(text: str) -> float:
    """Return a limit as a number. If `text` is empty, "max" or "-1", there is no limit, and the result is infinity."""
    return int(text) if text.isdigit() else math.inf
