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

from labs.sandbox.linux_api import syscall

# The numbers of the system calls. They are the same on every architecture that Landlock supports.
SYS_landlock_create_ruleset: Final = 444
SYS_landlock_add_rule: Final = 445
SYS_landlock_restrict_self: Final = 446

# From linux/landlock.h.
LANDLOCK_CREATE_RULESET_VERSION: Final = 1
LANDLOCK_RULE_PATH_BENEATH: Final = 1
LANDLOCK_ACCESS_FS_EXECUTE: Final = 1 << 0
LANDLOCK_ACCESS_FS_WRITE_FILE: Final = 1 << 1
LANDLOCK_ACCESS_FS_READ_FILE: Final = 1 << 2
LANDLOCK_ACCESS_FS_READ_DIR: Final = 1 << 3
LANDLOCK_ACCESS_FS_REMOVE_DIR: Final = 1 << 4
LANDLOCK_ACCESS_FS_MAKE_CHAR: Final = 1 << 6
LANDLOCK_ACCESS_FS_MAKE_BLOCK: Final = 1 << 11
LANDLOCK_ACCESS_FS_MAKE_SYM: Final = 1 << 12
LANDLOCK_ACCESS_FS_REFER: Final = 1 << 13
LANDLOCK_ACCESS_FS_TRUNCATE: Final = 1 << 14
LANDLOCK_ACCESS_FS_IOCTL_DEV: Final = 1 << 15
LANDLOCK_SCOPE_ABSTRACT_UNIX_SOCKET: Final = 1 << 0
LANDLOCK_SCOPE_SIGNAL: Final = 1 << 1

MIN_ABI_FOR_TRUNCATE: Final = 3
"""The first version that restricts truncation."""
MIN_ABI_FOR_SCOPES: Final = 6
"""The first version that restricts signals and abstract sockets."""
HIGHEST_RIGHT: Final = {
    1: LANDLOCK_ACCESS_FS_MAKE_SYM,
    2: LANDLOCK_ACCESS_FS_REFER,
    3: LANDLOCK_ACCESS_FS_TRUNCATE,
    4: LANDLOCK_ACCESS_FS_TRUNCATE,
}
"""For each old version of Landlock, its access right with the highest bit. It also has all rights with lower bits."""

READ_RIGHTS: Final = LANDLOCK_ACCESS_FS_EXECUTE | LANDLOCK_ACCESS_FS_READ_FILE | LANDLOCK_ACCESS_FS_READ_DIR
FILE_RIGHTS: Final = (
    LANDLOCK_ACCESS_FS_EXECUTE
    | LANDLOCK_ACCESS_FS_WRITE_FILE
    | LANDLOCK_ACCESS_FS_READ_FILE
    | LANDLOCK_ACCESS_FS_TRUNCATE
    | LANDLOCK_ACCESS_FS_IOCTL_DEV
)
"""The rights that a rule for a single file can have. All other rights apply only to folders."""
DEVICE_RIGHTS: Final = LANDLOCK_ACCESS_FS_MAKE_CHAR | LANDLOCK_ACCESS_FS_MAKE_BLOCK | LANDLOCK_ACCESS_FS_IOCTL_DEV
"""No confined process may create or control devices."""
BUILD_RIGHTS: Final = LANDLOCK_ACCESS_FS_EXECUTE | LANDLOCK_ACCESS_FS_REMOVE_DIR
"""Only builds have these rights in the folders that they can write to."""


@cache
def version() -> int:
    """Return the kernel's version of Landlock. Raises `OSError` if it has none.

    A confined process cannot ask the kernel any more, but it still knows the answer.
    """
    return syscall(SYS_landlock_create_ruleset, None, 0, LANDLOCK_CREATE_RULESET_VERSION)


def _all_rights(version: int) -> int:
    """Return all access rights for files that this version of Landlock has."""
    highest = HIGHEST_RIGHT.get(version, LANDLOCK_ACCESS_FS_IOCTL_DEV)
    lower_bits = highest - 1
    return highest | lower_bits


def restrict(
    readable: Iterable[str],
    writable: Iterable[str],
    devices: Iterable[str] = (),
    listable: Iterable[str] = (),
    builds: bool = False,
) -> None:
    """Let this process read only the paths in `readable` and `writable`, and change only those in `writable`.

    Unless `builds` is true, the process cannot run programs in `writable`, nor delete or move folders there. A deleted
    folder keeps its disk space as long as a file below it is open, and the harness cannot measure this space.

    `devices` can be read and written, but not created. In `listable` folders, the process can see the names of all
    files. Missing files are ignored. The process must have `PR_SET_NO_NEW_PRIVS`. If the kernel supports it, the
    process and its descendants also cannot send signals to other processes, or connect to their abstract sockets.
    """
    rights = _all_rights(version())
    write_rights = rights & ~DEVICE_RIGHTS
    if not builds:
        write_rights &= ~BUILD_RIGHTS
    ruleset = _create_ruleset(rights)
    try:
        for path in readable:
            _allow(ruleset, path, READ_RIGHTS & rights)
        for path in writable:
            _allow(ruleset, path, write_rights)
        for path in devices:
            _allow(ruleset, path, LANDLOCK_ACCESS_FS_READ_FILE | LANDLOCK_ACCESS_FS_WRITE_FILE)
        for path in listable:
            _allow(ruleset, path, LANDLOCK_ACCESS_FS_READ_DIR)
        syscall(SYS_landlock_restrict_self, ruleset, 0)
    finally:
        os.close(ruleset)


def _create_ruleset(rights: int) -> int:
    """Return the descriptor of a new ruleset. It denies these rights wherever no rule allows them."""
    # The fields of `struct landlock_ruleset_attr` are: rights for files, rights for the network, and scopes.
    if version() >= MIN_ABI_FOR_SCOPES:
        attributes = struct.pack("=QQQ", rights, 0, LANDLOCK_SCOPE_ABSTRACT_UNIX_SOCKET | LANDLOCK_SCOPE_SIGNAL)
    else:
        attributes = struct.pack("=Q", rights)
    return syscall(SYS_landlock_create_ruleset, attributes, len(attributes), 0)


def _allow(ruleset: int, path: str, rights: int) -> None:
    """Add a rule that allows these rights for a path and everything below it."""
    try:
        descriptor = os.open(path, os.O_PATH | os.O_CLOEXEC)
    except FileNotFoundError, NotADirectoryError, PermissionError:
        return
    try:
        if not stat.S_ISDIR(os.fstat(descriptor).st_mode):
            rights &= FILE_RIGHTS
        rule = struct.pack("=Qi", rights, descriptor)  # struct landlock_path_beneath_attr
        syscall(SYS_landlock_add_rule, ruleset, LANDLOCK_RULE_PATH_BENEATH, rule, 0)
    finally:
        os.close(descriptor)
