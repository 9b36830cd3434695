"""The fork server in the sandbox. It confines each server, and never imports code of the submission.

    python -m labs.sandbox.confined_forkserver SETTINGS PACKAGE SOCKET SECONDS [FOLDER …]

SETTINGS is `SandboxSettings` as JSON. labs/processes/forkserver.py explains the other arguments and the messages.

This fork server also pauses the servers if the harness has not checked their resources for a while. A server may find a
way to delay this check. For example, it could send a reply that takes very long to decode. While such a reply is
decoded, no thread of the harness can run, so only another process can pause the servers. The harness resumes them after
its next check. If no check comes for a long time, the fork server kills them.

    to the fork server     {"do": "checked"}
    to the harness    {"paused": true}, after "checked", if the servers have to be resumed
                      {"id": 1, "unconfined": "reason"}, if a server could not be confined
                      {"id": 1, "pid": 2345, "net", "listener": true}, together with an open file (seccomp.py)
"""

import socket
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Any, Final

import msgspec

from labs.processes import process_control
from labs.processes.forkserver import ForkServer, execute, import_lab
from labs.sandbox.confine import ConfinementFailed, SandboxSettings
from labs.sandbox.jail import Jail
from labs.sandbox.limits import WATCHDOG_TIMEOUT

IMPORTING_MARKER_FILE: Final = ".importing"
"""This file is in a server's folder until the server has imported its package.

So the harness knows that an import has failed, however the process ends and whatever it prints.
"""
MAX_MISSED_CHECKS: Final = 8
"""If this many checks in a row are missing, the servers are killed. Pausing does not free their memory and files."""


class ConfinedForkServer(ForkServer):
    """Forks confined servers, and pauses them while nobody checks their resources."""

    def __init__(self, package: str, control: socket.socket, jail: Jail) -> None:
        super().__init__(package, control)
        self._jail = jail
        self._pause_at = 0.0
        """When the servers in the sandbox are paused, unless the harness has checked them by then."""
        self._pauses = 0
        """How often the servers were paused since the last check."""

    def clean_up(self) -> None:
        super().clean_up()
        self._jail.remove()

    def _wait(self, timeout: float | None = None) -> list[int]:
        if not self._servers:
            return super()._wait(timeout)
        ready = super()._wait(max(0.0, self._pause_at - time.monotonic()))
        has_command = self._control.fileno() in ready  # the command may be "checked"
        if not has_command and time.monotonic() >= self._pause_at:
            self._pause()
        return ready

    def _pause(self) -> None:
        self._pause_at = time.monotonic() + WATCHDOG_TIMEOUT
        self._pauses += 1
        for pid in self._servers:
            if self._pauses < MAX_MISSED_CHECKS:
                process_control.pause(pid)
            else:
                process_control.kill(pid)

    def _await_check(self) -> None:
        """Give the harness `WATCHDOG_TIMEOUT` seconds for its next check."""
        self._pause_at = time.monotonic() + WATCHDOG_TIMEOUT
        self._pauses = 0

    def _handle_command(self, command: dict[str, Any]) -> None:
        if command["do"] == "checked":
            if self._pauses:
                self.send(paused=True)
            self._await_check()
            return
        try:
            super()._handle_command(command)
        except ConfinementFailed as error:
            self.send(id=command["id"], unconfined=str(error))

    def _start(self, command: dict[str, Any]) -> tuple[int, int | None]:
        folder = self._jail.make_folder(Path(command["net"], command["name"]))
        started = self._jail.start(folder, Path(command["log"]), partial(self._serve, command))
        if not self._servers:
            self._await_check()
        return started

    def _load(self, command: dict[str, Any]) -> None:
        if "argv" in command:
            execute(command["argv"], self._jail.copy_of(command["folder"]))
        mark = Path(command["net"], command["name"], IMPORTING_MARKER_FILE)
        with suppress(OSError):  # other servers may have filled the disk
            mark.touch()
        if failure := import_lab(self._package, self._jail.settings.builds_on):
            sys.exit(failure)
        with suppress(OSError):
            mark.unlink()


def main(fork_server: Callable[[str, socket.socket, Jail], ForkServer] = ConfinedForkServer) -> None:
    """Run the command."""
    settings_json, package, descriptor, _, *folders = sys.argv[1:]
    process_control.become_subreaper()
    settings = msgspec.json.decode(settings_json, type=SandboxSettings)
    packages = [package, *settings.builds_on] if package else []
    jail = Jail(settings, folders, packages)
    with socket.socket(fileno=int(descriptor)) as control:
        fork_server(package, control, jail).run()


if __name__ == "__main__":
    main()
