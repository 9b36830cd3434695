"""`lab doctor`: test what this machine supports. Each check is short, and explains the consequence if it fails."""

import importlib.metadata
import os
import platform
import re
import resource
import shutil
import statistics
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import psutil

from common import platforms
from labs.building import Announce, NotBuilt
from labs.building.for_simulation import toolchain
from labs.course import go
from labs.course.submission import own_code
from labs.processes import busyness, quota
from labs.sandbox import layers

PRESSURE_SECONDS: Final = 0.2
"""Seconds for which the load is measured."""
RUNTIMES: Final = {"node": "--version", "go": "version"}
"""Programs for servers in other languages, with the argument that makes each print its version."""
NEEDED: Final = ("Python", "Memory", "Open files", "Go")
"""The findings that matter for every lab. The other findings concern the speed, the sandbox, or other languages."""
ENOUGH_FILES: Final = 4096
"""The number of open files that a run with several workers may need."""


@dataclass(frozen=True, slots=True)
class MachineFact:
    """One line of the doctor's report."""

    what: str
    found: str
    good: bool
    """False if a part of the harness will not work because of this."""
    follows: str = ""
    """The consequence for a run, if there is one."""


def examine(announce: Announce = str) -> list[MachineFact]:
    """Run all checks. This takes about half a second, plus the time to try Go in the simulation."""
    return [
        _python(),
        _system(),
        _cores(),
        _memory(),
        _files(),
        _uvloop(),
        _runtimes(),
        *_go(),
        *_go_simulation(announce),
        *_sandbox(),
        _timers(),
        _pressure(),
    ]


def conclusion(findings: list[MachineFact]) -> str:
    """Say in one sentence whether the labs will work here."""
    short = [finding for finding in findings if finding.what in NEEDED and not finding.good]
    if short:
        return "The labs need more than this machine has: " + ", ".join(finding.what for finding in short)
    return "Everything that you need for the labs is here."


def _python() -> MachineFact:
    name = f"{platform.python_implementation()} {platform.python_version()}"
    return MachineFact("Python", f"{name} ({sys.executable})", sys.version_info >= (3, 11))


def _system() -> MachineFact:
    linux = platforms.LINUX
    missing = "if the harness is killed with SIGKILL, its servers keep running: look for them and kill them"
    return MachineFact(
        "System", f"{platform.system()} {platform.release()}, {platform.machine()}", linux, "" if linux else missing
    )


def _cores() -> MachineFact:
    usable = quota.cores()
    return MachineFact(
        "Cores", f"{usable:g}", usable > 1, "" if usable > 1 else "use --patience 2 in the process world"
    )


def _memory() -> MachineFact:
    total = quota.memory()
    free = min(total, psutil.virtual_memory().available)
    found = f"{free / 2**30:.1f} of {total / 2**30:.1f} GiB free"
    return MachineFact("Memory", found, free > 2**30, "" if free > 2**30 else "use fewer workers (-n)")


def _files() -> MachineFact:
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    best = sys.maxsize if hard == resource.RLIM_INFINITY else hard
    found = f"{soft} ({'no limit' if best == sys.maxsize else best} at most)"
    return MachineFact(
        "Open files", found, best >= ENOUGH_FILES, "" if best >= ENOUGH_FILES else "use fewer workers (-n)"
    )


def _uvloop() -> MachineFact:
    try:
        return MachineFact("uvloop", importlib.metadata.version("uvloop"), True)
    except importlib.metadata.PackageNotFoundError:
        return MachineFact(
            "uvloop", "not installed", False, "servers run on asyncio's own loop: slower, otherwise the same"
        )


def _runtimes() -> MachineFact:
    found = [said for program, question in RUNTIMES.items() if (said := _version(program, question))]
    missing = [program for program in RUNTIMES if shutil.which(program) is None]
    follows = f"submissions whose lab.toml needs {' or '.join(missing)} cannot be run" if missing else ""
    return MachineFact("Other languages", ", ".join(found) or "none", not missing, follows)


def _go() -> list[MachineFact]:
    """Check the compiler, if the student's code is in Go."""
    if (mine := own_code()) is None or not go.is_root(mine):
        return []
    missing = go.missing_compiler(mine)
    return [
        MachineFact("Go", _version("go", "version") or "not installed", not missing, missing and f"install {missing}")
    ]


def _go_simulation(announce: Announce) -> list[MachineFact]:
    """Build and run a small program for the simulation, if Go is installed and the student's code is not in Python."""
    mine = own_code()
    if go.installed_version() < go.OLDEST or (mine is not None and not go.is_root(mine)):
        return []
    try:
        with TemporaryDirectory() as builds:
            return [
                MachineFact("Go in the simulation", f"works with {toolchain(Path(builds), announce).version}", True)
            ]
    except NotBuilt as error:
        return [MachineFact("Go in the simulation", "does not work", False, str(error))]


def _version(program: str, question: str) -> str:
    """Return the program's name and version, or an empty string if it is not installed."""
    if shutil.which(program) is None:
        return ""
    try:
        done = subprocess.run([program, question], capture_output=True, text=True, timeout=10, check=True)
    except (OSError, subprocess.SubprocessError):
        return f"{program}, which does not run"
    number = re.search(r"\d+(\.\d+)+", done.stdout)
    return f"{program} {number[0]}" if number else program


def _sandbox() -> list[MachineFact]:
    """Test the layers of the sandbox."""
    try:
        found = layers.probe(Path())
    except layers.NoSandbox as error:
        return [
            MachineFact("Sandbox", error.why, False, "lab grade needs --no-sandbox: grade only code that you trust")
        ]
    missing = {layer.name for layer in found.layers if not layer.works}

    def consequence(name: layers.Name) -> str:
        together = missing & layers.KEEP_FILES_APART if name in layers.KEEP_FILES_APART else {name}
        return layers.consequence(together, found.exposed)

    return [
        MachineFact(f"Sandbox: {layer.name}", layer.found, layer.works, "" if layer.works else consequence(layer.name))
        for layer in found.layers
    ]


def _timers() -> MachineFact:
    late = []
    for _ in range(100):
        asked = time.perf_counter()
        time.sleep(0.001)
        late.append(time.perf_counter() - asked - 0.001)
    typical, worst = statistics.median(late), max(late)
    good = worst < 0.02
    found = f"a sleep of 1 ms ends {typical * 1000:.2f} ms late, {worst * 1000:.2f} ms at worst"
    return MachineFact("Timers", found, good, "" if good else "this machine is busy or slow: use --patience 2")


def _pressure() -> MachineFact:
    before = busyness.read_counters()
    time.sleep(PRESSURE_SECONDS)
    after = busyness.read_counters()
    if not Path("/proc/stat").exists():
        return MachineFact("Load", "unknown", False, "only delays of the harness itself show that the machine is busy")
    seconds = after.clock - before.clock
    stolen = (after.stolen - before.stolen) / seconds / (os.cpu_count() or 1)
    pressed = min(1.0, (after.pressed - before.pressed) / seconds)
    waiting = f"tasks wait {pressed:.0%} of the time" if Path("/proc/pressure/cpu").exists() else "waiting is unknown"
    good = stolen <= busyness.MOST_STEAL
    return MachineFact(
        "Load",
        f"{stolen:.0%} stolen by other virtual machines, {waiting}",
        good,
        "" if good else "tests that fail here are repeated, and may be inconclusive",
    )
