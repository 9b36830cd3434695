"""The system calls that servers may make. All others fail as if the kernel did not know them.

A list of forbidden calls would never be complete, because each new version of Linux adds calls. Programs are prepared
for old kernels: if a call does not exist, they use another one.

`mremap` is missing on purpose. The harness reads the list of the files that a server has mapped into its memory. With
`mremap`, the server could move a mapping meanwhile, so that the harness misses it.

`timerfd_create` and `signalfd` are missing, too. With them, a timer could wake thousands of watchers of one file. The
kernel does that in an interrupt, and counts the time for whichever process runs. So the harness would blame the wrong
submission.
"""

import platform
import re
from functools import cache
from typing import Final

# Each entry of this table is the name of a call, its number on x86_64, and its number on aarch64. A "-" means that the
# call does not exist there. The lines that end with a colon are only headings.
ALLOWED_SYSCALLS: Final = """
only with some arguments, see `argument_checks` in seccomp.py:
    fork 57 -, vfork 58 -, open 2 -, openat 257 56, socket 41 198, socketpair 53 199, connect 42 203,
    sendto 44 206, sendmsg 46 211, sendmmsg 307 269, setsockopt 54 208, clone 56 220, fcntl 72 25, ioctl 16 29,
    mmap 9 222, madvise 28 233, fallocate 285 47, prctl 157 167, close_range 436 436, kill 62 129, tgkill 234 131,
    prlimit64 302 261, poll 7 -, ppoll 271 73, select 23 -, pselect6 270 72
reading and writing:
    read 0 63, write 1 64, readv 19 65, writev 20 66, pread64 17 67, pwrite64 18 68, preadv 295 69,
    pwritev 296 70, lseek 8 62, close 3 57, dup 32 23, dup2 33 -, dup3 292 24, pipe 22 -, pipe2 293 59
waiting:
    epoll_create 213 -, epoll_create1 291 20, epoll_ctl 233 21, epoll_wait 232 -, epoll_pwait 281 22,
    epoll_pwait2 441 441, eventfd 284 -, eventfd2 290 19, futex 202 98
sockets:
    recvfrom 45 207, recvmsg 47 212, recvmmsg 299 243, accept 43 202, accept4 288 242, bind 49 200, listen 50 201,
    shutdown 48 210, getsockname 51 204, getpeername 52 205, getsockopt 55 209
files:
    creat 85 -, stat 4 -, fstat 5 80, lstat 6 -, newfstatat 262 79, statx 332 291, access 21 -, faccessat 269 48,
    faccessat2 439 439, readlink 89 -, readlinkat 267 78, getdents 78 -, getdents64 217 61, getcwd 79 17,
    chdir 80 49, fchdir 81 50, mkdir 83 -, mkdirat 258 34, rmdir 84 -, unlink 87 -, unlinkat 263 35, rename 82 -,
    renameat 264 38, renameat2 316 276, ftruncate 77 46, fsync 74 82, fdatasync 75 83
memory:
    munmap 11 215, mprotect 10 226, brk 12 214, msync 26 227
time:
    clock_gettime 228 113, clock_getres 229 114, clock_nanosleep 230 115, nanosleep 35 101, gettimeofday 96 169,
    time 201 -, times 100 153, getitimer 36 102, setitimer 38 103, alarm 37 -
signals:
    rt_sigaction 13 134, rt_sigprocmask 14 135, rt_sigreturn 15 139, rt_sigpending 127 136, rt_sigsuspend 130 133,
    rt_sigtimedwait 128 137, sigaltstack 131 132, pause 34 -, restart_syscall 219 128
the process itself:
    execve 59 221, exit 60 93, exit_group 231 94, wait4 61 260, waitid 247 95, set_tid_address 218 96,
    set_robust_list 273 99, get_robust_list 274 100, rseq 334 293, membarrier 324 283, arch_prctl 158 -,
    sched_yield 24 124, sched_getaffinity 204 123, sched_getparam 143 121,
    sched_getscheduler 145 120, sched_get_priority_max 146 125, sched_get_priority_min 147 126, getcpu 309 168,
    getpid 39 172, gettid 186 178, getppid 110 173, getpgid 121 155, getpgrp 111 -, getsid 124 156,
    getuid 102 174, geteuid 107 175, getgid 104 176, getegid 108 177, getgroups 115 158, getresuid 118 148,
    getresgid 120 150, capget 125 90, getrlimit 97 163, setrlimit 160 164, getrusage 98 165, sysinfo 99 179,
    uname 63 160, getrandom 318 278
"""
"""The calls that servers may make."""
HARNESS_ONLY_SYSCALLS: Final = "capset 126 91, seccomp 317 277"
"""The harness needs these calls to confine a server. The server itself may not make them."""
ARCHITECTURES: Final = ("x86_64", "aarch64")


def allowed() -> dict[str, int]:
    """Return the number of each allowed call on this machine. Raises `OSError` if we do not know its architecture."""
    return parse(ALLOWED_SYSCALLS)


def number_of(name: str) -> int:
    """Return the number of a call on this machine. Raises `OSError` if we do not know its architecture."""
    return (allowed() | parse(HARNESS_ONLY_SYSCALLS))[name]


@cache
def parse(table: str) -> dict[str, int]:
    """Parse a table like `ALLOWED_SYSCALLS`. Return the number that each call has on this machine, by its name."""
    machine = platform.machine()
    if machine not in ARCHITECTURES:
        raise OSError(f"this works only on {' and '.join(ARCHITECTURES)}, not on {machine}")
    column = ARCHITECTURES.index(machine)
    numbers = {}
    for name, *columns in re.findall(r"(\w+) (\d+) (\d+|-)", table):
        if columns[column] != "-":
            numbers[name] = int(columns[column])
    return numbers
