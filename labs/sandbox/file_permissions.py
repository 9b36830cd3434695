"""Deny other users access to our files, if nothing else protects them.

This is needed if the harness is root in a container whose kernel has no Landlock. In that case, each server runs as a
different user. Without this module, it could still read every public file, such as the reference solution. Servers
could also exchange data through public folders such as /tmp. With Landlock, only the function `hide` is needed.
"""

import atexit
import contextlib
import errno
import os
import stat
import tempfile
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final

from labs.support.exit_status import BadUsage

WORLD_WRITABLE_PATHS: Final = ("/tmp", "/var/tmp", "/dev/shm", "/dev/mqueue", "/run/lock", "/dev/zero")
"""Every user may write to these. By mapping /dev/zero, a server could use memory that the harness cannot measure."""


def deny_access(secrets: Iterable[Path]) -> None:
    """Until this process ends, do not let other users read the files in `secrets`, or write to public folders.

    The folders above a secret count as public, too: a student may have made one of them, and allowed everybody to write
    to it. Paths that lead through a link are ignored. Raises `BadUsage` if a secret stays readable.
    """
    public = {Path(folder).resolve() for folder in (*WORLD_WRITABLE_PATHS, tempfile.gettempdir())}
    for path in secrets:
        public.update(path.parents)
        try:
            _revoke(path, stat.S_IRWXO)
        except OSError as error:
            others_can_reach_it = all(folder.stat().st_mode & stat.S_IXOTH for folder in path.parents)
            if others_can_reach_it:
                raise BadUsage(
                    f"Every submission could read {path}, because its permissions cannot be changed "
                    f"({error.strerror}). Make it writable, or move it into a folder that only root can enter."
                ) from None
    for path in public:
        with contextlib.suppress(OSError):  # for example, its file system is read-only, and nobody can write to it
            _revoke(path, stat.S_IWOTH)


def make_read_only(folder: Path) -> None:
    """Until this process ends, do not let other users change anything in this folder."""
    umask = os.umask(0o077)  # the only way to read the umask is to set it
    os.umask(umask | stat.S_IWOTH)  # Python may add compiled modules to the folder
    for parent, _, names in os.walk(folder.resolve()):
        for path in (parent, *(os.path.join(parent, name) for name in names)):
            with contextlib.suppress(OSError):  # for example, its file system is read-only, and nobody can write to it
                if os.lstat(path).st_mode & stat.S_IWOTH:
                    _revoke(Path(path), stat.S_IWOTH)


def hide(folder: Path) -> None:
    """Until this process ends, do not let other users enter this folder, if its permissions can be changed."""
    with contextlib.suppress(OSError):
        _revoke(folder.resolve(), stat.S_IRWXO)


def _revoke(path: Path, rights: int) -> None:
    """Remove these rights from a file or folder until this process ends."""
    with _opened(path) as file:
        if file is None:
            return
        mode = stat.S_IMODE(os.fstat(file).st_mode)
        if mode & rights:
            os.fchmod(file, mode & ~rights)
            atexit.register(_restore, path, mode)
            if os.fstat(file).st_mode & rights:
                raise OSError(errno.ENOTSUP, "its file system ignores chmod")


def _restore(path: Path, mode: int) -> None:
    with contextlib.suppress(OSError), _opened(path) as file:
        if file is not None:
            os.fchmod(file, mode)


@contextlib.contextmanager
def _opened(path: Path) -> Iterator[int | None]:
    """Open a file or folder by its absolute path. Yield None if it is not there, or if the path leads through a link.

    A student could replace a submission by a link at any time. We must not change the permissions of its target.
    """
    with contextlib.ExitStack() as stack:
        file = None
        try:
            for part in path.parts:
                file = os.open(part, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK, dir_fd=file)
                stack.callback(os.close, file)
        except OSError as error:
            if error.errno not in (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.ENXIO, errno.EACCES):
                raise
            file = None
        yield file
