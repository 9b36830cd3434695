"""Start servers as nearly as possible as the sandbox would, on a machine that has none. Nothing is confined.

Each server gets the sandbox's environment and a folder of its own. It imports a copy of the code by itself, under the
restrictions of `emulation.py`. This module is also the program of the fork server, with the same arguments as
`confined_forkserver.py`.
"""

import os
import socket
import sys
from functools import partial
from pathlib import Path
from typing import Any

import msgspec

from labs.course import Course
from labs.processes.forkserver import ForkServer, import_lab
from labs.processes.forkserver_client import ForkServerClient, ForkServerPool
from labs.processes.launcher import Launcher
from labs.sandbox import confined_forkserver
from labs.sandbox.jail import Jail
from labs.sandbox.policy import Sandbox, allowed_environment, original_paths


class EmulatedLauncher(Launcher):
    """Starts servers in an imitation of `sandbox`, which has no layers."""

    def __init__(self, course: Course, run: str, sandbox: Sandbox) -> None:
        self.fork_servers = ForkServerPool(run, partial(_EmulatedForkServerClient, course=course, sandbox=sandbox))

    def original_paths(self, text: str) -> str:
        return original_paths(text)


class _EmulatedForkServerClient(ForkServerClient):
    def __init__(self, *arguments: Any, course: Course, sandbox: Sandbox, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self._settings = sandbox.plan(course, self.package, self._folders, self.command)

    def _program(self) -> tuple[list[str], dict[str, str]]:
        return [__name__, msgspec.json.encode(self._settings).decode()], allowed_environment()


class _EmulatedForkServer(ForkServer):
    def __init__(self, package: str, control: socket.socket, jail: Jail) -> None:
        super().__init__(package, control)
        self._jail = jail

    def clean_up(self) -> None:
        super().clean_up()
        self._jail.remove()

    def _load(self, command: dict[str, Any]) -> None:
        folder = Path(command["net"], command["name"])
        folder.mkdir(exist_ok=True)
        os.chdir(folder)
        os.environ.update(HOME=str(folder), TMPDIR=str(folder))
        super()._load(command)
        self._jail.enter()
        if failure := import_lab(self._package, self._jail.settings.builds_on):
            sys.exit(failure)


if __name__ == "__main__":
    confined_forkserver.main(_EmulatedForkServer)
