"""The folder in which `lab up --data DIR` keeps the data of a cluster.

| in the folder | content |
|---|---|
| `cluster.json` | Which cluster this is (`ClusterDescription`). It is written when the first start has succeeded. |
| `disks/NAME/` | The files of the server NAME. |
| `lives/NAME` | How often this server was started before. A server that has lost its files needs this number. |
| `clients/NAME` | The links with which other programs call the servers. `labs/store.py` uses them. |
| `net` | A symbolic link to the socket files of the running cluster. It leads nowhere if the cluster does not run. |
| `run` | The id of the run that has used this folder last, and the folder's inode number. A copy has another inode. |
| `.lock` | The lock that other machines see, if the folder is on NFS. |

The folder is locked while a cluster uses it. The system removes the lock when `lab up` ends, even if it is killed.
"""

import fcntl
import os
import re
import shutil
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Final

import msgspec

from common import links, platforms
from labs.live.layouts import Launch, Layout
from labs.processes import leftovers
from labs.support import file_locks
from labs.support.exit_status import BadUsage
from labs.support.files import allows_symlinks, is_empty
from labs.support.paths import display_path

DESCRIPTION_FILE: Final = "cluster.json"
PENDING_DESCRIPTION_FILE: Final = "unfinished.json"
"""The file `cluster.json` has this name until the first start of the cluster has succeeded."""
CLIENTS: Final = "clients"
NET: Final = "net"
LOCK_FILE: Final = ".lock"


class ClusterDescription(msgspec.Struct):
    """The cluster that a folder belongs to."""

    command: str
    """The command that starts the cluster, without `--data`."""
    package: str
    servers: list[str]
    clerk: dict[str, Any]
    """The arguments with which a clerk is started."""


def read_description(folder: Path) -> ClusterDescription | None:
    """Return the description of the cluster in a folder, or None if there is none. Raises `BadUsage`."""
    file = folder / DESCRIPTION_FILE
    try:
        return msgspec.json.decode(file.read_bytes(), type=ClusterDescription)
    except FileNotFoundError:
        return None
    except (OSError, ValueError) as error:
        raise BadUsage(f"cannot read {display_path(file)}: {error}. Restore the folder from a backup") from None


class DataFolder:
    """A folder that this process has locked."""

    def __init__(self, folder: Path, command: str, layout: Layout, run: str) -> None:
        """Lock the folder, and create it if it does not exist.

        `command` is the command line that starts the cluster, and `run` is the id of this run. Raises `BadUsage` if the
        folder cannot be used for this cluster. Then nothing in it has changed.
        """
        self.path = folder.absolute()
        names = [step.name for step in layout.opening if isinstance(step, Launch) and not step.is_clerk]
        self._description = ClusterDescription(command, layout.suite.package, names, layout.clerk or {})
        self._peers = layout.peers
        self._locks = ExitStack()
        try:
            _make(self.path)
            try:
                self._lock_on_this_machine()
                self.is_new = self._check_data()
                _check_symlinks(self.path, "--data")
                self._lock_on_all_machines()
                self._prepare(run)
            except BaseException:
                self.close()
                raise
        except BlockingIOError:
            raise BadUsage(
                f"{display_path(folder)} is in use by another `lab up`. End it, or choose another folder"
            ) from None
        except OSError as error:
            raise BadUsage(f"cannot use the folder {display_path(folder)}: {error.strerror}") from None

    def close(self) -> None:
        """Unlock the folder."""
        self._locks.close()

    def _lock_on_this_machine(self) -> None:
        """Lock the folder itself, as earlier releases do. This needs no file in a folder that may yet be refused."""
        descriptor = os.open(self.path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        self._locks.callback(os.close, descriptor)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise
        except OSError:  # some network file systems cannot lock a folder, and the other lock is enough
            return

    def _lock_on_all_machines(self) -> None:
        descriptor = file_locks.open_lock(self.path / LOCK_FILE)
        self._locks.callback(os.close, descriptor)
        if not file_locks.lock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB):
            raise BadUsage(
                f"cannot lock {display_path(self.path)}, because its file system has no locks. "
                "Give --data a folder on a local disk"
            )

    def _check_data(self) -> bool:
        """Return True if the folder has no data yet. Raises `BadUsage` if this cluster cannot start from its data."""
        stored = read_description(self.path)
        if stored is None:
            if not is_empty(self.path, [LOCK_FILE]) and not (self.path / PENDING_DESCRIPTION_FILE).exists():
                raise BadUsage(
                    f"{display_path(self.path)} is not empty, and has no data of `lab up`. Choose an empty folder"
                )
            return True
        if (stored.package, stored.servers) != (self._description.package, self._description.servers):
            raise BadUsage(
                f"the data in {display_path(self.path)} belongs to another cluster: {stored.command}. Start that one,"
                " or choose another folder"
            )
        for peers in self._peers:
            empty = [name for name in peers if not self._disk(name).is_dir() or is_empty(self._disk(name))]
            largest_minority = (len(peers) - 1) // 2
            if len(empty) > largest_minority:
                raise BadUsage(
                    f"the files of {', '.join(empty)} are missing in {display_path(self.path)}. The other servers"
                    " cannot replace so many. Restore the folder from a backup"
                )
        for name in stored.servers:
            self._check_lives(name)
        return False

    def _check_lives(self, name: str) -> None:
        """Raise `BadUsage` if a server's count of starts is missing or damaged.

        Without this count, the server would seem new. It would use old ballots again, and break promises.
        """
        file = self.path / "lives" / name
        if not file.is_file() or not re.fullmatch(rb"\s*[1-9]\d*\s*", file.read_bytes()):
            raise BadUsage(
                f"{display_path(file)} is missing or damaged. It counts the starts of {name}. Write a number into"
                " this file that is higher than it ever was, and below 60000. Usually 1000 will do"
            )

    def _prepare(self, run: str) -> None:
        """Create the missing files and folders. First end any servers that a killed `lab up` has left running here."""
        run_file = self.path / "run"
        inode = str(self.path.stat().st_ino)
        if run_file.exists():
            last_run, _, last_inode = run_file.read_text().partition(" ")
            if last_inode == inode:  # Otherwise, this is a copy of a folder that may still be in use.
                leftovers.kill_leftovers(last_run)
        if self.is_new:
            # A first start that failed may have left files. No client has used their data, so they can be deleted.
            for name in ("disks", "lives", CLIENTS):
                shutil.rmtree(self.path / name, ignore_errors=True)
            (self.path / PENDING_DESCRIPTION_FILE).write_bytes(
                msgspec.json.format(msgspec.json.encode(self._description))
            )
        run_file.write_text(f"{run} {inode}")
        (self.path / "lives").mkdir(exist_ok=True)
        (self.path / CLIENTS).mkdir(exist_ok=True)
        for name in self._description.servers:
            self._disk(name).mkdir(parents=True, exist_ok=True)
            (self.path / "lives" / name).touch()
            link = self.path / CLIENTS / name
            if not link.is_symlink():
                link.symlink_to(Path("..", NET, name, name))
        # Each server syncs only the files inside its own folder, so the folders above it are synced here.
        _sync(self.path / "disks", self.path / "lives", self.path)

    def _disk(self, name: str) -> Path:
        return self.path / "disks" / name

    def attach(self, net: Path) -> None:
        """Give the servers their disks. Call this before they start. `net` is the cluster's folder of socket files."""
        _check_symlinks(net.parent, "--out")
        for name in self._description.servers:
            (net / name).mkdir()
            (net / name / links.DISK).symlink_to(self._disk(name))
            (net / name / links.LIVES).symlink_to(self.path / "lives" / name)

    def open(self, net: Path) -> None:
        """Let other programs use the cluster. Call this when it has started."""
        if self.is_new:
            _sync(self.path / PENDING_DESCRIPTION_FILE, self.path.parent)
            (self.path / PENDING_DESCRIPTION_FILE).rename(self.path / DESCRIPTION_FILE)
            _sync(self.path)  # Without the description, the next start would delete the data.
        # Replace the link `net` in one step, by renaming a new link.
        draft = self.path / f"{NET}.new"
        draft.unlink(missing_ok=True)
        draft.symlink_to(net.absolute())
        draft.replace(self.path / NET)


def _check_symlinks(folder: Path, option: str) -> None:
    if not allows_symlinks(folder):
        raise BadUsage(
            f"--data needs symbolic links, and {display_path(folder)} cannot have any. Give {option} a folder on "
            "another file system, such as one in your home folder"
        )


def _make(folder: Path) -> None:
    """Create a folder and its missing parents, so that they survive a power failure."""
    missing = [each for each in (folder, *folder.parents) if not each.exists()]
    folder.mkdir(parents=True, exist_ok=True)
    _sync(*(each.parent for each in missing))


def _sync(*paths: Path) -> None:
    """Sync files or folders, so that they survive a power failure. For a folder, this saves its list of entries."""
    for path in paths:
        descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        try:
            platforms.sync(descriptor)
        finally:
            os.close(descriptor)
