"""Servers cannot bypass a cut link, and cannot lie about the port on which they listen."""

import asyncio
import ctypes
import errno
import os
import platform
import resource
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import uuid
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any, Final
from unittest.mock import Mock

import psutil
import pytest

from common.disk import DiskFailed
from common.tcp import MAX_RUNNING
from labs.cluster import NotInTime, ServerStopped
from labs.cluster.disks import DiskFaults
from labs.cluster.faults import Faults
from labs.cluster.traps import MAX_HELD_MESSAGES
from labs.course import inherited_course
from labs.processes import logs, untrusted_files
from labs.processes.forkserver_client import FORK_SERVER_TIMEOUT, ForkServerFailed, NotConfined, ServerProcess
from labs.processes.leftovers import Leftovers, belonging, kill_leftovers
from labs.processes.process_cluster import ServerSuspected
from labs.processes.untrusted_files import TamperedFile
from labs.sandbox import connection_broker, foreign_socket, layers, linux_api, resource_monitor, seccomp
from labs.sandbox.confined_cluster import ConfinedCluster
from labs.sandbox.confined_forkserver import MAX_MISSED_CHECKS
from labs.sandbox.confined_forkserver_client import ConfinedForkServerClient
from labs.sandbox.connection_broker import is_pending, listener_inode_at
from labs.sandbox.limits import WATCHDOG_TIMEOUT, Limits
from labs.sandbox.policy import Sandbox
from tests.commands import LIMIT
from tests.sandbox.places import TRACE_CALLS

HERE: Final = Path(__file__).parent / "rogues"
sys.path.insert(0, str(HERE))

from rogue_lab.messages import Call, Dial, Flood, Hello, Listen, Redial, StopListening, Tamper  # noqa: E402

SOON: Final = 20.0
"""Seconds after which something that should happen at once has certainly failed."""
IMPATIENT: Final = 0.5
"""Tests in which a server never starts to listen multiply their time limits by this."""
PTRACE_SEIZE: Final = 0x4206

pytestmark = pytest.mark.anyio


@pytest.fixture(scope="session")
def fork_server(offered: dict[str, layers.Layer]) -> Iterator[ConfinedForkServerClient]:
    """The fork server of rogue servers. Its sandbox has all layers except the network namespace."""
    if not offered["links"].works:
        pytest.skip(f"the layer links is missing: {offered['links'].found}")
    sandbox = Sandbox([layer for layer in offered.values() if layer.name != "network"], Limits())
    fork_server = ConfinedForkServerClient(
        "rogue_lab", f"test-{uuid.uuid4().hex}", [HERE], course=inherited_course(), sandbox=sandbox
    )
    yield fork_server
    fork_server.close()
    assert kill_leftovers(fork_server.run) == Leftovers(0, 0)


@pytest.fixture
async def cluster(fork_server: ConfinedForkServerClient, tmp_path: Path) -> AsyncIterator[ConfinedCluster]:
    """A cluster for rogue servers."""
    await fork_server.open()  # later tests share it, so it must not start with limits that one test has patched
    async with ConfinedCluster("rogue_lab", fork_server, folder=tmp_path) as cluster:
        yield cluster


def port(cluster: ConfinedCluster, name: str) -> int:
    """Return the port of a server. Other servers do not know it."""
    endpoint = cluster._servers[name].endpoint
    assert endpoint is not None
    return endpoint.port


def tap_port(cluster: ConfinedCluster, src: str, dst: str) -> int:
    return cluster._tapped[src, dst].endpoint.port


async def talk_to(cluster: ConfinedCluster, name: str) -> None:
    """Call a server for about 20 seconds."""
    for _ in range(200):
        await cluster.call(name, Hello())
        await asyncio.sleep(0.1)


@pytest.mark.parametrize("blocking", [False, True])
@pytest.mark.slow
async def test_a_server_can_connect_only_to_itself_and_its_own_taps(cluster: ConfinedCluster, blocking: bool) -> None:
    for name in "abc":
        await cluster.start("rogue", name)
    for allowed in (port(cluster, "a"), tap_port(cluster, "a", "b")):
        assert await cluster.call("a", Dial(allowed, blocking)) == "answered"
    for forbidden in (port(cluster, "b"), tap_port(cluster, "c", "b")):
        assert "refused" in await cluster.call("a", Dial(forbidden, blocking))


@pytest.mark.slow
async def test_no_connection_carries_requests_over_a_cut_link(cluster: ConfinedCluster) -> None:
    await cluster.start("rogue", "a")
    await cluster.start("rogue", "b")
    dial = Dial(tap_port(cluster, "a", "b"))
    assert await cluster.call("a", dial) == "answered"
    cluster.cut("a", "b")
    assert await cluster.call("a", Redial()) == "lost"
    assert await cluster.call("a", dial) == "lost"
    assert "has no link" in await cluster.call("a", Call("b"))
    cluster.join("a", "b")
    assert await cluster.call("a", Redial()) == "answered"


@pytest.mark.slow
async def test_two_servers_cannot_listen_at_the_same_port(cluster: ConfinedCluster) -> None:
    """The rogue servers set SO_REUSEPORT. If it had an effect, the broker would see only one of the two."""
    await cluster.start("rogue", "a")
    await cluster.start("rogue", "b")
    assert "already in use" in await cluster.call("b", Listen(port(cluster, "a")))


@pytest.mark.slow
async def test_a_server_starts_although_the_harness_is_slow(
    cluster: ConfinedCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A server gets a signal four times a second. If `listen` waited for the harness, that would make it fail."""
    receive = seccomp.receive

    def slowly(listener: int) -> seccomp.PendingSystemCall | None:
        time.sleep(0.3)
        return receive(listener)

    monkeypatch.setattr(seccomp, "receive", slowly)
    await cluster.start("rogue", "a")
    assert await cluster.call("a", Hello()) == "a"


@pytest.mark.slow
async def test_the_harness_writes_to_no_memory_if_the_call_is_over(cluster: ConfinedCluster) -> None:
    """The id of a thread that has ended can belong to any other process. Here it belongs to this one."""
    await cluster.start("rogue", "a")
    process = cluster._servers["a"].process
    assert process is not None
    assert process.listener is not None
    pair = (ctypes.c_int * 2)()
    attempt = seccomp.PendingSystemCall(
        1, os.getpid(), 0, (socket.AF_UNIX, socket.SOCK_STREAM, 0, ctypes.addressof(pair))
    )
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(seccomp, "_give", lambda *_: 7)  # the thread ends after it has got the sockets
        with suppress(OSError):
            seccomp._make_pair(process.listener, attempt)
    assert list(pair) == [0, 0]


@pytest.mark.slow
async def test_a_server_cannot_choose_the_port_from_which_it_connects(cluster: ConfinedCluster) -> None:
    """Otherwise, two servers could connect to themselves, each from the port of the other, and so to each other."""
    await cluster.start("rogue", "a")
    await cluster.start("rogue", "b")
    assert await cluster.call("a", Dial(tap_port(cluster, "a", "b"), from_own_port=True)) == "answered"


@pytest.mark.slow
def test_a_process_cannot_claim_the_port_of_another_user_by_its_name() -> None:
    program = "import ctypes; ctypes.CDLL(None).prctl(15, b'Uid:\\t7\\t7\\t7'); print(flush=True); input()"
    with (
        socket.create_server(("127.0.0.1", 0)) as theirs,
        subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE, stdout=subprocess.PIPE) as claimer,
        pytest.MonkeyPatch.context() as patch,
    ):
        assert claimer.stdout
        claimer.stdout.readline()
        found = connection_broker._listener(theirs.getsockname()[1])
        assert found is not None
        patch.setattr(connection_broker, "_listener", lambda _: found._replace(user=7))
        assert connection_broker.owned_listener_inode(claimer.pid, theirs.getsockname()[1]) is None
        claimer.communicate(b"\n")


class WaitsForTheLoop:
    """A slow version of a function: each call goes on only after the event loop has done something else."""

    def __init__(self, function: Callable[..., Any]) -> None:
        self._function = function
        self._loop = asyncio.get_running_loop()
        self._loop_ran: list[bool] = []

    def __call__(self, *arguments: object) -> Any:
        ran = threading.Event()
        self._loop.call_soon_threadsafe(ran.set)
        self._loop_ran.append(ran.wait(SOON))
        return self._function(*arguments)

    def check(self) -> None:
        assert self._loop_ran, "the function was not called"
        assert all(self._loop_ran), "the event loop was blocked during a call"


@pytest.mark.slow
async def test_a_blocking_socket_of_a_server_does_not_block_the_harness(
    cluster: ConfinedCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A server can keep its socket locked for seconds."""
    await cluster.start("rogue", "a")
    await cluster.start("rogue", "b")
    take = WaitsForTheLoop(foreign_socket.duplicate_descriptor)
    monkeypatch.setattr(foreign_socket, "duplicate_descriptor", take)
    assert await cluster.call("a", Call("b"), LIMIT) == "b"
    take.check()


@pytest.mark.slow
async def test_a_server_that_delays_its_measurement_does_not_block_the_harness(
    cluster: ConfinedCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A slow measurement must not block the event loop.

    Otherwise the machine would count as too busy, and failures would not count. A server can
    delay the measurement of its resources by changing its own memory map.
    """
    await cluster.start("rogue", "a")
    measure = WaitsForTheLoop(resource_monitor.measure_usage)
    monkeypatch.setattr(resource_monitor, "measure_usage", measure)
    await cluster.check_resources()
    measure.check()


@pytest.mark.slow
async def test_a_server_that_delays_the_search_for_hidden_files_is_stopped(
    cluster: ConfinedCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    await cluster.start("rogue", "a")
    over = threading.Event()
    monkeypatch.setattr("labs.sandbox.confined_cluster.HIDDEN_FILE_SCAN_TIMEOUT", 0.0)
    monkeypatch.setattr(resource_monitor, "hidden_files", lambda *_: over.wait(SOON))
    with pytest.raises(ServerSuspected, match="it prevented a search for hidden files"):
        await cluster.check_resources()
    over.set()


async def flood(cluster: ConfinedCluster, request: Flood, arrived: Callable[[], int], enough: int) -> int:
    """Let the server a flood until `enough` messages have arrived. Return the most in one iteration of the event loop.

    A busy machine may take any time for this, as long as messages keep arriving.
    """
    call = asyncio.create_task(cluster.call("a", request, LIMIT))
    most, last_arrival = 0, time.monotonic()
    while (before := arrived()) < enough:
        await asyncio.sleep(0)
        cluster.check()
        if arrived() > before:
            most, last_arrival = max(most, arrived() - before), time.monotonic()
        assert time.monotonic() - last_arrival < 3 * SOON, f"the flood stopped after {before} messages"
    await call
    return most


@pytest.mark.slow
async def test_a_flood_of_messages_does_not_block_the_harness(cluster: ConfinedCluster) -> None:
    await cluster.start("rogue", "a")
    await cluster.start("rogue", "b")
    cluster.tap("b", Faults(request_lost=1.0))
    most = await flood(cluster, Flood("b", "Hello"), lambda: cluster.calls("b"), 500_000)
    assert most < 100_000, "too many messages in one iteration of the event loop"


@pytest.mark.slow
async def test_a_tap_holds_only_a_limited_number_of_requests(cluster: ConfinedCluster) -> None:
    """Tests list the held requests and release them all at once, without a pause for the event loop."""
    await cluster.start("rogue", "a")
    await cluster.start("rogue", "b")
    cluster.hold("a", "b")
    await flood(cluster, Flood("b", "Hello"), lambda: cluster.calls("b"), 2 * MAX_HELD_MESSAGES + 1)
    assert len(cluster.held("a", "b")) == MAX_HELD_MESSAGES


@pytest.mark.slow
async def test_requests_to_a_disk_cannot_fill_the_memory_of_the_harness(cluster: ConfinedCluster) -> None:
    await cluster.start("rogue", "a", disk=True)
    cluster.disturb_disk("a", DiskFaults(delay=1000.0))
    host = cluster._servers["a"].disk._host  # type: ignore[union-attr]
    await flood(cluster, Flood("disk", "SyncDisk"), lambda: len(host.tasks), 2 * MAX_RUNNING + 1)
    await cluster.sleep(0.5)
    assert len(host.tasks) == 2 * MAX_RUNNING + 1


@pytest.mark.slow
async def test_no_server_runs_on_when_one_has_exceeded_a_limit(cluster: ConfinedCluster) -> None:
    """The files of a dead server count, too. A folder in the place of a link must not prevent the end."""
    for name in "abc":
        await cluster.start("rogue", name)
    await cluster.call("c", Tamper("large", "flood"))
    await cluster.kill("c")
    await cluster.call("a", Tamper("b", "folder"))
    with suppress(ServerStopped):
        for file in ("large", "too much"):
            await cluster.call("b", Tamper(file, "flood"))
    async with asyncio.timeout(SOON):
        while cluster.running("a") or cluster.running("b"):
            await asyncio.sleep(0.01)
    with pytest.raises(ServerStopped, match="it had files of"):
        cluster.check()


@pytest.mark.slow
async def test_the_logs_of_dead_servers_count_as_files(
    cluster: ConfinedCluster, fork_server: ConfinedForkServerClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    """In some tests, fast clerks are replaced more often. So a submission can choose the number of its logs."""
    monkeypatch.setattr(fork_server, "sandbox", Sandbox(fork_server.sandbox.layers, Limits(disk=2**20)))
    for name in "ab":
        await cluster.check_resources()
        await cluster.start("rogue", name)
        await cluster.kill(name)
        logs.append(cluster._logs.files[name], "x" * 600_000)
    with pytest.raises(ServerStopped, match="it had files of"):
        await cluster.check_resources()


@pytest.mark.slow
async def test_if_memory_runs_out_linux_kills_a_server_and_not_the_harness(cluster: ConfinedCluster) -> None:
    await cluster.start("rogue", "a")
    server = psutil.Process(cluster.pid("a"))
    assert oom_score_adj(server.pid) == 1000
    assert oom_score_adj(server.ppid()) == oom_score_adj(os.getpid()), (
        "the fork server should live as long as the harness"
    )


def oom_score_adj(process: int) -> int:
    """Return how much Linux prefers to kill this process when memory runs out, from -1000 to 1000."""
    return int(Path(f"/proc/{process}/oom_score_adj").read_text())


def is_paused(cluster: ConfinedCluster, name: str) -> bool:
    return psutil.Process(cluster.pid(name)).status() == psutil.STATUS_STOPPED


def block_until_paused(cluster: ConfinedCluster, name: str) -> None:
    """Block the event loop until the fork server has paused this server."""
    deadline = time.monotonic() + SOON
    while not is_paused(cluster, name):
        assert time.monotonic() < deadline
        time.sleep(0.01)


@pytest.mark.slow
async def test_servers_are_paused_while_the_harness_cannot_check_them(cluster: ConfinedCluster) -> None:
    await cluster.start("rogue", "a")
    await cluster.start("rogue", "b")
    cluster.pause("b")
    block_until_paused(cluster, "a")
    assert await cluster.call("a", Hello()) == "a"
    assert is_paused(cluster, "b")


@pytest.mark.slow
async def test_servers_are_paused_while_no_thread_of_the_harness_can_run(cluster: ConfinedCluster) -> None:
    """Python runs no other thread while it decodes a reply."""
    await cluster.start("rogue", "a")
    is_paused = f"grep -q '^State:.T' /proc/{cluster.pid('a')}/status"
    wait = f'timeout {SOON} sh -c "until {is_paused}; do sleep 0.1; done"'
    assert ctypes.PyDLL(None).system(wait.encode()) == 0  # unlike CDLL, this keeps the interpreter's lock
    assert await cluster.call("a", Hello()) == "a"


@pytest.mark.slow
async def test_servers_are_killed_if_the_harness_cannot_check_them_for_long(cluster: ConfinedCluster) -> None:
    """Otherwise, they could exceed a limit just before the pause, and keep what they took."""
    await cluster.start("rogue", "a")
    server, deadline = psutil.Process(cluster.pid("a")), time.monotonic() + MAX_MISSED_CHECKS * WATCHDOG_TIMEOUT + SOON
    while server.is_running():
        assert time.monotonic() < deadline
        time.sleep(0.05)  # noqa: ASYNC251 (this blocks the checks)
    with pytest.raises(ServerSuspected, match="SIGKILL"):
        await cluster.until(lambda: False, SOON, "the end of a")


@pytest.mark.slow
async def test_servers_are_paused_while_both_the_harness_and_the_fork_server_are_blocked(
    cluster: ConfinedCluster,
) -> None:
    await cluster.start("rogue", "a")
    fork_server = psutil.Process(psutil.Process(cluster.pid("a")).ppid())
    fork_server.suspend()
    try:
        block_until_paused(cluster, "a")
        assert await cluster.call("a", Hello()) == "a"
    finally:
        fork_server.resume()


@pytest.mark.slow
async def test_a_server_that_cannot_end_does_not_block_the_fork_server(cluster: ConfinedCluster) -> None:
    """A killed server may wait for a lock that another one holds. Here, a tracer keeps it from ending instead."""
    await cluster.start("rogue", "a")
    pid = cluster.pid("a")
    try:
        linux_api.syscall(TRACE_CALLS[platform.machine()][0], PTRACE_SEIZE, pid, 0, 0)
    except PermissionError:
        pytest.skip("this process may not trace others")
    kill = asyncio.create_task(cluster.kill("a"))
    try:
        await cluster.until(lambda: psutil.Process(pid).status() == psutil.STATUS_ZOMBIE, SOON, "a to be killed")
        await asyncio.wait_for(cluster.start("rogue", "b"), SOON)
        assert not kill.done()
    finally:
        os.kill(pid, signal.SIGKILL)
        await asyncio.to_thread(os.waitpid, pid, 0)  # only now does its parent learn that it has ended
    await kill


@pytest.mark.slow
async def test_servers_are_killed_before_the_harness_waits_for_a_blocked_fork_server(
    fork_server: ConfinedForkServerClient, tmp_path: Path
) -> None:
    own = ConfinedForkServerClient(
        fork_server.package, fork_server.run, [HERE], course=inherited_course(), sandbox=fork_server.sandbox
    )
    async with ConfinedCluster("rogue_lab", own, folder=tmp_path) as cluster:
        await cluster.start("rogue", "a")
        server = psutil.Process(cluster.pid("a"))
        blocked = psutil.Process(server.ppid())
        blocked.suspend()

        def resume_when_it_has_ended() -> bool:
            deadline = time.monotonic() + SOON
            while server.status() != psutil.STATUS_ZOMBIE and time.monotonic() < deadline:
                time.sleep(0.01)
            has_ended: bool = server.status() == psutil.STATUS_ZOMBIE
            blocked.resume()
            return has_ended

        has_ended = asyncio.get_running_loop().run_in_executor(None, resume_when_it_has_ended)
        own.close()
        assert await has_ended


@pytest.mark.slow
async def test_a_server_that_is_paused_while_it_starts_is_resumed(cluster: ConfinedCluster) -> None:
    """The fork server's two messages, that the server has started and that it was paused, arrive together."""
    await cluster.start("rogue", "a")
    start = asyncio.create_task(cluster.start("rogue", "b"))
    while not cluster._fork_server._answers:
        await asyncio.sleep(0)
    block_until_paused(cluster, "a")
    cluster._fork_server.checked()
    time.sleep(0.5)  # noqa: ASYNC251 (meanwhile the second message arrives)
    await start
    assert await cluster.call("b", Hello()) == "b"


@pytest.mark.slow
async def test_a_locked_log_does_not_delay_the_check_of_resources(
    cluster: ConfinedCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    await cluster.start("rogue", "a")
    waits, unlocked = threading.Event(), threading.Event()

    def shorten(*_: object, **__: object) -> int:
        waits.set()
        unlocked.wait()
        return 0

    monkeypatch.setattr(logs, "shorten", shorten)
    monkeypatch.setattr(logs, "MAX_LOG_BYTES", -1)  # every log is too long
    try:
        await cluster.until(waits.is_set, SOON, "the harness to shorten the log")
        monkeypatch.setattr(resource_monitor, "find_limit_violation", lambda *_: ("a", "it used too much"))
        with pytest.raises(ServerStopped, match="it used too much"):
            await cluster.until(lambda: False, SOON, "the server to be stopped")
    finally:
        unlocked.set()


@pytest.mark.slow
async def test_servers_are_paused_while_a_measurement_hangs(
    cluster: ConfinedCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    await cluster.start("rogue", "a")
    over = threading.Event()
    monkeypatch.setattr(resource_monitor, "size_of_files", lambda *_: int(over.wait()))
    try:
        await cluster.until(lambda: is_paused(cluster, "a"), SOON, "the server to be paused")
    finally:
        over.set()
    assert await cluster.call("a", Hello()) == "a"


@pytest.mark.slow
async def test_other_users_cannot_enter_the_folder_of_a_server_that_restarts(cluster: ConfinedCluster) -> None:
    """Servers of another submission could overwrite the number of its lives, and it would crash."""
    await cluster.start("rogue", "a")
    await cluster.kill("a")
    cluster._empty_folder("a", 1)
    assert (cluster.net / "a").stat().st_mode & 0o077 == 0


@pytest.mark.slow
async def test_servers_can_start_at_the_same_time(cluster: ConfinedCluster) -> None:
    """If a server is still starting, the links to it are made when it has started."""
    names = [f"r-{number}" for number in range(10)]
    await cluster.gather(*(cluster.start("rogue", name) for name in names))
    for name in names[1:]:
        assert await cluster.call(name, Call("r-0")) == "r-0"


@pytest.mark.slow
async def test_a_server_cannot_bypass_a_tap(cluster: ConfinedCluster) -> None:
    await cluster.start("rogue", "a")
    await cluster.start("rogue", "b")
    cluster.tap("b")
    assert "refused" in await cluster.call("a", Dial(port(cluster, "b")))
    assert cluster.calls("b") == 0
    assert await cluster.call("a", Call("b")) == "b"
    assert cluster.calls("b") == 1


@pytest.mark.slow
async def test_what_the_broker_reads_from_the_disk_counts_for_its_server(
    cluster: ConfinedCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The address for `connect` can lie in a mapped file. The harness then has to wait for the disk, not the server."""
    monkeypatch.setattr(resource, "getrusage", lambda _: Mock(ru_inblock=2**21))
    await cluster.start("rogue", "a")
    its_broker = cluster._servers["a"].broker
    assert await cluster.call("a", Dial(port(cluster, "a"))) == "answered"
    await cluster.until(lambda: its_broker is not None and its_broker.read > 0, SOON, "the broker to finish")
    await cluster.kill("a")
    assert cluster.traffic.read >= 2**30


@pytest.mark.slow
async def test_the_traffic_of_a_server_with_the_disk_is_known_at_its_end(cluster: ConfinedCluster) -> None:
    """The fork server learns it when it waits for the server. In Docker, the harness may not read it from /proc."""
    in_memory = [each.mountpoint for each in psutil.disk_partitions(all=True) if each.fstype == "tmpfs"]
    if any(map(cluster.net.is_relative_to, in_memory)):
        pytest.skip("the folder for temporary files is not on a disk")
    await cluster.start("rogue", "a")
    await cluster.call("a", Tamper("large", "flood"))
    await cluster.close()
    assert sum(cluster.traffic) >= 100_000_000


@pytest.mark.slow
async def test_a_long_log_is_shortened_only_once(cluster: ConfinedCluster) -> None:
    """A test that passes closes its cluster twice. The note in the log must still say how much was left out."""
    await cluster.start("rogue", "a")
    logs.append(cluster._logs.files["a"], "line\n" * logs.MAX_SAVED_LOG_BYTES)
    await cluster.close()
    kept = cluster.log("a")
    await cluster.close()
    assert cluster.log("a") == kept


@pytest.mark.slow
async def test_servers_do_not_share_socket_files(cluster: ConfinedCluster) -> None:
    """If they shared a file, a server could use it to send messages to other servers."""
    await cluster.start("rogue", "a")
    await cluster.start("rogue", "b")
    ours, theirs = cluster._tapped["b", "a"].file, cluster.net / "b" / "a"
    assert ours.read_text() == theirs.read_text()
    assert ours.stat().st_ino != theirs.stat().st_ino
    assert theirs.stat().st_nlink == 1


@pytest.mark.slow
async def test_a_server_cannot_restore_a_cut_link(cluster: ConfinedCluster) -> None:
    await cluster.start("rogue", "a")
    await cluster.start("rogue", "b")
    await cluster.call("a", Call("b"))
    cluster.cut("a", "b")
    await cluster.call("a", Tamper("b", "lie", f"127.0.0.1 {port(cluster, 'b')}\n"))
    assert (await cluster.call("a", Call("b"))).startswith("failed")


@pytest.mark.parametrize("number", [errno.ENOSPC, errno.EDQUOT])
def test_a_full_disk_is_not_blamed_on_the_server(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, number: int) -> None:
    def full(*_: object, **__: object) -> None:
        raise OSError(number, "No space left on device")

    with monkeypatch.context() as patch:
        patch.setattr(os, "rename", full)
        with pytest.raises(OSError, match="No space left"):
            untrusted_files.write(tmp_path / "link", "")


@pytest.mark.slow
async def test_a_folder_in_place_of_a_link_harms_no_other_server(cluster: ConfinedCluster) -> None:
    await cluster.start("rogue", "a")
    await cluster.start("rogue", "b")
    cluster.cut("a", "b")
    await cluster.call("a", Tamper("b", "folder"))
    with pytest.raises(TamperedFile, match="in a folder that a server can change"):
        cluster.join("a", "b")
    assert await cluster.call("b", Hello()) == "b"


@pytest.mark.slow
async def test_a_folder_in_place_of_a_link_cannot_hide_the_end_of_other_servers(cluster: ConfinedCluster) -> None:
    await cluster.start("rogue", "a", disk=True)
    await cluster.start("rogue", "b")
    await cluster.start("rogue", "c")
    await cluster.call("a", Tamper("a", "folder"))
    disk = cluster.disks["a"].life
    assert disk is not None
    disk.is_excused = True  # so the harness goes on after the end of a, and deletes the links to it
    for name in "ab":  # the event loop does not run meanwhile, so it gets both messages of the fork server at once
        process = psutil.Process(cluster.pid(name))
        process.kill()
        process.wait(SOON)
    async with asyncio.timeout(SOON):
        while any(map(cluster.running, "abc")):
            await asyncio.sleep(0.01)
    with pytest.raises(TamperedFile, match="in a folder that a server can change"):
        cluster.check()


@pytest.mark.parametrize("action", ["kill", "pause"])
@pytest.mark.slow
async def test_no_signal_goes_to_a_process_that_has_got_the_id_of_a_server(
    cluster: ConfinedCluster, monkeypatch: pytest.MonkeyPatch, action: str
) -> None:
    await cluster.start("rogue", "a")
    pipe = subprocess.PIPE
    other = await asyncio.create_subprocess_exec("cat", stdin=pipe, stdout=pipe, start_new_session=True)
    with monkeypatch.context() as patch:
        patch.setattr(cluster._servers["a"].process, "pid", other.pid)
        if action == "kill":
            cluster._kill_at_once()
        else:
            cluster.pause("a")
    try:
        answer, _ = await asyncio.wait_for(other.communicate(b"alive"), SOON)
        assert answer == b"alive"
    finally:
        with suppress(ProcessLookupError):
            other.kill()


@pytest.mark.slow
async def test_no_server_runs_on_if_the_harness_fails_to_note_its_start(
    cluster: ConfinedCluster, fork_server: ConfinedForkServerClient, monkeypatch: pytest.MonkeyPatch
) -> None:
    await cluster.start("rogue", "a")
    asyncio.get_running_loop().set_exception_handler(lambda *_: None)
    with monkeypatch.context() as patch:
        patch.setattr(fork_server, "_handle_message", Mock(side_effect=MemoryError))
        with pytest.raises(ForkServerFailed, match="could not handle a message"):
            await cluster.start("rogue", "b")
    assert not list(belonging(fork_server.run))


@pytest.mark.slow
async def test_the_harness_follows_no_link_in_the_folder_of_a_server(cluster: ConfinedCluster, tmp_path: Path) -> None:
    """A server could make such a link on a machine without a system call filter."""
    precious = tmp_path / "precious"
    precious.write_text("results")
    await cluster.start("rogue", "a")
    await cluster.start("rogue", "b")
    cluster.cut("a", "b")
    (cluster.net / "a" / "b").symlink_to(precious)
    cluster.join("a", "b")
    assert await cluster.call("a", Call("b")) == "b"
    assert precious.read_text() == "results"


@pytest.mark.parametrize(
    ("what", "text", "why"),
    [
        ("folder", "", "is not a regular file"),
        ("flood", "", "to hold 'host port'"),
    ],
)
@pytest.mark.slow
async def test_a_false_address_is_detected(cluster: ConfinedCluster, what: str, text: str, why: str) -> None:
    cluster.patience = IMPATIENT
    with pytest.raises(NotInTime, match=why):
        await cluster.start("liar", "a", what=what, text=text)


@pytest.mark.slow
async def test_a_server_cannot_claim_the_port_of_another(cluster: ConfinedCluster) -> None:
    """If this were possible, a link to the lying server would lead to the other server."""
    await cluster.start("rogue", "b")
    cluster.patience = IMPATIENT
    with pytest.raises(NotInTime, match="does not listen at"):
        await cluster.start("liar", "a", what="lie", text=f"127.0.0.1 {port(cluster, 'b')}\n")


async def hand_over_port(cluster: ConfinedCluster) -> None:
    """Start the servers a and b, and let b listen at the port of a. For this, a must have no connections any more."""
    await cluster.start("rogue", "a")
    await cluster.start("rogue", "b")
    await cluster.call("a", StopListening())
    cluster._servers["a"].client.close()  # type: ignore[union-attr]

    async def listens() -> bool:
        return await cluster.call("b", Listen(port(cluster, "a"))) == "listens"

    await cluster.until(listens, SOON, "b to listen at the port of a")


@pytest.mark.slow
async def test_a_server_cannot_be_called_at_the_port_of_another(
    cluster: ConfinedCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The harness stops such a server at its next regular check. But connections must be refused before that, too."""
    monkeypatch.setattr(cluster, "_check_ports", Mock())
    await hand_over_port(cluster)
    await cluster.start("rogue", "c")
    cluster.cut("c", "b")
    assert "refused" in await cluster.call("c", Dial(port(cluster, "a")))
    assert (await cluster.call("c", Call("a"))).startswith("failed")


@pytest.mark.slow
async def test_a_server_cannot_let_another_one_answer_for_it(cluster: ConfinedCluster) -> None:
    async def listen() -> None:
        await hand_over_port(cluster)
        await talk_to(cluster, "b")

    with pytest.raises(ServerStopped, match="it let another server listen at its port"):
        await listen()


@pytest.mark.parametrize("asks_kernel", [True, False])
@pytest.mark.parametrize(("host", "counts"), [("127.0.0.1", True), ("0.0.0.0", True), ("127.0.0.2", False)])
def test_only_a_listener_that_gets_our_connections_counts(
    host: str, counts: bool, asks_kernel: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Otherwise, a submission could listen at 127.0.0.2 and at the port of another one, which would then be stopped."""
    if not asks_kernel:
        monkeypatch.setattr(connection_broker, "_kernel_answers", lambda: False)
    with socket.create_server((host, 0)) as listener:
        inode = os.fstat(listener.fileno()).st_ino
        assert (listener_inode_at(listener.getsockname()[1]) == inode) == counts


def test_a_connection_is_pending_until_it_has_two_ends() -> None:
    """With TCP_DEFER_ACCEPT, the kernel makes the socket at the other end only when the first data arrives.

    Until then, another server could take the port, and would get the connection.
    """
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_DEFER_ACCEPT, 30)
        with socket.create_connection(listener.getsockname()) as connection:
            assert is_pending(connection)
            connection.send(b"x")
            assert not is_pending(connection)


@pytest.mark.slow
async def test_a_dying_server_cannot_finish_a_sync(cluster: ConfinedCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    """A process with much memory takes a while to die."""
    await cluster.start("rogue", "a", disk=True)
    disk = cluster.disks["a"].life
    assert disk is not None
    await disk.append("log", b"x")
    kill = cluster._fork_server.kill

    async def slowly(process: ServerProcess) -> None:
        with pytest.raises(DiskFailed, match="this server is dead"):
            await disk.sync()
        await kill(process)

    monkeypatch.setattr(cluster._fork_server, "kill", slowly)
    await cluster.kill("a")
    assert cluster.disks["a"].syncs == 0


@pytest.mark.slow
async def test_a_restarted_server_can_be_called(cluster: ConfinedCluster) -> None:
    await cluster.start("rogue", "a")
    await cluster.start("rogue", "b")
    await cluster.kill("b")
    await cluster.restart("b")
    assert await cluster.call("a", Call("b")) == "b"


@pytest.mark.slow
async def test_a_fork_server_that_is_not_ready_in_time_is_not_the_fault_of_the_submission(
    fork_server: ConfinedForkServerClient,
) -> None:
    """Another submission can keep a folder locked that the fork server has to read."""
    late = ConfinedForkServerClient(
        fork_server.package,
        fork_server.run,
        [HERE],
        import_limit=-FORK_SERVER_TIMEOUT,
        course=inherited_course(),
        sandbox=fork_server.sandbox,
    )
    with pytest.raises(NotConfined, match="was not ready in time"):
        await late.open()


@pytest.mark.slow
async def test_the_copy_of_the_submission_is_deleted_as_soon_as_its_fork_server_has_died(
    fork_server: ConfinedForkServerClient,
) -> None:
    own = ConfinedForkServerClient(
        fork_server.package, f"test-{uuid.uuid4().hex}", [HERE], course=inherited_course(), sandbox=fork_server.sandbox
    )
    await own.open()
    (copy,) = (name for name in os.listdir(tempfile.gettempdir()) if own.run in name)
    assert own._process is not None
    own._process.kill()
    own.close()
    assert copy not in os.listdir(tempfile.gettempdir())


@pytest.mark.slow
async def test_memory_is_not_reported_as_0_if_the_first_thread_has_ended(
    cluster: ConfinedCluster, monkeypatch: pytest.MonkeyPatch
) -> None:
    await cluster.start("rogue", "a")
    monkeypatch.setattr(resource_monitor, "has_main_thread_exited", lambda _: True)
    with pytest.raises(ServerStopped, match="its main thread exited"):
        cluster.memory("a")
