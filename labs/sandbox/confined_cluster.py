"""A cluster in the sandbox. It enforces cut links and limits, and stops a server that breaks a rule.

Every link between two servers leads to a tap, which refuses new requests while the link is cut. No connection has to be
closed, so calls in progress end exactly as they do without the sandbox.
"""

import asyncio
import os
from collections.abc import Awaitable, Callable, Iterable
from functools import partial
from pathlib import Path
from typing import Any, Final

from common import links
from labs.cluster import NotInTime, ServerStopped
from labs.machine.load_monitor import DiskIO
from labs.processes import leftovers, logs, untrusted_files
from labs.processes.forkserver_client import ServerProcess
from labs.processes.process_cluster import ProcessCluster, Server, ServerSuspected
from labs.sandbox import resource_monitor
from labs.sandbox.confined_forkserver import IMPORTING_MARKER_FILE
from labs.sandbox.confined_forkserver_client import ConfinedForkServerClient
from labs.sandbox.connection_broker import (
    ConnectionBroker,
    is_expected_listener,
    listener_inode_at,
    owned_listener_inode,
)
from labs.sandbox.limits import Limits, format_size
from labs.sandbox.resource_monitor import UsageMeter

MAX_SOCKET_FILE_BYTES: Final = 300
"""The harness reads at most this many bytes of a socket file."""
HIDDEN_FILE_SCAN_TIMEOUT: Final = 3.0
"""The time limit for a search for hidden files, in seconds. It takes milliseconds, unless the server delays it."""


class ConfinedServer(Server):
    """The harness's record of one server in the sandbox."""

    def __init__(self, role: str, arguments: dict[str, Any]) -> None:
        super().__init__(role, arguments)
        self.socket: int | None = None
        """The inode of the socket that listens at `endpoint`. The server must not change it."""
        self.broker: ConnectionBroker | None = None
        """The broker decides which addresses the server may connect to."""
        self.linked: dict[str, links.Endpoint] = {}
        """The address in each of the server's link files, by the name of the destination."""
        self.taps: set[links.Endpoint] = set()
        """The addresses of the taps on its links."""
        self.has_folder = False
        self.meter = UsageMeter()
        """The latest measurement of its resources."""

    def may_connect(self, address: links.Endpoint) -> bool:
        """Whether this is the address of one of its taps, or of its disk. Threads call this."""
        disk = self.disk
        return address in self.taps or (disk is not None and address == disk.endpoint)

    def disconnect(self) -> None:
        super().disconnect()
        if self.broker is not None:
            self.broker.close()


class ConfinedCluster(ProcessCluster):
    """A cluster whose fork server is a `ConfinedForkServerClient`."""

    _is_trusted = False
    _new_server = ConfinedServer
    _servers: dict[str, ConfinedServer]  # type: ignore[assignment]  # `_new_server` makes all of them
    _fork_server: ConfinedForkServerClient

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self._cpu_hog_detector = resource_monitor.CpuHogDetector()

    def _make_net(self) -> Path:
        # The servers may run as other users, who cannot enter the run's folder.
        return leftovers.make_net_folder(self._fork_server.run, self._fork_server.sandbox.disk)

    def _checks(self) -> list[Callable[[], Awaitable[None]]]:
        return [*super()._checks(), self._guard_and_report]

    async def _launch(self, name: str) -> None:
        self._servers[name].linked.clear()
        # Make the folder here, not in the fork server. Servers can delay a `mkdir`, and a waiting fork server cannot
        # pause them.
        (self.net / name).mkdir(0o700, exist_ok=True)
        self._servers[name].has_folder = True
        await super()._launch(name)

    def _ended(self, name: str, process: ServerProcess) -> None:
        broker = self._servers[name].broker
        self.traffic = self.traffic.plus(process.traffic)
        if broker is not None:
            self.traffic = self.traffic.plus(DiskIO(read=broker.read, written=0))
        if not process.killed:
            self._note_import(name)
        super()._ended(name, process)

    def _note_import(self, name: str) -> None:
        """Set `not_loaded` if a server has failed while it imported its package, which is before it listens."""
        if self._servers[name].endpoint is None and os.path.lexists(self.net / name / IMPORTING_MARKER_FILE):
            self.not_loaded = True

    def _describe_death(self, name: str, server: Server) -> str:
        first_line, _, rest = super()._describe_death(name, server).partition("\n")
        if "MemoryError" in rest:
            limit = format_size(self._fork_server.sandbox.limits.memory)
            first_line += f" The sandbox gives all servers together {limit} of memory."
        return f"{first_line}\n{rest}"

    def _running_servers(self) -> dict[str, ConfinedServer]:
        """Return all running servers in the sandbox."""
        return {name: server for name, server in self._servers.items() if self.running(name)}

    def _stop(self, name: str, why: str, error: type[ServerStopped] = ServerStopped) -> None:
        """Stop all servers, because this one has broken a rule of the sandbox. The test fails with this reason."""
        message = f"{name} ({self._servers[name].role}) was stopped by the sandbox: {why}."
        if not self._stopped:
            self._stopped = partial(error, message)
            self._note_import(name)
            self._logs.mark(name, f"stopped by the sandbox: {why}")
            self.record("kill", name)
        self._kill_at_once()

    # --- links --------------------------------------------------------------------------------------------------------

    async def _listening(self, name: str, process: ServerProcess) -> links.Endpoint:
        if process.listener is not None:
            self._servers[name].broker = ConnectionBroker(
                process.listener, process.pid, self._servers[name].may_connect
            )
        try:
            return await super()._listening(name, process)
        except NotInTime:
            self._note_import(name)
            raise

    def _read_socket_file(self, name: str) -> links.Endpoint | None:
        file = self.net / name / name
        try:
            endpoint = links.parse(untrusted_files.read(file, MAX_SOCKET_FILE_BYTES).decode(errors="replace"), file)
        except FileNotFoundError:
            return None
        server = self._servers[name]
        assert server.process is not None
        server.socket = owned_listener_inode(server.process.pid, endpoint.port)
        if endpoint.host != "127.0.0.1" or server.socket is None:
            address = f"{endpoint.host}:{endpoint.port}"
            raise ValueError(f"{name} does not listen at {address}, the address in its socket file")
        return endpoint

    def _is_right(self, name: str) -> bool:
        server = self._servers[name]
        return server.endpoint is None or is_expected_listener(server.endpoint.port, server.socket)

    def _by_tap(self, src: str, dst: str) -> bool:
        return src != dst

    def _write_link(self, src: str, dst: str) -> None:
        """Write the link as a separate file. With hard links, a server could change the links of others.

        `src` can change this file. That does no harm, because its broker allows only the connections to its own taps.
        """
        server = self._servers.get(src)
        if server is None or not server.has_folder:  # `src` has not started yet, and gets its links when it does
            return
        target = self._target(src, dst)
        if target == server.linked.get(dst):
            return
        path = self.net.joinpath(src, dst)
        if target is None:
            del server.linked[dst]
            untrusted_files.remove(path)
            return
        server.linked[dst] = target
        if src != dst:
            server.taps.add(target)
        if src != dst or untrusted_files.is_missing(path):
            untrusted_files.write(path, links.text(target))

    def _check_ports(self, names: Iterable[str]) -> None:
        """Stop each of these servers at whose port another socket now listens.

        The harness refuses new connections to such a port even before this check.
        """
        for name in names:
            server = self._servers[name]
            if server.endpoint is not None and listener_inode_at(server.endpoint.port) not in (None, server.socket):
                self._stop(name, "it let another server listen at its port")

    # --- limits -------------------------------------------------------------------------------------------------------

    async def check_resources(self) -> None:
        """Check the resources of all servers at the end of a test. The regular checks may have missed a short test."""
        await self._guard(thoroughly=True)
        self.check()

    def _processes_of(self, name: str) -> list[int]:
        processes = self._fork_server.sandbox.processes_of(self.pid(name))
        if any(resource_monitor.has_main_thread_exited(process) for process in processes):
            self._stop(name, resource_monitor.MAIN_THREAD_EXITED_REASON)
            self.check()
        return processes

    async def _guard_and_report(self) -> None:
        await self._guard()
        self._fork_server.checked()

    async def _guard(self, thoroughly: bool = False) -> None:
        """Check the resources that the servers in the sandbox use. Stop a server that uses too much.

        A measurement is expensive, and servers are usually idle. So unless `thoroughly` is true, a server's
        `UsageMeter` decides whether its last measurement is still good enough.
        """
        sandbox = self._fork_server.sandbox
        running = self._running_servers()
        # The process ids of each server. Dead servers have none, but are measured, too, because they still have files.
        trees: dict[str, list[int]] = {name: [] for name in self._servers}
        trees |= {name: sandbox.processes_of(self.pid(name)) for name in running}
        all_processes = [process for tree in trees.values() for process in tree]
        # Without the layer "calls", a server can start processes that work and end between two checks.
        measure_all = thoroughly or not sandbox.has("calls")
        due = {name: tree for name, tree in trees.items() if self._servers[name].meter.is_due(tree) or measure_all}
        self._check_ports(due.keys() & running)
        too_slow = await self._measure(due, sandbox.limits) if due else []
        used = {name: self._usage(name, name in running) for name in trees}
        self.processors.add(all_processes)
        if self._cpu_hog_detector.is_sustained(self.processors.seconds()):
            self._lower_priority(running.values())
        offence = resource_monitor.find_limit_violation(used, sandbox.limits)
        if offence is not None:
            self._stop(*offence)
        elif too_slow:
            self._stop(too_slow[0], "it prevented a search for hidden files", ServerSuspected)

    def _lower_priority(self, servers: Iterable[ConfinedServer]) -> None:
        """Give these servers the lowest priority. Skip those that have ended, because their ids may be used again."""
        processes = []
        for server in servers:
            if server.process and server.process.has_its_pid():
                processes += self._fork_server.sandbox.processes_of(server.process.pid)
        resource_monitor.lower_priority(processes)

    async def _measure(self, trees: dict[str, list[int]], limits: Limits) -> list[str]:
        """Measure the servers in `trees`, which maps their names to their process ids, and search for hidden files.

        Return the names of the servers whose search did not finish within `HIDDEN_FILE_SCAN_TIMEOUT`.
        """

        def measured() -> dict[str, resource_monitor.Usage]:
            return {name: resource_monitor.measure_usage(tree, self.net / name, limits) for name, tree in trees.items()}

        # Use a thread. If this delayed the event loop, the harness would conclude that the machine is too busy.
        used = await asyncio.to_thread(measured)
        # The searches come last, because a server can delay them.
        searches = {name: self._search(self._servers[name], tree) for name, tree in trees.items()}
        await asyncio.wait(searches.values(), timeout=HIDDEN_FILE_SCAN_TIMEOUT)
        for name, search in searches.items():
            usage = used[name]
            if not usage.hidden and search.done():
                usage = usage._replace(hidden=search.result())
            self._servers[name].meter.usage = usage
        return [name for name, search in searches.items() if not search.done()]

    def _search(self, server: ConfinedServer, processes: list[int]) -> asyncio.Future[str]:
        epolls = None if server.broker is None else server.broker.epolls
        return asyncio.get_running_loop().run_in_executor(None, resource_monitor.hidden_files, processes, epolls)

    def _usage(self, name: str, is_running: bool) -> resource_monitor.Usage:
        """Return a server's latest measurement, plus the size of its log and of its messages in our own memory."""
        server = self._servers[name]
        usage = server.meter.usage
        log = self._logs.files[name]
        size = resource_monitor.disk_usage_of(log)
        written = (self._logs.left_out[name] + size) if is_running else 0
        kept = min(size, logs.MAX_LOG_BYTES)
        return usage._replace(memory=usage.memory + self._buffered(name), disk=usage.disk + kept, output=written)

    def _buffered(self, name: str) -> int:
        """Return how much of the harness's own memory is filled with messages to and from a server, in bytes."""
        disk = self._servers[name].disk
        buffered = disk.buffered() if disk is not None else 0
        return buffered + sum(tap.buffered() for (src, _), tap in self._tapped.items() if src == name)
