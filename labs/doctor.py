"""`lab doctor`: test what this machine supports. Each check is short, and explains the consequence if it fails."""

import importlib.metadata
import os
import platform
import re
import shutil
import statistics
import subprocess
import sys
import time
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from common import platforms
from labs.building import NotBuilt, ProgressCallback, ignore_progress
from labs.building.go_simulation_build import toolchain
from labs.course.submission import default_submission
from labs.go import go_submission, installation
from labs.machine import available_resources, load_monitor, machine_limits
from labs.sandbox import apparmor, layers
from labs.support import disk_space
from labs.support.exit_status import LimitReached
from labs.support.files import allows_symlinks
from labs.support.paths import runs_folder
from labs.support.soft_limits import Limit

PRESSURE_SECONDS: Final = 0.2
"""The check of the machine's load measures for this many seconds."""
RUNTIMES: Final = {"node": "--version", "go": "version"}
"""Programs for servers in other languages, with the argument that makes each print its version."""
REQUIRED_CHECKS: Final = ("Python", "Memory", "Go")
"""The checks that matter for every lab. The other checks concern the speed, the sandbox, or other languages."""
LIMIT_PREFIX: Final = "Limit: "
"""The names of the checks of limits begin with this text. They matter for every lab, too."""
GIB: Final = 2**30
MIN_FREE_MEMORY_BYTES: Final = 1 * GIB
"""The check of the memory passes if more than this many bytes are free."""
TIMER_SAMPLES: Final = 100
"""The check of the timers sleeps this many times, for a millisecond each."""
MAX_TIMER_DELAY: Final = 0.02
"""The check of the timers passes if every sleep ends less than this many seconds late."""


@dataclass(frozen=True, slots=True)
class MachineCheck:
    """One line of the doctor's report."""

    name: str
    """The name of the check, such as "Memory"."""
    found: str
    """The result of the check, in words."""
    ok: bool
    """False if a part of the harness will not work because of this result."""
    consequence: str = ""
    """The consequence for a run, if there is one."""
    advice: str = ""
    """A longer text for below the table, where a command in it can be copied."""


def run_checks(announce: ProgressCallback = ignore_progress) -> list[MachineCheck]:
    """Run all checks. This takes about half a second, plus the time to try Go in the simulation."""
    return [
        _python(),
        _system(),
        _cores(),
        _memory(),
        *_limits(),
        *_disk(runs_folder().parent),
        *_folder(runs_folder().parent),
        _uvloop(),
        _runtimes(),
        *_go(),
        *_go_simulation(announce),
        *_sandbox(),
        _timers(),
        _pressure(),
    ]


def conclusion(checks: list[MachineCheck]) -> str:
    """Say in one sentence whether the labs will work here."""
    required = [check for check in checks if check.name in REQUIRED_CHECKS or check.name.startswith(LIMIT_PREFIX)]
    lacking = dict.fromkeys(check.name.removeprefix(LIMIT_PREFIX) for check in required if not check.ok)
    if lacking:
        return "The labs need more than this machine has: " + ", ".join(lacking)
    return "Everything that you need for the labs is here."


def _check(name: str, found: str, ok: bool, if_bad: str) -> MachineCheck:
    """Make a `MachineCheck`. `if_bad` is the consequence, which is only shown if `ok` is false."""
    return MachineCheck(name, found, ok, "" if ok else if_bad)


def _python() -> MachineCheck:
    name = f"{platform.python_implementation()} {platform.python_version()}"
    return MachineCheck("Python", f"{name} ({sys.executable})", sys.version_info >= (3, 15))


def _system() -> MachineCheck:
    name = f"{platform.system()} {platform.release()}, {platform.machine()}"
    advice = "if the harness is killed with SIGKILL, its servers keep running: look for them and kill them"
    return _check("System", name, platforms.LINUX, advice)


def _cores() -> MachineCheck:
    usable = available_resources.cores()
    return _check("Cores", f"{usable:g}", usable > 1, "use --patience 2 in the process world")


def _memory() -> MachineCheck:
    total = available_resources.memory()
    free = available_resources.free_memory()
    found = f"{free / GIB:.1f} of {total / GIB:.1f} GiB free"
    return _check("Memory", found, free > MIN_FREE_MEMORY_BYTES, "use fewer workers (-n)")


def _limits() -> list[MachineCheck]:
    """Compare each limit that this machine sets with the needs of the tests.

    A student's solution decides the language. Without one, a limit is enough if it suits Python.
    """
    platforms.raise_file_limit()  # as a test does
    language = "go" if _is_in_go() else "python"
    for_go = {limit.resource: limit for limit in machine_limits.limits("go")}
    return [_limit(limit, for_go.get(limit.resource, limit)) for limit in machine_limits.limits(language)]


def _limit(limit: Limit, for_go: Limit) -> MachineCheck:
    found = f"{limit.name} is {limit.amount(limit.value)}"
    if limit.used:
        found += f", of which {limit.used} are in use"
    need = f"the tests need {limit.amount(limit.used + limit.need.most)}"
    if for_go.need.most > limit.need.most:
        need += f", or {limit.amount(limit.used + for_go.need.most)} with a solution in Go"
    consequence = ""
    if limit.is_too_low:
        consequence = f"{need}: {limit.advice}"
    elif for_go.is_too_low:
        consequence = need
    return MachineCheck(f"{LIMIT_PREFIX}{limit.resource}", found, not limit.is_too_low, consequence)


def _disk(folder: Path) -> list[MachineCheck]:
    """Check the disks for the files of runs and for temporary files. Return [] if both have room."""
    places = dict.fromkeys([folder, Path(os.environ.get("TMPDIR", "/tmp"))])
    advice = "free some space, or ask the administrator for a larger quota"
    return [
        MachineCheck(f"{LIMIT_PREFIX}disk space", f"no room in {place}: its disk or your quota is full", False, advice)
        for place in places
        if disk_space.is_full(place)
    ]


def _is_in_go() -> bool:
    mine = default_submission()
    return mine is not None and go_submission.is_root(mine)


def _folder(folder: Path) -> list[MachineCheck]:
    """Check the folder that gets the files of runs. Return [] if it is an ordinary one."""
    if "microsoft" in platform.release().lower() and re.match(r"/mnt/[a-z](/|$)", str(folder)):
        advice = "each call between servers is slower here: work in your Linux home folder"
        return [MachineCheck("Folder", f"{folder} is on a Windows drive", False, advice)]
    with suppress(OSError):  # the doctor also works in a read-only folder
        if not allows_symlinks(folder):
            advice = "lab up --data does not work here: use your home folder"
            return [MachineCheck("Folder", f"{folder} allows no symbolic links", False, advice)]
    return []


def _uvloop() -> MachineCheck:
    try:
        return MachineCheck("uvloop", importlib.metadata.version("uvloop"), True)
    except importlib.metadata.PackageNotFoundError:
        return MachineCheck(
            "uvloop", "not installed", False, "servers run on asyncio's own loop: slower, otherwise the same"
        )


def _runtimes() -> MachineCheck:
    found, missing = [], []
    for program, argument in RUNTIMES.items():
        if shutil.which(program) is None:
            missing.append(program)
            continue
        try:
            found.append(_version(program, argument))
        except (OSError, subprocess.SubprocessError) as error:
            found.append(f"{program}, which does not run ({_message(error)})")
            missing.append(program)
    consequence = f"submissions whose lab.toml needs {' or '.join(missing)} cannot be run"
    return _check("Other languages", ", ".join(found) or "none", not missing, consequence)


def _go() -> list[MachineCheck]:
    """Check the compiler, if the student's code is in Go."""
    mine = default_submission()
    if mine is None or not go_submission.is_root(mine):
        return []
    missing = go_submission.missing_compiler(mine, chosen_in=mine)
    version = installation.version_text(mine).replace("go", "go ")
    if not version:
        version = "does not run" if shutil.which("go") else "not installed"
    return [_check("Go", version, not missing, f"install {missing}")]


def _go_simulation(announce: ProgressCallback) -> list[MachineCheck]:
    """Build and run a small program for the simulation, if Go is installed and the student's code is not in Python."""
    mine = default_submission()
    is_other_language = mine is not None and not go_submission.is_root(mine)
    if is_other_language or go_submission.missing_compiler(mine or Path(), chosen_in=mine):
        return []
    machine_limits.economize()
    try:
        with TemporaryDirectory() as builds:
            version = toolchain(Path(builds), announce, mine).version
            return [MachineCheck("Go in the simulation", f"works with {version}", True)]
    except (NotBuilt, OSError) as error:
        reason = machine_limits.explain(error, "go") or str(error)
        return [MachineCheck("Go in the simulation", "does not work", False, reason)]


def _version(program: str, argument: str) -> str:
    """Return the program's name and version. Raises `OSError` and `SubprocessError`."""
    process = subprocess.run([program, argument], capture_output=True, timeout=10, check=True)
    number = re.search(rb"\d+(\.\d+)+", process.stdout)
    return f"{program} {number[0].decode()}" if number else program


def _message(error: Exception) -> str:
    """Return the error output of a program that has failed, or else Python's description of the failure."""
    output = error.stderr if isinstance(error, subprocess.CalledProcessError) else b""
    return " ".join(output.decode(errors="replace").split()) or str(error)


def _sandbox() -> list[MachineCheck]:
    """Test the layers of the sandbox."""
    try:
        probed = layers.probe(Path())
    except layers.NoSandbox as error:
        return [
            MachineCheck("Sandbox", error.why, False, "lab grade needs --no-sandbox: grade only code that you trust")
        ]
    except (LimitReached, OSError) as error:
        return [MachineCheck("Sandbox", "could not be checked", False, machine_limits.explain(error) or str(error))]
    missing = {layer.name for layer in probed.layers if not layer.works}

    def consequence(name: layers.LayerName) -> str:
        # For these layers, the consequence depends on which others are missing.
        if name in layers.FILE_ISOLATION_LAYERS:
            return layers.explain_missing_layers(missing & layers.FILE_ISOLATION_LAYERS, probed.exposed)
        return layers.explain_missing_layers({name}, probed.exposed)

    checks = [
        MachineCheck(f"Sandbox: {layer.name}", layer.found, layer.works, "" if layer.works else consequence(layer.name))
        for layer in probed.layers
    ]
    if remedy := apparmor.advice(probed.layers):
        advice = f"Only for staff: lab grade runs one submission at a time on this machine. {remedy}"
        checks.append(MachineCheck("Sandbox: namespaces", "not allowed", False, "matters only if you grade", advice))
    return checks


def _timers() -> MachineCheck:
    millisecond = 0.001
    delays = []
    for _ in range(TIMER_SAMPLES):
        started = time.perf_counter()
        time.sleep(millisecond)
        delays.append(time.perf_counter() - started - millisecond)
    typical, worst = statistics.median(delays), max(delays)
    found = f"a sleep of 1 ms ends {typical * 1000:.2f} ms late, {worst * 1000:.2f} ms at worst"
    return _check("Timers", found, worst < MAX_TIMER_DELAY, "this machine is busy or slow: use --patience 2")


def _pressure() -> MachineCheck:
    """Measure how busy the machine is: the share of time that other virtual machines take, and that tasks wait."""
    before = load_monitor.read_counters()
    time.sleep(PRESSURE_SECONDS)
    after = load_monitor.read_counters()
    if not Path("/proc/stat").exists():
        consequence = "only the harness's own delays and the load average show that the machine is busy"
        return MachineCheck("Load", "unknown", False, consequence)
    seconds = after.clock - before.clock
    stolen_share = (after.steal_seconds - before.steal_seconds) / seconds / (os.cpu_count() or 1)
    waiting_share = min(1.0, (after.cpu_wait_seconds - before.cpu_wait_seconds) / seconds)
    waiting = "waiting is unknown"
    if Path("/proc/pressure/cpu").exists():
        waiting = f"tasks wait {waiting_share:.0%} of the time"
    found = f"{stolen_share:.0%} stolen by other virtual machines, {waiting}"
    consequence = "tests that fail here are repeated, and may be inconclusive"
    return _check("Load", found, stolen_share <= load_monitor.MAX_STEAL_FRACTION, consequence)
