"""Count and remove the processes and files that a run has left behind. There should be none."""

import contextlib
import tempfile
import zlib
from collections.abc import Collection, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import psutil

from labs.processes import process_control
from labs.processes.untrusted_files import find
from labs.support.files import is_system_file, remove_tree
from labs.support.text import pluralize

FORK_SERVER_MODULES: Final = frozenset({"labs.processes.forkserver", "labs.sandbox.confined_forkserver"})
"""The modules that a fork server can run."""
FIRST_HIGH_ID: Final = 0x60000000
"""The first id for the users and groups that the sandbox gives to servers. No machine uses ids that are this high."""
FIRST_LOW_ID: Final = 20_000
"""The first id to use in containers that have only 65,536 ids."""
HIGH_ID_COUNT: Final = 0x60000000
LOW_ID_COUNT: Final = 40_000
"""How many ids are used, from `FIRST_HIGH_ID` or from `FIRST_LOW_ID` on."""
EXIT_TIMEOUT: Final = 5
"""Seconds to wait for the end of killed processes."""
GRACE_SECONDS: Final = 1.0
"""A process that ends by itself within this time was not left behind."""
_UNREADABLE: Final = (psutil.Error, OSError, SystemError)
"""What psutil raises for a process that has ended, or that we may not inspect.

On macOS, psutil 7.2 sometimes raises `SystemError` when it reads the arguments or the environment of such a process.
"""


@dataclass(frozen=True, slots=True)
class Leftovers:
    """The number of processes and socket files that were left at the end of a run."""

    processes: int
    sockets: int

    def sentence(self) -> str:
        """Return the last line of a run's output."""
        return f"left behind: {pluralize(self.processes, 'process')}, {pluralize(self.sockets, 'socket file')}"


def make_net_folder(run: str, parent: Path | None) -> Path:
    """Create a folder for socket files. Every user can open files in it, but only the harness can list them."""
    folder = Path(tempfile.mkdtemp(prefix=_net_prefix(run), dir=parent))
    folder.chmod(0o711)
    return folder


def _net_prefix(run: str) -> str:
    return f"lab-{run}-net-"


def jail_prefix(run: str, fork_server: int | str) -> str:
    """Return the prefix of the folder with a fork server's copy of the submission. `fork_server` is a process id."""
    return f"lab-{run}-cell-{fork_server}-"


def remove_jails(run: str, fork_server: int | str = "*") -> None:
    """Delete the copy of the submission that a fork server left behind. By default, delete all copies of the run."""
    for jail in Path(tempfile.gettempdir()).glob(f"{jail_prefix(run, fork_server)}*"):
        remove_tree(jail)


def kill_leftovers(run: str, *folders: Path) -> Leftovers:
    """Count the processes of a run and its socket files, then remove both.

    The socket files are in folders made by `make_net_folder`, and in folders named `net` below `folders`. If a fork
    server was killed, its copy of the submission is removed, too.

    Close the run's fork servers first, because they are processes of the run, too.
    """
    processes = list(belonging(run))
    if processes:  # the fork server of a worker that has just crashed needs a moment to notice that, and to end
        psutil.wait_procs(processes, timeout=GRACE_SECONDS)
        processes = list(belonging(run))
    nets = [net for folder in folders for net in find(folder, "net")]
    nets += Path(tempfile.gettempdir()).glob(f"{_net_prefix(run)}*")
    sockets = []
    for net in nets:
        sockets += [file for file in net.rglob("*") if not file.is_dir() and not is_system_file(file.name)]
    for process in processes:
        with contextlib.suppress(*_UNREADABLE):
            process.kill()
    psutil.wait_procs(processes, timeout=EXIT_TIMEOUT)
    for file in sockets:
        file.unlink(missing_ok=True)
    remove_jails(run)
    return Leftovers(len(processes), len(sockets))


def belonging(run: str) -> Iterator[psutil.Process]:
    """Yield every process that was started by a fork server of the run or by its servers, except zombies."""
    for pid in psutil.pids():  # `process_iter` caches processes, and may return an old one with the same pid
        if _belongs(pid, run):
            with contextlib.suppress(*_UNREADABLE):
                yield psutil.Process(pid)


def kill_orphans(run: str, servers: Collection[int], fork_servers: Collection[int]) -> None:
    """Kill the processes that this process inherited from a dead fork server, and wait for them.

    These are the dead fork server's servers and the processes that they had started. `fork_servers` are the process ids
    of the living fork servers, which are not killed. `servers` are the process ids of the dead fork server's servers.
    We cannot recognize these by `LAB_RUN`, because some may be dead, too, and the environment of a dead process cannot
    be read.
    """

    def is_orphan(pid: int) -> bool:
        return pid in servers or (pid not in fork_servers and _belongs(pid, run))

    process_control.kill_children(is_orphan)


def kill_servers(harness: int) -> None:
    """Kill all servers below the harness process with this id. Their fork servers stay, to delete files."""
    for child in process_control.children(harness):
        with contextlib.suppress(*_UNREADABLE):
            is_fork_server = any(word in FORK_SERVER_MODULES for word in psutil.Process(child).cmdline())
            if is_fork_server:
                for server in process_control.children(child):
                    process_control.kill(server)
            else:
                kill_servers(child)


def _belongs(pid: int, run: str) -> bool:
    """Whether a process belongs to the run: it has the run's group, or the run's id in its environment."""
    try:
        process = psutil.Process(pid)
        if process.status() == psutil.STATUS_ZOMBIE:
            return False
        return process.gids().real == group_of(run) or process.environ().get("LAB_RUN") == run
    except _UNREADABLE:  # the process has ended, or belongs to another user: it is not ours
        return False


def group_of(run: str) -> int:
    """Return the group of a run's servers, if the sandbox runs them as other users."""
    first, count = sandbox_id_range()
    return first + zlib.crc32(run.encode()) % count


def sandbox_id_range() -> tuple[int, int]:
    """Return the range of ids for the sandbox's users and groups: the first id, and the number of ids."""
    uid_map = Path("/proc/self/uid_map")
    ranges = uid_map.read_text().splitlines() if uid_map.exists() else []
    for line in ranges:
        first, _, count = map(int, line.split())
        if first <= FIRST_HIGH_ID < first + count:
            return FIRST_HIGH_ID, HIGH_ID_COUNT
    return FIRST_LOW_ID, LOW_ID_COUNT
