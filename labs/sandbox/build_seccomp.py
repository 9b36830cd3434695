"""The seccomp filter for builds.

Nobody can list the system calls of all toolchains. So this filter allows calls by default. It blocks those that could
reach something outside of the build, unless another layer prevents that. Calls that are newer than `MAX_SYSCALL_NUMBER`
fail as they would on an older kernel.
"""

import errno
import socket
from collections.abc import Collection
from typing import Final

from labs.sandbox import landlock, linux_api, seccomp, syscall_allowlist
from labs.sandbox.layers import LayerName
from labs.sandbox.seccomp import (
    ALLOW,
    FAKE_SUCCESS,
    for_syscall,
    if_equal,
    instruction,
    refuse,
    refuse_flags,
    refuse_unless,
)

SYS_fchmodat2: Final = 452
MAX_SYSCALL_NUMBER: Final = SYS_fchmodat2
"""The newest allowed call, from Linux 6.6. Before you raise this number, check what the newer calls can reach."""

# The following tables have the format of `syscall_allowlist.ALLOWED_SYSCALLS`: a name, and its numbers on x86_64 and on
# aarch64.
DENIED_SYSCALLS: Final = """
other processes:
    ptrace 101 117, process_vm_readv 310 270, process_vm_writev 311 271, kcmp 312 272, pidfd_getfd 438 438,
    process_madvise 440 440, process_mrelease 448 448, migrate_pages 256 238, move_pages 279 239
memory that we cannot measure, or that outlives the build:
    shmget 29 194, shmat 30 196, shmctl 31 195, semget 64 190, semop 65 193, semctl 66 191, semtimedop 220 192,
    msgget 68 186, msgsnd 69 189, msgrcv 70 188, msgctl 71 187, mq_open 240 180, mq_unlink 241 181,
    memfd_create 319 279, memfd_secret 447 447, add_key 248 217, request_key 249 218, keyctl 250 219
files of others:
    inotify_add_watch 254 27, fanotify_init 300 262, name_to_handle_at 303 264, open_by_handle_at 304 265
namespaces and mounts:
    unshare 272 97, setns 308 268, mount 165 40, umount2 166 39, pivot_root 155 41, chroot 161 51, open_tree 428 428,
    move_mount 429 429, fsopen 430 430, fsconfig 431 431, fsmount 432 432, fspick 433 433, mount_setattr 442 442
the kernel itself, and calls whose arguments a filter cannot see:
    bpf 321 280, perf_event_open 298 241, userfaultfd 323 282, syslog 103 116, modify_ldt 154 -, io_setup 206 0,
    io_uring_setup 425 425, clone3 435 435, openat2 437 437
"""
"""These calls fail as if the kernel did not have them."""
XATTR_SYSCALLS: Final = """
    setxattr 188 5, lsetxattr 189 6, fsetxattr 190 7, removexattr 197 14, lremovexattr 198 15, fremovexattr 199 16,
    getxattr 191 8, lgetxattr 192 9
"""
"""These calls fail as on a file system without extended attributes, because Landlock does not protect those.

Programs are prepared for such file systems.
"""
IGNORED_SYSCALLS: Final = """
    flock 73 32, sync 162 81, syncfs 306 267, sync_file_range 277 84, chown 92 -, fchown 93 55, lchown 94 -,
    fchownat 260 54, setpriority 141 140, ioprio_set 251 30, sched_setaffinity 203 122, sched_setparam 142 118,
    sched_setscheduler 144 119, sched_setattr 314 274
"""
"""These calls do nothing, because they could delay other programs or change their files. A build does not need them."""
SIGNAL_SYSCALLS: Final = """
    kill 62 129, tkill 200 130, tgkill 234 131, rt_sigqueueinfo 129 138, rt_tgsigqueueinfo 297 240,
    pidfd_send_signal 424 424
"""
"""These calls do nothing, unless another layer keeps signals inside the build."""
TRUNCATE_SYSCALL: Final = "truncate 76 45"
"""This call fails, unless another layer protects the files of others from it."""

RESTRICTED_SYSCALLS: Final = (
    "open",
    "openat",
    "fsync",
    "fdatasync",
    "msync",
    "fallocate",
    "ioctl",
    "prctl",
    "setrlimit",
    "prlimit64",
)
"""These calls are restricted in the same way as for a server. Programs can cope with the resulting errors."""
LOCK_COMMANDS: Final = (linux_api.F_SETLK, linux_api.F_SETLKW, linux_api.F_OFD_SETLK, linux_api.F_OFD_SETLKW)
"""The commands of `fcntl` that lock a file."""
NOTIFY_COMMANDS: Final = (linux_api.F_SETOWN, linux_api.F_SETOWN_EX, linux_api.F_SETLEASE, linux_api.F_NOTIFY)
"""The commands of `fcntl` that signal a process, or watch a file."""


def program(layers: Collection[LayerName]) -> bytes:
    """Return the filter for a build that has these layers."""
    results = _fixed_results(layers)
    steps = seccomp.prologue()
    # Refuse newer calls.
    steps += [instruction(seccomp.JUMP_IF_GREATER, MAX_SYSCALL_NUMBER, if_false=1), refuse(errno.ENOSYS)]
    for table, result in results.items():
        steps += [for_syscall(number, result) for number in syscall_allowlist.parse(table).values()]
    numbers = syscall_allowlist.allowed()
    for name, checks in _conditions(layers).items():
        if name in numbers:  # aarch64 lacks some calls
            steps.append(for_syscall(numbers[name], *checks, ALLOW))
    return b"".join([*steps, ALLOW])


def _fixed_results(layers: Collection[LayerName]) -> dict[str, bytes]:
    """Map some of the tables above to the result that all their calls get, whatever the arguments are."""
    version = landlock.version() if "landlock" in layers else 0
    hides_others = "processes" in layers or "user" in layers
    results = {
        DENIED_SYSCALLS: refuse(errno.ENOSYS),
        XATTR_SYSCALLS: refuse(errno.EOPNOTSUPP),
        IGNORED_SYSCALLS: FAKE_SUCCESS,
    }
    if not hides_others and version < landlock.MIN_ABI_FOR_SCOPES:
        results[SIGNAL_SYSCALLS] = FAKE_SUCCESS
    if not hides_others and version < landlock.MIN_ABI_FOR_TRUNCATE:
        results[TRUNCATE_SYSCALL] = refuse(errno.EACCES)
    return results


def _conditions(layers: Collection[LayerName]) -> dict[str, list[bytes]]:
    """Return the steps that check the arguments of some system calls.

    In each check, the first number is the index of the argument, from 0.
    """
    server_checks = seccomp.argument_checks(process=0)
    checks = {name: server_checks[name] for name in RESTRICTED_SYSCALLS}
    checks["clone"] = refuse_flags(0, seccomp.NEW_NAMESPACES)
    checks["fcntl"] = []
    for command in LOCK_COMMANDS:
        checks["fcntl"] += if_equal(1, command, [FAKE_SUCCESS])
    for command in NOTIFY_COMMANDS:
        checks["fcntl"] += if_equal(1, command, [refuse(errno.EINVAL)])
    checks["socketpair"] = refuse_unless(0, (socket.AF_UNIX,), errno.EAFNOSUPPORT)
    if "network" in layers and "processes" in layers:  # each address and each socket file is the build's own
        checks["socket"] = refuse_unless(0, (socket.AF_UNIX, socket.AF_INET, socket.AF_INET6), errno.EAFNOSUPPORT)
    else:
        checks["socket"] = [refuse(errno.EACCES)]
        # A datagram socket could send to any socket file, even if it is one of a pair.
        connected_types = (socket.SOCK_STREAM, socket.SOCK_SEQPACKET)
        checks["socketpair"] += refuse_unless(1, connected_types, errno.EACCES, mask=linux_api.SOCK_TYPE_MASK)
    return checks
