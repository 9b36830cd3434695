"""Open a grading folder for writing, and keep other users out. It has everybody's grades, and complete solutions."""

import fcntl
import os
import shutil
import stat
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from pathlib import Path

from labs.grade.ledger.journal import JOURNAL_FILE, Journal
from labs.grade.running.submission_store import SCRATCH_PREFIX
from labs.support import disk_space, file_locks
from labs.support.exit_status import BadUsage
from labs.support.files import is_empty
from labs.support.paths import display_path
from labs.support.text import printable_line


def check(out: Path, sources: Iterable[Path]) -> None:
    """Raise `BadUsage` unless this folder can get the grades of the submissions at these real paths."""
    leftovers = {folder.name for folder in out.glob(f"{SCRATCH_PREFIX}*")}
    if out.exists() and not (out.is_dir() and ((out / JOURNAL_FILE).is_file() or is_empty(out, leftovers))):
        raise BadUsage(
            f"expected a new or empty folder for --out, or one of an earlier lab grade, but {out} is neither"
        )
    target = Path(os.path.realpath(out))
    link = Path(os.path.realpath(out.parent), out.name)  # `out` itself may be a link that a student has made
    if not {target, link, *target.parents, *link.parents}.isdisjoint(sources):
        raise BadUsage(
            f"--out {out} is among the submissions, so a student could have put grades into it. Choose another folder"
        )


@contextmanager
def writing(journal: Journal) -> Iterator[None]:
    """Make the journal's folder, and lock it. A new folder stays only if the journal gets a line. Raises `BadUsage`.

    Commands read and plan without the lock. So they must not write if the journal has grown since.
    """
    out, file = journal.folder, journal.folder / JOURNAL_FILE
    is_new = not out.exists()
    try:
        if is_new:
            out.mkdir(0o770, parents=True)
            out.chmod(_private(out.stat().st_mode))  # its group gets access only if the umask lets it write
        file.open("ab").close()  # the next command accepts a folder with this file
        if not journal.size:
            (out / ".gitignore").write_text("*\n")  # grades must not get into a repository by mistake
    except OSError as error:
        raise BadUsage(f"cannot write to the output folder: {error}") from None
    with locked(out):
        if file.stat().st_size != journal.size:
            raise BadUsage(f"another command has changed {out} meanwhile. Run yours again")
        _close(out)
        try:
            yield
        finally:
            if is_new and not journal.size:
                shutil.rmtree(out, ignore_errors=True)


@contextmanager
def locked(folder: Path) -> Iterator[None]:
    """Lock the output folder, so that no other command writes to it.

    Raises `BadUsage` if it is already locked or cannot be locked, or if the disk becomes full.
    """
    with file_locks.lock_file(folder / ".lock") as lock:
        try:
            has_locks = file_locks.lock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise BadUsage(f"another lab grade works in {folder}: wait for it, or use another folder") from None
        if not has_locks:
            raise BadUsage(f"cannot lock {folder}, because its file system has no locks. Use a folder on a local disk")
        try:
            yield
        except OSError as error:
            if error.errno not in disk_space.DISK_FULL_ERRNOS:
                raise
            raise BadUsage(
                f"{disk_space.problem(error.errno)}, so the grading in {folder} has stopped. This costs nobody points. "
                "Free some space, and run the same command again"
            ) from None


def _close(out: Path) -> None:
    """Close a folder that is open to all users, and say so. A folder that staff have opened to its group stays."""
    mode = out.stat().st_mode
    if not mode & stat.S_IRWXO:
        return
    try:
        out.chmod(_private(mode))
    except OSError as error:
        print(printable_line(f"Warning: cannot close {display_path(out)} to other users: {error.strerror}"))
    else:
        whom = "its owner and its group" if mode & stat.S_IWGRP else "its owner"
        print(printable_line(f"{display_path(out)} was open to all users. Now only {whom} can read it"))


def _private(mode: int) -> int:
    closed = stat.S_IRWXO if mode & stat.S_IWGRP else stat.S_IRWXO | stat.S_IRWXG
    return stat.S_IMODE(mode) & ~closed
