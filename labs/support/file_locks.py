"""Locks on files, in a way that also works on NFS.

NFS turns `flock` into a lock on the file's bytes (flock(2), "NFS details"). This has three consequences:

* A shared lock needs a file that is open for reading, and an exclusive lock one that is open for writing.
* A lock on a folder is not sent to the server, so other machines do not see it.
* Version 3 has no locks at all if the server's lock service is down.

A file that is deleted while it is open stays as `.nfsXXXX`, and its folder cannot be deleted. So close a lock first.
"""

import errno
import fcntl
import os
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

NO_LOCKS_ERRNOS: Final = (errno.ENOLCK, errno.ENOSYS, errno.ENOTSUP, errno.EOPNOTSUPP)
"""The errors of `flock` on a file system without locks."""
MAX_USE_SECONDS: Final = 24 * 3600
"""Without locks, an empty file counts as in use for this long after its last change."""


def open_lock(file: Path) -> int:
    """Return a descriptor of a file, for both kinds of lock. Create the file if necessary."""
    return os.open(file, os.O_RDWR | os.O_CREAT, 0o666)


@contextmanager
def lock_file(file: Path) -> Iterator[int]:
    """Like `open_lock`, but close the descriptor after the `with` block, which ends its lock."""
    descriptor = open_lock(file)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def lock(descriptor: int, operation: int) -> bool:
    """Like `fcntl.flock`, but return False if the file system has no locks."""
    try:
        fcntl.flock(descriptor, operation)
    except OSError as error:
        if error.errno not in NO_LOCKS_ERRNOS:
            raise
        return False
    return True


def is_in_use(file: Path) -> bool:
    """Whether a process may have locked this file. Raises `OSError` if it is missing, or belongs to another user."""
    with file.open("r+b") as opened:
        try:
            has_locks = lock(opened.fileno(), fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            return True
    status = file.stat()
    return not has_locks and not status.st_size and time.time() - status.st_mtime < MAX_USE_SECONDS
