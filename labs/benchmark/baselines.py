"""Other systems to compare with: etcd, and Redis with a replica.

Both run on this machine and keep their data in memory, like the servers of the labs. Only `lab bench disk` gives etcd a
folder on a disk. The load programs are as fast as possible, so that they do not slow the servers down. The one for etcd
is a Go program that is connected to the leader. The one for Redis is a C program that makes system calls directly.
"""

import asyncio
import contextlib
import json
import os
import shutil
import socket
import subprocess
import tempfile
import urllib.request
from collections.abc import Callable
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Any, Final, Self

import msgspec

from common.workload import Kind, LoadDone, RunLoad
from labs.processes.process_control import die_with_parent

NODES: Final = 3
START_TIMEOUT: Final = 30.0
"""Seconds to wait until the servers are ready."""
POLL_INTERVAL: Final = 0.1
"""Seconds between two checks of whether the servers are ready."""
LOG_TAIL_LENGTH: Final = 2000
"""An error message shows this many characters from the end of a log."""
HERE: Final = Path(__file__).parent
GO_LIBRARIES: Final = Path("/usr/share/gocode")
"""Where Debian keeps the Go libraries."""
INSTALL_COMMANDS: Final = {
    "etcd": "apt-get install etcd-server golang-go golang-etcd-server-dev",
    "redis": "apt-get install redis-server gcc libc6-dev",
}
"""The command that installs each system."""


class NotInstalled(Exception):
    """Something that is needed to run the other system is missing. The message says what to install."""


class BaselineSystem:
    """A system to compare with: its servers, and a load program. Use it as an async context manager.

    The load program reads a line for each `RunLoad`, and answers with a line of JSON with the fields of `LoadDone`.
    """

    name: str
    operations: tuple[Kind, ...]
    """The operations that this system supports. They must have the same guarantees as in the labs' services."""

    def __init__(self, say: Callable[[str], None], place: Path | None = None) -> None:
        """`place` is the folder for the system's data. If it is None, the data is kept in memory."""
        self._say = say
        if place is None and Path("/dev/shm").is_dir():
            place = Path("/dev/shm")
        self._folder = Path(tempfile.mkdtemp(prefix=f"lab-{self.name}-", dir=place))
        self._nodes: list[asyncio.subprocess.Process] = []
        self._load: asyncio.subprocess.Process | None = None

    async def __aenter__(self) -> Self:
        try:
            await self._start()
        except BaseException:
            await self._close()
            raise
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self._close()

    async def run(self, request: RunLoad) -> LoadDone:
        """Send a request to the load program, and wait for its result."""
        load = self._load
        assert load is not None, "expected the load program to run"
        assert load.stdin is not None, "expected a pipe to the load program"
        assert load.stdout is not None, "expected a pipe from the load program"
        load.stdin.write(self._encode(request))
        line = await load.stdout.readline()
        assert line, f"the load program stopped. The end of its log:\n{self._log('load')}"
        return LoadDone(**json.loads(line))

    def servers(self) -> list[int]:
        """Return the process ids of the servers."""
        return [node.pid for node in self._nodes]

    async def requests(self) -> int | None:
        """Return None, because requests are not counted here."""
        return None

    def clients(self) -> list[int]:
        """Return the process id of the load program."""
        return [self._load.pid] if self._load is not None else []

    def _encode(self, request: RunLoad) -> bytes:
        """Encode a request for the load program."""
        return json.dumps(msgspec.structs.asdict(request)).encode() + b"\n"

    # --- start and end -----------------------------------------------------------------------------------------------

    async def _start(self) -> None:
        """Start the servers and the load program. Raises `NotInstalled`."""
        raise NotImplementedError

    async def _launch(self, name: str, *command: str) -> asyncio.subprocess.Process:
        """Start a server, or the load program if `name` is "load". The process is killed when this one ends."""
        with (self._folder / f"{name}.log").open("wb") as log:
            return await asyncio.create_subprocess_exec(
                *command,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE if name == "load" else log,
                stderr=log,
                start_new_session=True,
                preexec_fn=partial(die_with_parent, os.getpid()),
            )

    def _log(self, name: str) -> str:
        return (self._folder / f"{name}.log").read_text(errors="replace")[-LOG_TAIL_LENGTH:]

    async def _close(self) -> None:
        processes = list(self._nodes)
        if self._load is not None:
            processes.append(self._load)
        for process in processes:
            with contextlib.suppress(ProcessLookupError):
                process.kill()
        for process in processes:
            await process.wait()
        shutil.rmtree(self._folder, ignore_errors=True)


class Etcd(BaselineSystem):
    """Three nodes and a load program in Go, connected to the leader."""

    name = "etcd"
    operations = ("put", "get")

    async def _start(self) -> None:
        etcd, go = shutil.which("etcd"), shutil.which("go")
        if etcd is None or go is None or not (GO_LIBRARIES / "src/go.etcd.io/etcd/clientv3").is_dir():
            raise NotInstalled(
                f"etcd, Go or the Go library of etcd is missing. Install them: {INSTALL_COMMANDS[self.name]}"
            )
        self._say("etcd: building its load program")
        await self._build(go)
        ports = _free_ports(2 * NODES)
        # Each node listens at two addresses: one for clients, and one for the other nodes.
        client_urls = [f"http://127.0.0.1:{port}" for port in ports[:NODES]]
        peer_urls = [f"http://127.0.0.1:{port}" for port in ports[NODES:]]
        members = ",".join(f"node-{number}={url}" for number, url in enumerate(peer_urls))
        for number, (client_url, peer_url) in enumerate(zip(client_urls, peer_urls, strict=True)):
            name = f"node-{number}"
            words = ["--name", name, "--data-dir", str(self._folder / name), "--log-level", "error"]
            words += ["--listen-client-urls", client_url, "--advertise-client-urls", client_url]
            words += ["--listen-peer-urls", peer_url, "--initial-advertise-peer-urls", peer_url]
            words += ["--initial-cluster", members, "--initial-cluster-token", self._folder.name]
            self._nodes.append(await self._launch(name, etcd, *words))
        leader = await self._leader(client_urls)
        self._load = await self._launch("load", str(self._folder / "program"), leader.removeprefix("http://"))

    async def _build(self, go: str) -> None:
        command = [go, "build", "-o", str(self._folder / "program"), str(HERE / "etcd" / "main.go")]
        environment = {**os.environ, "GO111MODULE": "off", "GOPATH": str(GO_LIBRARIES), "GOFLAGS": ""}
        built = await asyncio.to_thread(subprocess.run, command, env=environment, capture_output=True, text=True)
        if built.returncode != 0:
            raise NotInstalled(f"its load program does not build: {built.stderr.strip()}")

    async def _leader(self, client_urls: list[str]) -> str:
        """Return the address at which clients reach the leader. Raises `TimeoutError`."""
        async with asyncio.timeout(START_TIMEOUT):
            while True:
                for url in client_urls:
                    with contextlib.suppress(OSError):
                        status = await asyncio.to_thread(_status, url)
                        if status.get("leader", "0") == status["header"]["member_id"]:
                            return url
                await asyncio.sleep(POLL_INTERVAL)


class Redis(BaselineSystem):
    """A primary with one replica. A write waits until the replica has it (`WAIT 1`). Only the primary answers reads."""

    name = "redis"
    operations = ("put", "append", "get")

    async def _start(self) -> None:
        server = shutil.which("redis-server")
        compiler = shutil.which("cc") or shutil.which("gcc")
        if server is None or compiler is None:
            raise NotInstalled(f"redis-server or a C compiler is missing. Install them: {INSTALL_COMMANDS[self.name]}")
        command = [compiler, "-O2", "-o", str(self._folder / "program"), str(HERE / "redis" / "load.c")]
        built = await asyncio.to_thread(subprocess.run, command, capture_output=True, text=True)
        if built.returncode != 0:
            raise NotInstalled(
                f"its load program does not build: {built.stderr.strip()}; {INSTALL_COMMANDS[self.name]}"
            )
        ports = _free_ports(2)
        primary_port = ports[0]
        common = ["--bind", "127.0.0.1", "--save", "", "--appendonly", "no", "--repl-diskless-sync-delay", "0"]
        for number, port in enumerate(ports):
            folder = self._folder / f"node-{number}"
            folder.mkdir()
            words = ["--port", str(port), "--dir", str(folder), *common]
            if port != primary_port:
                words += ["--replicaof", "127.0.0.1", str(primary_port)]
            self._nodes.append(await self._launch(f"node-{number}", server, *words))
        await self._until_replicated(primary_port)
        self._load = await self._launch("load", str(self._folder / "program"), str(primary_port))

    async def _until_replicated(self, port: int) -> None:
        """Wait until the primary has a replica that is up to date."""
        async with asyncio.timeout(START_TIMEOUT):
            while True:
                with contextlib.suppress(OSError):
                    reader, writer = await asyncio.open_connection("127.0.0.1", port)
                    writer.write(b"SET started yes\r\nWAIT 1 200\r\n")
                    await reader.readline()  # the answer to SET
                    answer = await reader.readline()
                    writer.close()
                    if answer == b":1\r\n":  # WAIT reports that one replica has the write
                        return
                await asyncio.sleep(POLL_INTERVAL)

    def _encode(self, request: RunLoad) -> bytes:
        words = (request.clerks, request.seconds, request.operation, request.value_size, request.keys)
        return " ".join(map(str, words)).encode() + b"\n"


def _status(url: str) -> dict[str, Any]:
    """Ask a node of etcd for its status, which contains its own id and that of the leader."""
    request = urllib.request.Request(f"{url}/v3/maintenance/status", data=b"{}")
    with urllib.request.urlopen(request, timeout=1.0) as reply:
        status: dict[str, Any] = json.load(reply)
    return status


def _free_ports(count: int) -> list[int]:
    """Find free ports. They must be known in advance, because each node of etcd needs the ports of the others."""
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.socket()) for _ in range(count)]
        for each in sockets:
            each.bind(("127.0.0.1", 0))
        return [each.getsockname()[1] for each in sockets]
