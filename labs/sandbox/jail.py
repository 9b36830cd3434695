"""What all servers of one submission share in the sandbox: a group of users, and a compiled copy of the code."""

import importlib
import os
import shutil
import subprocess
import sys
import tempfile
import traceback
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Final, NoReturn

import msgspec

from common import main as common_main
from labs.course.file_imports import load_module
from labs.processes.leftovers import group_of, jail_prefix
from labs.sandbox import confine, emulation, users
from labs.sandbox.bytecode_cache import BytecodeFinder
from labs.sandbox.confine import ConfinedProcess, FilesAndUser, SandboxSettings
from labs.sandbox.users import User
from labs.support.files import remove_tree

PRELOADED_MODULES: Final = (
    "asyncio",
    "bisect",
    "collections",
    "contextlib",
    "copy",
    "dataclasses",
    "enum",
    "functools",
    "hashlib",
    "heapq",
    "itertools",
    "json",
    "logging",
    "operator",
    "random",
    "typing",
    "common.calls",
    "common.clerk",
    "common.protocol",
    "common.workload",
)
"""Modules that most servers import. They are loaded before the fork. None of them comes from a submission."""


def _left_out(folder: str, _names: list[str]) -> list[str]:
    """Return the names that are not copied with the code. `runs` has our results, unless it has modules."""
    names = [".git", ".venv", "__pycache__"]
    runs = Path(folder, "runs")
    return names if not runs.is_symlink() and any(runs.glob("*.py")) else [*names, "runs"]


class Jail:
    """The common environment of one submission's servers. It copies their code before any of it can be imported."""

    def __init__(self, settings: SandboxSettings, folders: list[str], packages: Iterable[str] = ()) -> None:
        """Copy the code in `folders`, so that only the servers of this submission can read it. Compile `packages`."""
        self._run = os.environ["LAB_RUN"]
        self._has_users = "user" in settings.layers
        self.home = Path(tempfile.mkdtemp(prefix=jail_prefix(self._run, os.getpid())))
        if self._has_users:
            os.chown(self.home, -1, group_of(self._run))
            self.home.chmod(0o750)
        self._copies = {folder: str(self.home / f"code-{number}") for number, folder in enumerate(folders)}
        for folder, copy in self._copies.items():
            shutil.copytree(folder, copy, symlinks=True, ignore=_left_out)  # only servers may follow the links
        borrowed = self.home / "borrowed"  # for the code that the submission gets from us
        borrowed.mkdir()
        for solution in map(Path, settings.solutions):
            shutil.copytree(solution, borrowed / solution.name, ignore=_left_out)
        for messages in settings.messages:  # import them now, so that a submission's own copy does not count
            load_module(Path(shutil.copy(messages, borrowed)), importable=True)
        self._module_path = [*self._copies.values(), str(borrowed)]
        copies = [Path(folder) for folder in self._module_path]
        self._compiled = BytecodeFinder([folder / package for package in packages for folder in copies])
        for code in copies:
            subprocess.run(["chmod", "-R", "a+rX", code], check=True)
        self._root = self.home / "root"
        self._root.mkdir()
        # A server's own file system is built in the folder `root`. So for Landlock, every file that the server can see
        # lies below `home`. If we made all of `home` readable, and not just the code, the server could read every file.
        self.settings = msgspec.structs.replace(settings, readable=[*settings.readable, *self._module_path])
        common_main.event_loop_maker()  # imports the event loop's module before the fork
        for name in PRELOADED_MODULES:
            importlib.import_module(name)

    def copy_of(self, folder: str) -> str:
        """Return the copy of this folder of the submission. The folder of a build has no copy, and is returned."""
        return self._copies.get(folder, folder)

    def make_folder(self, folder: Path) -> Path:
        """Create a folder for one server. With the layer "user", it belongs to the new user who runs the server."""
        if not folder.is_dir():  # even if it exists, `mkdir` would need a lock that servers can hold
            folder.mkdir(parents=True)
        if self._has_users and folder.stat().st_uid == os.geteuid():
            user = users.new_user(self._run)
            os.chown(folder, user.number, user.group)
            folder.chmod(0o700)
        return folder

    def start(self, folder: Path, log: Path, body: Callable[[], NoReturn]) -> ConfinedProcess:
        """Start a confined process that runs `body` and can write to `folder`. Raises `confine.ConfinementFailed`."""

        def with_submission_modules() -> NoReturn:
            self.enter()
            body()

        owner = folder.stat()
        user = User(owner.st_uid, owner.st_gid) if self._has_users else None
        return confine.start(self.settings, FilesAndUser(folder, log, self._root, user), with_submission_modules)

    def enter(self) -> None:
        """Let a new server import the submission. The fork server is not confined, so it must never call this."""
        tempfile.tempdir = None  # Python remembers the fork server's folder, but the server has its own TMPDIR
        # To describe a missing module, Python lists each folder of `sys.path`. It crashes on a forbidden one.
        traceback._find_incompatible_extension_module = lambda _: None  # type: ignore[attr-defined]
        if self.settings.libraries is not None:
            emulation.restrict(self.settings.libraries, self.settings.readable)
        sys.path[:0] = self._module_path
        sys.meta_path.insert(0, self._compiled)

    def remove(self) -> None:
        """Delete all files of the jail."""
        remove_tree(self.home)
