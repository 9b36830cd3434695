"""Read the limits and the usage of Linux's control groups (cgroups), with which containers and systemd set limits.

Version 2 of control groups has other files than version 1. Each function tries version 2 first.
"""

import math
from collections.abc import Iterable
from functools import cache
from pathlib import Path
from typing import Final, NamedTuple

ROOT: Final = Path("/sys/fs/cgroup")


class ControlGroup(NamedTuple):
    """One control group. A limit that it does not set is infinite."""

    folder: Path

    def max_cores(self) -> float:
        """Return how many processors the group may use."""
        runtime, _, period = self._read("cpu.max").partition(" ")
        return _limit(runtime or self._read("cpu.cfs_quota_us")) / int(period or self._read("cpu.cfs_period_us") or 1)

    def cpu_seconds(self) -> float | None:
        """Return the CPU time that the group has used so far, or None if it does not count that."""
        if (microseconds := self._table("cpu.stat").get("usage_usec")) is not None:
            return microseconds / 1e6
        nanoseconds = self._read("cpuacct.usage")
        return int(nanoseconds) / 1e9 if nanoseconds else None

    def max_memory(self) -> float:
        """Return how many bytes of memory the group may use. Above `memory.high`, Linux slows its processes down."""
        return min(_limit(self._read(name)) for name in ("memory.max", "memory.high", "memory.limit_in_bytes"))

    def free_memory(self) -> float:
        """Return how many of these bytes are free. Cached files count as free, because Linux can drop them."""
        limit = self.max_memory()
        if limit == math.inf:
            return limit
        used = int(self._read("memory.current") or self._read("memory.usage_in_bytes") or 0)
        table = self._table("memory.stat")
        cached = sum(table.get(f"total_{name}", table.get(name, 0)) for name in ("active_file", "inactive_file"))
        return limit - used + cached

    def max_processes(self) -> float:
        """Return how many processes and threads the group may have."""
        return _limit(self._read("pids.max"))

    def processes(self) -> int:
        """Return how many processes and threads it has now."""
        return int(self._read("pids.current") or 0)

    def _table(self, name: str) -> dict[str, int]:
        """Read a file that has a name and a number in each line."""
        return {key: int(number) for key, number in map(str.split, self._read(name).splitlines())}

    def _read(self, name: str) -> str:
        try:
            return (self.folder / name).read_text().strip()
        except OSError:
            return ""


class Quota(NamedTuple):
    """The lowest limits of some control groups. Infinity means that there is no limit."""

    cores: float = math.inf
    memory: float = math.inf
    """The limit of memory, in bytes."""


@cache
def own() -> list[ControlGroup]:
    """Return the groups whose limits apply to this process."""
    try:
        return groups_of(Path("/proc/self/cgroup").read_text(), ROOT)
    except OSError:  # not Linux
        return []


@cache
def own_quota() -> Quota:
    """Return the limits of this process."""
    return quota_of(own())


def groups_of(membership: str, root: Path) -> list[ControlGroup]:
    """Return the groups of a process. `membership` is the text of its /proc/self/cgroup, which lists them.

    Each group is a folder below `root`, and the limits of its parent groups also apply to it. Inside a container, often
    only the container's own group is visible. Its files are then directly in `root`.
    """
    folders = []
    for line in membership.splitlines():
        _, controllers, group = line.split(":", 2)
        folders.append(root / controllers)
        for part in Path(group).parts[1:]:
            folders.append(folders[-1] / part)
    return [ControlGroup(folder) for folder in folders if folder.is_dir()]


def quota_of(groups: Iterable[ControlGroup]) -> Quota:
    """Return the lowest limits of these groups."""
    quota = Quota()
    for group in groups:
        quota = Quota(min(quota.cores, group.max_cores()), min(quota.memory, group.max_memory()))
    return quota


def _limit(text: str) -> float:
    """Return a limit as a number. If `text` is empty, "max" or "-1", there is no limit, and the result is infinity."""
    return int(text) if text.isdigit() else math.inf
