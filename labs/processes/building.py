"""Build a submission in a compiled language, once for each version of its source.

The build runs in a copy, so it changes nothing in the submission, and the servers run in this copy. Each copy is named
after a hash of all that goes into it. So a program always belongs to its source.
"""

import fcntl
import hashlib
import os
import shutil
import stat
import subprocess
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

from labs.course import go
from labs.course.submission import FILE, SubmissionCommand
from labs.processes.files import remove_tree
from labs.support.environment import for_servers
from labs.support.paths import runs_folder
from labs.support.text import printable, shortened
from labs.support.usage import BadUsage

FOLDER: Final = ".builds"
KEPT: Final = 10
"""How many builds a folder keeps."""
LEFT_OUT: Final = (".git", ".venv", "__pycache__", "runs")
NOT_FOUND: Final = 127
"""The exit status of a shell that cannot find a program."""

Files = dict[Path, tuple[bytes, bool]]
"""The content of each file, and whether it is executable."""
Execute = Callable[[Sequence[str], Path, Mapping[str, str]], tuple[int, str]]
"""Runs a command in a folder, with more variables in its environment. Returns its exit status and its output."""


class BuildFailed(BadUsage):
    """The submission cannot be built. The message has the compiler's output."""


class NotBuilt(BadUsage):
    """The machine could not carry out the build. This says nothing about the submission."""


def execute_plainly(words: Sequence[str], folder: Path, environment: Mapping[str, str]) -> tuple[int, str]:
    """Run a build with all rights of the user. See `Execute`."""
    try:
        done = subprocess.run(
            words,
            cwd=folder,
            env={**for_servers(), **environment},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            check=False,
        )
    except OSError as error:
        return 1, f"cannot run {words[0]}: {error.strerror}"
    return done.returncode, done.stdout.decode(errors="replace")


def built(
    command: SubmissionCommand,
    builds: Path | None = None,
    race: bool = False,
    execute: Execute = execute_plainly,
    run: str = "",
    announce: Callable[[str], object] = str,
) -> SubmissionCommand:
    """Return the command that starts the built servers. Raises `BuildFailed` and `NotBuilt`.

    `builds` is the folder for all builds. The processes of one `run` do not repeat a build that has failed. `announce`
    is called with a sentence before a build begins.
    """
    if not command.build:
        return command
    words = go.build_words(race) if command.kit else command.build
    builds = (builds or runs_folder() / FOLDER).absolute()
    try:
        files = _sources(command)
        place = builds / _version(files, words)
        place.mkdir(parents=True, exist_ok=True)
        with (place / "lock").open("wb") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            failure = place / f"failed-{run}"
            if run and failure.exists():
                raise BuildFailed(failure.read_text(encoding="utf-8"))
            if not (place / "done").exists():
                announce(f"Building with: {' '.join(words)}")
                _write(files, place / "code")
                if why := _build(command, words, place / "code", execute):
                    failure.write_text(why, encoding="utf-8")
                    raise BuildFailed(why)
                (place / "done").touch()
    except OSError as error:
        raise NotBuilt(f"cannot build in {builds}: {error}") from None
    finally:
        _prune(builds)
    return SubmissionCommand(command.words, place / "code")


def _build(command: SubmissionCommand, words: Sequence[str], code: Path, execute: Execute) -> str:
    """Run the build. Return why it has failed, or "". Raises `NotBuilt`."""
    status, output = execute(words, code, go.BUILD_ENVIRONMENT if command.kit else {})
    said = printable(shortened(output.strip()))
    if status == NOT_FOUND:
        raise NotBuilt(f"the build needs a program that it cannot run on this machine. Install it.\n{said}")
    if status:
        return f"the build failed:\n{said or f'{words[0]} ended with status {status}'}"
    if "/" in command.words[0] and shutil.which(code / command.words[0]) is None:
        return f"the build has made no program {command.words[0]}. Correct `build` or `command` in {FILE}."
    return ""


def _sources(command: SubmissionCommand) -> Files:
    """Return the files of the copy. Raises `BuildFailed`."""
    if not command.kit:
        return {name: _read(command.folder / name) for name in source_names(command)}
    try:
        return {name: (content, False) for name, content in go.sources(command.kit, command.folder).items()}
    except BadUsage as error:
        raise BuildFailed(str(error)) from None


def source_names(command: SubmissionCommand) -> list[Path]:
    """Return the files of a submission with a `lab.toml`, without links and without an old copy of its program."""
    names = []
    for parent, folders, files in os.walk(command.folder):
        folders[:] = [name for name in folders if name not in LEFT_OUT]
        paths = (Path(parent, name) for name in files)
        names += [path.relative_to(command.folder) for path in paths if stat.S_ISREG(path.lstat().st_mode)]
    return [name for name in names if not is_product(command, name)]


def is_product(command: SubmissionCommand, name: Path) -> bool:
    """Whether this file of a submission is the program that its build makes, and not a script that starts one."""
    is_program = bool(command.build) and "/" in command.words[0] and name == Path(command.words[0])
    return is_program and not _read(command.folder / name)[0].startswith(b"#!")


def _read(file: Path) -> tuple[bytes, bool]:
    return file.read_bytes(), bool(file.stat().st_mode & stat.S_IXUSR)


def _version(files: Files, words: Sequence[str]) -> str:
    compiler = None if "/" in words[0] else shutil.which(words[0])
    facts: list[object] = [words, compiler and (os.path.realpath(compiler), os.stat(compiler).st_mtime_ns)]
    facts += [(str(name), hashlib.sha256(content).digest(), runs) for name, (content, runs) in sorted(files.items())]
    return hashlib.sha256(ascii(facts).encode()).hexdigest()[:16]


def _write(files: Files, folder: Path) -> None:
    remove_tree(folder)
    for name, (content, is_executable) in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content)
        (folder / name).chmod(0o755 if is_executable else 0o644)


def _prune(builds: Path) -> None:
    """Delete all but the builds that were used last."""
    with suppress(OSError):  # another process is deleting them
        for lock in sorted(builds.glob("*/lock"), key=lambda file: -file.stat().st_mtime_ns)[KEPT:]:
            remove_tree(lock.parent)
