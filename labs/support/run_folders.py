"""The folders of runs: their names, when they are deleted, and the lock that lets one test run alone."""

import fcntl
import os
import secrets
import shutil
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from datetime import datetime
from pathlib import Path
from typing import IO, Final, NamedTuple

from labs.support.exit_status import BadUsage
from labs.support.paths import display_path, runs_folder

MAX_KEPT_RUNS: Final = 20
"""How many runs keep their folders. Older folders are deleted."""
MAX_TOTAL_BYTES: Final = 200 * 10**6
"""Older folders are also deleted if all folders together have more bytes than this."""
MIN_KEPT_RUNS: Final = 2
"""This many of the newest runs keep their folders, however large they are."""
LATEST_LINK: Final = "latest"
MARKER_FILE: Final = ".made-by-lab"
"""A file with this name marks a run folder that the user did not choose. Only such folders may be deleted.

While a run is in progress, it holds a lock on its marker file, so that its folder is not deleted.
"""

_locked: list[IO[bytes]] = []
"""The open marker files of this process's runs. The system unlocks them when the process ends, even if it is killed."""


class Run(NamedTuple):
    """One run: its id, which all its processes know, and its folder."""

    id: str
    folder: Path
    prunable: bool = False
    """Whether the folder may be deleted when there are enough newer folders. False if the user chose the folder."""

    @classmethod
    def begin(cls, out: str | None) -> "Run":
        """Return a new run. Its folder is created by the first test that needs it."""
        name = f"{datetime.now().astimezone():%Y%m%d-%H%M%S}-{secrets.token_hex(2)}"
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
        if self.prunable:
            marker = (self.folder / MARKER_FILE).open("wb")
            fcntl.flock(marker, fcntl.LOCK_SH)
            _locked.append(marker)
            _link_latest(self.folder)
            prune(self.folder.parent)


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
    """Return `path`, with the newest run in place of the link `latest` if that link is missing."""
    for link in (path, *path.parents):
        if link.name == LATEST_LINK and not link.exists() and (markers := list(link.parent.glob(f"*/{MARKER_FILE}"))):
            return max(markers).parent / path.relative_to(link)
    return path


def find_run(name: str) -> Path:
    """Return the folder of a run, given its path or its name in `runs`. Raises `BadUsage`."""
    for folder in (locate(Path(name)), locate(runs_folder() / name)):
        if folder.is_dir():
            return folder
    raise BadUsage(f"there is no run {name}. Name its folder, or a run in {display_path(runs_folder())}.")


def prune(folder: Path) -> None:
    """Delete all but the newest runs. Keep runs that are in progress, and folders that the user chose."""
    markers = sorted(
        (marker for marker in folder.glob(f"*/{MARKER_FILE}") if not marker.parent.is_symlink()), reverse=True
    )
    total_bytes = 0
    for number, marker in enumerate(markers):
        try:
            with marker.open("r+b") as lock:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
                total_bytes += _size(marker.parent, lock)
                if number >= MAX_KEPT_RUNS or (number >= MIN_KEPT_RUNS and total_bytes > MAX_TOTAL_BYTES):
                    shutil.rmtree(marker.parent, ignore_errors=True)
        except OSError:  # the run is in progress, or another process deletes the folder
            continue


def _size(run: Path, marker: IO[bytes]) -> int:
    """Return the size of a finished run's folder in bytes. It is computed once, and then saved in the marker file."""
    if (noted := marker.read()).isdigit():
        return int(noted)
    size = 0
    for parent, _, names in os.walk(run):
        size += sum(os.lstat(os.path.join(parent, name)).st_size for name in names)
    marker.write(b"%d" % size)
    return size


class RunLock:
    """A lock for the tests of one run, in all its processes. Tests run in parallel, unless a test has to run alone."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder

    @contextmanager
    def hold(self, alone: bool = False) -> Iterator[None]:
        """Wait until this test may run, and hold the lock. If `alone` is true, no other test runs at the same time."""
        self._folder.mkdir(parents=True, exist_ok=True)
        # A test holds the lock `room` while it runs. It holds the lock `turnstile` only while it waits for `room`.
        with (self._folder / ".gate").open("wb") as turnstile, (self._folder / ".room").open("wb") as room:
            # A test that waits to run alone keeps this lock, so no other can start.
            fcntl.flock(turnstile, fcntl.LOCK_EX)
            fcntl.flock(room, fcntl.LOCK_EX if alone else fcntl.LOCK_SH)
            fcntl.flock(turnstile, fcntl.LOCK_UN)
            yield
