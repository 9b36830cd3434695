"""Tests of each layer of the sandbox: it must prevent what it should, and still allow what servers need."""

import atexit
import contextlib
import ctypes
import errno
import fcntl
import itertools
import mmap
import os
import resource
import shutil
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

import msgspec
import psutil
import pytest

from labs import doctor
from labs.course import inherited_course, read_course
from labs.machine import resource_usage
from labs.processes import process_control, untrusted_files
from labs.sandbox import (
    confined_forkserver,
    feature_detection,
    file_permissions,
    foreign_socket,
    landlock,
    layers,
    linux_api,
    namespaces,
    policy,
    resource_monitor,
    seccomp,
    syscall_allowlist,
)
from labs.sandbox.limits import Limits, format_size, parse_size
from labs.sandbox.policy import Sandbox, _without, allowed_environment
from labs.sandbox.resource_monitor import Usage, find_limit_violation
from labs.support import awake_clock
from labs.support.exit_status import BadUsage
from labs.support.files import remove_tree
from labs.support.text import printable
from tests.commands import ROOT, lab, python
from tests.grade.classes import until

Offered = dict[str, layers.Layer]
MULTIPATH_TCP = 262
TCP_FASTOPEN_CONNECT = 30
FIOSETOWN = 0x8901


def in_a_child(deed: Callable[[], None]) -> str:
    """Call a function in a child process. Return "done", or the name of the error."""
    reading, writing = os.pipe()
    pid = os.fork()
    if pid == 0:
        try:
            deed()
            os.write(writing, b"done")
        except OSError as error:
            os.write(writing, errno.errorcode.get(error.errno or 0, str(error)).encode())
        except BaseException as error:
            os.write(writing, repr(error).encode())
        finally:
            os._exit(0)
    os.close(writing)
    os.waitpid(pid, 0)
    with os.fdopen(reading) as pipe:
        return pipe.read()


def needs(offered: Offered, name: str) -> None:
    """Skip the test if this machine does not have the layer."""
    if not offered[name].works:
        pytest.skip(f"the layer {name} is missing: {offered[name].found}")


# --- Landlock --------------------------------------------------------------------------------------------------------


def restricted(deed: Callable[[], object], readable: list[Path], writable: list[Path]) -> str:
    """Call a function in a child process under Landlock. Return "done", or the name of the error."""

    def confined() -> None:
        linux_api.prctl(linux_api.PR_SET_NO_NEW_PRIVS, 1)
        landlock.restrict(map(str, readable), map(str, writable), ["/dev/null"])
        deed()

    return in_a_child(confined)


def test_landlock_allows_only_the_given_folders(tmp_path: Path, offered: Offered) -> None:
    needs(offered, "landlock")
    ours, theirs, readable = (tmp_path / name for name in ("ours", "theirs", "readable"))
    for folder in (ours, theirs, readable):
        folder.mkdir()
        (folder / "file").write_text("x")

    def outcome(deed: Callable[[], object]) -> str:
        return restricted(deed, [readable], [ours])

    assert outcome(lambda: (readable / "file").read_text()) == "done"
    assert outcome(lambda: (readable / "file").write_text("y")) == "EACCES"
    assert outcome(lambda: (readable / "new").write_text("y")) == "EACCES"
    assert outcome(lambda: os.listdir(theirs)) == "EACCES"
    assert outcome(lambda: (theirs / "file").read_text()) == "EACCES"
    assert outcome(lambda: (theirs / "file").unlink()) == "EACCES"
    assert outcome(lambda: (ours / "new").write_text("y")) == "done"
    assert outcome(lambda: (ours / "new").rename(ours / "newer")) == "done"
    assert outcome(lambda: (ours / "file").rename(theirs / "moved")) in ("EACCES", "EXDEV")
    assert outcome(lambda: os.link(readable / "file", ours / "linked")) in ("EACCES", "EXDEV")
    assert outcome(lambda: Path("/dev/null").write_text("x")) == "done"
    assert (readable / "file").read_text() == (theirs / "file").read_text() == "x"


def test_landlock_allows_signals_only_to_own_children(offered: Offered) -> None:
    needs(offered, "landlock")
    if landlock.version() < landlock.MIN_ABI_FOR_SCOPES:
        pytest.skip(f"Landlock {landlock.version()} does not restrict signals")
    assert restricted(lambda: os.kill(os.getppid(), 0), [], []) == "EPERM"

    def signal_own_child() -> None:
        child = os.fork()
        if child == 0:
            time.sleep(60)
        os.kill(child, signal.SIGKILL)
        os.waitpid(child, 0)

    assert restricted(signal_own_child, [], []) == "done"


# --- system calls ----------------------------------------------------------------------------------------------------


def filtered(deed: Callable[[], object]) -> str:
    """Call a function in a child process under the filter of system calls. Return "done", or the name of the error."""

    def confined() -> None:
        linux_api.prctl(linux_api.PR_SET_NO_NEW_PRIVS, 1)
        seccomp.install()
        deed()

    return in_a_child(confined)


def _start_a_thread() -> None:
    thread = threading.Thread(target=lambda: None)
    thread.start()
    thread.join()


def _send_fast() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server, socket.socket() as client:
        client.sendto(b"x", linux_api.MSG_FASTOPEN, server.getsockname())


@pytest.mark.slow
def test_the_filter_forbids_ways_around_the_network(offered: Offered) -> None:
    needs(offered, "calls")
    assert filtered(lambda: socket.socket(socket.AF_UNIX)) == "EACCES"
    assert filtered(lambda: socket.socket(socket.AF_INET, socket.SOCK_DGRAM)) == "EACCES"
    assert filtered(lambda: socket.socket(socket.AF_INET6, socket.SOCK_DGRAM | socket.SOCK_NONBLOCK)) == "EACCES"
    assert filtered(lambda: socket.socket(socket.AF_NETLINK, socket.SOCK_RAW)) == "EACCES"
    assert filtered(lambda: socket.socket(socket.AF_INET6)) == "EAFNOSUPPORT"
    assert filtered(_send_fast) == "ENOTSUP"
    assert filtered(lambda: linux_api.unshare(linux_api.CLONE_NEWUSER)) == "ENOSYS"
    assert filtered(lambda: socket.socket(proto=MULTIPATH_TCP)) == "EPROTONOSUPPORT"
    assert filtered(lambda: socket.socketpair(type=socket.SOCK_DGRAM)) == "EACCES"
    assert filtered(lambda: socket.socketpair(socket.AF_TIPC)) == "EACCES"
    assert filtered(lambda: socket.socket().setsockopt(socket.IPPROTO_TCP, TCP_FASTOPEN_CONNECT, 1)) == "ENOPROTOOPT"
    assert filtered(lambda: linux_api.syscall(linux_api.SYS_pidfd_getfd, 0, 0, 0)) == "ENOSYS"
    assert filtered(lambda: linux_api.syscall(425, 1, None)) == "ENOSYS"  # io_uring_setup
    assert filtered(lambda: subprocess.run(["true"], check=True)) == "EPERM"
    assert filtered(os.fork) == "EPERM"
    assert filtered(lambda: fcntl.fcntl(0, fcntl.F_SETLEASE, fcntl.F_UNLCK)) == "EPERM"


def test_a_server_cannot_lower_its_limit_for_core_files(offered: Offered) -> None:
    """With the limit 0, each crash of a server would start the machine's crash reporter."""
    needs(offered, "calls")
    number, zero = syscall_allowlist.number_of("setrlimit"), bytes(16)
    assert filtered(lambda: linux_api.syscall(number, resource.RLIMIT_CORE, zero)) == "EPERM"
    assert filtered(lambda: resource.prlimit(0, resource.RLIMIT_CORE, (0, 0))) == "EPERM"


def test_a_thread_cannot_wait_for_another_one_as_in_vfork(offered: Offered) -> None:
    """The kernel would refuse these flags, too, but with another error. So no thread is started."""
    needs(offered, "calls")
    clone, vfork = syscall_allowlist.number_of("clone"), 0x4000
    assert filtered(lambda: linux_api.syscall(clone, seccomp.THREAD_CLONE_FLAGS, 0, 0, 0, 0)) == "EINVAL"
    assert filtered(lambda: linux_api.syscall(clone, seccomp.THREAD_CLONE_FLAGS | vfork, 0, 0, 0, 0)) == "EPERM"


@pytest.mark.skipif(sys.platform != "linux", reason="this depends on how Linux delivers signals")
@pytest.mark.slow
def test_a_pause_stops_the_other_threads_if_the_first_one_waits_in_the_kernel(tmp_path: Path) -> None:
    """The main thread waits until its child runs a program, and the child waits for ever to open a pipe."""
    os.mkfifo(tmp_path / "pipe")
    code = (
        "import os, signal, threading\n"
        "threading.Thread(target=signal.pause).start()\n"
        "actions = [(os.POSIX_SPAWN_OPEN, 0, 'pipe', os.O_RDONLY, 0)]\n"
        "os.posix_spawnp('true', ['true'], {}, file_actions=actions, setpgroup=0)"
    )
    with psutil.Popen([sys.executable, "-c", code], cwd=tmp_path, start_new_session=True) as server:
        try:
            until(lambda: any(os.getpgid(each.pid) == each.pid for each in server.children()), "the child to begin")
            process_control.pause(server.pid)
            (other,) = {thread.id for thread in server.threads()} - {server.pid}
            until(lambda: psutil.Process(other).status() == psutil.STATUS_STOPPED, "the other thread to stop")
        finally:
            for process in (*server.children(), server):
                process.kill()


def _to_itself(deed: Callable[[int], object]) -> None:
    deed(os.getpid())


@pytest.mark.slow
def test_the_filter_protects_other_processes_of_the_same_user(offered: Offered) -> None:
    """Without this, a submission could kill the servers of another submission, or read their memory and files."""
    needs(offered, "calls")
    other = subprocess.Popen(["sleep", "60"])
    limits = resource.getrlimit(resource.RLIMIT_STACK)
    try:
        deeds: list[Callable[[int], object]] = [
            lambda process: os.kill(process, 0),
            lambda process: resource.prlimit(process, resource.RLIMIT_STACK, limits),
        ]
        for deed in deeds:
            deed(other.pid)
            assert filtered(partial(deed, other.pid)) == "EPERM"
            assert filtered(partial(_to_itself, deed)) == "done"
        assert filtered(lambda: os.setpriority(os.PRIO_PROCESS, other.pid, 1)) == "ENOSYS"
        assert filtered(lambda: fcntl.fcntl(0, fcntl.F_SETOWN, other.pid)) == "EPERM"
        with socket.socket() as ours:
            owner = struct.pack("i", other.pid)
            assert filtered(lambda: fcntl.ioctl(ours, FIOSETOWN, owner)) == "ENOTTY"
    finally:
        other.kill()
        other.wait()


def test_a_server_cannot_change_the_attributes_of_files(tmp_path: Path, offered: Offered) -> None:
    """All servers see the same devices and programs. Landlock does not protect their permissions and times."""
    needs(offered, "calls")
    file = tmp_path / "file"
    file.write_text("x")
    deeds: list[Callable[[], object]] = [
        lambda: file.chmod(0o600),
        lambda: os.utime(file),
        lambda: os.setxattr(file, "user.name", b"x"),
        lambda: os.posix_fadvise(0, 0, 0, os.POSIX_FADV_DONTNEED),
        lambda: os.mkfifo(tmp_path / "pipe"),
        lambda: os.statvfs("/"),
        lambda: os.truncate(file, 0),
        lambda: os.link(file, tmp_path / "link"),
    ]
    assert [filtered(deed) for deed in deeds] == ["ENOSYS"] * len(deeds)
    assert filtered(lambda: os.umask(0)) != "done"
    if hasattr(os, "RWF_NOWAIT"):  # conda's Python lacks it
        assert filtered(lambda: os.preadv(0, [bytearray(1)], 0, os.RWF_NOWAIT)) == "ENOTSUP"


def test_a_file_cannot_be_emptied_by_reading_it(tmp_path: Path, offered: Offered) -> None:
    """Old versions of Landlock allow this."""
    needs(offered, "calls")
    (tmp_path / "file").write_text("x")
    assert filtered(lambda: os.open(tmp_path / "file", os.O_RDONLY | os.O_TRUNC)) == "EPERM"
    assert filtered(lambda: os.open(tmp_path / "file", os.O_RDONLY)) == "done"
    assert (tmp_path / "file").read_text() == "x"


def test_no_server_can_wait_for_the_disk(tmp_path: Path, offered: Offered) -> None:
    """A server that waits could keep the disk busy with a few bytes."""
    needs(offered, "calls")
    file = tmp_path / "file"
    for flag in (os.O_DIRECT, os.O_SYNC, os.O_DSYNC):
        assert filtered(partial(os.open, file, os.O_CREAT | os.O_RDWR | flag)) == "EINVAL"
    closed = 1000  # a real `fsync` would complain that this file is not open
    assert filtered(lambda: os.fsync(closed)) == "done"
    assert filtered(lambda: os.fdatasync(closed)) == "done"
    with file.open("w") as opened:
        assert filtered(lambda: fcntl.fcntl(opened, fcntl.F_SETFL, os.O_DIRECT)) == "EINVAL"


def test_the_filter_ignores_an_argument_that_a_call_does_not_use(offered: Offered) -> None:
    """Node leaves a random value there, and ends if the call fails."""
    needs(offered, "calls")
    with tempfile.TemporaryFile() as file:
        assert filtered(lambda: fcntl.fcntl(file, fcntl.F_GETFL, os.O_DIRECT)) == "done"


def test_a_server_cannot_keep_its_closed_connections_for_longer(offered: Offered) -> None:
    """Without a separate network namespace, these would occupy the ports of all later submissions."""
    needs(offered, "calls")

    def set_option(level: int, option: int) -> str:
        return filtered(lambda: socket.socket().setsockopt(level, option, 100))

    for option in (socket.TCP_USER_TIMEOUT, socket.TCP_LINGER2):
        assert set_option(socket.IPPROTO_TCP, option) == "ENOPROTOOPT"
    for option in (socket.TCP_NODELAY, socket.TCP_KEEPIDLE, socket.TCP_KEEPINTVL, socket.TCP_KEEPCNT):
        assert set_option(socket.IPPROTO_TCP, option) == "done"
    for option in (socket.SO_KEEPALIVE, socket.SO_RCVBUF, socket.SO_SNDBUF, socket.SO_REUSEADDR):
        assert set_option(socket.SOL_SOCKET, option) == "done"


def test_servers_get_no_huge_pages(offered: Offered) -> None:
    needs(offered, "calls")
    assert filtered(lambda: mmap.mmap(-1, 2**21, mmap.MAP_PRIVATE | linux_api.MAP_HUGETLB).close()) == "EPERM"


def test_bytes_in_pipes_cannot_keep_more_memory_in_use(offered: Offered) -> None:
    needs(offered, "calls")
    reading, writing = os.pipe()
    with tempfile.TemporaryFile() as file:
        file.write(b"x")
        file.flush()
        assert filtered(lambda: os.splice(file.fileno(), writing, 1, offset_src=0)) == "ENOSYS"
        assert filtered(lambda: os.sendfile(writing, file.fileno(), 0, 1)) == "ENOSYS"
    os.close(reading)
    os.close(writing)


def test_the_filter_allows_what_servers_need(offered: Offered) -> None:
    needs(offered, "calls")

    def connect() -> None:
        with socket.create_server(("127.0.0.1", 0)) as server, socket.create_connection(server.getsockname()):
            pass

    assert filtered(connect) == "done"
    assert filtered(lambda: socket.socketpair()) == "done"
    assert filtered(_start_a_thread) == "done"
    assert filtered(lambda: mmap.mmap(-1, 4096, mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS).close()) == "done"
    assert filtered(lambda: fcntl.fcntl(0, fcntl.F_GETFL)) == "done"
    assert filtered(lambda: signal.raise_signal(signal.SIGCHLD)) == "done"
    assert filtered(lambda: tempfile.TemporaryFile().close()) == "done"


# --- namespaces, capabilities ----------------------------------------------------------------------------------------


def test_a_network_namespace_cannot_reach_this_machine(offered: Offered) -> None:
    needs(offered, "network")
    with socket.create_server(("127.0.0.1", 0)) as outside:
        address = outside.getsockname()

        def call_outside() -> None:
            namespaces.enter()
            socket.create_connection(address, timeout=5).close()

        assert in_a_child(call_outside) == "ECONNREFUSED"


def test_each_worker_can_get_its_own_network(offered: Offered) -> None:
    needs(offered, "network")

    def call_the_first_network() -> None:
        namespaces.enter()
        with socket.create_server(("127.0.0.1", 0)) as first:
            socket.create_connection(first.getsockname(), timeout=5).close()
            namespaces.enter()
            with socket.create_server(("127.0.0.1", 0)) as second:
                socket.create_connection(second.getsockname(), timeout=5).close()
            socket.create_connection(first.getsockname(), timeout=5).close()

    assert in_a_child(call_the_first_network) == "ECONNREFUSED"


@pytest.mark.slow
def test_root_without_capabilities_has_no_special_rights() -> None:
    if os.geteuid() != 0:
        pytest.skip("only root has capabilities to give up")

    def outcome(deed: Callable[[], object]) -> str:
        def confined() -> None:
            linux_api.forbid_new_capabilities()
            linux_api.drop_capabilities()
            deed()

        return in_a_child(confined)

    assert outcome(lambda: os.chown("/", 1, 1)) == "EPERM"
    assert outcome(lambda: os.setuid(1)) == "EPERM"
    assert outcome(lambda: os.setpriority(os.PRIO_PROCESS, 0, os.getpriority(os.PRIO_PROCESS, 0) - 1)) == "EACCES"
    assert outcome(lambda: subprocess.run(["chown", "1", "/"], check=True, stderr=subprocess.DEVNULL)).startswith(
        "CalledProcessError"
    )


# --- limits and usage ------------------------------------------------------------------------------------------------


def test_limits_can_be_parsed_and_printed() -> None:
    assert Limits.parse("") == Limits()
    assert Limits.parse("memory=1.5GiB, processes=7") == Limits(memory=3 * 2**29, processes=7)
    assert Limits.parse(str(Limits(files=5, disk=2**40))) == Limits(files=5, disk=2**40)
    assert [parse_size(text) for text in ("1", "2KiB", "0.5MiB")] == [1, 2048, 2**19]
    assert [format_size(size) for size in (1, 2048, 3 * 2**29)] == ["1 bytes", "2 KiB", "1.5 GiB"]


@pytest.mark.parametrize("text", ["memory", "memory=", "memory=much", "memory=-1", "memory=0", "colour=3", "files=1.5"])
def test_invalid_limits_are_refused(text: str) -> None:
    with pytest.raises(BadUsage, match=r"is not a (size|limit)"):
        Limits.parse(text)


def test_the_server_that_uses_most_is_stopped() -> None:
    limits = Limits(memory=100, processes=10, disk=100, output=50)
    assert find_limit_violation({"a": Usage(60, 5, 60, 50), "b": Usage(40, 5, 40, 50)}, limits) is None
    assert find_limit_violation({"a": Usage(memory=70), "b": Usage(memory=31)}, limits) == (
        "a",
        "it held 70 bytes of memory, all servers together 101 bytes, and 100 bytes are allowed",
    )
    assert (find_limit_violation({"a": Usage(processes=5), "b": Usage(processes=6)}, limits) or "")[0] == "b"
    assert (find_limit_violation({"a": Usage(disk=1), "b": Usage(disk=101)}, limits) or "")[0] == "b"
    assert find_limit_violation({"a": Usage(output=50), "b": Usage(output=51)}, limits) == (
        "b",
        "it wrote 51 bytes of output, and 50 bytes are allowed",
    )


def test_memory_and_disk_use_is_measured(tmp_path: Path) -> None:
    if sys.platform != "linux":
        pytest.skip("/proc is Linux only")
    before = resource_monitor.measure_usage([os.getpid()], tmp_path, Limits())
    eaten = mmap.mmap(-1, 50_000_000, mmap.MAP_PRIVATE)  # new pages: `bytes` may reuse those of an earlier test
    eaten.write(b"x" * len(eaten))
    (tmp_path / "file").write_bytes(eaten[:1_000_000])
    with (tmp_path / "nameless").open("wb") as nameless:
        (tmp_path / "nameless").unlink()
        nameless.write(eaten[:2_000_000])
        nameless.flush()
        after = resource_monitor.measure_usage([os.getpid(), os.getpid()], tmp_path, Limits())
    assert before.processes >= 1
    assert after.processes >= 2
    assert after.memory - 2 * before.memory > 80_000_000  # because the same process was passed twice
    assert 3_000_000 <= after.disk - before.disk < 3_200_000  # a deleted file that is still open is counted once


BELOW = """
import os, sys
from labs.sandbox import linux_api, namespaces

shown, root, linux = sys.argv[1:]
if linux == "old":
    linux_api.SYS_mount_setattr = -1
if namespaces.fork_into_namespaces():
    sys.exit(os.waitstatus_to_exitcode(os.wait()[1]))
namespaces.map_current_user()
linux_api.mount("none", "/", "none", linux_api.MS_REC | linux_api.MS_PRIVATE)
linux_api.mount("tmpfs", f"{shown}/a mount", "tmpfs", 0)
namespaces.enter_root(root, [shown], [])
print([os.access(folder, os.W_OK) for folder in (shown, f"{shown}/a mount", "/")])
"""


@pytest.mark.parametrize("linux", ["old", "new"])
@pytest.mark.slow
def test_a_mount_inside_a_readable_folder_cannot_be_changed(
    linux: str, tmp_path: Path, offered: dict[str, layers.Layer]
) -> None:
    if not offered["processes"].works:
        pytest.skip("this machine has no namespaces")
    for folder in ("shown/a mount", "root"):
        (tmp_path / folder).mkdir(parents=True)
    command = [sys.executable, "-c", BELOW, str(tmp_path / "shown"), str(tmp_path / "root"), linux]
    assert subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout == b"[False, False, False]\n"


def test_files_that_always_move_are_noticed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("a", "b"):
        (tmp_path / name).mkdir()
    (tmp_path / "a" / "file").write_bytes(bytes(100_000))
    assert 100_000 < resource_monitor.size_of(tmp_path, sys.maxsize) < 130_000
    scan = os.scandir

    def move_and_scan(folder: str) -> os._ScandirIterator[str]:
        source, target = ("a", "b") if folder.endswith("/a") else ("b", "a")
        if (tmp_path / source / "file").exists():
            (tmp_path / source / "file").rename(tmp_path / target / "file")
        return scan(folder)

    monkeypatch.setattr(os, "scandir", move_and_scan)
    with pytest.raises(OSError, match="moves its files"):
        resource_monitor.size_of(tmp_path, sys.maxsize)


def test_a_file_cannot_hide_by_changing_its_name(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "a").write_bytes(bytes(100_000))

    def list_and_rename(folder: str) -> contextlib.nullcontext[list[os.DirEntry[str]]]:
        (entry,) = scan(folder)
        os.rename(entry, f"{entry.path}a")
        return contextlib.nullcontext([entry])

    scan = os.scandir
    monkeypatch.setattr(os, "scandir", list_and_rename)
    with pytest.raises(OSError, match="it moves its files"):
        resource_monitor.size_of(tmp_path, sys.maxsize)


@pytest.mark.parametrize(("then", "hidden"), [({"RssAnon": 1, "Threads": 1, "Uid": 0}, True), ({"Threads": 1}, False)])
def test_a_process_cannot_hide_by_getting_a_new_first_thread(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, then: dict[str, int], hidden: bool
) -> None:
    """A process that is dying is also without its main thread for a moment, but does not get a new one."""
    statuses = itertools.chain([{"Threads": 2}], itertools.repeat(then))
    monkeypatch.setattr(resource_monitor, "status_of", lambda _: next(statuses))
    assert bool(resource_monitor.measure_usage([os.getpid()], tmp_path, Limits()).hidden) == hidden


def test_space_behind_the_end_of_a_log_is_measured(tmp_path: Path) -> None:
    if sys.platform != "linux":
        pytest.skip("only Linux can reserve space there")
    with (tmp_path / "log").open("wb") as log:
        keep_size = 1
        ctypes.CDLL(None).fallocate(log.fileno(), keep_size, ctypes.c_long(0), ctypes.c_long(1_000_000))
        assert resource_monitor.disk_usage_of(tmp_path / "log") >= 1_000_000


def test_strange_names_do_not_prevent_the_measurement(tmp_path: Path) -> None:
    """In the kernel's tables, a name that a process has chosen could be mistaken for other data."""
    if sys.platform != "linux":
        pytest.skip("/proc is Linux only")

    def choose_names() -> None:
        ctypes.CDLL(None).prctl(15, b"\xff\x1cThreads:")  # the name of this process
        with open(tmp_path / "one\x0ctwo", "wb+") as file:
            file.write(b"x")
            file.flush()
            kept = mmap.mmap(file.fileno(), 1)
            (tmp_path / "one\x0ctwo").unlink()
            assert resource_monitor.measure_usage([os.getpid()], tmp_path, Limits()).memory > 0
            kept.close()

    assert in_a_child(choose_names) == "done"


def test_no_server_can_hide_files_in_a_folder_that_is_nested_too_deeply(tmp_path: Path) -> None:
    here = os.getcwd()
    os.chdir(tmp_path)
    try:
        for _ in range(30):
            os.mkdir("d" * 200)
            os.chdir("d" * 200)
    finally:
        os.chdir(here)
    assert "File name too long" in resource_monitor.measure_usage([], tmp_path, Limits()).hidden
    remove_tree(tmp_path)
    assert not tmp_path.exists()


@pytest.mark.parametrize("mode", [0o300, 0o600])
def test_no_server_can_hide_files_in_a_folder_that_it_closes(mode: int) -> None:
    def deed() -> None:
        if os.getuid() == 0:
            os.setuid(65534)  # root can read every folder
        folder = Path(tempfile.mkdtemp())
        (folder / "closed" / "inner").mkdir(parents=True)
        (folder / "closed").chmod(mode)
        found = resource_monitor.measure_usage([], folder, Limits()).hidden
        remove_tree(folder)
        assert "Permission denied" in found
        assert not folder.exists()

    assert in_a_child(deed) == "done"


def test_the_harness_writes_no_core_file_if_a_server_makes_it_crash(offered: Offered) -> None:
    def deed() -> None:
        Sandbox(list(offered.values()), Limits()).limit_own_memory()
        assert resource.getrlimit(resource.RLIMIT_CORE) in ((0, 0), (1, 1))

    assert in_a_child(deed) == "done"


def test_the_fork_server_does_not_look_for_modules_in_the_submission(tmp_path: Path, offered: Offered) -> None:
    """The fork server is not confined, so it must not import anything from there, not even by mistake."""
    plan = Sandbox(list(offered.values()), Limits()).plan(inherited_course(), "lab1_pbservice", [tmp_path], None)
    ours, theirs = socket.socketpair()
    ours.shutdown(socket.SHUT_WR)  # the fork server ends at once

    def deed() -> None:
        os.environ["LAB_RUN"] = "fork server"
        before = list(sys.path)
        sys.argv = ["", msgspec.json.encode(plan).decode(), "", str(theirs.fileno()), "30", str(tmp_path)]
        confined_forkserver.main()
        assert sys.path == before

    with ours, theirs:
        assert in_a_child(deed) == "done"


def test_the_harness_keeps_no_file_of_a_server(offered: Offered) -> None:
    """A server can call `connect` with a deleted file. While the harness kept it open, its space would not be free."""
    needs(offered, "links")
    with tempfile.TemporaryFile() as file:
        before = os.listdir("/proc/self/fd")
        with (
            foreign_socket.ForeignSocket(os.getpid(), file.fileno()) as duplicate,
            pytest.raises(OSError, match="socket"),
        ):
            duplicate.options()
        assert os.listdir("/proc/self/fd") == before


@pytest.mark.slow
def test_cpu_time_is_measured_and_servers_get_a_low_priority() -> None:
    busy = subprocess.Popen([sys.executable, "-c", "while True: pass"], start_new_session=True)
    beside = subprocess.Popen(["sleep", "60"])  # unlike `busy`, this process is in the session of the test
    try:
        watched = resource_usage.CpuTimeMeter()
        deadline = time.monotonic() + 30
        watched.add([busy.pid, beside.pid])
        while watched.seconds() < 0.2 and time.monotonic() < deadline:
            time.sleep(0.05)
        assert 0.2 <= watched.seconds() < 30
        ours = _autogroup(os.getpid())
        resource_monitor.lower_priority([busy.pid, beside.pid])
        assert os.getpriority(os.PRIO_PROCESS, busy.pid) == resource_monitor.LOWEST_PRIORITY
        assert _autogroup(busy.pid).endswith(f"nice {resource_monitor.LOWEST_PRIORITY}")
        assert _autogroup(os.getpid()) == ours, "our own session must keep its priority"
    finally:
        for process in (busy, beside):
            process.kill()
            process.wait()


def _autogroup(process: int) -> str:
    """Return the priority of a process's session, or the expected value if the kernel has no such priorities."""
    with contextlib.suppress(OSError):
        return Path(f"/proc/{process}/autogroup").read_text().strip()
    return f"nice {resource_monitor.LOWEST_PRIORITY}"


# --- files -----------------------------------------------------------------------------------------------------------


def test_only_plain_files_are_read(tmp_path: Path) -> None:
    plain, link, pipe = tmp_path / "plain", tmp_path / "link", tmp_path / "pipe"
    plain.write_text("0123456789")
    link.symlink_to(plain)
    os.mkfifo(pipe)
    assert untrusted_files.read(plain, 4) == b"0123"
    for path in (link, pipe, tmp_path):
        with pytest.raises(ValueError, match="is not a regular file"):
            untrusted_files.read(path, 4)
    with pytest.raises(FileNotFoundError):
        untrusted_files.read(tmp_path / "missing", 4)


def test_writing_a_file_replaces_a_link_instead_of_following_it(tmp_path: Path) -> None:
    precious, link = tmp_path / "precious", tmp_path / "link"
    precious.write_text("results")
    link.symlink_to(precious)
    untrusted_files.write(link, "new")
    assert (link.read_text(), link.is_symlink()) == ("new", False)
    assert precious.read_text() == "results"


def test_hidden_folders_cannot_be_read(tmp_path: Path) -> None:
    for name in ("labs", "msgspec", "tests"):
        (tmp_path / "site" / name).mkdir(parents=True)
    (tmp_path / "bin").mkdir()
    hidden = [tmp_path / "site" / "labs", tmp_path / "site" / "tests"]
    assert sorted(_without(tmp_path, hidden)) == [tmp_path / "bin", tmp_path / "site" / "msgspec"]
    assert list(_without(tmp_path, [])) == [tmp_path]
    (tmp_path / "site64").symlink_to("site")
    (tmp_path / "site" / "up").symlink_to(tmp_path)
    assert sorted(_without(tmp_path / "site64", hidden)) == [tmp_path / "site64" / "msgspec"]


def test_submissions_cannot_be_graded_in_a_folder_that_every_server_may_read(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """In Docker, people also keep their own files in /usr/src or /usr/local."""
    assert not any(Path("/usr/src").is_relative_to(path) for path in policy.readable_paths())
    monkeypatch.setattr(policy, "readable_paths", lambda _: iter([tmp_path / "usr"]))
    sandbox = Sandbox([layers.Layer("landlock", True, "")], Limits())
    sandbox.check_secret(tmp_path / "out")
    with pytest.raises(BadUsage, match=r"Every submission can read .*usr, so it could also read .*out"):
        sandbox.check_secret(tmp_path / "usr" / "out")


def test_a_link_does_not_open_a_private_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """On Fedora and RHEL, /usr/tmp is a link to /var/tmp."""
    usr, private = tmp_path / "usr", tmp_path / "var" / "tmp"
    for folder in (usr / "src", usr / "lib", private):
        folder.mkdir(parents=True)
    (usr / "tmp").symlink_to(private)
    monkeypatch.setattr(policy, "SYSTEM_FOLDERS", [usr])
    monkeypatch.setattr(
        policy, "HIDDEN_SYSTEM_FOLDERS", [f"{tmp_path}{folder}" for folder in policy.HIDDEN_SYSTEM_FOLDERS]
    )
    assert [path for path in policy.readable_paths() if path.is_relative_to(tmp_path)] == [usr / "lib"]


@pytest.mark.skipif(sys.platform != "linux", reason="needs Linux")
@pytest.mark.needs("javac")
@pytest.mark.slow
def test_java_can_read_its_settings(tmp_path: Path) -> None:
    """A clerk needs a random id. Java makes it only if it can read its settings, which Debian keeps in /etc."""
    mine = tmp_path / "mine"
    mine.mkdir()
    (mine / "lab.toml").write_text('[lab1_pbservice]\ncommand = ["java", "Main.java"]\n')
    body = 'System.out.println("version " + java.util.UUID.randomUUID().version());'
    (mine / "Main.java").write_text("class Main { public static void main(String[] words) { " + body + " } }")
    options = ["--sandbox", "--patience", "10", "--submission", mine, "--out", tmp_path / "run"]
    done = lab("test", "viewservice", "-k", "test_first_primary", *options, folder=tmp_path)
    assert "version 4" in done.stdout, done.stdout + done.stderr


def test_other_environments_of_conda_are_hidden(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("lib", "envs/ours", "envs/other"):
        (tmp_path / name).mkdir(parents=True)
    monkeypatch.setattr(sys, "base_prefix", str(tmp_path))
    monkeypatch.setattr(sys, "prefix", str(tmp_path / "envs/ours"))
    found = {path for path in policy.readable_paths() if path.is_relative_to(tmp_path)}
    assert found == {tmp_path / "lib", tmp_path / "envs/ours"}


@pytest.mark.slow
def test_the_layers_work_with_a_python_behind_links(tmp_path):
    (tmp_path / "3.15").symlink_to(sys.base_prefix)
    (tmp_path / "newest").symlink_to("3.15")
    found = [
        python("-m", "labs.sandbox.feature_detection", tmp_path, **variables).stdout
        for variables in ({}, {"PYTHONHOME": str(tmp_path / "newest")})
    ]
    assert '"works":true' in found[0]
    assert found[1] == found[0]


@pytest.mark.parametrize("handed_in", ["eve", "eve/lab"])
@pytest.mark.parametrize("layer", ["landlock", "user"])
def test_a_submission_that_has_become_a_link_is_not_followed(
    handed_in: str, layer: layers.LayerName, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A student who can still change the submission could otherwise stop the grading, or let root close any folder."""
    target = tmp_path / "usr"
    (target / "lab").mkdir(parents=True)
    for folder in (target, target / "lab"):
        folder.chmod(0o777)
    (tmp_path / "eve").symlink_to(target)
    monkeypatch.setattr(policy, "readable_paths", lambda _: iter([target]))
    monkeypatch.setattr(policy, "packages_folder", lambda: target / "lab")
    monkeypatch.setattr(policy, "HARNESS_FOLDER", target / "lab/labs")
    changed: list[int] = []
    for name in ("chmod", "fchmod"):  # the real ones would close this machine's /tmp
        monkeypatch.setattr(os, name, lambda file, *_, **__: changed.append(os.stat(file).st_ino))
    monkeypatch.setattr(atexit, "register", lambda *_: None)
    sandbox = Sandbox([layers.Layer(layer, True, "")], Limits())
    sandbox.check_secret(tmp_path / handed_in)
    sandbox.close_files(tmp_path / handed_in)
    assert not {target.stat().st_ino, (target / "lab").stat().st_ino} & set(changed)


@pytest.mark.slow
def test_without_landlock_servers_cannot_change_code_that_root_runs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After `chmod -R 777`, every user may write to a checkout."""
    files = [tmp_path / "common" / "host.py", tmp_path / ".venv" / "lib" / "msgspec.py"]
    for file in files:
        file.parent.mkdir(parents=True)
        file.touch()
    subprocess.run(["chmod", "-R", "777", tmp_path], check=True)
    monkeypatch.setattr(policy, "packages_folder", lambda: tmp_path)
    monkeypatch.setattr(sys, "prefix", str(tmp_path / ".venv"))
    monkeypatch.setattr(file_permissions, "deny_access", lambda _: None)  # it would close this machine's /tmp
    monkeypatch.setattr(atexit, "register", lambda *_: None)
    Sandbox([layers.Layer("user", True, "")], Limits()).close_files()
    assert {path.stat().st_mode & 0o777 for path in tmp_path.rglob("*")} == {0o775}


def test_servers_do_not_inherit_secrets_from_the_environment(monkeypatch) -> None:
    monkeypatch.setattr(os, "environ", {"PATH": "/bin", "LC_ALL": "C", "API_TOKEN": "hunter2", "LD_PRELOAD": "x"})
    assert allowed_environment().keys() == {"PATH", "LC_ALL", "PYTHONIOENCODING"}


def test_no_text_of_a_server_keeps_the_harness_busy() -> None:
    """A search for paths that backtracks needs minutes for this text, and hours for a longer one."""
    text = "/" * 2000 + "-cell-" * 2000
    assert policy.original_paths(text) == text
    assert policy.original_paths('File "/tmp/lab-1-cell-x/code-0/mine/roles.py"') == 'File "mine/roles.py"'


def test_control_characters_are_made_visible() -> None:
    assert printable("a\tb\n\x1b[2Jc\r\x07\u202ed") == "a\tb\n\\x1b[2Jc\\r\\x07\\u202ed"


# --- reports about the layers ----------------------------------------------------------------------------------------


def test_lab_doctor_lists_every_layer_and_the_consequences(monkeypatch: pytest.MonkeyPatch) -> None:
    missing = [layers.Layer(name, name == "limits", "as found") for name in layers.LAYER_DESCRIPTIONS]
    monkeypatch.setattr(layers, "probe", lambda _: layers.ProbeResult(missing, exposed=False))
    findings = {finding.name: finding for finding in doctor._sandbox()}
    assert [*findings] == [f"Sandbox: {name}" for name in layers.LAYER_DESCRIPTIONS]
    assert [finding.ok for finding in findings.values()] == [True] + [False] * (len(findings) - 1)
    assert findings["Sandbox: limits"].consequence == ""
    assert "can ignore cut links" in findings["Sandbox: links"].consequence
    assert "you need not do anything" in findings["Sandbox: user"].consequence
    monkeypatch.setattr(layers, "probe", lambda _: layers.ProbeResult(missing, exposed=True))
    assert "Use another machine to grade" in doctor._sandbox()[-1].consequence


def test_staff_are_warned_if_servers_can_read_each_others_command_lines() -> None:
    assert "can ignore cut links" in layers.explain_missing_layers(["landlock", "processes", "network"])


def test_a_layer_that_kills_the_process_counts_as_missing(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    def check(_: object) -> str:
        os._exit(3)

    monkeypatch.setenv("LAB_RUN", "test")
    with pytest.raises(feature_detection.LayerUnavailable, match="it ended the process"):
        feature_detection._confined(["limits"], [check], feature_detection.ProbeTargets([], tmp_path, 0))


def test_no_layer_is_lost_if_its_probe_is_paused(monkeypatch, tmp_path):
    read_answer = feature_detection._answer

    def check(_):
        time.sleep(0.1)
        return "works"

    def answer_and_pause(*arguments):
        answer = read_answer(*arguments)
        time.sleep(0.1)
        return answer

    monkeypatch.setenv("LAB_RUN", "test")
    monkeypatch.setattr(sys, "stdout", sys.__stdout__)  # the probe prints its answer
    monkeypatch.setattr(feature_detection, "LAYER_PROBE_TIMEOUT", 0.01)
    monkeypatch.setattr(feature_detection, "_answer", answer_and_pause)
    monkeypatch.setattr(awake_clock, "now", lambda: 0.0)  # this clock stands still during a pause
    assert feature_detection._confined(["limits"], [check], feature_detection.ProbeTargets([], tmp_path, 0)) == "works"


def test_a_server_is_measured_again_when_it_has_worked_or_ended(monkeypatch: pytest.MonkeyPatch) -> None:
    worked = 1.0
    monkeypatch.setattr(time, "clock_gettime", lambda _: worked)
    monkeypatch.setattr(resource_monitor, "MAX_MEASUREMENT_AGE", 1000.0)
    meter = resource_monitor.UsageMeter()
    assert [meter.is_due([7]), meter.is_due([7])] == [True, False]
    worked += 2 * resource_monitor.REMEASURE_CPU_SECONDS
    assert [meter.is_due([7]), meter.is_due([7])] == [True, False]
    assert [meter.is_due([]), meter.is_due([])] == [True, False]
    monkeypatch.setattr(resource_monitor, "MAX_MEASUREMENT_AGE", 0.0)
    assert meter.is_due([])


def test_a_secret_that_cannot_be_closed_stops_the_grading(monkeypatch: pytest.MonkeyPatch) -> None:
    """This happens if it is mounted read-only into a container."""

    def read_only(*_: object) -> None:
        raise OSError(errno.EROFS, "Read-only file system")

    monkeypatch.setattr(os, "fchmod", read_only)
    with pytest.raises(BadUsage, match="Every submission could read /usr"):
        file_permissions.deny_access([Path("/usr")])


def test_a_file_system_that_ignores_chmod_stops_the_grading(monkeypatch: pytest.MonkeyPatch) -> None:
    """Some folders that Docker shares with another operating system do this."""
    monkeypatch.setattr(os, "fchmod", lambda *_: None)
    monkeypatch.setattr(atexit, "register", lambda *_: None)
    with pytest.raises(BadUsage, match=r"Every submission could read /usr.*ignores chmod"):
        file_permissions.deny_access([Path("/usr")])


def test_files_that_are_added_to_read_only_code_are_read_only_too(tmp_path: Path) -> None:
    before = os.umask(0)
    try:
        file_permissions.make_read_only(tmp_path)
        (tmp_path / "__pycache__").mkdir()
    finally:
        os.umask(before)
    assert (tmp_path / "__pycache__").stat().st_mode & 0o777 == 0o775


def test_permissions_are_restored_but_not_through_a_link(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    at_exit: list[Callable[[], None]] = []
    monkeypatch.setattr(atexit, "register", lambda *call: at_exit.append(partial(*call)))
    for name, mode in (("alice", 0o755), ("eve", 0o777), ("python", 0o755)):
        (tmp_path / name).mkdir()
        (tmp_path / name).chmod(mode)
    file_permissions.hide(tmp_path / "alice")
    file_permissions.hide(tmp_path / "eve")
    (tmp_path / "eve").rmdir()
    (tmp_path / "eve").symlink_to("python")
    assert (tmp_path / "alice").stat().st_mode & 0o777 == 0o750
    for restore in at_exit:
        restore()
    assert [(tmp_path / name).stat().st_mode & 0o777 for name in ("alice", "python")] == [0o755, 0o755]


def test_a_socket_cannot_hide_in_a_mapping() -> None:
    with socket.socket() as hidden, mmap.mmap(hidden.fileno(), mmap.PAGESIZE, prot=mmap.PROT_READ):
        assert "it mapped a socket" in resource_monitor.hidden_files([os.getpid()])


def test_a_lab_is_hidden_even_among_the_programs_of_the_system(tmp_path, monkeypatch):
    (tmp_path / "bin").mkdir()
    course = read_course(str(shutil.copytree(ROOT / "examples/counter", tmp_path / "lab")))
    monkeypatch.setattr(policy, "SYSTEM_FOLDERS", [tmp_path])
    assert [path for path in policy.readable_paths(policy._of_other_labs(course)) if path.is_relative_to(tmp_path)] == [
        tmp_path / "bin"
    ]
