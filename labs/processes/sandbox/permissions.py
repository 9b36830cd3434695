"""Deny other users access to our files, if nothing else protects them.

This is needed if the harness is root in a container whose kernel has no Landlock. In that case, each server runs as a
different user. Without this module, it could still read every public file, such as the reference solution. Servers
could also exchange data through public folders such as /tmp. With Landlock, only `hide` is needed.
"""

import atexit
import contextlib
import os
import stat
import tempfile
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from labs.support.usage import BadUsage

PUBLIC: Final = ("/tmp", "/var/tmp", "/dev/shm", "/dev/mqueue", "/run/lock", "/dev/zero")
"""Every user may write to these. By mapping /dev/zero, a server could use memory that the harness cannot measure."""


def close(secret: Iterable[Path]) -> None:
    """Until this process ends, do not let other users read the files in `secret`, or write to public folders.

    The folders above `secret` count as public, too: a student may have made one of them, and allowed everybody to write
    to it. Raises `BadUsage` if a file in `secret` stays readable.
    """
    public = {*map(Path, PUBLIC), Path(tempfile.gettempdir())}
    for path in secret:
        public.update(path.resolve().parents)
        try:
            _take(path, stat.S_IRWXO)
        except FileNotFoundError:
            pass
        except OSError as error:
            if all(folder.stat().st_mode & stat.S_IXOTH for folder in path.resolve().parents):
                raise BadUsage(
                    f"Every submission could read {path}, because its permissions cannot be changed "
                    f"({error.strerror}). Make it writable, or move it into a folder that only root can enter."
                ) from None
    for path in public:
        with contextlib.suppress(OSError):  # it does not exist, or nobody can write to it
            _take(path, stat.S_IWOTH)


def hide(folder: Path) -> None:
    """Until this process ends, do not let other users enter this folder, if its permissions can be changed."""
    with contextlib.suppress(OSError):
        _take(folder, stat.S_IRWXO)


def _take(path: Path, rights: int) -> None:
    mode = stat.S_IMODE(path.stat().st_mode)
    if mode & rights:
        path.chmod(mode & ~rights)
        atexit.register(_give_back, path.resolve(), mode)


def _give_back(path: Path, mode: int) -> None:
    """Restore the permissions of a file, unless its path now leads through a link.

    A student can choose the permissions of a submission. If a server could replace it by a link, any file would get
    these permissions.
    """
    with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
        descriptor = os.open(path, os.O_PATH)
        stack.callback(os.close, descriptor)
        opened = Path(f"/proc/self/fd/{descriptor}")
        if opened.readlink() == path:
            opened.chmod(mode)
