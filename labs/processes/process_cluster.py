"""The cluster of a graded test with real processes: each server is a process, and each link is a file."""

import asyncio
import contextlib
import copy
import math
import os
import shutil
import signal
import tempfile
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from functools import partial
from pathlib import Path
from random import Random
from types import TracebackType
from typing import Any, Final, Self
from weakref import WeakSet

import psutil

from common import links, platforms
from common.host import CallFailed
from common.mistakes import BLOCKED
from common.snapshot import Snapshot
from common.wire import Request
from labs.cluster import Cluster, NotInTime, ServerStopped
from labs.cluster.failure_subjects import attach
from labs.cluster.faults import NONE, Slowdown
from labs.machine.load_monitor import NO_DISK_IO
from labs.machine.resource_usage import CpuTimeMeter, memory_of
from labs.processes import logs, process_control, stack_snapshots, untrusted_files
from labs.processes.bounded_rpc_client import BYTES_PER_ELEMENT, MAX_TOTAL_REPLY_BYTES, HarnessClient, count_elements
from labs.processes.cluster_logs import ClusterLogs
from labs.processes.disk_server import DiskServer
from labs.processes.forkserver_client import ForkServerClient, PackageNotImported, ServerProcess
from labs.processes.taps import Tap
from labs.support.files import remove_tree
from labs.traces import saved_test_requests
from labs.traces.events import Subject
from labs.traces.history import HISTORY_FILE
from labs.traces.message_shapes import loaded_shapes
from labs.traces.recorder import Recorder

LISTEN_TIMEOUT: Final = 10.0
"""Seconds within which a new server must write its socket file."""
RESOURCE_POLL_INTERVAL: Final = 0.2
"""Seconds between two checks of the logs' sizes, and of the resources used in the sandbox."""
EXIT_TIMEOUT: Final = 1.0
"""When a connection has closed, the harness waits this many seconds to see whether the server has died."""
INITIAL_BACKOFF: Final = 0.005
BACKOFF_FACTOR: Final = 1.2
MAX_BACKOFF: Final = 0.02
"""While a server starts, the harness looks for its socket file again and again. The pauses grow up to this length."""


class ServerSuspected(ServerStopped):
    """A server was stopped, but the machine may be the cause.

    Either a check of the sandbox took too long, or the server or its fork server got SIGKILL, perhaps for lack of
    memory.
    """


class Server:
    """The harness's record of one server."""

    def __init__(self, role: str, arguments: dict[str, Any]) -> None:
        self.role = role
        self.arguments = arguments
        self.process: ServerProcess | None = None
        """The latest process of this server, or None before its first start."""
        self.endpoint: links.Endpoint | None = None
        """The address where it listens, or None if it does not run."""
        self.client: HarnessClient | None = None
        """The harness's own connection to the server."""
        self.disk: DiskServer | None = None
        """Serves the disk of the latest process. None if it has no disk."""
        self.deaths = 0
        """How often it was restarted."""

    def disconnect(self) -> None:
        """Close the harness's connections to the server."""
        if self.client is not None:
            self.client.close()


class ProcessCluster(Cluster):
    """A cluster of processes. Its folder contains `net` for the links and `logs` for the servers' output.

    Call `close`, or use it with `async with`. Afterwards only the logs are left.
    """

    world = "process"
    _is_trusted = True
    """Whether the servers are the user's own. Then we keep longer logs, and quote the files named in snapshots."""
    _new_server: Callable[[str, dict[str, Any]], Server] = Server

    def __init__(
        self,
        package: str,
        fork_server: ForkServerClient,
        seed: int = 0,
        folder: Path | None = None,
        patience: float = 1.0,
        recorder: Recorder | None = None,
        tap_all: bool = False,
    ) -> None:
        """If `tap_all` is true, every link between servers has a tap, so that all messages are recorded."""
        super().__init__(package, seed, folder, patience, recorder)
        self.has_real_disks = False
        """Whether the servers' folders lead to disks of real files. Then a restart must not empty these folders."""
        self._tap_all = tap_all
        self._is_temporary = folder is None
        self._root = Path(tempfile.mkdtemp(prefix="lab-")) if folder is None else folder.absolute()
        self.logs = self._root / "logs"
        self._logs = ClusterLogs(self.logs, self)
        self._fork_server = fork_server
        self._earlier_fork_servers = len(fork_server.exit_codes)
        self.has_lost_folders = False
        """Whether the links or the logs were gone when the test ended."""
        self.exit_codes: list[int] = []
        """Those of the servers, and of an import, that have ended although the harness has not killed them."""
        self.net = self._make_net()
        self._servers: dict[str, Server] = {}
        self._tapped: dict[tuple[str, str], Tap] = {}
        """The taps, by (src, dst). Those of dead servers are kept: they have counted requests, and may hold some."""
        self._began = time.monotonic()
        self.processors = CpuTimeMeter()
        """The CPU time that the servers have used."""
        self.traffic = NO_DISK_IO
        """In the sandbox, how much the servers that have ended have used the disk."""
        self.max_replies: float = MAX_TOTAL_REPLY_BYTES
        """The maximum length of all replies to the harness, in bytes. `lab up` has no maximum."""
        self._received = 0
        """The length of all replies to the harness so far, in bytes."""
        self._stopped: Callable[[], Exception] | None = None
        """None while all is well. If the servers were stopped, for example because one broke a rule, a function that
        returns the error for the test."""
        self._check_tasks: list[asyncio.Task[None]] = []
        self._spawned: WeakSet[asyncio.Task[Any]] = WeakSet()
        """The background tasks of the test."""
        self._is_over = False
        """Whether the checks of the servers have ended. From then on, no server may start."""
        self._closed = False

    def _make_net(self) -> Path:
        net = self._root / "net"
        net.mkdir(exist_ok=True)
        return net

    def _checks(self) -> list[Callable[[], Awaitable[None]]]:
        """Return the checks that run regularly during the test."""
        return [self._logs.poll]

    async def __aenter__(self) -> Self:
        # Each check has its own task, because a server can delay some of them, for example by locking its log.
        self._check_tasks = [asyncio.create_task(_regularly(check)) for check in self._checks()]
        for task in self._check_tasks:
            task.add_done_callback(self._check_ended)
        return self

    def _check_ended(self, check: asyncio.Task[None]) -> None:
        """Kill all servers if a check has raised an error, because they must not run unchecked."""
        if not check.cancelled() and check.exception():
            self._is_over = True
            self._kill_at_once()

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()

    async def prepare(self) -> None:
        """Wait until servers can be started. The first time, this copies or imports the lab, which takes a while."""
        try:
            await self._fork_server.open()
            if self.recorder is not None and not self.shapes:
                # Prefer the fork server's shapes. It also knows the solution's own messages, and we only the official
                # ones.
                self.shapes = self._fork_server.shapes or loaded_shapes()
        except PackageNotImported:
            self.not_loaded = True
            if self._fork_server.import_exit_code is not None:
                self.exit_codes.append(self._fork_server.import_exit_code)
            raise

    @property
    def fork_server_exit_codes(self) -> list[int]:
        """See `ForkServerClient.exit_codes`. These are the ones since this test began."""
        return self._fork_server.exit_codes[self._earlier_fork_servers :]

    async def close(self) -> None:
        """Cancel the test's tasks, kill all servers and delete all socket files. Calling this again does nothing.

        Raises `AssertionError` if a process is still running.
        """
        if self._closed:
            return
        if self._is_trusted and not self._is_over:
            self.has_lost_folders = not (self.net.exists() and self.logs.exists())
        self._is_over = True
        check_tasks, self._check_tasks = self._check_tasks, []
        for task in (*check_tasks, *self._spawned):
            task.cancel()
        try:
            await self._fork_server.end(self.net)
        finally:
            if self._is_trusted and self._logs.max_bytes_written() > logs.MAX_OUTPUT_BYTES:
                self.remark = (
                    f"a server printed more than {logs.MAX_OUTPUT_BYTES // 2**20} MiB, which fails a test in grading"
                )
            await self._logs.shorten_all(logs.MAX_LOG_BYTES if self._is_trusted else logs.MAX_SAVED_LOG_BYTES)
            for tap in self._tapped.values():
                await tap.close()
            for server in self._servers.values():
                if server.disk is not None:
                    await server.disk.close()
                server.disconnect()
            await asyncio.sleep(0)  # closed connections disappear in the next iteration of the event loop
            remove_tree(self.net)
            if self._is_temporary:
                shutil.rmtree(self._root, ignore_errors=True)
        for task in check_tasks:
            if task.done() and not task.cancelled():
                task.result()  # raises an error if the harness has a bug
        for name in self.names:
            assert not self.running(name), f"{name} is still running after SIGKILL"
        self._closed = True

    # --- recording ---------------------------------------------------------------------------------------------------

    def stop_recording(self) -> None:
        for name in self._servers:
            self._logs.follow(name)
        for tap in self._tapped.values():
            tap.recorder = None
        super().stop_recording()

    # --- time --------------------------------------------------------------------------------------------------------

    def save_history(self, even_if_empty: bool = False) -> None:
        """Write the history into the run's folder. For a lab with its own check, also write the test's requests."""
        assert self.folder is not None
        self.folder.mkdir(parents=True, exist_ok=True)  # it may have been removed
        if self.history or self.rules.check or even_if_empty:
            self.history.write(self.folder / HISTORY_FILE)
        if self.rules.check:
            calls = saved_test_requests.as_text(self.package, self.history)
            (self.folder / saved_test_requests.FILE).write_text(calls, encoding="utf-8")

    def now(self) -> float:
        return time.monotonic() - self._began

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def spawn[R](self, coroutine: Coroutine[Any, Any, R]) -> asyncio.Task[R]:
        task = super().spawn(coroutine)
        self._spawned.add(task)
        return task

    def processor_time(self) -> float:
        return self.processors.seconds() + time.process_time()

    # --- servers -----------------------------------------------------------------------------------------------------

    async def _start(self, role: str, name: str, arguments: dict[str, Any]) -> None:
        self._check_not_over(name)
        self._servers[links.check_name(name)] = self._new_server(role, arguments)
        self._logs.add(name)
        await self._launch(name)

    async def _restart(self, name: str) -> None:
        self.check()
        if self.running(name):
            raise ValueError(f"{name} is still running. Kill it before you restart it.")
        server = self._servers[name]
        server.deaths += 1
        if not self.has_real_disks:
            self._empty_folder(name, server.deaths)
        await self._launch(name)

    def _empty_folder(self, name: str, deaths: int) -> None:
        """Delete the files in a dead server's folder, and write there how often it has run. Only its disk survives."""
        folder = self.net / name
        remove_tree(folder)
        folder.mkdir(0o700)  # keep other servers out until the fork server gives the folder to this one
        (folder / links.LIVES).write_text(f"{deaths}\n")
        (folder / links.LIVES).chmod(0o666)  # the server may run as another user

    async def _launch(self, name: str) -> None:
        server = self._servers[name]
        if name in self.disks:
            await self._serve_disk(name, server)
        await self._logs.mark(name, f"start as {server.role}")
        # Wait for the fork server now. If `_fork_server.start` had to wait for it, the test could end after
        # `_check_not_over`.
        await self.prepare()
        self.record("start", name, text=server.role)
        self._check_not_over(name)
        self._link_from(name)
        server.process = process = await self._fork_server.start(
            server.role, name, server.arguments, self.net, self._logs.files[name]
        )
        self.processors.add([process.pid])
        process.when_ended(lambda: self._ended(name, process))
        server.endpoint = await self._listening(name, process)
        self.record("serve", name)
        self._relink(name, name)  # the test may have cut the server's link to itself

    def _check_not_over(self, name: str) -> None:
        if self._is_over:
            raise ServerStopped(f"{name} was not started, because the test is over")

    async def _serve_disk(self, name: str, server: Server) -> None:
        """Before a server starts, open its disk and create the link to the disk."""
        if server.disk is not None:
            await server.disk.close()
        server.disk = DiskServer(self.net, name, self.disks[name].attach(asyncio.sleep))
        await server.disk.open()
        link = self.net / name / links.DISK
        link.parent.mkdir(0o700, exist_ok=True)
        untrusted_files.write(link, links.text(server.disk.endpoint))

    def _ended(self, name: str, process: ServerProcess) -> None:
        """Called when a server's process has ended. Record a crash, unless the harness has killed the process."""
        if process.killed:
            return
        if self._fork_server.is_running and not self._is_over:  # otherwise all servers have been killed together
            self.exit_codes.append(process.code or 0)
        try:
            self._logs.follow(name)
            self.record("crash", name, text=process.how or "")
            if self._disk_after_death(name):
                self._reap(name, process)  # a server has to stop when its disk has failed
        except Exception as error:  # stop the other servers, because they may still have links to the dead one's port
            if not self._stopped:
                self._stopped = partial(copy.copy, error)
            self._kill_at_once()

    async def _listening(self, name: str, process: ServerProcess) -> links.Endpoint:
        """Wait for the server's socket file. Raises `ServerStopped` or `NotInTime`."""
        limit = LISTEN_TIMEOUT * self.patience
        deadline = time.monotonic() + limit
        pause = INITIAL_BACKOFF
        trouble = "there is none"
        while time.monotonic() < deadline:
            self.check()
            if process.how is not None:
                raise ServerStopped(f"{name} was killed while it started")
            try:
                endpoint = self._read_socket_file(name)
            except ValueError as error:
                trouble = str(error)
            else:
                if endpoint is not None:
                    return endpoint
            await asyncio.sleep(pause)
            pause = min(pause * BACKOFF_FACTOR, MAX_BACKOFF)
        raise NotInTime(
            f"waited {limit:g} s for {name} to listen and to write its socket file net/{name}/{name}: {trouble}\n"
            f"{self._logs.tail(name)}"
        )

    def _read_socket_file(self, name: str) -> links.Endpoint | None:
        """Return the address in a server's socket file, or None if there is no file.

        Raises `ValueError` if the address is wrong.
        """
        return links.read(self.net / name / name)

    async def kill(self, name: str) -> None:
        server = self._servers[name]
        if server.process is None or server.process.how is not None:
            return
        server.endpoint = None
        self._close_disk(name)  # a process with much memory takes a while to die, and must not finish a sync meanwhile
        await self._fork_server.kill(server.process)
        server.endpoint = None  # if it was just starting, it may have begun to listen meanwhile
        self._logs.follow(name)
        await self._logs.mark(name, "killed")
        self.record("kill", name)
        self._disk_after_death(name)
        self._unlink(name)

    async def dismiss(self, name: str) -> None:
        await self.kill(name)
        self.names.remove(name)
        destinations = [dst for src, dst in self._tapped if src == name]
        for dst in destinations:
            await self._tapped.pop((name, dst)).close()

    def reap(self) -> dict[str, str]:
        """From now on, treat servers that ended by themselves as if the test had killed them.

        Return a message about each of these servers.
        """
        messages = {}
        for name, server in self._servers.items():
            process = server.process
            if process is not None and process.has_exited_unexpectedly():
                messages[name] = self._describe_death(name, server)
                self._reap(name, process)
        return messages

    def _reap(self, name: str, process: ServerProcess) -> None:
        """Treat a server that has exited unexpectedly as if the test had killed it."""
        process.killed = True
        self._servers[name].endpoint = None
        self._unlink(name)

    def _unlink(self, name: str) -> None:
        """Close the connections of a server that has ended, and remove the links to it."""
        self._servers[name].disconnect()
        # Another process can now get the server's port, so remove all links to this port.
        for src in self.names:
            self._relink(src, name)

    def pause(self, name: str) -> None:
        process = self._running(name)
        process.paused = True
        process.pause()
        self._logs.mark(name, "paused")
        self.record("pause", name)

    def resume(self, name: str) -> None:
        process = self._running(name)
        process.paused = False
        process.signal(signal.SIGCONT)
        self._logs.mark(name, "resumed")
        self.record("resume", name)

    def _running(self, name: str) -> ServerProcess:
        """Return the process of a server that must be running."""
        process = self._servers[name].process
        if process is None or process.how is not None:
            self.check()
            raise ValueError(f"{name} is not running")
        return process

    def running(self, name: str) -> bool:
        server = self._servers.get(name)
        return server is not None and server.process is not None and server.process.how is None

    def role(self, name: str) -> str:
        """The role with which a server was started."""
        return self._servers[name].role

    def pid(self, name: str) -> int:
        """The process id of a server that has been started."""
        process = self._servers[name].process
        assert process is not None, f"{name} was never started"
        return process.pid

    @property
    def was_stopped(self) -> bool:
        """Whether the harness has stopped all servers, for example because one has broken a rule of the sandbox."""
        return self._stopped is not None

    def _check_servers(self) -> None:
        if self._stopped:
            raise self._stopped()
        for name, server in self._servers.items():
            process = server.process
            if process is not None and process.has_exited_unexpectedly():
                error = ServerSuspected if process.code == -signal.SIGKILL else ServerStopped
                raise attach(error(self._describe_death(name, server)), Subject(servers=(name,)))

    def _describe_death(self, name: str, server: Server) -> str:
        if race := self._logs.data_race(name, server.role, self._trusted_source()):
            return race
        how = "" if server.process is None else server.process.how
        text = f"{name} ({server.role}) exited unexpectedly: {how}"
        if server.process is not None and server.process.code == -signal.SIGVTALRM:
            text += f"\n{BLOCKED}"
        return f"{text}\n{self._logs.last_error(name, server.role)}"

    def _trusted_source(self) -> Path | None:
        """Return the folder of a built program, unless its servers may not choose which files the harness reads."""
        command = self._fork_server.command
        return command.folder if command is not None and self._is_trusted else None

    def memory(self, name: str) -> int:
        process = self._servers[name].process
        if process is None or process.how is not None or not psutil.pid_exists(process.pid):
            return 0
        sizes = [memory_of(each) for each in self._processes_of(name)]
        if None in sizes:
            self.remark = platforms.MEMORY_UNKNOWN
            return 0
        return sum(size for size in sizes if size is not None)

    def _processes_of(self, name: str) -> list[int]:
        """Return the processes whose memory counts for a server."""
        return process_control.tree(self.pid(name))

    async def snapshot(self, name: str) -> Snapshot:
        if not self.running(name):
            return Snapshot("killed")
        if self._running(name).paused:
            return Snapshot("paused")
        if self._fork_server.command is not None:
            return Snapshot("running")  # our signals could end a program in another language

        def send(number: signal.Signals) -> None:
            self._running(name).signal(number)

        return await stack_snapshots.take(
            send, self.net / name, self._logs.files[name], self.patience, self._is_trusted
        )

    async def _examine(self, name: str) -> Snapshot:
        snapshot = await self.snapshot(name)
        if self._fork_server.command is not None and snapshot.state == "running":
            source = self._trusted_source()
            send = self._running(name).signal
            snapshot = await stack_snapshots.take_if_supported(send, self.net / name, self.patience, source)
        snapshot.is_starting = self.running(name) and self._servers[name].endpoint is None
        return snapshot

    def log(self, name: str) -> str:
        log = self.logs / f"{name}.log"
        return logs.read_tail(log, logs.MAX_LOG_BYTES) if log.exists() else ""

    async def check_resources(self) -> None:
        """Check the servers at the end of a test. Only the sandbox limits their resources."""
        self.check()

    @contextlib.asynccontextmanager
    async def judging(self) -> AsyncIterator[None]:
        await self.check_resources()
        self.stop_recording()
        await self.close()  # stop the servers, because the harness cannot watch them while it judges
        yield

    def _kill_at_once(self) -> None:
        """Kill all servers. Unlike `kill`, this needs no files, so no server can make it fail."""
        for server in self._servers.values():
            if server.process is not None and server.process.how is None:
                server.process.killed = bool(self._stopped)
                server.process.kill()

    async def peek[R](self, address: str, request: Request[R], timeout: float | None) -> R:
        server = self._servers[address]
        if server.endpoint is None:
            self.check()
            raise CallFailed(f"{address} is not running")
        if server.client is None or server.client.closed or server.client.endpoint != server.endpoint:
            server.client = HarnessClient(
                server.endpoint, partial(self._is_right, address), partial(self._count, address)
            )
        client, process = server.client, server.process
        try:
            reply = await client.ask(request, math.inf if timeout is None else timeout)
        except CallFailed:
            if client.closed and process is not None and not process.killed:
                # If the server has died, its connection closes a moment before the process ends. Wait until it has
                # ended, so that the error can name the cause.
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(process.ended.wait(), EXIT_TIMEOUT * self.patience)
                self.check()
            if self._stopped:
                raise self._stopped() from None
            raise
        if self._count(address, BYTES_PER_ELEMENT * count_elements(reply)):
            self.check()
        return reply

    def _is_right(self, name: str) -> bool:
        """Whether this server listens at its address, and not another process. Only the sandbox can check this."""
        return True

    def _count(self, name: str, received: int) -> bool:
        """Count the bytes that a server has sent to the harness. If there are too many, end the test.

        Return whether the test has been stopped.
        """
        self._received += received
        if self._received > self.max_replies and not self._stopped:
            self._stopped = partial(
                ServerStopped,
                f"{name} ({self._servers[name].role}) sent too much: the replies to this test have more than "
                f"{self.max_replies / 2**20:g} MiB.",
            )
        return bool(self._stopped)

    # --- network -----------------------------------------------------------------------------------------------------

    def calls(self, dst: str, src: str = "") -> int:
        return sum(tap.seen for tap in self._taps_to(dst, src))

    def bytes_to(self, dst: str, src: str = "") -> int:
        return sum(tap.seen_bytes for tap in self._taps_to(dst, src))

    def _taps_to(self, dst: str, src: str) -> list[Tap]:
        """Return the taps on the links from `src` to `dst`. If `src` is "", return those on all links to `dst`."""
        return [tap for (caller, callee), tap in self._tapped.items() if callee == dst and src in ("", caller)]

    def _slow_down(self, src: str, dst: str, slowdown: Slowdown | None) -> None:
        self._tapped[src, dst].slowdown = slowdown

    def _relink(self, src: str, dst: str) -> None:
        if not self.may_call(src, dst):  # such a link never had a file, and with many clerks most links are like this
            return
        link = self.link(src, dst)
        tap = self._tapped.get((src, dst))
        if tap is None and self._by_tap(src, dst):
            tap = self._tapped[src, dst] = self._make_tap(src, dst)
        if tap is not None:
            tap.faults = link.tap or NONE
            tap.counts = link.tap is not None
            tap.is_cut = not link.up
            tap.records = self._is_watched(src, dst)
        self._write_link(src, dst)

    def _target(self, src: str, dst: str) -> links.Endpoint | None:
        """Return the address to which the link leads: that of dst, or of a tap. Return None if calls must fail at once.

        If the test has put a tap on the link, the link stays even while dst is dead. So the tap can still count and
        hold requests.
        """
        link, tap = self.link(src, dst), self._tapped.get((src, dst))
        endpoint = self._servers[dst].endpoint if dst in self._servers else None
        if not link.up or (endpoint is None and link.tap is None):
            return None
        if self._by_tap(src, dst):
            return None if tap is None else tap.endpoint  # `src` is still starting, so its taps do not exist yet
        return endpoint

    def _write_link(self, src: str, dst: str) -> None:
        """Create, replace or delete the file `net/src/dst`, so that it contains the address from `_target`."""
        # A cluster has hundreds of links. With `Path`, their names would take longer to build than their files.
        path, socket_file = f"{self.net}/{src}/{dst}", f"{self.net}/{dst}/{dst}"
        target = self._target(src, dst)
        if target is None:
            with contextlib.suppress(FileNotFoundError):
                os.unlink(path)
        elif self._by_tap(src, dst):
            _hard_link(self._tapped[src, dst].file, path)
        elif src != dst and os.path.exists(socket_file):
            _hard_link(socket_file, path)
        elif links.look(path) is None:
            links.publish(self.net, src, dst, target)

    def _by_tap(self, src: str, dst: str) -> bool:
        """Whether the link leads to a tap instead of the server."""
        return src != dst and self._is_watched(src, dst)

    def _is_watched(self, src: str, dst: str) -> bool:
        """Whether the messages on this link are recorded."""
        return self._tap_all or dst in self._restricted or self.link(src, dst).tap is not None

    def _make_tap(self, src: str, dst: str) -> Tap:
        random = Random(f"tap {self.seed} {src} {dst}")
        tap = Tap(self.net, src, dst, lambda: self._servers[dst].endpoint, random, partial(self._is_right, dst))
        tap.on_reply = partial(self._check_reply, src, dst)
        tap.recorder = self.recorder
        tap.now = self.now
        tap.catchers = self._catchers
        return tap


def _hard_link(source: Path | str, target: Path | str) -> None:
    """Make `target` a hard link to `source`. An old `target` is replaced in one step, so that it is never missing."""
    if links.look(source) == links.look(target):
        return
    try:
        os.link(source, target)
    except OSError:
        _replace_link(Path(source), Path(target))


def _replace_link(source: Path, target: Path) -> None:
    """Like `_hard_link`, even if `target` exists, its folder is missing, or the file system has no hard links."""
    target.parent.mkdir(exist_ok=True)
    draft = target.parent / f".{target.name}.link"
    draft.unlink(missing_ok=True)
    try:
        draft.hardlink_to(source)
    except OSError:  # exFAT and the shared folders of virtual machines have no hard links, but a copy works, too
        address = source.read_bytes()
        if target.exists() and target.read_bytes() == address:  # a new file would make the caller reconnect
            return
        draft.write_bytes(address)
    draft.rename(target)


async def _regularly(check: Callable[[], Awaitable[None]]) -> None:
    while True:
        await asyncio.sleep(RESOURCE_POLL_INTERVAL)
        await check()
