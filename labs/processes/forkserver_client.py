"""The harness's side of the connection to the fork server: start and kill servers, and notice when one has ended."""

import asyncio
import itertools
import json
import os
import socket
import subprocess
import sys
import tempfile
from collections.abc import Callable, Collection, Iterable
from pathlib import Path
from signal import Signals
from typing import Any, ClassVar, Final

from common import links, platforms
from labs.cluster.grading import Inconclusive
from labs.course.submission import WITHHELD_VARIABLE, SubmissionCommand
from labs.machine.load_monitor import NO_DISK_IO, DiskIO
from labs.processes import leftovers, process_control
from labs.support.clean_environment import for_servers
from labs.support.paths import python_path
from labs.traces.message_shapes import Shape, parse_shapes

IMPORT_TIMEOUT: Final = 30.0
"""The time limit for importing a lab's package, in seconds."""
FORK_SERVER_TIMEOUT: Final = 30.0
"""The time limit for the fork server's answer, in seconds. Normally it takes milliseconds."""
MAX_DESCRIPTORS: Final = 16
"""The number of open files that can be received at once. The fork server sends at most one with each message."""
READ_SIZE: Final = 65_536
"""At most this many bytes of the fork server's messages are read at once."""


class PackageNotImported(AssertionError):
    """The lab's package cannot be imported. The text contains the traceback."""


class NotConfined(Inconclusive):
    """The sandbox could not confine a server. This is not the fault of the submission."""

    def __init__(self, why: str) -> None:
        super().__init__(f"The sandbox could not confine a server. This is not the submission's fault: {why}")


class ForkServerFailed(Exception):
    """The fork server has ended or does not answer. Its servers are dead. The next start uses a new fork server."""


class ServerProcess:
    """One server process."""

    def __init__(self, pid: int, fork_server: int, net: str, listener: int | None = None) -> None:
        self.pid = pid
        self._fork_server = fork_server
        self.net = net
        self.listener = listener
        """In the sandbox, the descriptor at which the server's system calls arrive if the harness has to answer them.

        See sandbox/seccomp.py. The server's `ConnectionBroker` closes this descriptor.
        """
        self.how: str | None = None
        """How the process ended, such as "signal SIGKILL". None while it runs."""
        self.code: int | None = None
        """The exit code of the process, or of its fork server if the fork server ended first. Negative for a signal."""
        self.killed = False
        """Whether the harness killed it."""
        self.paused = False
        """Whether the test has paused it."""
        self.traffic = NO_DISK_IO
        """How much it has used the disk. This is known when it has ended."""
        self.ended = asyncio.Event()
        self._when_ended: Callable[[], None] = lambda: None

    def end(self, how: str, code: int, traffic: DiskIO = NO_DISK_IO) -> None:
        """Record that the process has ended."""
        self.how, self.code, self.traffic = how, code, traffic
        self.ended.set()
        self._when_ended()

    def has_exited_unexpectedly(self) -> bool:
        """Whether the process has ended although the harness did not kill it."""
        return self.how is not None and not self.killed

    def has_its_pid(self) -> bool:
        """Return False if the process is known to have ended, or if another process has its id now.

        The fork server's message about its end may reach us so late that the id is used again.
        """
        return self.how is None and process_control.parent_of(self.pid) in (self._fork_server, None)

    def signal(self, number: Signals) -> None:
        """Send a signal to the process and to those that it has started."""
        if self.has_its_pid():
            platforms.signal_group(self.pid, number)

    def pause(self) -> None:
        """Stop the process and those that it has started, until they get SIGCONT."""
        if self.has_its_pid():
            process_control.pause(self.pid)

    def kill(self) -> None:
        """Kill the process. Do not wait for its end."""
        if self.has_its_pid():
            process_control.kill(self.pid)

    def when_ended(self, callback: Callable[[], None]) -> None:
        """Call `callback` when the process ends, or at once if it has already ended. It must not raise errors."""
        self._when_ended = callback
        if self.how is not None:
            callback()


class ForkServerClient:
    """Starts servers of one lab through a fork server process, which is started when it is first needed.

    It can be used by several event loops, but only by one at a time.
    """

    _pids: ClassVar[set[int]] = set()
    """The pids of all living fork servers that this process has started."""
    _timeout_error: ClassVar[type[Exception]] = ForkServerFailed
    """The error if the fork server is not ready in time."""

    def __init__(
        self,
        package: str,
        run: str,
        folders: Iterable[Path] = (),
        import_limit: float = IMPORT_TIMEOUT,
        command: SubmissionCommand | None = None,
        withheld: Collection[str] = (),
    ) -> None:
        """`withheld` are the packages that servers may import only from `folders`."""
        self.package = package
        self._withheld = withheld
        self.command = command
        """The command that starts a server, or None if the lab is a Python package."""
        self.run = run
        """The run's id. Every process that the fork server starts has it in its environment as LAB_RUN."""
        if command:
            folders = [command.folder]
        self._folders = [folder.absolute() for folder in folders]
        self._import_limit = import_limit
        self._process: subprocess.Popen[bytes] | None = None
        self._output = ""
        """The output of the fork server process. We read it only when the fork server has ended."""
        self._failure: PackageNotImported | NotConfined | None = None
        """Why the fork server process ended before it was ready."""
        self._loop: asyncio.AbstractEventLoop | None = None
        self._ready: asyncio.Future[None]
        self._answers: dict[int, asyncio.Future[dict[str, Any]]] = {}
        self._command_ids = itertools.count(1)
        self._processes: dict[int, ServerProcess] = {}
        self._received = b""
        self._unsent = bytearray()
        """Commands that did not fit into the socket's buffer yet. On macOS, this buffer holds only 8 KiB."""
        self._descriptors: list[int] = []
        """The open files from messages that were received, but not processed yet."""
        self._is_ready = False
        self.exit_codes: list[int] = []
        """Those of the fork servers that were ready, and have ended although the harness has not closed them."""
        self.import_exit_code: int | None = None
        """The exit code of the latest fork server, if it has ended before it was ready."""
        self.shapes: list[Shape] = []
        """Descriptions of the solution's message types. Empty if the fork server has not imported the solution."""

    # --- for the cluster ---------------------------------------------------------------------------------------------

    @property
    def is_running(self) -> bool:
        """Whether there is a fork server process."""
        return self._process is not None

    async def open(self) -> None:
        """Start the fork server process if it is not running.

        Raises `NotConfined` or `PackageNotImported`. After `PackageNotImported`, every later call raises the same error
        at once.
        """
        if self._process is None:
            if isinstance(self._failure, PackageNotImported):
                raise self._failure
            self._failure = self.import_exit_code = None
            self._spawn()
        self._attach()
        ready = self._ready
        # If the fork server is ready, do not await: callers expect that no other task runs meanwhile.
        if not ready.done():
            await asyncio.wait([ready], timeout=self._import_limit + FORK_SERVER_TIMEOUT)
        if not ready.done():
            self.reset()  # the import has its own time limit, so this says nothing about the solution
            ready.exception()  # otherwise, asyncio would report that nobody has looked at this error
            raise self._timeout_error(f"the fork server of {self.package} was not ready in time: {self._output}")
        ready.result()

    async def start(self, role: str, name: str, arguments: dict[str, Any], net: Path, log: Path) -> ServerProcess:
        """Start a role as a process. Its output is appended to `log`.

        Both paths are absolute. Raises `PackageNotImported`, `NotConfined` and `ForkServerFailed`.
        """
        await self.open()
        details: dict[str, Any] = {"role": role, "arguments": arguments}
        if self.command is not None:
            details = {"argv": self.command.line(role, name, net, arguments), "folder": str(self.command.folder)}
        answer = await self._ask(do="start", name=name, net=str(net), log=str(log), **details)
        if "unconfined" in answer:
            raise NotConfined(answer["unconfined"])
        if "failed" in answer:
            raise ForkServerFailed(f"{name} could not be started: {answer['failed']}")
        process: ServerProcess = answer["process"]
        return process

    async def kill(self, process: ServerProcess) -> None:
        """Kill a server and all processes that it started. Return when they are gone."""
        if self._process is not None and process.how is None:
            process.killed = True
            self._attach()
            await self._ask(do="kill", pid=process.pid)

    async def end(self, net: Path) -> None:
        """Kill all servers of a network. Servers whose start was cancelled are killed, too."""
        if self._process is not None:
            for process in self._processes.values():
                if process.net == str(net):
                    process.killed = True
            self._attach()
            await self._ask(do="end", net=str(net))

    def close(self) -> None:
        """End the fork server and all its servers. A later `open` starts a new fork server."""
        if self._process is not None:
            self._shut_down("its fork server was closed")

    def reset(self) -> None:
        """Like `close`, but also forget that the import has failed. The next `open` tries it again."""
        self.close()
        self._failure = None

    # --- the connection ----------------------------------------------------------------------------------------------

    def _program(self) -> tuple[list[str], dict[str, str]]:
        """Return the fork server's module with its first arguments, and its environment."""
        environment = {
            **for_servers(),
            links.ADDRESS: process_control.unique_loopback_address(),
            WITHHELD_VARIABLE: " ".join(self._withheld),
        }
        return ["labs.processes.forkserver"], environment

    def _never_ready(self, reason: str) -> PackageNotImported | NotConfined:
        """Return the error for a fork server that has ended before it was ready."""
        return PackageNotImported(f"importing {self.package} ended the process:\n{self._output}")

    def _spawn(self) -> None:
        process_control.become_subreaper()  # if the fork server is killed, we inherit its servers and can kill them
        platforms.raise_file_limit()  # each tap needs three open files
        self._socket, theirs = socket.socketpair()
        self._socket.setblocking(False)
        self._log = tempfile.TemporaryFile()  # noqa: SIM115 (it lives as long as the fork server)
        program, environment = self._program()
        environment["LAB_RUN"] = self.run
        environment["TMPDIR"] = tempfile.gettempdir()  # if the fork server is killed, we look for its files there
        environment["PYTHONPATH"] = python_path()
        package = "" if self.command else self.package
        arguments = [package, str(theirs.fileno()), str(self._import_limit), *map(str, self._folders)]
        with theirs:
            self._process = subprocess.Popen(
                [sys.executable, "-P", "-m", *program, *arguments],
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=self._log,
                stderr=self._log,
                pass_fds=[theirs.fileno()],
                start_new_session=True,  # Ctrl-C in the terminal should only reach the harness
            )
        self._pids.add(self._process.pid)
        self._received = b""
        self._unsent.clear()
        self._descriptors.clear()
        self._loop = None
        self._is_ready = False

    def _attach(self) -> None:
        """Read the fork server's messages on the running event loop."""
        loop = asyncio.get_running_loop()
        if self._loop is loop:
            return
        self._detach()
        self._loop = loop
        self._answers.clear()
        self._ready = loop.create_future()
        if self._is_ready:
            self._ready.set_result(None)
        loop.add_reader(self._socket.fileno(), self._readable)

    def _detach(self) -> None:
        if self._loop is not None and not self._loop.is_closed():
            self._loop.remove_reader(self._socket.fileno())
            self._loop.remove_writer(self._socket.fileno())
        self._loop = None

    def _send(self, **command: Any) -> None:
        """Send a command without blocking. Blocking could deadlock: the fork server may be sending to us, too."""
        self._unsent += json.dumps(command).encode() + b"\n"
        self._flush()

    def _flush(self) -> None:
        try:
            sent = self._socket.send(self._unsent)
            del self._unsent[:sent]
        except BlockingIOError:
            pass
        except OSError:  # the fork server has ended, which `_receive` reports
            self._unsent.clear()
        if self._loop is None or self._loop.is_closed():
            return
        if self._unsent:
            self._loop.add_writer(self._socket.fileno(), self._flush)
        else:
            self._loop.remove_writer(self._socket.fileno())

    def _readable(self) -> None:
        try:
            self._receive()
        except Exception:  # we may have missed that a server has started or ended
            self._shut_down("the harness could not handle a message of its fork server")
            raise

    def _receive(self) -> None:
        try:
            data, descriptors, _, _ = socket.recv_fds(self._socket, READ_SIZE, MAX_DESCRIPTORS)
        except BlockingIOError:
            return
        except ConnectionResetError:
            data = b""
        self._descriptors += descriptors
        if not data:
            process = self._process
            self._shut_down("its fork server exited unexpectedly")
            if process is not None and self._is_ready:
                self.exit_codes.append(process.returncode)
            return
        *lines, self._received = (self._received + data).split(b"\n")
        for line in lines:
            self._handle_message(json.loads(line))

    def _handle_message(self, message: dict[str, Any]) -> None:
        if "id" in message:
            self._handle_answer(message)
        elif "ended" in message:
            code = message["code"]
            traffic = DiskIO(message["read"], message["written"])
            process = self._processes.pop(message["ended"])
            process.end(process_control.describe_exit(code), code, traffic)
        elif "ready" in message:
            self.shapes = parse_shapes(message.get("shapes"))
            self._is_ready = True
            self._ready.set_result(None)
        else:
            self._failure = PackageNotImported(message["failed"])

    def _handle_answer(self, message: dict[str, Any]) -> None:
        """Give the answer to the task that waits for it."""
        if "pid" in message:  # record the new server now, because the next message may already report its end
            listener = self._descriptors.pop(0) if "listener" in message else None
            assert self._process is not None
            process = ServerProcess(message["pid"], self._process.pid, message["net"], listener)
            self._processes[process.pid] = process
            message["process"] = process
        answer = self._answers.pop(message["id"], None)
        if answer is not None and not answer.done():
            answer.set_result(message)
        else:
            _abandon(message)

    async def _ask(self, **command: Any) -> dict[str, Any]:
        """Send a command to the fork server, and return its answer. Raises `ForkServerFailed`."""
        if self._process is None:
            raise ForkServerFailed(f"the fork server of {self.package} has exited:\n{self._output}")
        command_id = next(self._command_ids)
        future: asyncio.Future[dict[str, Any]] = asyncio.get_running_loop().create_future()
        self._answers[command_id] = future
        try:
            self._send(id=command_id, **command)
            async with asyncio.timeout(FORK_SERVER_TIMEOUT):
                await future
        except asyncio.CancelledError:
            if future.done() and not future.cancelled() and not future.exception():
                _abandon(future.result())
            raise
        except TimeoutError as error:
            self._shut_down(f"its fork server does not answer: {error!r}")
            raise ForkServerFailed(
                f"the fork server of {self.package} did not answer in {FORK_SERVER_TIMEOUT:g} s"
            ) from None
        return future.result()

    def _shut_down(self, reason: str) -> None:
        """End the fork server and all its servers, if they have not ended already."""
        process, self._process = self._process, None
        if process is None:
            return
        self._detach()
        self._socket.close()
        # Kill the servers first. They could block the fork server, and nobody checks their resources while we wait for
        # it.
        for server in process_control.children(process.pid):
            process_control.kill(server)
        try:
            process.wait(FORK_SERVER_TIMEOUT)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
        self._pids.discard(process.pid)
        leftovers.kill_orphans(self.run, self._processes, self._pids)
        # A fork server that fails leaves its copy of the submission behind. Many such copies could fill the disk.
        if process.returncode != 0:
            leftovers.remove_jails(self.run, process.pid)
        self._log.seek(0)
        self._output = self._log.read().decode(errors="replace")
        self._log.close()
        self._report_end(f"{reason} ({process_control.describe_exit(process.returncode)})", process.returncode)

    def _report_end(self, reason: str, code: int) -> None:
        """Tell all tasks that wait for the fork server or for its servers that the fork server has ended."""
        for server in self._processes.values():
            server.end(reason, code)
        self._processes.clear()
        waiting = list(self._answers.values())
        self._answers = {}
        if not self._is_ready:
            self.import_exit_code = code
            self._failure = self._failure or self._never_ready(reason)
            if not self._ready.done():
                self._ready.set_exception(self._failure)
        for future in waiting:
            if not future.done():
                future.set_exception(
                    ForkServerFailed(f"the fork server of {self.package} exited: {reason}\n{self._output}")
                )


def _abandon(answer: dict[str, Any]) -> None:
    """If the fork server's answer reports a new server, kill it. Its start was cancelled, so nobody would check it."""
    process: ServerProcess | None = answer.get("process")
    if process is None:
        return
    if process.how is None:
        process.killed = True
        process.kill()
    if process.listener is not None:
        os.close(process.listener)


class ForkServerPool:
    """The fork servers of one harness process, one for each lab and submission. Tests share them."""

    def __init__(self, run: str, make_client: Callable[..., ForkServerClient] = ForkServerClient) -> None:
        self.run = run
        self._make_client = make_client
        self._fork_servers: dict[tuple[str, tuple[Path, ...], SubmissionCommand | None], ForkServerClient] = {}

    def get(
        self, package: str, folders: Iterable[Path] = (), command: SubmissionCommand | None = None
    ) -> ForkServerClient:
        """Return the fork server of a lab.

        The fork server looks for packages in `folders` first. If there is a `command`, the fork server starts servers
        with it.
        """
        absolute_folders = tuple(folder.absolute() for folder in folders)
        key = (package, absolute_folders, command)
        if key not in self._fork_servers:
            self._fork_servers[key] = self._make_client(package, self.run, absolute_folders, command=command)
        return self._fork_servers[key]

    def close(self, besides: ForkServerClient | None = None) -> None:
        """End all fork servers, or all but one. A fork server starts again when it is needed."""
        for fork_server in self._fork_servers.values():
            if fork_server is not besides:
                fork_server.close()
