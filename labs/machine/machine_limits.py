"""Find out whether a limit of the machine has made a test fail, and say what the limit is called.

A limit is to blame only if there is a sign that it was reached, such as the error "Too many open files", and if it is
also below what a correct solution needs. The sign alone would excuse a solution that leaks files, or that only prints
these words. The low limit alone would excuse every mistake that a student makes on that machine.
"""

import ctypes
import errno
import math
import os
import re
import resource
import subprocess
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

import psutil

from common import platforms
from labs.machine import available_resources, control_groups
from labs.machine.available_resources import processes_of_test
from labs.support import disk_space, soft_limits
from labs.support.clean_environment import GO_CORES_VARIABLE
from labs.support.exit_status import LimitReached
from labs.support.soft_limits import MIB, PREFIX, Limit, Need

DISK_IS_FULL: Final = f"{PREFIX}disk space is reached: the disk is full, or your quota is used up. Free some space."

MAX_SERVERS: Final = 40
"""The largest tests have this many servers and clerks."""
AMPLE_PROCESSES: Final = 4096
"""If this many more processes may start, only a fork bomb reaches the limit."""
M_ARENA_MAX: Final = -8
"""The option of glibc's `mallopt` for the number of heaps."""

_KILLED: Final = r"SIGKILL|signal 9\b|status -9\b|signal: killed"
_OUT_OF_CPU_TIME: Final = r"SIGXCPU|signal 24\b|status -24\b|CPU time limit exceeded"
_NO_THREAD: Final = r"(can't|unable to) start (new|watchdog) thread|failed to create new OS thread|pthread_create"
_NO_TEMPORARY_FILE: Final = r"No usable temporary directory"
_NO_MEMORY: Final = (
    rf"MemoryError|out of memory|cannot allocate|failed to (reserve|allocate|map segment)|SIGSEGV|SIGABRT|{_NO_THREAD}"
)
_SIGNS: Final = {
    "processes": rf"Resource temporarily unavailable|(cannot|can't) fork|unable to create native thread|{_NO_THREAD}",
    "open files": rf"Too many open files|{_NO_TEMPORARY_FILE}",
    "address space": _NO_MEMORY,
    "data": _NO_MEMORY,
    "file size": rf"File too large|SIGXFSZ|File size limit exceeded|{_NO_TEMPORARY_FILE}",
    "CPU time": f"{_OUT_OF_CPU_TIME}|{_KILLED}",  # Go ignores SIGXCPU, and is killed a second later
    "memory": _KILLED,
}
"""For each resource, what Python, Go, the shell and the harness say if there is no more of it."""
_NO_SPACE: Final = r"No space left on device|quota exceeded"


def limits(language: str = "python") -> list[Limit]:
    """Return the limits that this machine sets, with the needs of a solution in this language."""
    found = []
    if processes := _process_limit():
        need = Need(harness=available_resources.HARNESS_THREADS, server=processes_of_test(language, MAX_SERVERS))
        found.append(Limit("processes", processes.name, processes.limit, need, processes.used))
    found += soft_limits.finite(language)
    if (memory := control_groups.own_quota().memory) < psutil.virtual_memory().total:
        needed = available_resources.HARNESS_MEMORY + available_resources.TEST_MEMORY
        found.append(Limit("memory", "the container's memory.max", memory, Need(needed, needed, "MiB", MIB)))
    return found


def _process_limit() -> available_resources.ProcessLimit | None:
    try:
        return available_resources.process_limit()
    except OSError:  # counting the processes needs an open file
        return None


def economize() -> None:
    """Let this process and its children use less of the resources that this machine limits."""
    limit = _process_limit()
    if platforms.LINUX and limit and limit.free < AMPLE_PROCESSES:  # only Linux counts threads
        # Go starts a compiler for each core, and each of its programs starts a thread for each core.
        os.environ[GO_CORES_VARIABLE] = "2"
    if soft_limits.limit_of(resource.RLIMIT_AS).value != math.inf:
        # glibc reserves 64 MiB of address space for each thread, even if that leaves nothing for Python.
        os.environ["MALLOC_ARENA_MAX"] = "1"
        with suppress(OSError, AttributeError):  # another C library
            ctypes.CDLL(None).mallopt(M_ARENA_MAX, 1)


def reached_by_servers(output: Iterable[str], language: str, servers: int) -> Limit | None:
    """Return the limit that is to blame for a failed test, or None. Call this when the test's servers have ended.

    `output` has the failure's message and the logs. It is read only if a limit is low.
    """
    low = []
    for limit in limits(language):
        needed = processes_of_test(language, servers) if limit.resource == "processes" else limit.need.server
        if limit.free < needed:
            low.append(limit)
    return _first_with_sign(low, output)


def reached_by_harness(output: str, language: str = "python") -> Limit | None:
    """Return the limit that has stopped a process of the harness or a compiler, or None. `output` is its error."""
    low = []
    for limit in limits(language):
        # Our processes add up the CPU time of many tests, so no limit is high enough for all runs.
        is_out_of_time = limit.resource == "CPU time" and re.search(_OUT_OF_CPU_TIME, output)
        # Nor can we say how much memory the compilers of all running builds need. This is how Go reports their death.
        is_out_of_memory = limit.resource == "memory" and "signal: killed" in output
        if is_out_of_time or is_out_of_memory or (limit.is_too_low and limit.resource != "processes"):
            low.append(limit)
    return _first_with_sign(low, [output])


def reached_together(output: Iterable[str], language: str = "python") -> Limit | None:
    """Return the limit for processes if `output` shows that it was reached, even if there is enough room again.

    Other tests or programs may have taken the room for a moment. But so may a solution that leaks threads.
    """
    shared = [limit for limit in limits(language) if limit.resource == "processes" and limit.free < AMPLE_PROCESSES]
    return _first_with_sign(shared, output)


def has_few_processes_left(language: str) -> bool:
    """Whether the limit for processes is so close that other tests may have reached it a moment ago.

    If it is not, a server's error has another cause. A socket, too, can be "temporarily unavailable".
    """
    limit = _process_limit()
    return limit is not None and limit.free < max(limit.limit / 2, 2 * processes_of_test(language, MAX_SERVERS))


def _first_with_sign(candidates: list[Limit], output: Iterable[str]) -> Limit | None:
    text = "\n".join(output) if candidates else ""
    return next((limit for limit in candidates if re.search(_SIGNS[limit.resource], text, re.IGNORECASE)), None)


def explain(error: BaseException | str, language: str = "python", folder: Path | None = None) -> str:
    """Return a message about the limit that has caused an error outside of a solution's servers, or "".

    `error` may be the output of a failed process. `folder` is where that process has written its files.
    """
    if isinstance(error, LimitReached):
        return str(error)
    text = error if isinstance(error, str) else text_of(error)
    if folder and re.search(_NO_SPACE, text, re.IGNORECASE) and disk_space.is_full(folder):
        return DISK_IS_FULL
    limit = reached_by_harness(text, language) or reached_together([text], language)
    return limit.message() if limit else ""


def raise_if_reached(error: BaseException | str, language: str = "python") -> None:
    """Raise `LimitReached` if `explain` finds a limit that has caused this error."""
    if message := explain(error, language):
        raise LimitReached(message)


def text_of(error: BaseException) -> str:
    """Return the texts of an exception and of those that have led to it."""
    parts = []
    for each in chain_of(error):
        parts.append(f"{type(each).__name__}: {each}")
        if isinstance(each, subprocess.CalledProcessError):
            parts += [repr(each.stdout), repr(each.stderr)]
    return "\n".join(parts)


def chain_of(error: BaseException | None) -> Iterator[BaseException]:
    """Yield an exception and those that have led to it, even if `raise … from None` hides them."""
    seen = set()
    while error is not None and id(error) not in seen:
        seen.add(id(error))
        yield error
        error = error.__cause__ or error.__context__


def with_effect(limit: str, error: str) -> str:
    """Return the message about a limit, followed by the first line of the error that the limit has caused."""
    headline = error.strip().partition("\n")[0]
    return f"{limit}\nThis happened: {headline}" if headline and headline != limit else limit


def is_shared(message: str) -> bool:
    """Whether the limit that a message names is for many processes together, so that other tests matter."""
    return message.startswith((f"{PREFIX}processes", f"{PREFIX}memory", DISK_IS_FULL))


def memory_advice() -> str:
    """Say what to do about a test during which Linux has killed a process for lack of memory."""
    limit = next((each for each in limits() if each.resource == "memory"), None)
    if limit is None:
        return "Close other programs, and check whether your servers keep growing."
    facts = f"{limit.name} is {limit.amount(limit.value)}"
    return f"Here, {facts}. Unless your servers keep growing, ask the administrator for more memory."


def message_in(output: str) -> str:
    """Return the message about a limit with which a `lab` command has ended, or ""."""
    found = re.search(f"^lab: ({PREFIX}.*)", output, re.MULTILINE)
    return found[1] if found else ""


def nearly_used_up_files() -> Limit | None:
    """Return the limit for open files if it is too low, and this process has used more than half of it.

    A process without free descriptors may show no error: its connections only fail, like those of a dead server.
    """
    limit = soft_limits.limit_of(resource.RLIMIT_NOFILE)
    try:
        return limit if limit.is_too_low and psutil.Process().num_fds() > limit.value / 2 else None
    except OSError as error:
        return limit if error.errno == errno.EMFILE else None
