"""Run the build of a submission in the sandbox: `python -m labs.sandbox.confined_build SETTINGS FOLDER WORD…`.

The build is confined like a server, but it may start processes, and it has no network at all. It works on a copy of
FOLDER, with a new home folder for its caches. So two builds share nothing that they can write. Afterwards the copy
replaces FOLDER. This process prints the build's output, and ends with its exit status.
"""

import os
import shutil
import stat
import sys
import time
from contextlib import suppress
from pathlib import Path
from typing import Final, NoReturn

import msgspec
import psutil

from labs.processes import files, system
from labs.processes.building import NOT_FOUND
from labs.processes.forkserver import execute
from labs.sandbox.cell import Cell
from labs.sandbox.confine import SandboxSettings, Unconfined
from labs.sandbox.limits import Limits, show_size

SECONDS: Final = 300.0
"""The processor time of all its processes. Waiting does not count, because the machine may be busy."""
WAIT: Final = 900.0
"""After this many seconds, we give up without a verdict."""
NO_VERDICT: Final = 126
"""The exit status if the machine could not carry out the build."""
DISK_FACTOR: Final = 4
"""A build may write this many times as much as the servers, because compilers keep large caches."""
FIRST_HOME: Final = "LAB_FIRST_HOME"
"""This variable may name a folder. The build's home then begins with a copy of its `.cache`."""
LOOK_EVERY: Final = 0.2
MOST_OUTPUT: Final = 9000
"""How many bytes of the output are shown. The first errors matter most."""


def main() -> NoReturn:
    """Run the command."""
    settings, source, *words = sys.argv[1:]
    system.become_subreaper()
    system.die_with_parent(os.getppid())
    os.nice(10)  # the tests of other submissions come first
    cell = Cell(msgspec.json.decode(settings, type=SandboxSettings), [])
    try:
        status = _build(cell, Path(source), words)
    except (Unconfined, OSError) as error:
        print(error)
        status = NO_VERDICT
    finally:
        system.kill_children(lambda _: True)
        cell.remove()
    sys.exit(status)


def _build(cell: Cell, source: Path, words: list[str]) -> int:
    home, log = cell.make_folder(cell.home / "build"), cell.home / "log"
    code, owner = shutil.copytree(source, home / "code"), home.stat()
    if first := os.environ.pop(FIRST_HOME, ""):
        with suppress(OSError):  # the compiler makes again what is missing
            shutil.copytree(Path(first, ".cache"), home / ".cache")
    for path in home.rglob("*"):
        os.chown(path, owner.st_uid, owner.st_gid)
    status, why = _watch(cell.start(home, log, lambda: _become(words, code)).pid, home, cell.plan.limits)
    system.kill_children(lambda _: True)
    with log.open("rb") as file:
        output = file.read(MOST_OUTPUT).decode(errors="replace")
    why = why or _disk_excess(home, cell.plan.limits)
    print(output.replace(f"{code}/", ""), why and f"The build was stopped: {why}.")
    if status == 0 and not why:
        _take(code, source)
    return status or bool(why)


def _become(words: list[str], code: Path) -> NoReturn:
    try:
        execute(words, str(code))
    except SystemExit as error:
        print(error.code, flush=True)
        os._exit(1 if "/" in words[0] and not Path(words[0]).is_absolute() else NOT_FOUND)


def _watch(pid: int, home: Path, limits: Limits) -> tuple[int, str]:
    """Wait for the build. Return its exit status, and the limit that it has exceeded, if any."""
    end = time.monotonic() + WAIT
    while time.monotonic() < end:
        time.sleep(LOOK_EVERY)
        ended, status = os.waitpid(pid, os.WNOHANG)
        if ended:
            code = os.waitstatus_to_exitcode(status)
            return (code if code in (0, NOT_FOUND) else 1), ""
        if why := _excess(system.tree(os.getpid(), limits.processes + 1)[1:], limits) or _disk_excess(home, limits):
            return 1, why
    return NO_VERDICT, f"it was not finished after {WAIT:g} s"


def _excess(pids: list[int], limits: Limits) -> str:
    seconds, memory = 0.0, 0
    for pid in pids:
        with suppress(psutil.Error):
            process = psutil.Process(pid)
            seconds, memory = seconds + sum(process.cpu_times()[:4]), memory + process.memory_info().rss
    if len(pids) > limits.processes:
        return f"it had more than {limits.processes} processes"
    if memory > limits.memory:
        return f"it used more than {show_size(limits.memory)} of memory"
    return f"it computed for more than {SECONDS:g} s" if seconds > SECONDS else ""


def _disk_excess(home: Path, limits: Limits) -> str:
    size, most = 0, DISK_FACTOR * limits.disk
    for parent, _, names in os.walk(home):
        for name in (".", *names):
            with suppress(OSError):
                size += max(4096, os.lstat(os.path.join(parent, name)).st_size)
        if size > most:
            return f"it wrote more than {show_size(most)}"
    return ""


def _take(code: Path, target: Path) -> None:
    """Replace `target` by the ordinary files in `code`. A link could lead to any file of this machine."""
    files.remove_tree(target)
    target.mkdir()
    for parent, _, names in [] if code.is_symlink() else os.walk(code):
        folder = target / Path(parent).relative_to(code)
        folder.mkdir(exist_ok=True)
        for file in (Path(parent, name) for name in names):
            if stat.S_ISREG(mode := file.lstat().st_mode):
                shutil.copyfile(file, folder / file.name)
                (folder / file.name).chmod(0o755 if mode & stat.S_IXUSR else 0o644)


if __name__ == "__main__":
    main()
