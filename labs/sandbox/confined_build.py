"""Run the build of a submission in the sandbox, and keep its folder as long as servers run in it.

    python -m labs.sandbox.confined_build

The process reads a `BuildRequest` as one line of JSON, and prints a `BuildResult`. When its input ends, because the run
is over or the harness has died, it deletes all files. Each build has a new home folder for its caches, so two builds
share nothing that they can write.
"""

import os
import random
import select
import shutil
import stat
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec
import psutil

from labs.building import wrap_in_shell
from labs.go import go_build
from labs.processes import process_control
from labs.processes.forkserver import execute
from labs.sandbox import namespaces
from labs.sandbox.confine import ConfinementFailed, SandboxSettings
from labs.sandbox.jail import Jail
from labs.sandbox.limits import Limits, format_size
from labs.sandbox.toolchains import TOOLCHAINS_ENV_VAR, Toolchains, is_system_path
from labs.support.files import remove_tree

MAX_CPU_SECONDS: Final = 300.0
"""Seconds of CPU time for all processes of a build. Waiting does not count, because the machine may be busy."""
BUILD_TIMEOUT: Final = 900.0
"""After this many seconds, we give up without a verdict."""
CORES: Final = 2
"""A build sees only this many cores. Build tools start one compiler per core, and too many would exceed our limits."""
NICENESS: Final = 10
"""A build has a lower priority, so that the tests of other submissions come first."""
DISK_FACTOR: Final = 4
"""A build may write this many times as much as the servers, because compilers keep large caches."""
MIN_FILE_BYTES: Final = 4096
"""Every file counts as at least this many bytes, even if it is empty."""
RESOURCE_POLL_INTERVAL: Final = 0.2
"""Seconds between two checks of the limits."""
EXIT_POLL_INTERVAL: Final = 0.02
"""Seconds between two checks whether the build has ended."""
READ_SIZE: Final = 2**16
"""At most this many bytes of output are read at once."""
OUTPUT_HEAD_TAIL_BYTES: Final = 2 * 2**20
"""Of a very long output, we keep this many bytes from its beginning, and the same number from its end."""
_OWN_PATH: Final = os.pathsep.join(os.get_exec_path())


class BuildRequest(msgspec.Struct):
    """What to build."""

    run: str
    settings: SandboxSettings
    toolchains: Toolchains
    source: str
    words: tuple[str, ...]
    uses_kit: bool = False


class BuildResult(msgspec.Struct):
    """How a build has ended."""

    status: int = 1
    output: str = ""
    code: str = ""
    """The folder in which the build ran."""
    readable: tuple[str, ...] = ()
    """The files and folders that the built servers may read, so that they find the same libraries as the build."""
    path: str = ""
    """The PATH of the build. The built servers get it, too."""
    problem: str = ""
    """Why the machine could not run the build, or ""."""


def main() -> None:
    """Run the command."""
    request = msgspec.json.decode(sys.stdin.readline(), type=BuildRequest)
    os.environ["LAB_RUN"] = request.run
    process_control.become_subreaper()
    os.umask(0o022)
    os.nice(NICENESS)
    with suppress(OSError, ValueError):  # the machine may have fewer cores
        os.sched_setaffinity(0, random.sample(sorted(os.sched_getaffinity(0)), CORES))
    jail = Jail(request.settings, [])
    try:
        try:
            result = _build(jail, request)
        except (ConfinementFailed, OSError) as error:
            result = BuildResult(problem=str(error))
        print(msgspec.json.encode(result).decode(), flush=True)
        sys.stdin.read()
    finally:
        jail.remove()


def _build(jail: Jail, request: BuildRequest) -> BuildResult:
    if "network" in jail.settings.layers:
        namespaces.enter()  # tests may be running in the harness's network
    tools = _set_up_path(jail, request.toolchains)
    home = jail.make_folder(jail.home / "build")
    code = shutil.copytree(request.source, home / "code")
    owner = home.stat()
    if request.toolchains.cache:
        with suppress(OSError):  # the compiler rebuilds whatever is missing in its cache
            shutil.copytree(request.toolchains.cache, home / ".cache")
    for path in home.rglob("*"):
        os.chown(path, owner.st_uid, owner.st_gid)
    _try_compiler(jail, code, request)
    words = go_build.with_relative_paths(request.words, code) if request.uses_kit else request.words
    status, output = _run(jail, code, wrap_in_shell(words))
    _seal(home)
    # Make `home` readable, not `code`. The build could replace `code` by a link to any folder, but not `home`.
    readable = (*request.toolchains.readable, str(tools), str(home))
    return BuildResult(status, output, str(code), readable, os.environ["PATH"])


# --- toolchains ------------------------------------------------------------------------------------------------------


def _set_up_path(jail: Jail, toolchains: Toolchains) -> Path:
    """Give the build a PATH that has only programs which it may run. Return a new folder with links to them."""
    tools = jail.home / "tools"
    (tools / "bin").mkdir(parents=True)
    copies = tools / "copies"
    if "user" in jail.settings.layers and "processes" not in jail.settings.layers:
        for path in map(Path, toolchains.readable):  # copy what the build's user cannot reach, for example in /root
            if not all(folder.stat().st_mode & stat.S_IXOTH for folder in path.parents):
                _copy(path, copies / path.relative_to("/"))
    for name, file in toolchains.programs.items():
        copy = copies / file.lstrip("/")
        (tools / "bin" / name).symlink_to(copy if copy.exists() else file)
    usable = [each for each in os.get_exec_path() if is_system_path(Path(each)) or each in toolchains.readable]
    os.environ["PATH"] = os.pathsep.join([str(tools / "bin"), *usable])
    jail.settings.readable.append(str(tools))
    return tools


def _copy(source: Path, target: Path) -> None:
    """Copy a file or folder, with hard links if the file system allows that. Raises `OSError`."""
    if not os.path.lexists(source):  # not every installation has all the usual folders
        return
    target.parent.mkdir(parents=True, exist_ok=True)
    if subprocess.call(["cp", "-alT", source, target], stderr=subprocess.DEVNULL) == 0:
        return
    # Some files may have been linked. Writing into them would change the originals.
    command = ["cp", "-aT", "--remove-destination", str(source), str(target)]
    copied = subprocess.run(command, capture_output=True, text=True, errors="replace", check=False)
    if copied.returncode:
        raise OSError(f"{source} cannot be copied into the sandbox: {copied.stderr.strip()}")


def _try_compiler(jail: Jail, code: Path, request: BuildRequest) -> None:
    """Check that the build's program works in the sandbox. Raises `OSError` if it cannot even print its version."""
    name = request.words[0]
    file = request.toolchains.programs.get(name)
    if file and not is_system_path(Path(file)):
        script = 'cd; "$0" --version || "$0" version || "$0" -version'
        status, output = _run(jail, code, ["/bin/sh", "-c", script, name])
        if status:
            raise OSError(
                f"{name} does not work in the sandbox. Staff can add its files to {TOOLCHAINS_ENV_VAR}.\n{output}"
            )


# --- running ---------------------------------------------------------------------------------------------------------


def _run(jail: Jail, code: Path, words: list[str]) -> tuple[int, str]:
    """Run a confined command, and return its exit status and its output. Then kill its remaining processes."""
    os.environ["PWD"] = str(code)
    tmp = code.parent / "tmp"
    tmp.mkdir()
    os.chown(tmp, code.parent.stat().st_uid, -1)
    reading, writing = os.pipe()
    os.fchmod(writing, 0o666)  # scripts open /dev/stderr
    output = bytearray()
    try:
        log = Path(f"/proc/self/fd/{writing}")
        started = jail.start(code.parent, log, lambda: execute(words, str(code)))
        status, why = _watch(started.pid, code.parent, jail.settings.limits, reading, output)
    finally:
        process_control.kill_children(lambda _: True)
        os.close(writing)
        remove_tree(tmp)
    with os.fdopen(reading, "rb") as rest:
        text = (output + rest.read()).decode(errors="replace")
    if why:
        text += f"\nThe build was stopped: {why}."
    return status, text


def _watch(pid: int, home: Path, limits: Limits, pipe: int, output: bytearray) -> tuple[int, str]:
    """Collect the output until the build ends. Return its exit status, and the limit that it has exceeded, if any."""
    began = checked_at = time.monotonic()
    while True:
        ended, status = os.waitpid(pid, os.WNOHANG)
        if ended:
            break
        _collect_output(pipe, output)
        if time.monotonic() > checked_at + RESOURCE_POLL_INTERVAL:
            descendants = process_control.tree(os.getpid(), limits.processes + 1)[1:]
            why = _excess(descendants, limits) or _disk_excess(home, limits)
            if why:
                return 1, why
            checked_at = time.monotonic()
            if checked_at > began + BUILD_TIMEOUT:
                raise TimeoutError(f"it was not finished after {BUILD_TIMEOUT:g} s")
    if why := _disk_excess(home, limits):
        return 1, why
    return os.waitstatus_to_exitcode(status), ""


def _collect_output(pipe: int, output: bytearray) -> None:
    """Wait a moment for more output, and append it to `output`. Exit if the harness has closed our input."""
    ready, _, _ = select.select([pipe, sys.stdin.fileno()], [], [], EXIT_POLL_INTERVAL)
    if sys.stdin.fileno() in ready:
        sys.exit()
    if pipe in ready:
        output += os.read(pipe, READ_SIZE)
        del output[OUTPUT_HEAD_TAIL_BYTES:-OUTPUT_HEAD_TAIL_BYTES]


def _excess(pids: list[int], limits: Limits) -> str:
    """Describe the limit that these processes exceed, or return "" if they keep all limits."""
    seconds = 0.0
    memory = 0
    for pid in pids:
        with suppress(psutil.Error):
            process = psutil.Process(pid)
            times = process.cpu_times()
            memory += process.memory_info().rss
            seconds += times.user + times.system + times.children_user + times.children_system
    if len(pids) > limits.processes:
        return f"it had more than {limits.processes} processes"
    if memory > limits.memory:
        return f"it used more than {format_size(limits.memory)} of memory"
    if seconds > MAX_CPU_SECONDS:
        return f"it used more than {MAX_CPU_SECONDS:g} s of CPU time"
    return ""


def _disk_excess(home: Path, limits: Limits) -> str:
    """Return a message if the files in `home` are too large, or else ""."""
    max_bytes = DISK_FACTOR * limits.disk
    size = 0
    for parent, _, names in os.walk(home):
        for name in (".", *names):
            with suppress(OSError):
                size += max(MIN_FILE_BYTES, os.lstat(os.path.join(parent, name)).st_size)
        if size > max_bytes:
            return f"it wrote more than {format_size(max_bytes)}"
    return ""


def _seal(home: Path) -> None:
    """Let the servers read the build's files, but prevent them from using these files to talk to each other."""
    # Take away the right of others to write. Then delete special files, such as pipes and sockets. The script runs as
    # the build's user, so it can change no more than the build could.
    script = 'chmod -R u+w,a+rX,go-w,ug-s "$0" && find "$0" ! -type f ! -type d ! -type l -delete'
    user = group = None
    if os.geteuid() == 0:
        owner = home.stat()
        user, group = owner.st_uid, owner.st_gid
    if subprocess.call(["/bin/sh", "-c", script, home], user=user, group=group, cwd="/", env={"PATH": _OWN_PATH}):
        raise OSError("its files cannot be given to the servers")


if __name__ == "__main__":
    main()
