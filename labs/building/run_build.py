"""Run a build outside of the sandbox, unless its result is in the cache."""

import os
import subprocess
import tempfile
from collections.abc import Callable
from contextlib import suppress
from itertools import count
from pathlib import Path
from typing import IO, Final

import psutil

from labs.building import build_cache
from labs.building.build_definition import Build, BuildFailed, NotBuilt
from labs.course.submission import SubmissionCommand
from labs.go import go_build
from labs.machine import blame
from labs.support import run_pruning
from labs.support.clean_environment import for_servers
from labs.support.exit_status import FilesRemoved
from labs.support.files import remove_tree
from labs.support.paths import display_path, runs_folder
from labs.support.text import pluralize

BUILDS_FOLDER: Final = run_pruning.BUILDS_FOLDER
PROGRESS_INTERVAL: Final = 5.0
"""Seconds between two lines about the progress of a build that lists its packages."""
_MAX_LOG_BYTES: Final = 2**20
"""How much of a running build's log is read to count its packages."""

ProgressCallback = Callable[[str], object]
"""Shows a line about the progress of a build to the user."""


def ignore_progress(_line: str) -> None:
    """The `ProgressCallback` of a quiet build."""


def build_submission(
    command: SubmissionCommand,
    builds: Path | None = None,
    race: bool = False,
    announce: ProgressCallback = ignore_progress,
) -> SubmissionCommand:
    """Build a submission outside of the sandbox, and return the command that starts the built servers.

    `builds` is the folder for all builds. An earlier build of the same version is used again.
    Raises `BuildFailed` and `NotBuilt`.
    """
    if not command.build:
        return command
    return SubmissionCommand(command.words, ensure_built(Build.of(command, race, is_trusted=True), builds, announce))


def ensure_built(build: Build, builds: Path | None, announce: ProgressCallback) -> Path:
    """Run a build unless it has run before, and return its folder. The folder stays until this process ends."""
    builds = (builds or runs_folder() / BUILDS_FOLDER).resolve()
    place = builds / build.version
    # The workshop is the folder in which the build runs. Go's cache knows a package by its path. So all builds with the
    # kit share one workshop, and are moved to their places afterwards.
    workshop = builds if build.uses_kit else place
    has_begun = False
    try:
        with build_cache.claim_folder(place), build_cache.exclusive_lock(workshop / "lock"):
            if not (place / "done").exists():
                has_begun = True
                announce(build.announcement)
                remove_tree(place / "code")
                _run_again_if_killed(build, workshop / "code", announce)
                (workshop / "code").rename(place / "code")
                (place / "done").touch()
    except (BuildFailed, NotBuilt, OSError) as error:
        if has_begun and not (workshop / "lock").exists():
            raise FilesRemoved(f"{display_path(builds)} was removed during a build. Try again") from None
        if isinstance(error, OSError):
            raise NotBuilt(f"cannot build in {builds}: {error}") from None
        raise
    return place / "code"


def _run_again_if_killed(build: Build, code: Path, announce: ProgressCallback) -> None:
    for kills_before in count():
        try:
            _run(build, code, announce)
            return
        except (BuildFailed, NotBuilt) as error:
            if not blame.excuses_build(error, kills_before):
                raise
            announce("The build was killed, and starts again")


def _run(build: Build, code: Path, announce: ProgressCallback) -> None:
    build.copy.write(code)
    words = build.full_argv
    environment = {**for_servers(), **build.environment, "PWD": str(code)}
    if build.installed_go:
        environment |= build.installed_go.environment()
    if build.uses_kit:
        words = go_build.with_relative_paths(words, code)
        # Go allows no overlay in its cache of modules, where it also keeps the toolchains that it has downloaded.
        environment["GOMODCACHE"] = str(code / "_modules")
        # Go remembers the imports of a file by its path, size and time. An earlier build may have had another file at
        # the same path, so give each file the current time.
        for name in build.copy.files:
            os.utime(code / name)
    with tempfile.TemporaryFile() as log:  # a compiler's daemon would keep a pipe open
        line = wrap_in_shell(words)
        lists_packages = build.uses_kit and "-v" in build.words
        shell = subprocess.Popen(line, cwd=code, env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        with shell:
            status = _wait(shell, log, announce if lists_packages else ignore_progress)
        log.seek(0)
        build.check(code, status, log.read().decode(errors="replace"))


def _wait(shell: subprocess.Popen[bytes], log: IO[bytes], announce: ProgressCallback) -> int:
    """Wait for a build, and return its exit status. If the wait is interrupted, kill the build.

    Meanwhile, announce the progress: `go build -v` writes a line into the log for each package that it compiles.
    """
    try:
        while True:
            with suppress(subprocess.TimeoutExpired):
                return shell.wait(PROGRESS_INTERVAL)
            packages = os.pread(log.fileno(), _MAX_LOG_BYTES, 0).count(b"\n")
            announce(f"  {pluralize(packages, 'package')} so far")
    except BaseException:
        with suppress(psutil.Error):
            for process in psutil.Process(shell.pid).children(recursive=True):
                with suppress(psutil.Error):
                    process.kill()
        shell.kill()
        shell.wait()
        raise


def wrap_in_shell(words: tuple[str, ...]) -> list[str]:
    """Wrap a command in a shell that passes its words on unchanged.

    If the program cannot start, we then get the shell's usual message and exit status instead of an exception.
    """
    return ["/bin/sh", "-c", '"$@"; exit', "build", *words]
