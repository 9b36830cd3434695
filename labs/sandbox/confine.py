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

from labs.processes import process_control
from labs.sandbox import build_seccomp, foreign_socket, landlock, linux_api, namespaces, seccomp, users
from labs.sandbox.layers import LayerName
from labs.sandbox.limits import NO_CORE_DUMP, Limits
from labs.sandbox.users import User

# /dev/zero is left out: by mapping it, a server could use memory that the harness cannot measure.
DEVICES: Final = ("/dev/null", "/dev/random", "/dev/urandom")
PROC_FILES: Final = (
    "/proc/cpuinfo",
    "/proc/meminfo",
    "/proc/stat",
    "/proc/self/cgroup",
    "/proc/self/maps",
    "/proc/self/stat",
    "/proc/self/statm",
    "/proc/self/status",
)
"""Files that programs read to learn about the machine and about themselves.

The rest of /proc stays closed. For example, by reading the list of mounts, a server could delay the start of others.
"""
SITE_PACKAGES: Final = tuple(site.getsitepackages())
"""The folders of installed packages. Servers may list them, because otherwise Python could not import from them.

If the harness was installed by pip, its own files are there, too. Servers can see their names, but cannot read them.
"""
CONFINE_TIMEOUT: Final = 10.0
"""The time limit for confining a process, in seconds. Normally it takes milliseconds."""
MAX_DESCRIPTORS: Final = 2**20
"""A number above all descriptors that a fork server ever has."""
KERNEL_LIMIT_FACTOR: Final = 1.5
"""The kernel's limits for the number of processes and for the disk are our own limits times this factor. So a server
can exceed our limit, and the harness can report it."""
CONFINED_MESSAGE: Final = "confined"
"""The new process sends this word once confined. The number of its `ConfinedProcess.listener` follows, if any."""
MAX_MESSAGE_BYTES: Final = 60_000
"""The maximum length of an error message, in bytes."""
PROCEED_MESSAGE: Final = b"go"
"""The fork server's answer to `CONFINED_MESSAGE`. After it, the new process may run the submission."""
OOM_SCORE_ADJ_MAX: Final = 1000
"""If memory runs out, Linux kills processes with this score first."""


class SandboxSettings(msgspec.Struct, frozen=True):
    """The settings of the sandbox that a fork server needs."""

    layers: list[LayerName]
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
    """Whether the process is a build instead of a server."""
    libraries: list[str] | None = None
    """As in `Sandbox.libraries`."""


class ConfinementFailed(Exception):
    """A layer of the sandbox could not be activated, so the submission's code was not run."""


class ConfinedProcess(NamedTuple):
    """A confined process."""

    pid: int
    listener: int | None
    """The descriptor at which the process's system calls arrive if the harness has to answer them (seccomp.py).

    None without the layer "links".
    """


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


def start(settings: SandboxSettings, files_and_user: FilesAndUser, body: Callable[[], NoReturn]) -> ConfinedProcess:
    """Fork a child, confine it, and let it run `body`.

    The child has its own session, and dies with this process. Raises `ConfinementFailed`.
    """
    if "calls" in settings.layers and not settings.builds:
        # This call only fills two caches, which all children inherit: the table of system calls, and the filter for a
        # process with the id 1. Each server has this id if it has its own PID namespace.
        seccomp.program("links" in settings.layers, 1)
    ours, theirs = socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
    fork_server = os.getpid()
    try:
        pid = namespaces.fork_into_namespaces() if "processes" in settings.layers else os.fork()
    except OSError as error:
        raise ConfinementFailed(f"no new process: {error}") from None
    if pid == 0:
        ours.close()
        _run_child(settings, files_and_user, body, theirs, fork_server)
    theirs.close()
    with ours:
        ours.settimeout(CONFINE_TIMEOUT)
        try:
            return _wait_until_confined(pid, ours)
        except OSError as error:
            process_control.kill(pid)
            raise ConfinementFailed(f"the new process does not answer: {error}") from None


def _wait_until_confined(pid: int, ours: socket.socket) -> ConfinedProcess:
    """Wait in the fork server until the child is confined."""
    message = ours.recv(MAX_MESSAGE_BYTES).decode()
    if not message.startswith(CONFINED_MESSAGE):
        os.waitpid(pid, 0)
        raise ConfinementFailed(message or "the new process exited")
    descriptor = message.removeprefix(CONFINED_MESSAGE)
    listener = foreign_socket.duplicate_descriptor(pid, int(descriptor)) if descriptor else None
    ours.send(PROCEED_MESSAGE)
    return ConfinedProcess(pid, listener)


def _run_child(
    settings: SandboxSettings,
    files_and_user: FilesAndUser,
    body: Callable[[], NoReturn],
    fork_server: socket.socket,
    parent: int,
) -> NoReturn:
    """Confine this new child process, and run `body`.

    This function does not return, so the child never runs the fork server's code.
    """
    try:
        signal.set_wakeup_fd(-1)
        os.setsid()
        process_control.redirect_output(files_and_user.log)
        _die_first()
        _restrict_files(settings, files_and_user)
        _limit(settings.limits, files_and_user.user)
        _drop_privileges(settings, files_and_user.user)
        os.environ.update(HOME=str(files_and_user.folder), TMPDIR=str(files_and_user.folder))
        if "processes" in settings.layers:
            process_control.die_with_parent(0)  # a parent outside the namespace has pid 0
        else:
            process_control.become_subreaper()  # adopt orphans, so that the fork server inherits them when we die
            process_control.die_with_parent(parent)
        listener = _filter_calls(settings)
        message = CONFINED_MESSAGE if listener is None else f"{CONFINED_MESSAGE}{listener}"
        # If the fork server has died, these calls fail, and the new process ends.
        fork_server.send(message.encode())
        if not fork_server.recv(len(PROCEED_MESSAGE)):
            os._exit(1)
    except BaseException as error:
        why = str(error) if isinstance(error, OSError) else traceback.format_exc()
        with contextlib.suppress(OSError):
            fork_server.send(why[-MAX_MESSAGE_BYTES:].encode())
        os._exit(1)
    try:
        fork_server.detach()
        _close_descriptors()
        body()
    except BaseException:
        traceback.print_exc()
    finally:
        sys.stderr.flush()
        os._exit(1)


def _close_descriptors() -> None:
    """Keep only stdin, stdout and stderr.

    In some builds of Python, such as conda's, `os.closerange` makes one call for each number, and takes a second.
    """
    try:
        linux_api.syscall(linux_api.SYS_close_range, 3, MAX_DESCRIPTORS, 0)
    except OSError:  # Linux before 5.9
        os.closerange(3, MAX_DESCRIPTORS)


def _restrict_files(settings: SandboxSettings, files_and_user: FilesAndUser) -> None:
    """Apply the layers "processes" and "landlock", and enter the folder of the process."""
    folder = str(files_and_user.folder)
    devices = (*DEVICES, "/dev/zero") if settings.builds else DEVICES
    has_own_tmp = settings.builds and "processes" in settings.layers
    if "processes" in settings.layers:
        tmp = f"{folder}/tmp" if has_own_tmp else ""
        namespaces.map_current_user()
        namespaces.enter_root(str(files_and_user.root), settings.readable, [folder, *devices], tmp)
    os.chdir(files_and_user.folder)
    linux_api.prctl(linux_api.PR_SET_NO_NEW_PRIVS, 1)  # Landlock and seccomp need this
    with contextlib.suppress(OSError):
        linux_api.prctl(linux_api.PR_SET_THP_DISABLE, 1)  # no huge pages: one used byte would keep all of one in memory
    if "landlock" in settings.layers:
        if has_own_tmp:  # then /proc and /tmp show nothing but the build itself
            readable = [*settings.readable, "/proc"]
            writable = [folder, "/tmp"]
        else:
            readable = [*settings.readable, *PROC_FILES]
            writable = [folder]
        landlock.restrict(readable, writable, devices, SITE_PACKAGES, settings.builds)


def _filter_calls(settings: SandboxSettings) -> int | None:
    """Apply the layers "calls" and "links". Return the listener, if there is one."""
    if "calls" in settings.layers and settings.builds:
        seccomp.load(build_seccomp.program(settings.layers))
    elif "calls" in settings.layers:
        return seccomp.install(ask="links" in settings.layers)
    return None


def _die_first() -> None:
    """If the machine runs out of memory, let Linux kill this process before any process of the harness."""
    with contextlib.suppress(OSError), open("/proc/self/oom_score_adj", "wb", buffering=0) as file:
        file.write(str(OOM_SCORE_ADJ_MAX).encode())


def _drop_privileges(settings: SandboxSettings, user: User | None) -> None:
    """Change the user, and give up root's privileges."""
    if "privileges" in settings.layers:
        linux_api.forbid_new_capabilities()
    if user is not None:
        users.become(user)
    if "privileges" in settings.layers:
        linux_api.drop_capabilities()


def _limit(limits: Limits, user: User | None) -> None:
    """Set the kernel's limits for this process."""
    wanted = {
        resource.RLIMIT_DATA: limits.memory,
        resource.RLIMIT_FSIZE: max(limits.disk, limits.output),
        resource.RLIMIT_NOFILE: limits.files,
        resource.RLIMIT_CORE: NO_CORE_DUMP,
    }
    if user is not None:  # the kernel counts all processes of a user together, so this limit needs a separate user
        wanted[resource.RLIMIT_NPROC] = int(limits.processes * KERNEL_LIMIT_FACTOR)
    process_control.lower_limits(wanted)
