"""The folders of runs: their names, their creation, and the lock that lets one test run alone."""

import fcntl
import os
import secrets
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import datetime
from pathlib import Path
from typing import NamedTuple

from labs.support import compressed
from labs.support.exit_status import BadUsage
from labs.support.file_locks import lock, lock_file, open_lock
from labs.support.paths import display_path, runs_folder
from labs.support.run_pruning import LATEST_LINK, MARKER_FILE, prune


class Run(NamedTuple):
    """One run: its id, which all its processes know, and its folder."""

    id: str
    folder: Path
    prunable: bool = False
    """Whether the folder may be deleted when there are enough newer folders. False if the user chose the folder."""

    @classmethod
    def begin(cls, out: str | Path | None, name: str | None = None) -> Run:
        """Return a new run in the folder `out`, or else in `runs`, by default with a new name.

        The folder is created by the first test that needs it.
        """
        name = name or f"{datetime.now().astimezone():%Y%m%d-%H%M%S}-{secrets.token_hex(2)}"
        # The id must be unique, because a run kills all processes with its id when it ends. It gets more random digits
        # than the name, since `lab grade` starts many runs in the same second.
        id_ = f"{name}{secrets.token_hex(6)}"
        if out:
            return cls(id_, Path(out).absolute())
        return cls(id_, runs_folder() / name, prunable=True)

    def make_folder(self) -> None:
        """Create the folder. If it is in `runs`, also set the link `runs/latest`, and delete old runs."""
        try:
            self.folder.mkdir(parents=True)
        except FileExistsError:
            return
        except OSError:
            check_writable(self.folder)
            raise
        if self.prunable:
            # The descriptor stays open. The system ends its lock when this process ends, even if it is killed.
            lock(open_lock(self.folder / MARKER_FILE), fcntl.LOCK_SH)
            _link_latest(self.folder)
            prune(self.folder.parent)


def check_writable(folder: Path) -> None:
    """Raise `BadUsage` if the user cannot make files in this folder, which need not exist yet."""
    existing = next(each for each in (folder, *folder.absolute().parents) if os.path.exists(each))
    if not os.access(existing, os.W_OK):
        raise BadUsage(f"cannot write in {existing}. Work in a folder of your own, or name one with --out")


def _link_latest(run: Path) -> None:
    latest, draft = run.with_name(LATEST_LINK), run.with_name(f".{LATEST_LINK}-{os.getpid()}")
    try:
        draft.symlink_to(run.name)
        draft.replace(latest)
    except OSError:  # this file system has no symbolic links, so `locate` will look for the newest run
        for outdated in (draft, latest):
            with suppress(OSError):
                outdated.unlink()


def locate(path: Path) -> Path:
    """Return `path`, with the newest run in place of the link `latest` if that link is missing.

    If the path names a file that has been compressed, return the compressed file.
    """
    for link in (path, *path.parents):
        if link.name == LATEST_LINK and not link.exists() and (markers := list(link.parent.glob(f"*/{MARKER_FILE}"))):
            return compressed.current(max(markers).parent / path.relative_to(link))
    return compressed.current(path)


def find_run(name: str) -> Path:
    """Return the folder of a run, given its path or its name in `runs`. Raises `BadUsage`."""
    for folder in (locate(Path(name)), locate(runs_folder() / name)):
        if folder.is_dir():
            return folder
    raise BadUsage(f"there is no run {name}. Name its folder, or a run in {display_path(runs_folder())}.")


class RunLock:
    """A lock for the tests of one run, in all its processes. Tests run in parallel, unless a test has to run alone."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    @contextmanager
    def hold(self, alone: bool = False) -> Iterator[None]:
        """Wait until this test may run, and hold the lock. If `alone` is true, no other test runs at the same time."""
        self._folder.mkdir(parents=True, exist_ok=True)
        # A test holds the lock `room` while it runs. It holds the lock `turnstile` only while it waits for `room`.
        with lock_file(self._folder / ".gate") as turnstile, lock_file(self._folder / ".room") as room:
            # A test that waits to run alone keeps this lock, so no other can start.
            lock(turnstile, fcntl.LOCK_EX)
            lock(room, fcntl.LOCK_EX if alone else fcntl.LOCK_SH)
            lock(turnstile, fcntl.LOCK_UN)
            yield

    def is_exclusive(self) -> bool:
        """Whether a test runs alone, or waits to do so."""
        try:
            for name in (".gate", ".room"):
                with lock_file(self._folder / name) as file:
                    lock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
        return False
