"""Find the layers of the sandbox that work on this machine, by confining processes exactly like servers.

    python -m labs.sandbox.feature_detection RESULTS        prints `ProbeResult` as JSON

RESULTS is a folder that servers must not be able to write to. The layers are added one by one. So each layer is tested
together with the others, as in a real server.
"""

import contextlib
import json
import os
import resource
import select
import signal
import socket
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any, Final, NamedTuple, NoReturn, cast

import msgspec

from labs.processes import process_control, untrusted_files
from labs.sandbox import connection_broker, landlock, linux_api, namespaces, seccomp
from labs.sandbox.confine import ConfinedProcess, ConfinementFailed, SandboxSettings
from labs.sandbox.jail import Jail
from labs.sandbox.layers import Layer, LayerName, ProbeResult
from labs.sandbox.limits import Limits
from labs.sandbox.policy import readable_paths
from labs.support import awake_clock

LIMITS: Final = Limits(files=64)
LAYER_PROBE_TIMEOUT: Final = 10.0
"""The time limit for the test of one layer, in seconds. Normally it takes milliseconds."""
POLL_INTERVAL: Final = 0.005
"""Seconds between two checks whether the confined process has printed its answer."""
MAX_ANSWER_BYTES: Final = 10_000
"""The maximum length of this answer, in bytes."""


class LayerUnavailable(Exception):
    """A layer does not work. The message contains the reason."""


# --- in the confined process -----------------------------------------------------------------------------------------


class ProbeTargets(NamedTuple):
    """The files and the port with which a confined process tests its limits."""

    readable: list[Path]
    forbidden: Path
    """A file that the process must not be able to read or write."""
    port: int
    """The port of a server that the process may connect to."""


# Each of the following functions checks the layer with its name. It returns details for `Layer.found` if the layer
# works, and raises `LayerUnavailable` or `OSError` if not.


def _limits(_: ProbeTargets) -> str:
    max_files, _hard_limit = resource.getrlimit(resource.RLIMIT_NOFILE)
    if max_files > LIMITS.files:
        raise LayerUnavailable("a process may open more files than it should")
    return "of each process"


def _privileges(_: ProbeTargets) -> str:
    if linux_api.has_capabilities():
        raise LayerUnavailable("a process kept some root privileges")
    return "no new privileges, no capabilities"


def _landlock(outside: ProbeTargets) -> str:
    with contextlib.suppress(OSError):
        outside.forbidden.read_text()
        raise LayerUnavailable("a process could read a file that it may not read")
    version = landlock.version()
    if version >= landlock.MIN_ABI_FOR_SCOPES:
        return f"version {version}"
    return f"version {version}: files only, signals are not held back"


def _user(outside: ProbeTargets) -> str:
    for path in outside.readable:
        try:
            if path.is_dir():
                os.listdir(path)
            else:
                path.read_bytes()
        except PermissionError:
            raise LayerUnavailable(f"other users cannot read {path}") from None
    return "a separate user for each server"


def _calls(_: ProbeTargets) -> str:
    with contextlib.suppress(PermissionError):
        socket.socket(socket.AF_UNIX).close()
        raise LayerUnavailable("a process could make a local socket")
    return f"a seccomp filter for {os.uname().machine}"


def _links(outside: ProbeTargets) -> str:
    socket.create_connection(("127.0.0.1", outside.port), LAYER_PROBE_TIMEOUT).close()
    return "every connect is done by the harness, if a link allows it"


def _processes(_: ProbeTargets) -> str:
    if os.readlink("/proc/self") != "1":
        raise LayerUnavailable("a process could see others")
    return "namespaces for process ids, shared memory and mounts"


CHECKS: Final[dict[LayerName, Callable[[ProbeTargets], str]]] = {
    "limits": _limits,
    "privileges": _privileges,
    "landlock": _landlock,
    "processes": _processes,
    "user": _user,
    "calls": _calls,
    "links": _links,
}
"""The layers for a single server, in the order in which they are added. Each check returns details of its layer.

"processes" comes before "user". If Python is installed in /root, another user can reach it only in the file system that
the layer "processes" builds.
"""


def _writes(outside: ProbeTargets) -> str:
    """Return "yes" if the process can change or replace the forbidden file, and otherwise "no"."""
    file = outside.forbidden
    aside = file.with_suffix(".aside")
    with contextlib.suppress(OSError):
        file.open("a").close()
        return "yes"
    with contextlib.suppress(OSError):
        file.rename(aside)
        aside.rename(file)
        return "yes"
    return "no"


def _run_checks(checks: list[Callable[[ProbeTargets], str]], outside: ProbeTargets) -> NoReturn:
    """Listen on a port and run the checks, in the confined process. Print the port and the last check's result."""
    try:
        server = socket.create_server(("127.0.0.1", 0))
        details = [check(outside) for check in checks]
        answer = {"port": server.getsockname()[1], "found": details[-1]}
    except (LayerUnavailable, OSError) as error:
        answer = {"missing": str(error)}
    print(json.dumps(answer), flush=True)
    while True:  # the harness kills this process, which may take long if the harness is paused
        time.sleep(LAYER_PROBE_TIMEOUT)


# --- the harness's part ----------------------------------------------------------------------------------------------


def _confined(names: list[LayerName], checks: list[Callable[[ProbeTargets], str]], outside: ProbeTargets) -> str:
    """Return the result of the last check in a process with these layers. Raises `LayerUnavailable` and `OSError`."""
    if "user" in names and os.geteuid() != 0:
        raise LayerUnavailable("only root can run servers as other users")
    settings = SandboxSettings(names, LIMITS, [str(path) for path in outside.readable], solutions=[])
    jail = Jail(settings, folders=[])
    try:
        folder = jail.make_folder(jail.home / "server")
        log = jail.home / "log"
        started = jail.start(folder, log, partial(_run_checks, checks, outside))
        try:
            answer = _answer(started, log)
            if "missing" in answer:
                raise LayerUnavailable(answer["missing"])
            if connection_broker.owned_listener_inode(started.pid, answer["port"]) is None:
                raise LayerUnavailable("the harness cannot see where such a process listens")
            untrusted_files.write(folder / "link", "")  # the harness must be able to write a server's links
            return str(answer["found"])
        finally:
            with contextlib.suppress(ProcessLookupError, ChildProcessError):  # the process may have exited already
                os.kill(started.pid, signal.SIGKILL)
                os.waitpid(started.pid, 0)
    finally:
        jail.remove()


def _answer(started: ConfinedProcess, log: Path) -> dict[str, Any]:
    """Wait for the answer that the process prints, and return it.

    Until then, allow every connection that the process makes.
    """
    for _ in awake_clock.timeouts(LAYER_PROBE_TIMEOUT):
        output = untrusted_files.read(log, MAX_ANSWER_BYTES)
        if output.endswith(b"\n"):
            return cast(dict[str, Any], json.loads(output))
        ended, _ = os.waitpid(started.pid, os.WNOHANG)
        if ended:
            raise LayerUnavailable("it ended the process")
        listeners = [] if started.listener is None else [started.listener]
        ready, _, _ = select.select(listeners, [], [], POLL_INTERVAL)
        for listener in ready:
            if pending := seccomp.receive(listener):
                seccomp.perform(listener, started.pid, pending, _connect, epolls=[])
    raise LayerUnavailable("it stopped the process")


def _connect(host: str, port: int) -> socket.socket:
    return socket.create_connection((host, port))


def _network() -> str:
    """Enter a network namespace, to test whether this works.

    A process cannot leave the namespace again, so a separate process tries it first.
    """
    reading, writing = os.pipe()
    child = os.fork()
    if child == 0:
        try:
            namespaces.enter()
        except BaseException as error:
            os.write(writing, str(error).encode())
        finally:
            os._exit(0)
    os.close(writing)
    with os.fdopen(reading) as pipe:
        why = pipe.read()
    os.waitpid(child, 0)
    if why:
        raise LayerUnavailable(why)
    namespaces.enter()
    if os.geteuid() != 0:
        linux_api.drop_capabilities()  # a fork server has no capabilities either: it is started as a new program
    return "a namespace with nothing but loopback"


def find(results: Path) -> ProbeResult:
    """Test all layers. Then test whether a process could still change results with all working layers."""
    process_control.become_subreaper()
    os.environ["LAB_RUN"] = f"probing-{os.getpid()}"
    layers = [_layer("network", _network)]
    with (
        tempfile.NamedTemporaryFile(dir=results, prefix=".lab-") as file,
        socket.create_server(("127.0.0.1", 0)) as server,
    ):
        os.chmod(file.name, 0o644)
        _, port = server.getsockname()
        outside = ProbeTargets(list(readable_paths()), Path(file.name), port)
        working: list[LayerName] = []
        for name in CHECKS:
            tried = [*working, name]
            checks = [CHECKS[each] for each in tried]
            layer = _layer(name, partial(_confined, tried, checks, outside))
            layers.append(layer)
            if layer.works:
                working = tried
        return ProbeResult(layers, exposed=_confined(working, [_writes], outside) == "yes")


def _layer(name: LayerName, attempt: Callable[[], str]) -> Layer:
    try:
        return Layer(name, True, attempt())
    except (LayerUnavailable, ConfinementFailed, OSError) as error:
        return Layer(name, False, str(error))


if __name__ == "__main__":
    findings = find(Path(sys.argv[1]))
    sys.stdout.buffer.write(msgspec.json.encode(findings))
