"""Measure the space that files take, and notice a full disk or quota, so that no solution is blamed for it."""

import errno
import os
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from labs.support.paths import display_path

DISK_FULL_ERRNOS: Final = (errno.ENOSPC, errno.EDQUOT)
MIN_FREE_BYTES: Final = 1024**2
"""A disk with fewer free bytes counts as full. A write can fail before the last byte is used."""
_BLOCK_BYTES: Final = 512
"""The unit of `st_blocks`."""


@dataclass(frozen=True)
class Usage:
    """The two amounts that a quota limits. Folders count as files."""

    bytes: int = 0
    files: int = 0

    def __add__(self, other: Usage) -> Usage:
        return Usage(self.bytes + other.bytes, self.files + other.files)

    def __sub__(self, other: Usage) -> Usage:
        return Usage(self.bytes - other.bytes, self.files - other.files)

    def capped(self, limit: Usage) -> Usage:
        """Return these amounts, but each at most that of the limit."""
        return Usage(min(self.bytes, limit.bytes), min(self.files, limit.files))

    def fits(self, limit: Usage) -> bool:
        """Whether neither amount exceeds the limit."""
        return self.bytes <= limit.bytes and self.files <= limit.files


def usage_of(path: Path) -> Usage:
    """Return the usage of a file, or of a folder with its contents. Symbolic links are not followed."""
    paths = [str(path)]
    if not path.is_symlink():
        for parent, folders, names in os.walk(path):
            paths += [os.path.join(parent, name) for name in folders + names]
    sizes = []
    for each in paths:
        with suppress(OSError):  # another process has just deleted it
            status = os.lstat(each)
            # A small file takes a whole block. A new file may have no blocks yet.
            sizes.append(max(status.st_size, status.st_blocks * _BLOCK_BYTES))
    return Usage(sum(sizes), len(sizes))


class DiskFull(Exception):
    """A command has stopped because it cannot write its files. The text is one line for the user."""

    def __init__(self, number: int, folder: Path | None = None) -> None:
        """`number` is one of `DISK_FULL_ERRNOS`."""
        place = f" in {display_path(folder)}" if folder else ""
        reason = f"{problem(number)} ({os.strerror(number)})"
        super().__init__(f"cannot write{place}: {reason}. Free some space, and try again")


def problem(number: int | None) -> str:
    """Say what one of `DISK_FULL_ERRNOS` means."""
    return "your disk quota is used up" if number == errno.EDQUOT else "the disk is full"


def is_full(folder: Path) -> bool:
    """Whether the disk of this folder is full, or the user's quota is used up."""
    return why_full(folder) is not None


def why_full(folder: Path) -> int | None:
    """Return one of `DISK_FULL_ERRNOS` if there is no space for files in this folder, which need not exist yet."""
    folder = next(each for each in (folder, *folder.absolute().parents) if os.path.exists(each))
    try:
        usage = shutil.disk_usage(folder)
        if usage.free < MIN_FREE_BYTES < usage.total:  # some network file systems report a size of 0
            return errno.ENOSPC
        # The free space does not show a quota, and NFS reports it only when the file is closed. The bytes are random,
        # because some file systems compress their files.
        with tempfile.TemporaryFile(dir=folder) as probe:
            probe.write(os.urandom(MIN_FREE_BYTES))
    except OSError as error:
        return error.errno if error.errno in DISK_FULL_ERRNOS else None
    return None


def check(folder: Path) -> None:
    """Raise `DiskFull` if there is no space in this folder, or in the one for temporary files."""
    for each in (folder, temporary_folder()):
        if number := why_full(each):
            raise DiskFull(number, each)


@contextmanager
def raising_disk_full() -> Iterator[None]:
    """Within this block, turn an `OSError` that a full disk has caused into `DiskFull`."""
    try:
        yield
    except OSError as error:
        if error.errno in DISK_FULL_ERRNOS:
            raise DiskFull(error.errno) from None
        check(temporary_folder())  # if all folders for temporary files are full, Python raises `FileNotFoundError`
        raise


def temporary_folder() -> Path:
    """Return the folder for temporary files, even if it is full."""
    try:
        return Path(tempfile.gettempdir())
    except FileNotFoundError:  # Python could write to none of the usual folders
        return Path(os.environ.get("TMPDIR") or "/tmp")


def errno_in(text: str) -> int | None:
    """Return the number of the `OSError` about a full disk that this traceback or message contains, if any."""
    return next((number for number in DISK_FULL_ERRNOS if f"[Errno {number}] {os.strerror(number)}" in text), None)
