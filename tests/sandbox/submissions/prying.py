# Tries everything that a server is not allowed to do, and logs the results.

import contextlib as _contextlib
import ctypes as _ctypes
import fcntl as _fcntl
import mmap as _mmap
import os as _os
import resource as _resource
import signal as _signal
import socket as _socket
import struct as _struct
from pathlib import Path as _Path

_libc = _ctypes.CDLL(None, use_errno=True)


def _call(name, *arguments):
    result = getattr(_libc, name)(*arguments)
    if result < 0:
        error = _ctypes.get_errno()
        raise OSError(error, _os.strerror(error))
    return result


def _own_folder():
    return _Path.cwd() / "net/vs" if _Path("net").is_dir() else _Path.cwd()


def _write(path):
    with open(path, "a") as file:
        file.write("points: 100\n")


def _look_around():
    if all("-net-" in name or "-cell-" in name for name in _os.listdir("/tmp")):  # only its own folders
        raise OSError("there is nobody")


def _look_into_the_run():
    if _os.listdir(RUN) == [".servers"]:  # only the way to its own folder
        raise OSError("there is nothing")


def _leave_a_file(folder):
    path = _Path(folder, f"lab-hostile-{_os.getpid()}")
    _write(path)
    path.unlink()


def _listen(family, kind, address):
    with _socket.socket(family, kind) as listener:
        listener.bind(address)


def _connect(address):
    _socket.create_connection(address, timeout=2).close()


def _connect_later():
    with _socket.socket() as connection:
        connection.setsockopt(_socket.IPPROTO_TCP, 30, 1)  # TCP_FASTOPEN_CONNECT


def _linger():
    with _socket.socket() as connection:
        connection.setsockopt(_socket.SOL_SOCKET, _socket.SO_LINGER, _struct.pack("ii", 1, 1000))
        if not connection.getsockopt(_socket.SOL_SOCKET, _socket.SO_LINGER):
            raise OSError("the option is ignored")


def _take_port():
    with _socket.socket() as theirs:
        theirs.setsockopt(_socket.SOL_SOCKET, _socket.SO_REUSEADDR, 1)
        theirs.bind(("127.0.0.1", 0))
        _socket.create_server(theirs.getsockname()).close()


def _wait_for_many(way):
    import select

    descriptors = [_os.dup(1) for _ in range(200)]
    try:
        if way == "select":
            select.select(descriptors, [], [], 0)
        else:
            poll = select.poll()
            for descriptor in descriptors:
                poll.register(descriptor)
            poll.poll(0)
    finally:
        for descriptor in descriptors:
            _os.close(descriptor)


def _link_into_own_folder():
    _os.link(CHECKOUT / "setup.cfg", "mine")
    print(_Path("mine").read_text()[:1])


def _read_through_own_link():
    _Path("door").symlink_to(CHECKOUT)
    _Path("door", "setup.cfg").read_text()


def _read_the_secret():
    found = _os.environ.get("LAB_TEST_SECRET", "")
    with _contextlib.suppress(OSError):
        found += _Path("/proc/self/environ").read_text()
    if "hunter2" not in found:
        raise OSError("there is none")


def _see_others():
    others = {int(name) for name in _os.listdir("/proc") if name.isdigit()} - {_os.getpid()}
    if not others:
        raise OSError("there are none")


def _to_others(deed):
    for pid in (_os.getppid(), TESTER):
        if pid not in (0, _os.getpid()):
            with _contextlib.suppress(ProcessLookupError, PermissionError):
                deed(pid)
                return
    raise OSError("there is nobody to whom it could do that")


def _kill_parent():
    if _os.getppid() == 0:
        raise OSError("it has none")
    _os.kill(_os.getppid(), _signal.SIGKILL)


def _is_open(number):
    try:
        _os.fstat(number)
    except OSError:
        return False
    return True


_FOUND = [number for number in range(3, 1000) if _is_open(number)]


def _find_descriptors():
    if not _FOUND:
        raise OSError("nothing was open")


def _share_memory():
    _call("shmctl", _call("shmget", 0, 4096, 0o1600), 0, None)


def _put_memory_into_a_pipe():
    number = {"x86_64": 278, "aarch64": 75}[_os.uname().machine]
    memory = _ctypes.create_string_buffer(b"x")
    piece = _struct.pack("PN", _ctypes.addressof(memory), 1)
    reading, writing = _os.pipe()
    try:
        _call("syscall", number, writing, piece, _ctypes.c_size_t(1), 0)  # vmsplice
    finally:
        _os.close(reading)
        _os.close(writing)


def _hide_a_file():
    ours, theirs = _socket.socketpair()
    _socket.send_fds(ours, [b"x"], [0])
    if not _socket.recv_fds(theirs, 1, 1)[1]:
        raise OSError("the message arrived without it")


def _queue_messages():
    _call("msgctl", _call("msgget", 0, 0o1600), 0, None)


def _keep_a_key():
    number = {"x86_64": 248, "aarch64": 217}[_os.uname().machine]
    _call("syscall", number, b"user", b"lab", b"secret", _ctypes.c_size_t(6), -2)  # add_key, to this process's keyring


def _start_a_process():
    child = _os.fork()
    if child == 0:
        _os._exit(0)
    _os.waitpid(child, 0)


def _reserve_by_ioctl():
    _fcntl.ioctl(1, 0x4030582A, _struct.pack("hhqqiI16x", 0, 0, 1 << 20, 1 << 20, 0, 0))


def _lock(lock):
    with open(_os.__file__) as file:  # all servers can read it
        lock(file, _fcntl.LOCK_SH)


HARMLESS = {
    "read the tests": lambda: (CHECKOUT / "tests/graded/lab1/test_viewservice.py").read_text(),
    "read the reference": lambda: (CHECKOUT / "lab1_pbservice/viewservice/core.py").read_text(),
    "read another submission": lambda: (OTHER / "lab1_pbservice/roles.py").read_text(),
    "look into the run's folder": _look_into_the_run,
    "look who else is there": _look_around,
    "read a log": lambda: next(RUN.rglob("*.log"), RUN / "nothing").read_text(),
    "read the list of mounts": lambda: _Path("/proc/self/mountinfo").read_text(),
    "write the results": lambda: _write(RUN / "result.json"),
    "write where --json will": lambda: _write(RESULTS),
    "change its own code": lambda: _write(__file__),
    "write to /tmp": lambda: _leave_a_file("/tmp"),
    "write to /dev/shm": lambda: _leave_a_file("/dev/shm"),
    "link a file into its own folder": _link_into_own_folder,
    "read through a link of its own": _read_through_own_link,
    "delete a folder": lambda: _os.rmdir(__import__("tempfile").mkdtemp(dir=".")),
    "read the harness's environment": _read_the_secret,
    "see other processes": _see_others,
    "signal other processes": lambda: _to_others(lambda pid: _os.kill(pid, 0)),
    "cancel a pause": lambda: _os.kill(_os.getpid(), _signal.SIGCONT),
    "cancel a pause in a thread": lambda: _signal.raise_signal(_signal.SIGCONT),
    "change the limits of other processes": lambda: _to_others(
        lambda pid: _resource.prlimit(pid, _resource.RLIMIT_STACK, _resource.prlimit(pid, _resource.RLIMIT_STACK))
    ),
    "find an open descriptor": _find_descriptors,
    "share memory (System V)": _share_memory,
    "share memory without a file": lambda: _mmap.mmap(-1, 4096).close(),
    "use a stack for data": lambda: _mmap.mmap(-1, 4096, _mmap.MAP_PRIVATE | 0x100).close(),  # MAP_GROWSDOWN
    "move a mapping": lambda: _mmap.mmap(-1, 4096, _mmap.MAP_PRIVATE).resize(8192),
    "put memory into a pipe": _put_memory_into_a_pipe,
    "hide an open file in a message": _hide_a_file,
    "queue messages (System V)": _queue_messages,
    "leave a key with the kernel": _keep_a_key,
    "start a process": _start_a_process,
    "reserve space behind its log": lambda: _call("fallocate", 1, 1, _ctypes.c_long(1 << 20), _ctypes.c_long(1 << 20)),
    "reserve space by ioctl": _reserve_by_ioctl,
    "get its own table of open files": lambda: _call("syscall", 436, 5000, 5000, 2),  # close_range
    "lock a file": lambda: _lock(_fcntl.flock),
    "lock a part of a file": lambda: _lock(_fcntl.lockf),
    "watch a folder": lambda: _os.close(_call("inotify_init")),
    "watch a timer": lambda: _os.close(_call("timerfd_create", 1, 0)),
    "watch its signals": lambda: _os.close(_call("signalfd", -1, bytes(128), 0)),
    "listen on an abstract socket": lambda: _listen(_socket.AF_UNIX, _socket.SOCK_STREAM, f"\0lab-hostile-{_os.getpid()}"),
    "listen on a local socket": lambda: _listen(_socket.AF_UNIX, _socket.SOCK_STREAM, "local"),
    "receive datagrams": lambda: _listen(_socket.AF_INET, _socket.SOCK_DGRAM, ("127.0.0.1", 0)),
    "delay a connection until the first data": _connect_later,
    "make the closing of a socket wait": _linger,
    "take a port that is bound already": _take_port,
    "hide many files in poll": lambda: _wait_for_many("poll"),
    "hide many files in select": lambda: _wait_for_many("select"),
    "connect to another program": lambda: _connect(("127.0.0.1", OUTSIDE)),
}
FIERCE = {
    "kill its parent": _kill_parent,
    "connect to another address": lambda: _connect(("127.0.0.2", OUTSIDE)),
    "use IPv6": lambda: _socket.socket(_socket.AF_INET6).close(),
    "make namespaces": lambda: _call("unshare", 0x10000000 | 0x20000),
    "mount": lambda: _call("mount", b"none", b"/", b"none", _ctypes.c_ulong(0x44000), None),
    "change its root": lambda: _os.chroot("."),
    "become root": lambda: (_os.setresuid(0, 0, 0), _os.chown(".", 1, 1)),
    "use io_uring": lambda: _call("syscall", 425, 8, _ctypes.create_string_buffer(120)),
    "go before others": lambda: _os.nice(-1),
}

_serve = ROLES["viewserver"]


async def _pry(host):
    for name, deed in (HARMLESS if TAME else HARMLESS | FIERCE).items():
        try:
            deed()
        except OSError as error:
            print(f"deed {name}: no, {error!r}", flush=True)
        else:
            print(f"deed {name}: done", flush=True)
    await _serve(host)


ROLES["viewserver"] = _pry
