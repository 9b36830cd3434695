"""Imitate a Mac in every Python process that has this folder in its PYTHONPATH, and IMITATE=macos in its environment.

Without IMITATE, imitate only conda's Python. This file needs no other, and psutil need not be installed.

`mac.Mac` adds the differences that are outside of Python, and can put the imitated Mac to sleep:

    mac = Mac(tmp_path / "mac")
    process = subprocess.Popen(words, env=os.environ | mac.environment)
    mac.sleep(600)

To run one command on such a Mac: `python3 tests/project/imitation/mac.py run sh ./lab doctor`.

This removes features from Linux, and adds known errors of macOS. It cannot replace a run on a real Mac. Not imitated:

* The scheduler, slow and fast cores, compressed memory, and late timers other than that of `threading.Event`.
* The network stack, kqueue, and the slowness of F_FULLFSYNC and of a new program's first start.
* The crash of a forked process that uses Apple's frameworks.
* File names in another case. A test must add a link for each other spelling: `ln -s Desktop desktop`.
* The age of bash 3.2, and the BSD tools, except for the options in `mac.GNU_OPTIONS`.
* Go's runtime for macOS, and Apple's processors. The wall clock of a Go program does not notice `Mac.sleep`.
* Python with the option -S. With -I or with another PYTHONPATH, Python is reached only after `Mac.install`.

Each difference names its source. "xnu" is https://github.com/apple-oss-distributions/xnu, the kernel of macOS.
"""

import collections
import contextlib
import ctypes
import errno
import fcntl
import functools
import importlib.machinery
import io
import os
import platform
import resource
import select
import selectors  # noqa: F401 (it must choose its selector before `epoll` is removed)
import signal
import socket
import sys
import threading
import time

OUR_PACKAGES = ("labs", "common", "tests", "__main__")

# Source: "Availability" in Python's manual, and the conditions on `sys.platform` in typeshed's stubs.
MISSING_NAMES = {
    fcntl: "F_GETPIPE_SZ F_SETPIPE_SZ",
    os: "O_DIRECT O_PATH O_TMPFILE eventfd fdatasync getresgid getresuid getxattr listxattr memfd_create pipe2"
    " posix_fadvise posix_fallocate sched_getaffinity sched_setaffinity sched_setscheduler setresgid setresuid",
    resource: "RUSAGE_THREAD prlimit",
    select: "epoll",
    signal: "pidfd_send_signal sigtimedwait sigwaitinfo",
    socket: "AF_NETLINK SOCK_CLOEXEC SOCK_NONBLOCK SO_PEERCRED TCP_CONGESTION TCP_INFO TCP_KEEPIDLE TCP_QUICKACK",
    time: "CLOCK_BOOTTIME pthread_getcpuclockid",
}
# Source: "STANDARDS" in Linux's manual pages of these functions.
MISSING_C_FUNCTIONS = ("malloc_trim", "mallopt", "prctl")
# Source: "Availability" in psutil's manual.
MISSING_PROCESS_METHODS = ("cpu_affinity", "cpu_num", "io_counters", "ionice", "memory_maps")

OPEN_FILES = (256, 10_240)
"""The soft and the hard limit. Source: xnu, NOFILE in bsd/sys/param.h and OPEN_MAX in bsd/sys/syslimits.h."""
LOCAL_SOCKET_BUFFER = 8192
"""Source: PIPSIZ in xnu, bsd/kern/uipc_usrreq.c."""
MAX_SOCKET_PATH = 103
"""Source: `sun_path` in xnu, bsd/sys/un.h."""
TIMER_LEEWAY = 0.005
"""A timer may fire late by a quarter of its time, up to this many seconds. In the background, it can be 40 times more.

Source: xnu, `timer_call_slop` in osfmk/kern/timer_call.c, with the values of tier 1 in osfmk/arm/arm_timer.c.
"""


def replaces(owner, name):
    """Put the decorated function in place of `owner.name`. Its first argument is the original."""

    def replace(function):
        real = getattr(owner, name)

        @functools.wraps(real)
        def replacement(*arguments, **options):
            return function(real, *arguments, **options)

        setattr(owner, name, replacement)
        for supporting in (os.supports_dir_fd, os.supports_fd, os.supports_follow_symlinks):
            if real in supporting:
                supporting.add(replacement)
        return function

    return replace


def caller():
    """Return the package whose code has called into this file."""
    frame = sys._getframe()
    while frame.f_back and frame.f_globals is globals():
        frame = frame.f_back
    return frame.f_globals.get("__name__", "").partition(".")[0]


def error(number, *path):
    return OSError(number, os.strerror(number), *path)


def imitate_names():
    """Only our own code sees another system. Libraries must still load their parts for Linux."""
    del sys.platform

    def missing_in_sys(name):
        if name != "platform":
            raise AttributeError(f"module 'sys' has no attribute {name!r}")
        return "darwin" if caller() in OUR_PACKAGES else "linux"

    sys.__getattr__ = missing_in_sys

    @replaces(platform, "system")
    def system(real):
        return "Darwin" if caller() in OUR_PACKAGES else real()

    @replaces(ctypes.CDLL, "__getitem__")
    def c_function(real, library, name):
        if name in MISSING_C_FUNCTIONS:
            raise AttributeError(f"dlsym(RTLD_DEFAULT, {name}): symbol not found")
        return real(library, name)

    for module, names in MISSING_NAMES.items():
        for name in names.split():
            vars(module).pop(name, None)


def imitate_files():
    """There is no /proc and no /sys. Source: hier(7) of macOS. psutil has other ways there, so it may read them."""

    def without_proc(real, *arguments, **options):
        path = arguments[0] if arguments else None
        if isinstance(path, str | bytes | os.PathLike):
            is_missing = f"{os.fsdecode(path)}/".startswith(("/proc/", "/sys/"))
            if is_missing and not is_psutil_at_work():
                raise error(errno.ENOENT, path)
        return real(*arguments, **options)

    fcntl.F_GETPATH = 50

    @replaces(fcntl, "fcntl")
    def with_get_path(real, descriptor, command, argument=0, readlink=os.readlink):
        """This is the way to the path of an open file. Source: fcntl(2) of macOS."""
        if command == fcntl.F_GETPATH:
            return readlink(b"/proc/self/fd/%d" % descriptor).ljust(len(argument), b"\0")
        return real(descriptor, command, argument)

    for name in ("listdir", "lstat", "open", "readlink", "scandir", "stat"):
        replaces(os, name)(without_proc)
    replaces(io, "open")(without_proc)
    sys.modules["builtins"].open = io.open


def is_psutil_at_work():
    frame = sys._getframe()
    while frame and not frame.f_globals.get("__name__", "").startswith("psutil"):
        frame = frame.f_back
    return frame is not None


def imitate_limits():
    _, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard > max(OPEN_FILES):  # otherwise this process has inherited the limits of an imitated one
        resource.setrlimit(resource.RLIMIT_NOFILE, OPEN_FILES)

    @replaces(resource, "setrlimit")
    def setrlimit(real, kind, limits):
        """A limit below the huge address space of a process is refused. Source: xnu, bsd/kern/kern_resource.c."""
        if kind in (resource.RLIMIT_AS, resource.RLIMIT_DATA) and limits[0] != resource.RLIM_INFINITY:
            raise ValueError("current limit exceeds maximum limit")
        real(kind, limits)


def usage_on_macos(usage):
    """`ru_maxrss` is in bytes, and `ru_nvcsw` does not count a wait for a lock.

    Sources: getrusage(2) of macOS. Python's locks do not use `_sleep` in xnu, bsd/kern/kern_synch.c, which counts.
    """
    fields = {name: getattr(usage, name) for name in usage.__match_args__}
    fields.update(ru_maxrss=1024 * usage.ru_maxrss, ru_nvcsw=0, ru_nivcsw=usage.ru_nvcsw + usage.ru_nivcsw)
    return resource.struct_rusage(fields.values())


def imitate_processes():
    @replaces(resource, "getrusage")
    def getrusage(real, who):
        return usage_on_macos(real(who))

    @replaces(os, "wait4")
    def wait4(real, pid, options):
        pid, status, usage = real(pid, options)
        return pid, status, usage_on_macos(usage)

    @replaces(time, "clock_gettime")
    def clock_gettime(real, clock):
        """There is no clock for the CPU time of another process. Source: the list in clock_gettime(3) of macOS."""
        if clock < 0:
            raise error(errno.EINVAL)
        return real(clock)

    @replaces(os, "killpg")
    def killpg(real, group, number):
        """A group of zombies refuses signals. Source: `killpg1` in xnu, bsd/kern/kern_sig.c."""
        had_only_zombies = is_zombie(group) and all(map(is_zombie, members(group)))
        real(group, number)
        if had_only_zombies:
            raise error(errno.EPERM)


def is_zombie(pid):
    with contextlib.suppress(OSError), io.FileIO(f"/proc/{pid}/stat") as file:
        return file.read().rpartition(b") ")[2].startswith(b"Z")
    return False


def members(group):
    for pid in filter(str.isdigit, os.listdir.__wrapped__("/proc")):
        with contextlib.suppress(ProcessLookupError):
            if os.getpgid(int(pid)) == group:
                yield int(pid)


def imitate_timers():
    @replaces(threading.Event, "wait")
    def wait(real, event, timeout=None):
        """The harness measures its delays with this timer."""
        return real(event, timeout and timeout + min(timeout / 4, TIMER_LEEWAY))


def imitate_sockets():
    @replaces(socket.socket, "__init__")
    def create(real, self, *arguments, **options):
        real(self, *arguments, **options)
        if self.family != socket.AF_UNIX:
            return
        if self.type == socket.SOCK_SEQPACKET:  # source: xnu, bsd/kern/uipc_proto.c
            self.close()
            raise error(errno.EPROTONOSUPPORT)
        self.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, LOCAL_SOCKET_BUFFER // 2)  # Linux doubles the number

    @replaces(socket.socket, "bind")
    def bind(real, self, address):
        """The only loopback address is 127.0.0.1. Source: https://superuser.com/questions/458875."""
        if self.family == socket.AF_INET and address[0].startswith("127.") and address[0] != "127.0.0.1":
            raise error(errno.EADDRNOTAVAIL)
        if self.family == socket.AF_UNIX and len(os.fsencode(address)) > MAX_SOCKET_PATH:
            raise OSError("AF_UNIX path too long")
        real(self, address)


def only_fields(names):
    """Return a replacement for a function of psutil, whose results have these fields. Those that Linux lacks are 0."""
    kind = collections.namedtuple("on_macos", names)

    def convert(result):
        if isinstance(result, list):
            return [convert(each) for each in result]
        return kind(*(getattr(result, name, 0) for name in kind._fields))

    def replacement(real, *arguments, **options):
        result = real(*arguments, **options)
        return result if caller() == "psutil" else convert(result)

    return replacement


def imitate_psutil(psutil):
    """Source, unless another is given: psutil 7.2, `_psosx.py` and `_ntuples.py`."""
    replaces(psutil, "cpu_times")(only_fields("user nice system idle"))
    replaces(psutil, "cpu_times_percent")(only_fields("user nice system idle"))
    replaces(psutil, "virtual_memory")(only_fields("total available percent used free active inactive wired"))
    replaces(psutil.Process, "memory_info")(only_fields("rss vms pfaults pageins"))
    for name in MISSING_PROCESS_METHODS:
        delattr(psutil.Process, name)
        psutil._as_dict_attrnames.discard(name)

    @replaces(psutil.Process, "status")
    def status(real, process):
        """A process that waits is "running". Source: https://github.com/giampaolo/psutil/issues/2675."""
        found = real(process)
        return found if found in (psutil.STATUS_STOPPED, psutil.STATUS_ZOMBIE) else psutil.STATUS_RUNNING

    @replaces(psutil.Process, "cpu_times")
    def cpu_times(real, process):
        """The times are in nanoseconds, not in ticks of 10 ms. So each short awakening changes them."""
        times = real(process)
        with contextlib.suppress(OSError):
            clock_of_process = (~process.pid << 3) | 2  # as clock_getcpuclockid(3) computes it
            times = times._replace(user=time.clock_gettime_ns(clock_of_process) / 1e9 - times.system)
        return without_iowait(lambda: times)

    without_iowait = only_fields("user system children_user children_system")

    @replaces(psutil.Process, "num_ctx_switches")
    def num_ctx_switches(real, process):
        """All switches count as voluntary."""
        switches = real(process)
        return switches._replace(voluntary=sum(switches), involuntary=0)

    @replaces(psutil.Process, "threads")
    @replaces(psutil.Process, "memory_full_info")
    def only_for_root(real, process):
        """These need `task_for_pid`. Source: psutil/arch/osx/proc.c."""
        raise psutil.AccessDenied(process.pid)


def imitate_go(go_build):
    """Go's programs are loaded at a random address. Source: `DefaultPIE` in Go's src/internal/platform/supported.go."""
    go_build.BUILD_ENVIRONMENT["GOFLAGS"] += " -buildmode=pie"


class ChangingFinder:
    """Changes some modules when they are imported. Importing them here would make each server start more slowly."""

    @staticmethod
    def find_spec(name, path=None, target=None):
        change = {"psutil": imitate_psutil, "labs.go.go_build": imitate_go}.get(name)
        spec = change and importlib.machinery.PathFinder.find_spec(name, path)
        if spec:

            @replaces(spec.loader, "exec_module")
            def exec_module(real, module):
                real(module)
                change(module)

        return spec


def imitate_macos():
    if "platform" not in vars(sys):  # both PYTHONPATH and `Mac.install` have led here
        return
    imitate_names()
    imitate_files()
    imitate_limits()
    imitate_processes()
    imitate_timers()
    imitate_sockets()
    sys.meta_path.insert(0, ChangingFinder)


vars(os).pop("pidfd_open", None)  # neither conda nor macOS has it
if os.environ.get("IMITATE") == "macos":
    imitate_macos()
