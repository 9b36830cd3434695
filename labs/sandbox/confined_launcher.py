"""The runner's way into the sandbox."""

import subprocess
import sys
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path
from tempfile import gettempdir

import msgspec

from labs.course import Course
from labs.processes.building import NOT_FOUND, NotBuilt
from labs.processes.busyness import wait_for_tcp_memory
from labs.processes.launcher import Launcher
from labs.processes.servers import Keepers
from labs.sandbox import confined_build, go_toolchain
from labs.sandbox.confined_cluster import ConfinedCluster
from labs.sandbox.confined_starter import ConfinedStarter
from labs.sandbox.plan import Sandbox, harmless, original_paths
from labs.support.paths import python_path
from labs.support.text import printable


class ConfinedLauncher(Launcher):
    """Starts servers in the sandbox."""

    cluster = ConfinedCluster
    is_trusted = False
    most_kept = 512 * 1024**2
    """Each file has a limit, but all together could fill the disk. The reference solution needs about 120 MiB."""

    def __init__(self, course: Course, run: str, sandbox: Sandbox) -> None:
        self.keepers = Keepers(run, partial(ConfinedStarter, course=course, sandbox=sandbox))
        self.sandbox = sandbox
        self.shares_ports = not sandbox.has("network")
        self.shares_disk = sandbox.disk is None

    def recover(self) -> None:
        wait_for_tcp_memory()  # the closed connections of an earlier submission can hold this memory

    def execute_build(self, words: Sequence[str], folder: Path, environment: Mapping[str, str]) -> tuple[int, str]:
        installation = None
        if words[0] == "go":
            installation = go_toolchain.installation()
            words = [str(installation / "bin/go"), *words[1:]]
            environment = {**environment, "GOROOT": str(installation)}
            if home := go_toolchain.home_with_library(words, {**harmless(), **environment}):
                environment = {**environment, confined_build.FIRST_HOME: str(home)}
        settings = msgspec.json.encode(self.sandbox.plan_for_build(words[0], installation))
        ours = {"LAB_RUN": self.keepers.run, "PYTHONPATH": python_path(), "TMPDIR": gettempdir()}
        done = subprocess.run(
            [sys.executable, "-P", "-m", confined_build.__name__, settings, folder, *words],
            env={**harmless(), **environment, **ours, "PYTHONUTF8": "1"},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            check=False,
        )
        output = (done.stdout + done.stderr).decode(errors="replace")
        if done.returncode not in (0, 1, NOT_FOUND) or done.stderr:
            raise NotBuilt(f"this machine could not carry out the build:\n{printable(output.strip())}")
        return done.returncode, output

    def original_paths(self, text: str) -> str:
        return original_paths(text)
