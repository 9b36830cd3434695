"""Read, write and delete files in a folder that a submission can write to, without trusting what is there.

For example, a symbolic link can lead to the harness's own files, opening a pipe can block forever, and a file can be
endless.
"""

import os
import secrets
import stat
from pathlib import Path
from typing import Final

from labs.support.disk_space import DISK_FULL_ERRNOS

_SAFE_FLAGS: Final = os.O_NOFOLLOW | os.O_NONBLOCK | os.O_CLOEXEC
"""With these flags, `open` does not follow a link, and does not wait at a pipe."""


class TamperedFile(AssertionError):
    """The harness cannot write or delete a file, because a server has tampered with the folder."""


def read(path: Path, max_bytes: int) -> bytes:
    """Return up to `max_bytes` bytes of a regular file.

    Raises `FileNotFoundError` if nothing is at `path`, and `ValueError` if it cannot be opened as a regular file.
    """
    try:
        descriptor = os.open(path, os.O_RDONLY | _SAFE_FLAGS)
    except FileNotFoundError:
        raise
    except OSError as error:
        raise ValueError(f"{path} is not a regular file: {error.strerror}") from None
    try:
        if not stat.S_ISREG(os.fstat(descriptor).st_mode):
            raise ValueError(f"{path} is not a regular file")
        with os.fdopen(descriptor, "rb", closefd=False) as file:
            return file.read(max_bytes)
    finally:
        os.close(descriptor)


def is_missing(path: Path) -> bool:
    """Whether nothing exists at `path`, not even a broken link."""
    return not os.path.lexists(path)


def write(path: Path, text: str) -> None:
    """Replace whatever is at `path` by a new file with this text.

    Raises `OSError` if the disk is full, and `TamperedFile` if the file cannot be written for another reason.
    """
    draft = f".{secrets.token_hex(8)}"
    folder = os.open(path.parent, os.O_DIRECTORY | os.O_NOFOLLOW | os.O_CLOEXEC)
    try:
        descriptor = os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_EXCL | _SAFE_FLAGS, 0o644, dir_fd=folder)
        with os.fdopen(descriptor, "wb") as file:
            file.write(text.encode())
        os.rename(draft, path.name, src_dir_fd=folder, dst_dir_fd=folder)
    except OSError as error:
        if error.errno in DISK_FULL_ERRNOS:  # another submission may have filled the disk
            raise
        raise TamperedFile(f"cannot write {path}, in a folder that a server can change: {error}") from None
    finally:
        os.close(folder)


def remove(path: Path) -> None:
    """Delete the file at `path`, if there is one. Raises `TamperedFile` if it is a folder."""
    try:
        path.unlink(missing_ok=True)
    except OSError as error:
        raise TamperedFile(f"cannot delete {path}, in a folder that a server can change: {error}") from None


def find(folder: Path, pattern: str) -> list[Path]:
    """Like `Path.rglob`, but skip folders that are deleted meanwhile, and do not fail at strange links."""
    matches = []
    for parent, folders, names in os.walk(folder):
        paths = [Path(parent, name) for name in folders + names]
        matches += [path for path in paths if path.match(pattern)]
    return matches
