"""The processors, memory and processes that the harness may use. In a container, this is less than the machine has."""

import math
import os
import resource
from contextlib import suppress
from typing import Final, NamedTuple

import psutil

from common import platforms
from labs.machine import control_groups

TESTS_PER_CORE: Final = 4
"""Run this many tests with real processes on each core. Such tests mostly wait, so a core can run several.

With a Paxos that has no leader, four tests already keep a core busy. More would save no time, and would bring such a
solution closer to its time limits.
"""
TEST_MEMORY: Final = 250 * 2**20
"""Memory for one running test with its servers, in bytes. Most tests need half of it."""
HARNESS_MEMORY: Final = 100 * 2**20
"""Memory for the rest of the harness, in bytes."""
HARNESS_THREADS: Final = 4 + min(32, (os.cpu_count() or 1) + 4)
"""The threads that the harness and its fork server start for one test. The sandbox also uses asyncio's thread pool."""
SERVER_THREADS: Final = {"python": 2, "go": 10}
OTHER_SERVER_THREADS: Final = 30
"""The threads of one server, by its language, with the one that makes its connections in the sandbox.

The number for other languages is an estimate for Java.
"""
LARGE_TEST_SERVERS: Final = 25
"""Tests that run side by side each get room for this many servers and clerks. Few tests have more."""


def processes_of_test(language: str = "python", servers: int = LARGE_TEST_SERVERS) -> int:
    """Estimate how many processes a test with this many servers and clerks needs. On Linux, threads count, too."""
    threads = SERVER_THREADS.get(language if platforms.LINUX else "python", OTHER_SERVER_THREADS)
    return HARNESS_THREADS + servers * threads


TEST_PROCESSES: Final = processes_of_test()
"""The estimate for servers in Python."""


class ProcessLimit(NamedTuple):
    """A limit for the number of processes. On Linux, each thread counts as one."""

    name: str
    """The name by which a user or an administrator knows it."""
    limit: int
    used: int

    @property
    def free(self) -> int:
        """How many more processes may start."""
        return self.limit - self.used


def cores() -> float:
    """Return how many processors this process may use. 0.5 means half of one."""
    return min(platforms.usable_cores(), control_groups.own_quota().cores)


def memory() -> float:
    """Return how many bytes of memory this process may use, together with everything else in its container."""
    return min(psutil.virtual_memory().total, control_groups.own_quota().memory)


def free_memory() -> float:
    """Return how many of these bytes are not in use now."""
    return min([psutil.virtual_memory().available, *(group.free_memory() for group in control_groups.own())])


def process_limit() -> ProcessLimit | None:
    """Return the limit for processes that leaves the least room now, or None if there is no limit."""
    limits = []
    of_user, _ = resource.getrlimit(resource.RLIMIT_NPROC)
    if of_user != resource.RLIM_INFINITY and os.getuid() != 0:  # the kernel ignores this limit for root
        limits.append(ProcessLimit("ulimit -u", of_user, _processes_of_user()))
    groups = [group for group in control_groups.own() if group.max_processes() != math.inf]
    limits += [ProcessLimit("pids.max", int(group.max_processes()), group.processes()) for group in groups]
    return min(limits, key=lambda limit: limit.free, default=None)


def max_parallel_tests(per_core: int, processes: int = TEST_PROCESSES) -> int:
    """Return how many tests to run at the same time, if each core can run `per_core`, and each has these processes."""
    fitting = [per_core * cores(), (memory() - HARNESS_MEMORY) // TEST_MEMORY]
    if limit := process_limit():
        fitting.append(limit.free // processes)
    return max(1, round(min(fitting)))


def _processes_of_user() -> int:
    """Count the user's processes in the way in which the kernel does for `ulimit -u`."""
    user = os.getuid()
    count = 0
    for pid in psutil.pids():
        with suppress(OSError, psutil.Error):  # the process has ended
            if not platforms.LINUX:
                count += psutil.Process(pid).uids().real == user
            elif os.stat(f"/proc/{pid}").st_uid == user:  # with psutil, thousands of processes would take too long
                count += len(os.listdir(f"/proc/{pid}/task"))
    return count
