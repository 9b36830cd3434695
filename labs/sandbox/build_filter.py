"""The seccomp filter for builds.

Nobody can list the system calls of all toolchains. So this filter allows every call, except those that reach something
outside of the build which no other layer protects. Calls that are newer than this list fail as on an older kernel.
"""

import errno
import socket
from collections.abc import Collection
from typing import Final

from labs.sandbox import landlock, seccomp, system_calls
from labs.sandbox.layers import Name
from labs.sandbox.seccomp import ALLOWED, NOTHING, if_equal, on, only, refuse, step, without

NEWEST: Final = 452
"""The number of `fchmodat2`, from Linux 6.6. Before you raise it, check what the newer calls can reach."""
MISSING: Final = """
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
UNSUPPORTED: Final = """
    setxattr 188 5, lsetxattr 189 6, fsetxattr 190 7, removexattr 197 14, lremovexattr 198 15, fremovexattr 199 16,
    getxattr 191 8, lgetxattr 192 9
"""
"""Landlock does not protect the attributes of files. Programs know file systems that have none."""
IGNORED: Final = """
    flock 73 32, sync 162 81, syncfs 306 267, sync_file_range 277 84, chown 92 -, fchown 93 55, lchown 94 -,
    fchownat 260 54, setpriority 141 140, ioprio_set 251 30, sched_setaffinity 203 122, sched_setparam 142 118,
    sched_setscheduler 144 119, sched_setattr 314 274
"""
"""These calls could delay others or change their files. A build gives the same result if they do nothing."""
SIGNALS: Final = """
    kill 62 129, tkill 200 130, tgkill 234 131, rt_sigqueueinfo 129 138, rt_tgsigqueueinfo 297 240,
    pidfd_send_signal 424 424
"""
AS_FOR_SERVERS: Final = ("open", "openat", "fsync", "fdatasync", "msync", "fallocate", "ioctl", "prctl", "setrlimit")
"""Servers have conditions for these calls, and programs are prepared for their errors."""
NEW_NAMESPACES: Final = 0x7E020000
"""The flags of `clone` that create a namespace."""
LOCKS: Final = (6, 7, 37, 38)
"""The commands of `fcntl` that lock a file."""
NOTICES: Final = (8, 15, 1024, 1026)
"""The commands of `fcntl` that signal a process, or watch a file."""


def program(layers: Collection[Name]) -> bytes:
    """Return the filter for a build that has these layers."""
    version = landlock.version() if "landlock" in layers else 0
    hides_others = "processes" in layers or "user" in layers
    tables = {MISSING: refuse(errno.ENOSYS), UNSUPPORTED: refuse(errno.EOPNOTSUPP), IGNORED: NOTHING}
    if not hides_others and version < landlock.SCOPED_SINCE:
        tables[SIGNALS] = NOTHING
    if not hides_others and version < landlock.TRUNCATE_SINCE:
        tables["truncate 76 45"] = refuse(errno.EACCES)
    steps = [*seccomp.begin(), step(seccomp.JUMP_IF_GREATER, NEWEST, 0, 1), refuse(errno.ENOSYS)]
    steps += [on(number, result) for table, result in tables.items() for number in system_calls.parse(table).values()]
    numbers = system_calls.allowed()
    steps += [on(numbers[name], *checks, ALLOWED) for name, checks in _conditions(layers).items() if name in numbers]
    return b"".join([*steps, ALLOWED])


def _conditions(layers: Collection[Name]) -> dict[str, list[bytes]]:
    of_servers = seccomp.conditions(0)
    found = {name: of_servers[name] for name in (*AS_FOR_SERVERS, "prlimit64")}
    found["clone"] = without(0, NEW_NAMESPACES)
    results = dict.fromkeys(LOCKS, NOTHING) | dict.fromkeys(NOTICES, refuse(errno.EINVAL))
    found["fcntl"] = [each for command, result in results.items() for each in if_equal(1, command, [result])]
    found["socketpair"] = only(0, (socket.AF_UNIX,), errno.EAFNOSUPPORT)
    if "network" in layers and "processes" in layers:  # each address and each socket file is the build's own
        found["socket"] = only(0, (socket.AF_UNIX, socket.AF_INET, socket.AF_INET6), errno.EAFNOSUPPORT)
    else:  # one of a pair of datagram sockets could send to any socket file
        found["socket"] = [refuse(errno.EACCES)]
        connected = socket.SOCK_STREAM, socket.SOCK_SEQPACKET
        found["socketpair"] += only(1, connected, errno.EACCES, seccomp.TYPE_OF_SOCKET)
    return found
