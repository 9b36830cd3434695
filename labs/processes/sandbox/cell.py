"""The things that all servers of one submission share in the sandbox: a user, and a cache of compiled modules."""

import errno
import importlib
import os
import select
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Final, NoReturn

import msgspec

from common import main as common_main
from labs.processes import system
from labs.processes.leftovers import cell_prefix
from labs.processes.sandbox import confine, consumption, seccomp, users
from labs.processes.sandbox.confine import Place, SandboxSettings, Started
from labs.processes.sandbox.files import read, remove_tree
from labs.processes.sandbox.users import User
from labs.support.paths import packages_folder

PRELOADED: Final = (
    *("asyncio", "bisect", "collections", "contextlib", "copy", "dataclasses", "enum", "functools", "hashlib", "heapq"),
    *("itertools", "json", "logging", "operator", "random", "typing"),
    *("common.clerk", "common.protocol", "common.workload"),
)
"""Modules that most servers import. They are loaded before the fork. None of them comes from a submission."""
POLL: Final = 0.02
"""Seconds between two checks whether the trial import has ended."""
GRACE: Final = 5.0
"""The trial import should stop by itself at its time limit. Otherwise, it is killed this many seconds later."""
MOST_WORK: Final = 2.0
"""After this many seconds of processor time, the trial import gets the lowest priority."""
MOST_SAID: Final = 65_536
"""The maximum length of the trial import's error message, in bytes."""


FUTURE: Final = 4_000_000_000
"""A Unix time in the year 2096, for the files that `_copy` makes."""
LEFT_OUT: Final = shutil.ignore_patterns(".git", ".venv", "__pycache__", "runs")
"""Files that are not copied with the code."""


class Cell:
    """The common environment of one submission's servers. It copies their code before any of it can be imported."""

    def __init__(self, plan: SandboxSettings, folders: list[str]) -> None:
        """Copy the code in `folders`, so that only the servers of this submission can read it."""
        self._run = os.environ["LAB_RUN"]
        self._has_users = "user" in plan.layers
        self.home = Path(tempfile.mkdtemp(prefix=cell_prefix(self._run)))
        if self._has_users:
            os.chown(self.home, -1, users.group_of(self._run))
            self.home.chmod(0o750)
        self._copies = {folder: str(self.home / f"code-{number}") for number, folder in enumerate(folders)}
        for folder, copy in self._copies.items():
            _copy(folder, copy)
        borrowed = self.home / "borrowed"
        for package in plan.packages:
            _copy(packages_folder() / package, borrowed / package)
        self._module_path = [*self._copies.values(), str(borrowed)]
        self._root = self.home / "root"
        self._root.mkdir()
        self._cache = self.make_folder(self.home / "cache", 0o755)
        """The trial import writes compiled modules here. The servers can read them, but cannot write to this folder."""
        # Do not let the servers read all of `home`. It contains `root`. For Landlock, every file that a server can see
        # lies below `root`, so the servers could then read every file.
        self._plan = msgspec.structs.replace(plan, readable=[*plan.readable, *self._module_path, str(self._cache)])
        common_main.event_loop_maker()
        for name in PRELOADED:
            importlib.import_module(name)

    def copy_of(self, folder: str) -> str:
        """Return the copy of this folder of the submission."""
        return self._copies[folder]

    def make_folder(self, folder: Path, mode: int = 0o700) -> Path:
        """Create a folder for one server. With the layer "user", it belongs to the new user who runs the server."""
        folder.mkdir(parents=True, exist_ok=True)
        if self._has_users and folder.stat().st_uid == os.geteuid():
            user = users.new_user(self._run)
            os.chown(folder, user.number, user.group)
            folder.chmod(mode)
        return folder

    def start(self, folder: Path, log: Path, body: Callable[[], NoReturn]) -> Started:
        """Start a process that can write to this folder. Raises `confine.Unconfined`."""

        def with_their_modules() -> NoReturn:
            # Only in the server: the keeper is not confined, so it must not load modules that a submission has written.
            sys.path[:0] = self._module_path
            sys.pycache_prefix = str(self._cache)
            body()

        owner = folder.stat()
        user = User(owner.st_uid, owner.st_gid) if self._has_users else None
        return confine.start(self._plan, Place(folder, log, self._root, user), with_their_modules)

    def try_out(self, load: Callable[[], str | None], seconds: float, harness: socket.socket) -> str | None:
        """Try to `load` the code in a process that is confined like a server. Return the error as text, or None.

        If the connection to the `harness` closes, the trial ends at once. Raises `confine.Unconfined`.
        """
        log = self.home / "trial.log"

        def body() -> NoReturn:
            failure = load()
            if failure is not None:
                print(failure, file=sys.stderr)
            sys.stderr.flush()
            os._exit(0 if failure is None else 1)

        trial = self.start(self._cache, log, body)
        try:
            status = self._end_of(trial, log, seconds + GRACE, harness)
        finally:
            system.kill_children(lambda _: True)  # whatever happens here, nothing may run on without being watched
            if trial.listener is not None:
                os.close(trial.listener)
        if isinstance(status, str):
            return f"importing it was stopped by the sandbox: {status}"
        if status == 0:
            return None
        said = read(log, MOST_SAID).decode(errors="replace").strip()
        return said or f"importing it ended the process: {system.describe_end(status)}"

    def _end_of(self, trial: Started, log: Path, seconds: float, harness: socket.socket) -> int | str:
        """Return the exit status of the trial, or the limit that it exceeded. Meanwhile, refuse its connections."""
        pid = trial.pid
        listeners = [] if trial.listener is None else [trial.listener]
        deadline = time.monotonic() + seconds
        processors = consumption.Processors()
        processors.add([pid])
        while True:
            ended, status = os.waitpid(pid, os.WNOHANG)
            usage = consumption.of_processes([] if ended else [pid], self._cache, self._plan.limits)
            hidden = usage.hidden or consumption.hidden_files([] if ended else [pid])
            usage = usage._replace(output=consumption.space_of(log.stat()), hidden=hidden)
            too_much = consumption.excess({"": usage}, self._plan.limits)
            if too_much:
                return too_much[1]
            if ended:
                return os.waitstatus_to_exitcode(status)
            if time.monotonic() > deadline:
                return f"it had not ended after {seconds:g} s"
            if processors.seconds() > MOST_WORK:
                consumption.make_way([pid])
            ready, _, _ = select.select([*listeners, harness.fileno()], [], [], POLL)
            if harness.fileno() in ready:  # the harness sends nothing before the trial is over
                return "the harness has ended"
            if ready and (attempt := seccomp.receive(listeners[0])):
                seccomp.perform(listeners[0], attempt, _refuse)

    def remove(self) -> None:
        """Delete all files of the cell."""
        remove_tree(self.home)


def _refuse(host: str, port: int) -> NoReturn:
    raise ConnectionRefusedError(errno.ECONNREFUSED, f"{host}:{port}")


def _copy(source: Path | str, target: Path | str) -> None:
    """Copy a folder and make the copy readable for all. Symbolic links stay links, so that only servers follow them.

    The kernel notes the time when a file is first read, and all servers can see this time. So each file could carry one
    bit from one server to another, even if the link between them is cut. To prevent this, we set the time to a date in
    the future, which the kernel does not change.
    """
    shutil.copytree(source, target, symlinks=True, ignore=LEFT_OUT)
    subprocess.run(["chmod", "-R", "a+rX", target], check=True)
    for path in (Path(target), *Path(target).rglob("*")):
        os.utime(path, (FUTURE, path.lstat().st_mtime), follow_symlinks=False)
