"""The launcher through which the runner builds submissions and starts servers in the sandbox."""

import subprocess
import sys
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory, gettempdir

import msgspec

from labs.building import Build, NotBuilt, ProgressCallback, ignore_progress
from labs.course import Course
from labs.course.submission import SubmissionCommand
from labs.machine.load_monitor import wait_for_tcp_memory
from labs.processes.forkserver_client import ForkServerPool
from labs.processes.launcher import Launcher
from labs.processes.leftovers import jail_prefix
from labs.sandbox import confined_build, toolchains
from labs.sandbox.confined_build import BuildRequest, BuildResult
from labs.sandbox.confined_cluster import ConfinedCluster
from labs.sandbox.confined_forkserver_client import ConfinedForkServerClient
from labs.sandbox.policy import Sandbox, allowed_environment, is_inside, original_paths
from labs.support.paths import python_path
from labs.support.text import printable, truncate_middle

OFFLINE_ENV = {"GOTOOLCHAIN": "local", "GOPROXY": "off", "CARGO_NET_OFFLINE": "true"}
"""Without these variables, build tools would wait for the network, and then report a network error."""


class ConfinedLauncher(Launcher):
    """Starts servers in the sandbox."""

    cluster = ConfinedCluster
    is_trusted = False
    max_kept_bytes = 512 * 1024**2
    """The most bytes of logs, traces and histories that are kept. The reference solution needs about 120 MiB.

    Each of these files has its own limit, but all together could fill the disk.
    """

    def __init__(self, course: Course, run: str, sandbox: Sandbox) -> None:
        self.fork_servers = ForkServerPool(run, partial(ConfinedForkServerClient, course=course, sandbox=sandbox))
        self.sandbox = sandbox
        self.shares_ports = not sandbox.has("network")
        self.shares_disk = sandbox.disk is None
        self._builds = ExitStack()

    def close(self) -> None:
        super().close()
        self._builds.close()

    def recover(self) -> None:
        wait_for_tcp_memory()  # the closed connections of an earlier submission can hold this memory

    def build(
        self,
        command: SubmissionCommand,
        builds: Path | None = None,
        race: bool = False,
        announce: ProgressCallback = ignore_progress,
    ) -> SubmissionCommand:
        """Build a submission in the sandbox. The built files are deleted when this launcher is closed."""
        build = Build.of(command, race)
        announce(build.announcement)
        try:
            result = self._execute(build)
        except OSError as error:
            result = BuildResult(problem=str(error))
        if result.problem:
            raise NotBuilt(f"this machine could not run the build: {printable(truncate_middle(result.problem))}")
        build.check(Path(result.code), result.status, result.output)
        return SubmissionCommand(command.words, Path(result.code), readable=result.readable, path=result.path)

    def _execute(self, build: Build) -> BuildResult:
        tools = toolchains.find(build)
        settings = self.sandbox.plan_for_build(tools.readable)
        # Keep only those files of the toolchains that the settings allow.
        tools.readable = [path for path in settings.readable if is_inside(Path(path), tools.readable)]
        ours = {"PYTHONPATH": python_path(), "TMPDIR": gettempdir(), "PYTHONUTF8": "1"}
        process = subprocess.Popen(
            [sys.executable, "-P", "-m", confined_build.__name__],
            env={**allowed_environment(), **OFFLINE_ENV, **build.environment, **ours},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            start_new_session=True,  # Ctrl-C must not reach this process, because it has to delete the build's files
        )
        self._builds.enter_context(process)
        assert process.stdin
        assert process.stdout
        with TemporaryDirectory(prefix=jail_prefix(self.fork_servers.run, "source")) as scratch:
            source = Path(scratch, "code")
            build.copy.write(source)
            words = toolchains.real_command(build)
            request = BuildRequest(self.fork_servers.run, settings, tools, str(source), words, build.uses_kit)
            process.stdin.write(msgspec.json.encode(request) + b"\n")
            process.stdin.flush()
            line = process.stdout.readline()
        return msgspec.json.decode(line, type=BuildResult) if line else BuildResult(problem="its process has exited")

    def original_paths(self, text: str) -> str:
        return original_paths(text)
