"""Linux namespaces: they give a process its own network, process ids and mounts."""

import errno
import fcntl
import os
import re
import socket
import stat
import struct
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from labs.sandbox.linux_api import (
    CLONE_NEWIPC,
    CLONE_NEWNET,
    CLONE_NEWNS,
    CLONE_NEWPID,
    CLONE_NEWUSER,
    CLONE_NEWUTS,
    MS_BIND,
    MS_NOATIME,
    MS_NODEV,
    MS_NODIRATIME,
    MS_NOEXEC,
    MS_NOSUID,
    MS_PRIVATE,
    MS_RDONLY,
    MS_REC,
    MS_RELATIME,
    MS_REMOUNT,
    fork,
    make_read_only,
    mount,
    unshare,
)

SERVER_NAMESPACES: Final = CLONE_NEWPID | CLONE_NEWIPC | CLONE_NEWNS | CLONE_NEWUTS
"""The namespaces of each server. When the first process in a PID namespace ends, the kernel kills all others in it."""
USER, GROUP = os.geteuid(), os.getegid()
"""The user and the group of the harness. We read them now, because a process in a new user namespace cannot."""

OCTAL_ESCAPE: Final = re.compile(rb"\\([0-7]{3})")
"""In /proc/self/mountinfo, the kernel writes some characters of a path as a backslash and an octal number."""
MOUNT_POINT_FIELD: Final = 4
"""The index of the mount point in a line of /proc/self/mountinfo."""
BYTES_PER_INODE: Final = 4096
"""The file system that `mount_private_disk` makes can hold as many files as its size divided by this number."""
ST_RELATIME: Final = 4096

# The `ioctl` requests that get and set the flags of a network interface, and the flag that turns it on.
SIOCGIFFLAGS: Final = 0x8913
SIOCSIFFLAGS: Final = 0x8914
IFF_UP: Final = 1
IFREQ: Final = struct.Struct("16sh14x")
"""The argument of these requests: the name of the interface, and its flags."""

_has_user_namespace: bool = False


def enter() -> None:
    """Move this process into a new network that has only loopback. Processes that it starts later are in it, too.

    An ordinary user needs a user namespace for this. In it, the process has the same user as before, but may create
    more namespaces. So only the first call creates a user namespace. Raises `OSError`.
    """
    global _has_user_namespace
    if USER == 0 or _has_user_namespace:
        unshare(CLONE_NEWNET)
    else:
        unshare(CLONE_NEWNET | CLONE_NEWUSER)
        map_current_user()
        _has_user_namespace = True
    _turn_on_loopback()


def fork_into_namespaces() -> int:
    """Like `os.fork`, but the child has a server's namespaces. It must call `map_current_user`. Raises `OSError`."""
    return fork(SERVER_NAMESPACES if USER == 0 else SERVER_NAMESPACES | CLONE_NEWUSER)


def map_current_user() -> None:
    """Keep the same user and group in a new user namespace. Root needs no such namespace."""
    if USER != 0:
        Path("/proc/self/setgroups").write_text("deny")
        Path("/proc/self/uid_map").write_text(f"{USER} {USER} 1")
        Path("/proc/self/gid_map").write_text(f"{GROUP} {GROUP} 1")


def mount_private_disk(folder: Path, size: int) -> None:
    """Mount a file system with room for `size` bytes. Only this process and those that it starts later can see it.

    Call `enter` first, because it gives an ordinary user the right to do this.
    """
    unshare(CLONE_NEWNS)
    mount("none", "/", "none", MS_REC | MS_PRIVATE)
    folder.mkdir(exist_ok=True)
    inodes = size // BYTES_PER_INODE
    mount("tmpfs", str(folder), "tmpfs", MS_NOSUID | MS_NODEV, f"size={size},nr_inodes={inodes},mode=700")


def enter_root(root: str, readable: Iterable[str], writable: Iterable[str], tmp: str = "") -> None:
    """Replace the file system by one with only these files and folders, and a new /proc. All paths are absolute.

    The process must already have its own namespaces, see `fork_into_namespaces`.

    `root` is an empty folder, in which the new file system is built. Missing files are ignored. If a folder `tmp` is
    given, the file system also gets what scripts expect: this folder as /tmp, and links such as /dev/stderr.
    """
    mount("none", "/", "none", MS_REC | MS_PRIVATE)  # so that the following mounts are not visible outside
    mount("tmpfs", root, "tmpfs", 0)
    if tmp:
        _add_usual_files(root, tmp)
    for path in readable:
        _show(path, root)
    try:  # make all mounts below the root read-only, also those that were already inside a readable folder
        make_read_only(root)
    except OSError:  # Linux is older than 5.12
        for point in _mounts_below(root):
            _make_read_only(point)
    mount("none", root, "none", MS_BIND | MS_REMOUNT)  # make the root writable again, to add more folders
    if tmp:
        mount("none", f"{root}/tmp", "none", MS_BIND | MS_REMOUNT | _as_mount_flags(os.statvfs(tmp).f_flag))
    for path in writable:
        _show(path, root)
    os.makedirs(f"{root}/proc", exist_ok=True)
    mount("proc", f"{root}/proc", "proc", MS_RDONLY | MS_NOSUID | MS_NODEV | MS_NOEXEC)
    mount("none", root, "none", MS_BIND | MS_REMOUNT | MS_RDONLY)
    os.chroot(root)


def _add_usual_files(root: str, tmp: str) -> None:
    os.mkdir(f"{root}/tmp")
    mount(tmp, f"{root}/tmp", "none", MS_BIND)
    os.mkdir(f"{root}/dev")
    for name, target in {"fd": "fd", "stdin": "fd/0", "stdout": "fd/1", "stderr": "fd/2"}.items():
        os.symlink(f"/proc/self/{target}", f"{root}/dev/{name}")


def _show(path: str, root: str) -> None:
    """Make a file or folder visible at the same path below the new root."""
    try:
        mode = os.lstat(path).st_mode
    except FileNotFoundError, NotADirectoryError:
        return
    shown = root + path
    parent, _, _ = shown.rpartition("/")
    if not os.access(parent, os.F_OK):
        os.makedirs(parent)
    if stat.S_ISLNK(mode):
        if not os.path.lexists(shown):
            os.symlink(os.readlink(path), shown)
        return
    if not os.access(shown, os.F_OK):  # it may be inside a folder that is already shown
        if stat.S_ISDIR(mode):
            os.mkdir(shown)
        else:
            os.mknod(shown)
    mount(path, shown, "none", MS_BIND | MS_REC)


def _mounts_below(folder: str) -> list[str]:
    """Return all mount points below a folder."""
    lines = Path("/proc/self/mountinfo").read_bytes().removesuffix(b"\n").split(b"\n")
    points = [_unescape(line.split(b" ")[MOUNT_POINT_FIELD]) for line in lines]
    prefix = os.fsencode(os.path.realpath(folder)) + b"/"
    return [os.fsdecode(point) for point in points if point.startswith(prefix)]


def _unescape(path: bytes) -> bytes:
    """Replace each octal number in a path of /proc/self/mountinfo by its character."""
    return OCTAL_ESCAPE.sub(lambda match: bytes([int(match[1], base=8)]), path)


def _make_read_only(point: str) -> None:
    try:
        statvfs_flags = os.statvfs(point).f_flag
    except FileNotFoundError, NotADirectoryError, PermissionError:  # the server cannot reach this mount either
        return
    try:  # an ordinary user must keep the restrictions of the original mount, such as `noexec`, and can only add some
        mount("none", point, "none", MS_BIND | MS_REMOUNT | MS_RDONLY | _as_mount_flags(statvfs_flags))
    except OSError as error:
        if error.errno != errno.EINVAL:  # with this error, another mount hides this one
            raise


def _as_mount_flags(statvfs_flags: int) -> int:
    """Convert the flags of statvfs to flags for mount. Only the flag for relatime differs between the two."""
    flags = statvfs_flags & (MS_RDONLY | MS_NOSUID | MS_NODEV | MS_NOEXEC | MS_NOATIME | MS_NODIRATIME)
    if statvfs_flags & ST_RELATIME:
        flags |= MS_RELATIME
    return flags


def _turn_on_loopback() -> None:
    """Turn on the loopback interface. In a new network, it is off."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as any_socket:
        answer = fcntl.ioctl(any_socket, SIOCGIFFLAGS, IFREQ.pack(b"lo", 0))
        _, flags = IFREQ.unpack(answer)
        fcntl.ioctl(any_socket, SIOCSIFFLAGS, IFREQ.pack(b"lo", flags | IFF_UP))
