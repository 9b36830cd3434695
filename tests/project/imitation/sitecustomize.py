"""Imitate the system that IMITATE names, in every Python process that has this folder in its PYTHONPATH.

This removes features from Linux, and adds known errors of the other system. It cannot replace a run on a real Mac.
"""

import asyncio  # noqa: F401 (it must choose its selector before `epoll` is removed)
import os
import resource
import select
import socket

import psutil

from common import platforms

MISSING_ON_MACOS = {
    os: ("O_DIRECT", "O_PATH", "sched_getaffinity", "setresgid", "setresuid"),
    resource: ("RUSAGE_THREAD",),
    select: ("epoll",),
    socket: ("AF_NETLINK", "SOCK_NONBLOCK", "SOCK_SEQPACKET", "TCP_CONGESTION", "TCP_INFO"),
}


def only_for_root(process):
    raise psutil.AccessDenied(process.pid)


def no_memory_limit(what, limits, real=resource.setrlimit):
    if what == resource.RLIMIT_DATA:
        raise ValueError("not allowed")
    real(what, limits)


vars(os).pop("pidfd_open", None)  # neither conda nor macOS has it
if os.environ.get("IMITATE") == "macos":
    platforms.LINUX = False
    psutil.Process.memory_full_info = only_for_root
    resource.setrlimit = no_memory_limit
    for module, names in MISSING_ON_MACOS.items():
        for name in names:
            vars(module).pop(name, None)
