"""Confine a new process before it runs the first line of a submission.

Grading starts thousands of servers. So the new process uses strings for its paths, because `Path` is slower.
"""

import contextlib
import os
import resource
import signal
import site
import socket
import sys
import traceback
from collections.abc import Callable
from pathlib import Path
from typing import Final, NamedTuple, NoReturn

import msgspec

from labs.processes import system
from labs.sandbox import build_filter, foreign, kernel, landlock, namespaces, seccomp, users
from labs.sandbox.layers import Name
from labs.sandbox.limits import NO_CORE, Limits
from labs.sandbox.users import User

# Without /dev/zero, because by mapping it, a server can use memory that the harness does not find.
DEVICES: Final = ("/dev/null", "/dev/random", "/dev/urandom")
PROC: Final = (
    *(f"/proc/{name}" for name in ("cpuinfo", "meminfo", "stat")),
    *(f"/proc/self/{name}" for name in ("cgroup", "maps", "stat", "statm", "status")),
)
"""Files that programs read to learn about the machine and about themselves. The rest of /proc stays closed.
By reading the list of mounts, a server could delay the start of all others."""
PACKAGES: Final = tuple(site.getsitepackages())
"""Python can only import a package if it can list the folder of all packages. If the harness was installed by pip, its
own files are there, too. Servers can see their names, but cannot read them."""
ANSWER_LIMIT: Final = 10.0
"""The time limit for confining a process, in seconds. Normally it takes milliseconds."""
MOST_DESCRIPTORS: Final = 2**20
"""More open files than a keeper ever has."""
OVERSHOOT: Final = 1.5
"""The kernel's limits for the number of processes and for the disk are our own limits times this factor. So a server
can exceed our limit, and the harness can report it."""
CONFINED: Final = "confined"
"""The new process sends this word when it is confined, and after it the descriptor of its listener, if there is one."""
MOST_WORDS: Final = 60_000
"""The maximum length of an error message, in bytes."""


class SandboxSettings(msgspec.Struct, frozen=True):
    """The settings of the sandbox that a keeper needs."""

    layers: list[Name]
    limits: Limits
    readable: list[str]
    """The files and folders that servers may read besides their own folder."""
    solutions: list[str]
    """The folders of the reference solution's packages that the servers may import. They get copies."""
    messages: list[str] = []
    """The files with the official messages of the lab. The servers get copies."""
    builds_on: tuple[str, ...] = ()
    """The packages of other labs that the lab imports."""
    builds: bool = False
    """Whether the process is a build, and no server."""


class Unconfined(Exception):
    """A layer of the sandbox could not be activated, so the submission's code was not run."""


class Started(NamedTuple):
    """A confined process."""

    pid: int
    listener: int | None
    """With the layer "links", the calls of the process that we have to answer arrive here (seccomp.py). Else None."""


class FilesAndUser(NamedTuple):
    """The files and the user of a confined process."""

    folder: Path
    """Its current folder, which it may write to."""
    log: Path
    """The file for its output. The process cannot open this file itself."""
    root: Path
    """An empty folder, in which the layer "processes" builds a file system for the process."""
    user: User | None
    """The process runs as this user. None without the layer "user"."""


def start(plan: SandboxSettings, place: FilesAndUser, body: Callable[[], NoReturn]) -> Started:
    """Fork a child, confine it, and let it run `body`.

    The child has its own session, and dies with this process. Raises `Unconfined`.
    """
    if "calls" in plan.layers and not plan.builds:
        # All children inherit the parsed table of calls, and those with the id 1 the filter.
        seccomp.program("links" in plan.layers, 1)
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    keeper = os.getpid()
    try:
        pid = namespaces.fork_server() if "processes" in plan.layers else os.fork()
    except OSError as error:
        raise Unconfined(f"no new process: {error}") from None
    if pid == 0:
        ours.close()
        _live(plan, place, body, theirs, keeper)
    theirs.close()
    with ours:
        ours.settimeout(ANSWER_LIMIT)
        try:
            return _accompany(pid, ours)
        except OSError as error:
            system.kill(pid)
            raise Unconfined(f"the new process does not answer: {error}") from None


def _accompany(pid: int, ours: socket.socket) -> Started:
    """Wait in the keeper until the child is confined."""
    said = ours.recv(MOST_WORDS).decode()
    if not said.startswith(CONFINED):
        os.waitpid(pid, 0)
        raise Unconfined(said or "the new process ended")
    listener = said.removeprefix(CONFINED)
    taken = foreign.take(pid, int(listener)) if listener else None
    ours.send(b"go")
    return Started(pid, taken)


def _live(
    plan: SandboxSettings, place: FilesAndUser, body: Callable[[], NoReturn], keeper: socket.socket, parent: int
) -> NoReturn:
    """Confine this new child process, and run `body`.

    This function does not return, so the child never runs the keeper's code.
    """
    try:
        signal.set_wakeup_fd(-1)
        os.setsid()
        system.redirect(place.log)
        _die_first()
        devices = (*DEVICES, "/dev/zero") if plan.builds else DEVICES
        tmp = f"{place.folder}/tmp" if plan.builds and "processes" in plan.layers else ""
        if "processes" in plan.layers:
            namespaces.keep_user()
            namespaces.enter_root(str(place.root), plan.readable, [str(place.folder), *devices], tmp)
        os.chdir(place.folder)
        kernel.prctl(kernel.PR_SET_NO_NEW_PRIVS, 1)
        with contextlib.suppress(OSError):
            kernel.prctl(kernel.PR_SET_THP_DISABLE, 1)  # a part of a large page would keep all of it in memory
        if "landlock" in plan.layers:
            proc, own = (("/proc",), ["/tmp"]) if tmp else (PROC, [])  # these show nothing but the build itself
            landlock.restrict([*plan.readable, *proc], [str(place.folder), *own], devices, PACKAGES, plan.builds)
        _limit(plan.limits, place.user)
        _become_nobody(plan, place.user)
        os.environ.update(HOME=str(place.folder), TMPDIR=str(place.folder))
        if "processes" not in plan.layers:
            system.become_subreaper()  # adopt orphans, so that the keeper inherits them when we die
        system.die_with_parent(0 if "processes" in plan.layers else parent)  # a parent outside the namespace has pid 0
        listener = _filter_calls(plan)
        # If the keeper has died, these calls fail, and the new process ends.
        keeper.send(f"{CONFINED}{'' if listener is None else listener}".encode())
        if not keeper.recv(2):
            os._exit(1)
    except BaseException as error:
        why = str(error) if isinstance(error, OSError) else traceback.format_exc()
        with contextlib.suppress(OSError):
            keeper.send(why[-MOST_WORDS:].encode())
        os._exit(1)
    try:
        keeper.detach()
        os.closerange(3, MOST_DESCRIPTORS)
        body()
    except BaseException:
        traceback.print_exc()
    finally:
        sys.stderr.flush()
        os._exit(1)


def _filter_calls(plan: SandboxSettings) -> int | None:
    """Apply the layers "calls" and "links". Return the listener, if there is one."""
    if "calls" in plan.layers and plan.builds:
        seccomp.load(build_filter.program(plan.layers))
    elif "calls" in plan.layers:
        return seccomp.install(ask="links" in plan.layers)
    return None


def _die_first() -> None:
    """If the machine runs out of memory, let Linux kill this process before any process of the harness."""
    with contextlib.suppress(OSError), open("/proc/self/oom_score_adj", "wb", buffering=0) as file:
        file.write(b"1000")


def _become_nobody(plan: SandboxSettings, user: User | None) -> None:
    """Change the user, and give up root's privileges."""
    if "privileges" in plan.layers:
        kernel.bar_capabilities()
    if user is not None:
        users.become(user)
    if "privileges" in plan.layers:
        kernel.drop_capabilities()


def _limit(limits: Limits, user: User | None) -> None:
    """Set the kernel's limits for this process. The kernel counts all processes of a user together."""
    wanted = {
        resource.RLIMIT_DATA: limits.memory,
        resource.RLIMIT_FSIZE: max(limits.disk, limits.output),
        resource.RLIMIT_NOFILE: limits.files,
        resource.RLIMIT_CORE: NO_CORE,
    }
    if user is not None:
        wanted[resource.RLIMIT_NPROC] = int(limits.processes * OVERSHOOT)
    system.lower_limits(wanted)
