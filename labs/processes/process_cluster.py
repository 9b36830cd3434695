"""The cluster of a graded test with real processes: each server is a process, and each link is a file."""

import asyncio
import contextlib
import copy
import math
import re
import shutil
import signal
import tempfile
import time
from collections.abc import Callable, Coroutine, Iterable
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from functools import lru_cache, partial
from pathlib import Path
from random import Random
from types import TracebackType
from typing import Annotated, Any, Final, Self, TypeVar, cast
from weakref import WeakSet

import msgspec
import psutil

from common import links, platforms, snapshot
from common.host import CallFailed
from common.mistakes import BLOCKED
from common.protocol import Query
from common.snapshot import Snapshot
from common.tcp import Client
from common.wire import FrameReader, Malformed, Request, RequestFrame, ResponseFrame
from labs.cluster import POLL, Cluster, Held, NotInTime, ServerStopped
from labs.cluster.faults import NONE, Slowdown
from labs.processes import leftovers, logs, system
from labs.processes.busyness import NO_TRAFFIC, Traffic
from labs.processes.disk_server import DiskServer
from labs.processes.pacing import PacedChannel
from labs.processes.sandbox import consumption, files
from labs.processes.sandbox.consumption import Meter, Processors
from labs.processes.sandbox.gate import Gate, Links, is_right, own_socket, socket_at
from labs.processes.sandbox.limits import Limits, show_size
from labs.processes.servers import ServerProcess, ServerStarter
from labs.processes.taps import Tap
from labs.support.tracebacks import own_lines
from labs.traces.bodies import MOST, cut_text
from labs.traces.events import Event
from labs.traces.recorder import Recorder

R = TypeVar("R")

LISTEN_LIMIT: Final = 10.0
"""Seconds within which a new server must write its socket file."""
LOG_TAIL: Final = 40
"""How many lines of a server's log are shown when it has stopped."""
MAX_TAIL: Final = 65_536
"""The maximum total size of these lines, in bytes."""
MAX_LINE: Final = 1000
"""The maximum length of each line. Only the end of a longer line is shown."""
LOOK_EVERY: Final = 0.2
"""Seconds between two checks of the logs' sizes, and of the resources used in the sandbox."""
MAX_SOCKET_FILE: Final = 300
"""The harness reads at most this many bytes of a socket file."""
MAX_REPLY: Final = 16 * 1024 * 1024
"""The maximum length of a reply to the harness, in bytes. The longest reply in a graded test has 12 MB."""
MAX_REPLIES: Final = 256 * 1024 * 1024
"""The maximum length of all replies to the harness during a test. No graded test needs more than 190 MB."""
ELEMENT: Final = 64
"""Each element of a list or a map in a reply counts as this many more bytes, because it needs them when decoded."""
MAX_CONFIG: Final = 5000
"""The maximum number of groups, and of shards, in a configuration that is sent to the harness."""
MAX_SNAPSHOT: Final = 4 * 1024 * 1024
"""The harness reads at most this many bytes of a snapshot."""
SNAPSHOT_WITHIN: Final = 1.0
"""Seconds within which a server writes its snapshot. If it does not, its event loop is blocked."""
TRACE_WITHIN: Final = 0.5
"""Seconds within which a blocked server writes a traceback."""
_ERROR: Final = re.compile(
    r"^(?:Traceback \(most recent call last\)|common\.mistakes\.Mistake|Current thread .*|\w+ cannot be imported):?",
    re.MULTILINE,
)
"""Matches the beginning of an error message in the log of a stopped server."""
SEARCH_LIMIT: Final = 3.0
"""A search for hidden files takes a few milliseconds, unless the server prevents it."""
END_WITHIN: Final = 1.0
"""When a connection has closed, the harness waits this many seconds to see whether the server has died."""

_short = msgspec.Meta(max_length=MAX_CONFIG)
_short_config = msgspec.msgpack.Decoder(
    tuple[int, Annotated[list[int], _short], Annotated[dict[int, msgspec.Raw], _short]]
)


class ServerSuspected(ServerStopped):
    """A server was stopped, but the machine may be the cause.

    Either a check of the sandbox took too long, or the server or its keeper got SIGKILL, perhaps for lack of memory.
    """


class HarnessClient(PacedChannel, Client):
    """The harness's own connection to a server. It limits how many bytes the server may send."""

    def __init__(self, endpoint: links.Endpoint, is_right: Callable[[], bool], count: Callable[[int], bool]) -> None:
        """`is_right` says whether the server itself listens at this address.

        `count` is called with the length of each piece of a reply. It returns True if the replies in this test are too
        long in total.
        """
        super().__init__(endpoint)
        self._reader = FrameReader(MAX_REPLY)
        self._is_right = is_right
        self._count = count

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        if self._is_right():
            super().connection_made(transport)
        else:
            cast(asyncio.Transport, transport).abort()

    def malformed(self, reason: str) -> None:
        self.connection_lost(ValueError(f"its reply is invalid: {reason}"))

    def frame_received(self, frame: RequestFrame | ResponseFrame) -> None:
        if isinstance(frame, ResponseFrame) and frame.msgid in self._calls:
            _, request, _, _ = self._calls[frame.msgid]
            if request is Query:
                _check_length(frame.result)
        super().frame_received(frame)

    def data_received(self, data: bytes) -> None:
        if self._count(len(data)):
            self.abort()
        else:
            super().data_received(data)


class Server:
    """The harness's record of one server."""

    def __init__(self, role: str, arguments: dict[str, Any]) -> None:
        self.role = role
        self.arguments = arguments
        self.process: ServerProcess | None = None
        """The latest process of this server, or None before its first start."""
        self.endpoint: links.Endpoint | None = None
        """The address where it listens, or None if it does not run."""
        self.socket: int | None = None
        """In the sandbox, the inode of the socket that listens at `endpoint`. The server must not change it."""
        self.client: HarnessClient | None = None
        """The harness's own connection to the server."""
        self.gate: Gate | None = None
        """In the sandbox, the gate decides which addresses the server may connect to."""
        self.linked: dict[str, tuple[links.Endpoint, int | None]] = {}
        """In the sandbox, the address in each of its links, and the socket that must listen there (None for a tap)."""
        self.disk: DiskServer | None = None
        """Serves the disk of the latest process. None if it has no disk."""
        self.meter = Meter()
        """In the sandbox, the latest measurement of its resources."""
        self.deaths = 0
        """How often it was restarted."""
        self.left_out = 0
        """The number of bytes that were removed from its log."""

    def reachable(self) -> Links:
        """Return all addresses that it may connect to: those of its links, and that of its disk. Threads call this."""
        found, disk = dict(self.linked.copy().values()), self.disk
        return found if disk is None else found | {disk.endpoint: None}


class ProcessCluster(Cluster):
    """A cluster of processes. Its folder contains `net` for the links and `logs` for the servers' output.

    Call `close`, or use it with `async with`. Afterwards only the logs are left.
    """

    world = "process"

    def __init__(
        self,
        package: str,
        keeper: ServerStarter,
        seed: int = 0,
        folder: Path | None = None,
        patience: float = 1.0,
        recorder: Recorder | None = None,
        tap_all: bool = False,
    ) -> None:
        """If `tap_all` is true, every link between servers has a tap, so that all messages are recorded."""
        super().__init__(package, seed, folder, patience, recorder)
        self.remark = ""
        """Names a measurement that was left out, because this system cannot make it."""
        self._tap_all = tap_all
        self._is_temporary = folder is None
        self._root = root = Path(tempfile.mkdtemp(prefix="lab-")) if folder is None else folder.absolute()
        self.logs = root / "logs"
        self.logs.mkdir(parents=True, exist_ok=True)
        self._live_logs = self.logs
        """Where the logs are until the end. A server sees this path, so in the sandbox it must not name the test."""
        self.net = root / "net"
        if keeper.sandbox is None:
            self.net.mkdir(exist_ok=True)
        else:  # the servers may run as other users, who cannot enter the run's folder
            self.net = leftovers.make_net(keeper.run, keeper.sandbox.disk)
            self._live_logs = Path(tempfile.mkdtemp(prefix=logs.LIVE, dir=keeper.sandbox.results))
        self._keeper = keeper
        self._servers: dict[str, Server] = {}
        self._tapped: dict[tuple[str, str], Tap] = {}
        """All taps that were ever created. They are kept because they have counted requests."""
        self._began, self._began_at = time.monotonic(), datetime.now()
        self._followers: dict[str, logs.Follower] = {}
        self.processors = Processors()
        """The processor time that the servers have used."""
        self.traffic = NO_TRAFFIC
        """In the sandbox, how much the servers that have ended have used the disk."""
        self.max_replies: float = MAX_REPLIES
        """The maximum length of all replies to the harness, in bytes. `lab up` has no maximum."""
        self._received = 0
        """The length of all replies so far."""
        self._stopped: Callable[[], Exception] | None = None
        """Makes the error for the test, if the servers were stopped, for example because one broke a rule."""
        self._caring: list[asyncio.Task[None]] = []
        self._spawned: WeakSet[asyncio.Task[Any]] = WeakSet()
        """The background tasks of the test."""
        self._is_over = False
        """Whether the checks of the servers have ended. From then on, no server may start."""
        self._closed = False
        self._log_writer = ThreadPoolExecutor(1)
        """The thread that changes logs. It may have to wait for a server, which can keep its own log locked."""

    async def __aenter__(self) -> Self:
        # Each check has its own task, because a server can delay some of them, for example by locking its log.
        checks = (self._watch_logs(), self._watch_resources(), self._watch_links())
        self._caring = [asyncio.create_task(check) for check in checks]
        for task in self._caring:
            task.add_done_callback(self._check_ended)
        return self

    def _check_ended(self, check: "asyncio.Task[None]") -> None:
        """If a check has raised an error, no server may run on without it."""
        if not check.cancelled() and check.exception():
            self._is_over = True
            self._kill_at_once()

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()

    async def prepare(self) -> None:
        """Wait until servers can be started. The first time, this copies or imports the lab, which takes a while."""
        await self._keeper.open()

    async def close(self) -> None:
        """Cancel the test's tasks, kill all servers and delete all socket files. Calling this again does nothing.

        Raises `AssertionError` if a process is still running.
        """
        if self._closed:
            return
        self._is_over = True
        caring, self._caring = self._caring, []
        for task in (*caring, *self._spawned):
            task.cancel()
        try:
            await self._keeper.end(self.net)
        finally:
            await self._keep_logs()
            for tap in self._tapped.values():
                await tap.close()
            for server in self._servers.values():
                if server.disk is not None:
                    await server.disk.close()
                if server.client is not None:
                    server.client.close()
                if server.gate is not None:
                    server.gate.close()
            await asyncio.sleep(0)  # closed connections disappear in the next iteration of the event loop
            files.remove_tree(self.net)
            if self._is_temporary:
                shutil.rmtree(self._root, ignore_errors=True)
        for task in caring:
            if task.done() and not task.cancelled():
                task.result()  # raises an error if the harness has a bug
        for name in self.names:
            assert not self.running(name), f"{name} is still running after SIGKILL"
        self._closed = True

    async def _keep_logs(self) -> None:
        """Leave one log of limited length for each server in the cluster's folder."""
        most = logs.MOST_KEPT if self._sandboxed else logs.MOST_BYTES
        for name in self._servers:
            await self._change_log(name, logs.put_back)
            await self._change_log(name, partial(logs.shorten, most=most))
        if self._live_logs != self.logs:
            # Moving files to another folder needs a lock of the whole file system, which any server can keep busy.
            for log in self._live_logs.iterdir():
                shutil.copyfile(log, self.logs / log.name)
            shutil.rmtree(self._live_logs)
            self._live_logs = self.logs

    # --- recording ---------------------------------------------------------------------------------------------------

    def stop_recording(self) -> None:
        for name in self._servers:
            self._follow(name)
        for tap in self._tapped.values():
            tap.recorder = None
        super().stop_recording()

    def _follow(self, name: str) -> None:
        """Record the new lines of a server's log."""
        if self.recorder is None:
            return
        now = self.now()
        for line in self._followers[name].lines():
            t = (line.time - self._began_at).total_seconds()
            self.recorder.add(Event(t if 0 <= t < now else now, "log", name, text=cut_text(line.text, MOST)))

    # --- time --------------------------------------------------------------------------------------------------------

    def now(self) -> float:
        return time.monotonic() - self._began

    async def sleep(self, seconds: float) -> None:
        await asyncio.sleep(seconds)

    def spawn(self, coroutine: Coroutine[Any, Any, R]) -> "asyncio.Task[R]":
        task = super().spawn(coroutine)
        self._spawned.add(task)
        return task

    def processor_time(self) -> float:
        return self.processors.seconds() + time.process_time()

    # --- servers -----------------------------------------------------------------------------------------------------

    async def _start(self, role: str, name: str, arguments: dict[str, Any]) -> None:
        self._check_not_over(name)
        self._servers[links.check_name(name)] = Server(role, arguments)
        self._followers[name] = logs.Follower(self._log_file(name), name)
        await self._launch(name)

    async def _restart(self, name: str) -> None:
        self.check()
        if self.running(name):
            raise ValueError(f"{name} is still running. Kill it before you restart it.")
        server = self._servers[name]
        server.deaths += 1
        self._empty_folder(name, server.deaths)
        if self._sandboxed:
            self._follow(name)
            server.left_out += await self._change_log(name, logs.set_aside)
            self._followers[name] = logs.Follower(self._log_file(name), name)
        await self._launch(name)

    def _empty_folder(self, name: str, deaths: int) -> None:
        """Delete all files of a dead server, except the number of its lives. Its data survives only on a disk."""
        self._servers[name].linked.clear()
        folder = self.net / name
        files.remove_tree(folder)
        folder.mkdir(0o700)  # until the keeper gives it to the server, servers of others must not get in
        (folder / links.LIVES).write_text(f"{deaths}\n")
        (folder / links.LIVES).chmod(0o666)  # the server may run as another user

    async def _launch(self, name: str) -> None:
        server = self._servers[name]
        if self._sandboxed:  # servers can delay this, so the keeper must not do it: it has to be able to pause them
            (self.net / name).mkdir(0o700, exist_ok=True)
        if name in self.disks:
            await self._serve_disk(name, server)
        await self._mark(name, f"start as {server.role}")
        self.record("start", name, text=server.role)
        await self._keeper.open()  # after this, nothing waits between the next check and the start
        self._check_not_over(name)
        server.process = process = await self._keeper.start(
            server.role, name, server.arguments, self.net, self._log_file(name)
        )
        self.processors.add([process.pid])
        process.when_ended(lambda: self._ended(name, process))
        if process.listener is not None:
            server.gate = Gate(process.listener, process.pid, server.reachable)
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
        files.write(link, links.text(server.disk.endpoint))

    def _ended(self, name: str, process: ServerProcess) -> None:
        if self._sandboxed:
            gate = self._servers[name].gate
            self.traffic = self.traffic.plus(process.traffic).plus(Traffic(0 if gate is None else gate.read, 0))
        if process.killed:
            return
        try:
            self._follow(name)
            self.record("crash", name, text=process.how or "")
            if self._disk_after_death(name):
                self._bury(name, process)  # a server has to stop when its disk has failed
        except Exception as error:  # the other servers may still have links to its port, so they must not go on
            self._stopped = self._stopped or partial(copy.copy, error)
            self._kill_at_once()

    async def _listening(self, name: str, process: ServerProcess) -> links.Endpoint:
        """Wait for the server's socket file. Raises `ServerStopped` or `NotInTime`."""
        limit = LISTEN_LIMIT * self.patience
        deadline = time.monotonic() + limit
        pause = 0.005
        trouble = "there is none"
        while time.monotonic() < deadline:
            self.check()
            if process.how is not None:
                raise ServerStopped(f"{name} was killed while it started")
            try:
                endpoint = self._read_own(name)
            except ValueError as error:
                trouble = str(error)
            else:
                if endpoint is not None:
                    return endpoint
            await asyncio.sleep(pause)
            pause = min(pause * 1.2, 0.02)
        raise NotInTime(
            f"waited {limit:g} s for {name} to listen and to write its socket file net/{name}/{name}: {trouble}\n"
            f"{self._tail(name)}"
        )

    def _read_own(self, name: str) -> links.Endpoint | None:
        """Return the address in a server's socket file, or None if there is no file.

        Raises `ValueError` if the address is wrong.
        """
        file = self.net / name / name
        if not self._sandboxed:
            return links.read(file)
        try:
            endpoint = links.parse(files.read(file, MAX_SOCKET_FILE).decode(errors="replace"), file)
        except FileNotFoundError:
            return None
        server = self._servers[name]
        assert server.process is not None
        server.socket = own_socket(server.process.pid, endpoint.port)
        if endpoint.host != "127.0.0.1" or server.socket is None:
            address = f"{endpoint.host}:{endpoint.port}"
            raise ValueError(f"{name} does not listen at {address}, the address in its socket file")
        return endpoint

    async def kill(self, name: str) -> None:
        server = self._servers[name]
        if server.process is None or server.process.how is not None:
            return
        server.endpoint = None
        self._close_disk(name)  # a process with much memory takes a while to die, and must not finish a sync meanwhile
        await self._keeper.kill(server.process)
        server.endpoint = None  # if it was just starting, it may have begun to listen meanwhile
        self._follow(name)
        await self._mark(name, "killed")
        self.record("kill", name)
        self._disk_after_death(name)
        self._unlink(name)

    def bury(self) -> dict[str, str]:
        """From now on, treat servers that ended by themselves as if the test had killed them.

        Return a message about each of these servers.
        """
        found = {}
        for name, server in self._servers.items():
            process = server.process
            if process is not None and process.how is not None and not process.killed:
                found[name] = self._obituary(name, server)
                self._bury(name, process)
        return found

    def _bury(self, name: str, process: ServerProcess) -> None:
        process.killed = True
        self._servers[name].endpoint = None
        self._unlink(name)

    def _unlink(self, name: str) -> None:
        """Close the connections of a server that has ended, and remove the links to it."""
        server = self._servers[name]
        if server.gate is not None:
            server.gate.close()
        if server.client is not None:
            server.client.close()
        # Another process can now get the server's port, so remove all links to this port.
        for src in self.names:
            self._relink(src, name)

    def pause(self, name: str) -> None:
        process = self._running(name)
        process.paused = True
        process.pause()
        self._mark(name, "paused")
        self.record("pause", name)

    def resume(self, name: str) -> None:
        process = self._running(name)
        process.paused = False
        process.signal(signal.SIGCONT)
        self._mark(name, "resumed")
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

    def pid(self, name: str) -> int:
        """The process id of a server that has been started."""
        process = self._servers[name].process
        assert process is not None, f"{name} was never started"
        return process.pid

    def _check_servers(self) -> None:
        if self._stopped:
            raise self._stopped()
        for name, server in self._servers.items():
            process = server.process
            if process is not None and process.how is not None and not process.killed:
                error = ServerSuspected if "SIGKILL" in process.how else ServerStopped
                raise error(self._obituary(name, server))

    def _obituary(self, name: str, server: Server) -> str:
        how = "" if server.process is None else server.process.how
        tail = self._tail(name)
        text = f"{name} ({server.role}) ended by itself: {how}. A server runs until it is killed."
        if how == "signal SIGVTALRM":
            text += f"\n{BLOCKED}"
        life = logs.ending(self._log_file(name), MAX_TAIL).rpartition(f": start as {server.role}\n")[2]
        error = _ERROR.search(life)
        if self._keeper.sandbox is not None and "MemoryError" in tail:
            text += (
                f" The sandbox gives all servers together {show_size(self._keeper.sandbox.limits.memory)} of memory."
            )
        return f"{text}\n{own_lines(life[error.start() :]).strip() if error else tail}"

    def memory(self, name: str) -> int:
        process = self._servers[name].process
        if process is None or process.how is not None or not psutil.pid_exists(process.pid):
            return 0
        sandbox = self._keeper.sandbox  # psutil would read about all processes, and other submissions can delay that
        family = system.tree(process.pid) if sandbox is None else sandbox.processes_of(process.pid)
        if any(map(consumption.is_headless, family)):
            self._stop(name, consumption.HEADLESS)
            self.check()
        sizes = [_memory(each) for each in family]
        if None in sizes:
            self.remark = platforms.MEMORY_UNKNOWN
            return 0
        return sum(filter(None, sizes))

    async def snapshot(self, name: str) -> Snapshot:
        if not self.running(name):
            return Snapshot("killed")
        if self._running(name).paused:
            return Snapshot("paused")
        if self._keeper.command is not None:
            return Snapshot("running")  # our signals could end a program in another language
        file = self.net / name / snapshot.FILE
        files.remove(file)
        self._running(name).signal(signal.SIGUSR1)
        if await self._soon(file.exists, SNAPSHOT_WITHIN):
            with contextlib.suppress(ValueError, RecursionError):  # a submission can write anything into this file
                return msgspec.json.decode(files.read(file, MAX_SNAPSHOT), type=Snapshot)
        log = self._log_file(name)
        before = log.stat().st_size

        def trace() -> str:
            with log.open("rb") as file_of_log:
                file_of_log.seek(before)
                return file_of_log.read(MAX_TAIL).decode(errors="replace")

        self._running(name).signal(signal.SIGUSR2)
        await self._soon(lambda: snapshot.is_whole(trace()), TRACE_WITHIN)
        places = snapshot.read_trace(trace())
        if not self._sandboxed:  # in the sandbox, a server could write the name of any file into its log
            places = [place.read() for place in places]
        return Snapshot("busy", tasks=[snapshot.Task("busy", places)])

    async def _soon(self, condition: Callable[[], bool], within: float) -> bool:
        deadline = self.now() + within * self.patience
        while not condition() and self.now() < deadline:
            await asyncio.sleep(POLL)
        return condition()

    def log(self, name: str) -> str:
        log = self._log_file(name)
        lives = [logs.ending(file, logs.MOST_BYTES) for file in (logs.earlier(log), log) if file.exists()]
        return "".join(lives)[-logs.MOST_BYTES :]

    def _log_file(self, name: str) -> Path:
        return _log_in(self._live_logs, name)

    async def _watch_logs(self) -> None:
        """Record and shorten the logs regularly, as long as the test runs."""
        while True:
            await asyncio.sleep(LOOK_EVERY)
            began = self.now()
            for name, server in list(self._servers.items()):
                self._follow(name)
                if logs.size_of(self._log_file(name)) > logs.MOST_BYTES:
                    left_out = await self._change_log(name, partial(logs.shorten, most=logs.MOST_BYTES))
                    self._followers[name].skip()
                    server.left_out += left_out
            if self.recorder is not None:
                self.recorder.flush(began)

    async def check_resources(self) -> None:
        """Check the resources of all servers at the end of a test. The regular checks may have missed a short test."""
        self._check_links()
        await self._guard(thoroughly=True)
        self.check()

    async def _watch_links(self) -> None:
        while True:
            await asyncio.sleep(LOOK_EVERY)
            self._check_links()

    async def _watch_resources(self) -> None:
        while self._sandboxed:
            await asyncio.sleep(LOOK_EVERY)
            await self._guard()
            self._keeper.checked()

    def _check_links(self) -> None:
        """Close connections whose link was cut. Stop a server that hides one."""
        for name, server in self._confined().items():
            if server.gate is not None:
                server.gate.end_outlived()
                if server.gate.keeps_connection:
                    self._stop(name, "it kept a connection after the link was cut", ServerSuspected)

    def _check_ports(self, names: Iterable[str]) -> None:
        """Stop a server that lends its port to another one. New connections to this port are refused anyway."""
        for name in names:
            server = self._servers[name]
            if server.endpoint is not None and socket_at(server.endpoint.port) not in (None, server.socket):
                self._stop(name, "it let another server listen at its port")

    def _confined(self) -> dict[str, Server]:
        """Return all running servers in the sandbox."""
        return {name: server for name, server in self._servers.items() if self.running(name)} if self._sandboxed else {}

    def _stop(self, name: str, why: str, error: type[ServerStopped] = ServerStopped) -> None:
        """Stop all servers, because this one has broken a rule of the sandbox. The test fails with this reason."""
        message = f"{name} ({self._servers[name].role}) was stopped by the sandbox: {why}."
        if not self._stopped:
            self._stopped = partial(error, message)
            self._mark(name, f"stopped by the sandbox: {why}")
            self.record("kill", name)
        self._kill_at_once()

    def _kill_at_once(self) -> None:
        """Kill all servers. Unlike `kill`, this needs no files, so no server can make it fail."""
        for server in self._servers.values():
            if server.process is not None and server.process.how is None:
                server.process.killed = bool(self._stopped)
                server.process.kill()

    async def _guard(self, thoroughly: bool = False) -> None:
        """Check the resources that the servers in the sandbox use. Stop a server that uses too much.

        A measurement is expensive, and most servers mostly wait. So unless `thoroughly` is true, a server's `Meter`
        decides whether its last measurement is still good enough.
        """
        sandbox = self._keeper.sandbox
        if sandbox is None:
            return
        confined = self._confined()
        trees: dict[str, list[int]] = {name: [] for name in self._servers}  # dead servers still have their files
        trees |= {name: sandbox.processes_of(self.pid(name)) for name in confined}
        everybody = [process for tree in trees.values() for process in tree]
        always = thoroughly or not sandbox.has("calls")  # then processes could work and end between two checks
        due = {name: tree for name, tree in trees.items() if self._servers[name].meter.is_due(tree) or always}
        self._check_ports(due.keys() & confined)
        late = await self._measure(due, sandbox.limits) if due else []
        used = {name: self._usage(name, name in confined) for name in trees}
        self.processors.add(everybody)
        if self.processors.are_greedy():  # some of `everybody` may have ended during the measurement
            living = [each.process.pid for each in confined.values() if each.process and each.process.has_its_pid()]
            consumption.make_way(process for pid in living for process in sandbox.processes_of(pid))
        offence = consumption.excess(used, sandbox.limits)
        if offence is not None:
            self._stop(*offence)
        elif late:
            self._stop(late[0], "it prevented a search for hidden files", ServerSuspected)

    async def _measure(self, trees: dict[str, list[int]], limits: Limits) -> list[str]:
        """Measure these servers, given with their processes. Return those that have delayed this for too long."""

        def measured() -> dict[str, consumption.Usage]:
            return {name: consumption.of_processes(tree, self.net / name, limits) for name, tree in trees.items()}

        # If this delayed the event loop, the harness would believe that the machine is too busy for a verdict.
        used = await asyncio.to_thread(measured)
        # The searches come last, because a server can delay them.
        searches = {name: self._search(self._servers[name], tree) for name, tree in trees.items()}
        await asyncio.wait(searches.values(), timeout=SEARCH_LIMIT)
        for name, search in searches.items():
            hidden = used[name].hidden or (search.result() if search.done() else "")
            self._servers[name].meter.usage = used[name]._replace(hidden=hidden)
        return [name for name, search in searches.items() if not search.done()]

    def _search(self, server: Server, processes: list[int]) -> "asyncio.Future[str]":
        epolls = None if server.gate is None else server.gate.epolls
        return asyncio.get_running_loop().run_in_executor(None, consumption.hidden_files, processes, epolls)

    def _usage(self, name: str, is_running: bool) -> consumption.Usage:
        """Return the latest measurement of a server, together with its log and its messages in the harness."""
        server = self._servers[name]
        usage = server.meter.usage
        log = self._log_file(name)
        size = consumption.space_of(log)
        written = server.left_out + size if is_running else 0
        kept = min(size, logs.MOST_BYTES) + (logs.size_of(logs.earlier(log)) if server.deaths else 0)
        return usage._replace(memory=usage.memory + self._buffered(name), disk=usage.disk + kept, output=written)

    def _buffered(self, name: str) -> int:
        """Return how much of the harness's own memory is filled with messages to and from a server, in bytes."""
        disk = self._servers[name].disk
        buffered = disk.buffered() if disk is not None else 0
        return buffered + sum(tap.buffered() for (src, _), tap in self._tapped.items() if src == name)

    def _mark(self, name: str, event: str) -> "asyncio.Future[None]":
        """Write a line to a server's log. If the server is running, do not wait for the result."""
        return self._change_log(name, partial(logs.append, text=f"--- {self.now():.3f} s: {event}\n"))

    def _change_log(self, name: str, change: Callable[[Path], R]) -> "asyncio.Future[R]":
        """Change a server's log in the thread that does this, after all earlier changes."""
        return asyncio.get_running_loop().run_in_executor(self._log_writer, change, self._log_file(name))

    def _tail(self, name: str) -> str:
        lines = logs.ending(self._log_file(name), MAX_TAIL).splitlines()[-LOG_TAIL:]
        return f"The end of {self.logs / name}.log:\n" + "\n".join(f"    {line[-MAX_LINE:]}" for line in lines)

    async def peek(self, address: str, request: Request[R], timeout: float | None) -> R:
        # If a link was just cut, the request must not reach a server that can still pass it on over this link.
        while any(each.gate is not None and each.gate.is_closing for each in self._confined().values()):
            await asyncio.sleep(0.001)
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
                    await asyncio.wait_for(process.ended.wait(), END_WITHIN * self.patience)
                self.check()
            if self._stopped:
                raise self._stopped() from None
            raise
        if self._count(address, ELEMENT * _elements(reply)):
            self.check()
        return reply

    def _is_right(self, name: str) -> bool:
        """Whether the server itself listens at its address. Only the sandbox can tell."""
        server = self._servers[name]
        return server.endpoint is None or is_right(server.endpoint.port, server.socket)

    def _count(self, name: str, received: int) -> bool:
        """Count the bytes that a server has sent to the harness. If there are too many, end the test."""
        self._received += received
        if self._received > self.max_replies and not self._stopped:
            self._stopped = partial(
                ServerStopped,
                f"{name} ({self._servers[name].role}) sent too much: the replies to this test have more than "
                f"{show_size(int(self.max_replies))}.",
            )
        return bool(self._stopped)

    # --- network -----------------------------------------------------------------------------------------------------

    def calls(self, dst: str, src: str = "") -> int:
        return sum(tap.seen for link, tap in self._tapped.items() if link[1] == dst and src in ("", link[0]))

    def held(self, src: str, dst: str) -> list[Held]:
        tap = self._tapped.get((src, dst))
        return [] if tap is None else tap.held()

    def _deliver(self, src: str, dst: str, number: int) -> None:
        self._tapped[src, dst].deliver(number)

    def _drop(self, src: str, dst: str, number: int) -> None:
        self._tapped[src, dst].drop(number)

    def _slow_down(self, src: str, dst: str, slowdown: Slowdown | None) -> None:
        self._tapped[src, dst].slowdown = slowdown

    def _relink(self, src: str, dst: str) -> None:
        link = self.link(src, dst)
        tap = self._tapped.get((src, dst))
        if tap is None and self._by_tap(src, dst):
            tap = self._tapped[src, dst] = self._make_tap(src, dst)
        if tap is not None:
            tap.faults, tap.counts = link.tap or NONE, link.tap is not None
            if link.held and link.tap is not None:
                tap.hold()
            else:
                tap.release()
        if self._sandboxed:
            self._write_link(src, dst)
            return
        path = self.net / src / dst
        endpoint = self._servers[dst].endpoint if dst in self._servers else None
        if not link.up or endpoint is None:
            path.unlink(missing_ok=True)
        elif tap is not None and self._by_tap(src, dst):
            _hard_link(tap.file, path)
        elif src != dst and (self.net / dst / dst).exists():
            _hard_link(self.net / dst / dst, path)
        elif links.look(path) is None:
            links.publish(self.net, src, dst, endpoint)

    def _by_tap(self, src: str, dst: str) -> bool:
        """Whether the link leads to a tap instead of the server."""
        return src != dst and (self._tap_all or dst in self._restricted or self.link(src, dst).tap is not None)

    @property
    def _sandboxed(self) -> bool:
        return self._keeper.sandbox is not None

    def _write_link(self, src: str, dst: str) -> None:
        """Write the link as a separate file. With hard links, servers could use the shared file to exchange messages.

        `src` can change this file. That does no harm, because the gate of `src` only allows connections for real links.
        """
        server = self._servers.get(src)
        if server is None or server.process is None:  # its links are written when it has started
            return
        target = self._target(src, dst)
        if target == server.linked.get(dst, (None,))[0]:
            return
        path = self.net.joinpath(src, dst)
        tap, direct = self._tapped.get((src, dst)), self._servers[dst].endpoint
        if target is None:
            del server.linked[dst]
            files.remove(path)
        else:
            server.linked[dst] = target, self._servers[dst].socket if target == direct else None
            if src != dst or files.is_missing(path):
                files.write(path, links.text(target))
        if target is not None and target == direct:  # if there was a tap, it may still answer the calls in progress
            return
        if server.gate is not None:
            for address in filter(None, {direct, None if tap is None else tap.endpoint} - {target}):
                server.gate.end(address)

    def _target(self, src: str, dst: str) -> links.Endpoint | None:
        """Return the address of dst or of the tap on the link. Return None if the link is cut or dst does not run."""
        link, tap = self.link(src, dst), self._tapped.get((src, dst))
        endpoint = self._servers[dst].endpoint if dst in self._servers else None
        if not link.up or endpoint is None:
            return None
        if self._by_tap(src, dst):
            return None if tap is None else tap.endpoint  # `src` is still starting, so its taps do not exist yet
        return endpoint

    def _make_tap(self, src: str, dst: str) -> Tap:
        random = Random(f"tap {self.seed} {src} {dst}")
        tap = Tap(self.net, src, dst, lambda: self._servers[dst].endpoint, random, partial(self._is_right, dst))
        tap.distrusts = self._sandboxed
        tap.on_reply = partial(self._check_reply, src, dst)
        tap.recorder, tap.now = self.recorder, self.now
        return tap


@lru_cache
def _log_in(folder: Path, name: str) -> Path:
    """Return the file for a server's log. Each check of the servers needs this, and new paths are slow to make."""
    return folder / f"{name}.log"


def _check_length(config: msgspec.Raw) -> None:
    """Raise `Malformed` if an encoded configuration has more than `MAX_CONFIG` groups or shards.

    A server can choose numbers of groups whose hashes collide. A long map or set of them takes minutes to build, and no
    thread of the harness can run meanwhile.
    """
    if len(memoryview(config)) > MAX_CONFIG:  # each element needs a byte at least
        try:
            _short_config.decode(config)
        except (msgspec.DecodeError, RecursionError) as error:
            raise Malformed(f"expected a Config with at most {MAX_CONFIG:,} groups and shards: {error}") from None


def _elements(value: object) -> int:
    """Count the elements of all lists and maps in a reply. All elements of one list or map have the same type."""
    if isinstance(value, msgspec.Struct):
        return sum(map(_elements, msgspec.structs.astuple(value)))
    items = list(value.values()) if isinstance(value, dict) else value
    if not isinstance(items, list) or not items:
        return 0
    return len(items) + (0 if isinstance(items[0], str | int | float) else sum(map(_elements, items)))


def _hard_link(source: Path, target: Path) -> None:
    """Make `target` a hard link to `source`. An old `target` is replaced in one step, so that it is never missing."""
    if links.look(source) == links.look(target):
        return
    target.parent.mkdir(exist_ok=True)
    draft = target.parent / f".{target.name}.link"
    draft.unlink(missing_ok=True)
    draft.hardlink_to(source)
    draft.rename(target)


def _memory(process: int) -> int | None:
    try:
        return consumption.memory_of(process) if platforms.LINUX else platforms.unshared_memory(process)
    except OSError:
        return 0
