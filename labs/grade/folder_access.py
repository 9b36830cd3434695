"""Keep other users out of a grading folder. It has everybody's grades, and complete solutions."""

import stat
from pathlib import Path

from labs.support.paths import display_path
from labs.support.text import printable_line


def create(out: Path) -> None:
    """Make the folder, unless it exists. Its group gets access only if the umask lets it write. Raises `OSError`."""
    if not out.exists():
        out.mkdir(0o770, parents=True)
        out.chmod(_private(out.stat().st_mode))


def close(out: Path) -> None:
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
