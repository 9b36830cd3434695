"""The harness's side of the connection to a fork server in the sandbox."""

import subprocess
import threading
import time
from signal import SIGCONT
from typing import Any

import msgspec

from labs.course import Course
from labs.processes.forkserver_client import ForkServerClient, NotConfined
from labs.sandbox.limits import WATCHDOG_TIMEOUT
from labs.sandbox.policy import Sandbox, allowed_environment


class ConfinedForkServerClient(ForkServerClient):
    """Starts confined servers. They run only as long as `checked` is called regularly."""

    # If this fork server is not ready in time, the submission is not to blame, because none of its code has run yet.
    # For example, another submission may keep a folder locked.
    _timeout_error = NotConfined

    def __init__(self, *arguments: Any, course: Course, sandbox: Sandbox, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self._course = course
        self.sandbox = sandbox
        if self.command and self.command.readable:  # do not copy a build: a program may know where it was built
            self._folders = []
        self._checks = 0
        """How often the servers' resources were checked."""
        self._has_paused = False
        """Whether `_pause_unchecked` has paused servers since the last check."""

    def checked(self) -> None:
        """Tell the fork server that the servers' resources were checked. If it has paused them, they are resumed soon.

        This does not wait for an answer. A server can delay the fork server, and would then delay our next check, too.
        """
        self._checks += 1
        if self._has_paused:
            self._has_paused = False
            self._resume()
        if self._processes:
            self._send(do="checked")

    def _program(self) -> tuple[list[str], dict[str, str]]:
        settings = self.sandbox.plan(self._course, self.package, self._folders, self.command)
        environment = allowed_environment()
        if self.command and self.command.path:
            environment["PATH"] = self.command.path
        return ["labs.sandbox.confined_forkserver", msgspec.json.encode(settings).decode()], environment

    def _never_ready(self, reason: str) -> NotConfined:
        return NotConfined(f"{reason}\n{self._output}")  # this fork server runs no code of the submission

    def _spawn(self) -> None:
        super()._spawn()
        threading.Thread(target=self._pause_unchecked, args=(self._process,), daemon=True).start()

    def _handle_message(self, message: dict[str, Any]) -> None:
        if "paused" in message:
            self._resume()
        else:
            super()._handle_message(message)

    def _pause_unchecked(self, fork_server: subprocess.Popen[bytes]) -> None:
        """Pause servers whose resources were not checked for a while. A thread runs this while the fork server lives.

        The fork server pauses them, too, but it can be blocked: servers can hold a kernel lock that it needs to start
        one.
        """
        while self._process is fork_server:
            checks_before = self._checks
            processes = list(self._processes.values())
            time.sleep(WATCHDOG_TIMEOUT)
            if processes and self._checks == checks_before and self._process is fork_server:
                for process in processes:
                    process.pause()
                self._has_paused = True

    def _resume(self) -> None:
        """Resume all servers, except those that the test has paused."""
        for process in self._processes.values():
            if not process.paused:
                process.signal(SIGCONT)
