"""Landlock restricts which files a process and its descendants can use. It needs no privilege and cannot be undone.

See https://docs.kernel.org/userspace-api/landlock.html. Later versions of its interface can also restrict moving files
between folders (version 2), truncation (3), TCP ports (4), ioctl on devices (5), and signals and abstract sockets to
outside processes (6).
"""

import os
import stat
import struct
from collections.abc import Iterable
from functools import cache
from typing import Final

from labs.sandbox.kernel import syscall

CREATE_RULESET, ADD_RULE, RESTRICT_SELF = 444, 445, 446
"""The numbers of system calls. They are the same on every architecture that Landlock supports."""
ASK_VERSION: Final = 1
PATH_BENEATH: Final = 1
TRUNCATE_SINCE: Final = 3
SCOPED_SINCE: Final = 6

EXECUTE, WRITE_FILE, READ_FILE, READ_DIR = 1 << 0, 1 << 1, 1 << 2, 1 << 3
TRUNCATE, IOCTL_DEV = 1 << 14, 1 << 15
REMOVE_DIR, MAKE_CHAR, MAKE_BLOCK = 1 << 4, 1 << 6, 1 << 11
RIGHTS_OF_A_FILE: Final = EXECUTE | WRITE_FILE | READ_FILE | TRUNCATE | IOCTL_DEV

ABSTRACT_SOCKETS, SIGNALS = 1 << 0, 1 << 1

READ: Final = EXECUTE | READ_FILE | READ_DIR


@cache
def version() -> int:
    """Return the kernel's version of Landlock. Raises `OSError` if it has none.

    A confined process cannot ask the kernel any more, but it still knows the answer.
    """
    return syscall(CREATE_RULESET, None, 0, ASK_VERSION)


def _all_rights(version: int) -> int:
    """Return all access rights for files that this version of Landlock has."""
    return (1 << {1: 13, 2: 14, 3: 15, 4: 15}.get(version, 16)) - 1


def restrict(
    readable: Iterable[str],
    writable: Iterable[str],
    devices: Iterable[str] = (),
    listable: Iterable[str] = (),
    builds: bool = False,
) -> None:
    """Let this process read only the paths in `readable` and `writable`, and change only those in `writable`.

    It cannot run the programs in `writable`, nor delete or move folders there. A deleted folder keeps its disk space as
    long as a file below it is open, and the harness cannot measure this space. Only `builds` may do this.

    `devices` can be read and written, but not created. In `listable` folders, the process can see the names of all
    files. Missing files are ignored. The process must have `PR_SET_NO_NEW_PRIVS`. If the kernel supports it, the
    process and its descendants also cannot send signals to other processes, or connect to their abstract sockets.
    """
    known = version()
    rights = _all_rights(known)
    scoped = ABSTRACT_SOCKETS | SIGNALS if known >= SCOPED_SINCE else 0
    attributes = struct.pack("=QQQ", rights, 0, scoped)
    size = 24 if known >= SCOPED_SINCE else 8
    ruleset = syscall(CREATE_RULESET, attributes, size, 0)
    try:
        for path in readable:
            _allow(ruleset, path, READ & rights)
        for path in writable:
            _allow(
                ruleset, path, rights & ~(MAKE_CHAR | MAKE_BLOCK | IOCTL_DEV | (0 if builds else EXECUTE | REMOVE_DIR))
            )
        for path in devices:
            _allow(ruleset, path, READ_FILE | WRITE_FILE)
        for path in listable:
            _allow(ruleset, path, READ_DIR)
        syscall(RESTRICT_SELF, ruleset, 0)
    finally:
        os.close(ruleset)


def _allow(ruleset: int, path: str, rights: int) -> None:
    try:
        place = os.open(path, os.O_PATH | os.O_CLOEXEC)
    except (FileNotFoundError, NotADirectoryError, PermissionError):
        return
    try:
        if not stat.S_ISDIR(os.fstat(place).st_mode):
            rights &= RIGHTS_OF_A_FILE
        syscall(ADD_RULE, ruleset, PATH_BENEATH, struct.pack("=Qi", rights, place), 0)
    finally:
        os.close(place)
