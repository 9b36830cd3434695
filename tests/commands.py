"""Helpers that run the `lab` command, and create submissions with a mistake from a lab's tables."""

import atexit
import hashlib
import json
import os
import shutil
import subprocess
import sys
from contextlib import suppress
from functools import cache
from pathlib import Path
from subprocess import PIPE
from tempfile import TemporaryDirectory
from typing import Final

from labs.course import read_course
from labs.course.mistakes import load_all, plant
from labs.support.paths import HANDOUT_VARIABLE, HANDOUT_WHEEL

ROOT: Final = Path(__file__).parents[1]
LAB: Final = (sys.executable, "-m", "labs")
"""The first words of the command line."""
LIMIT: Final = 300.0
"""The time limit for a command, in seconds. It is long enough for a busy machine."""
_ENVIRONMENT: Final = dict(os.environ)
"""The environment before any test has changed it."""

Done = subprocess.CompletedProcess[str]

is_allowed = True
"""Whether the current test may run commands. `conftest.py` sets this from the test's marks."""
_UNMARKED: Final = "This test runs a command, which takes long. Mark it with @pytest.mark.slow."


def python(*words: object, folder: Path = ROOT, typed: str = "", **environment: str) -> Done:
    """Run a new Python with these arguments in `folder`, with `typed` as its input, and wait until it has ended."""
    assert is_allowed, _UNMARKED
    command, env = [sys.executable, *map(str, words)], os.environ | {"NO_COLOR": "1"} | environment
    return subprocess.run(command, cwd=folder, env=env, input=typed, capture_output=True, text=True, timeout=LIMIT)


def environment_of(project: Path) -> dict[str, str]:
    """Return the variables with which this Python runs the harness of a checkout, a handout or an unpacked wheel."""
    project = project.resolve()
    if not (project / HANDOUT_WHEEL).is_file():
        return {"PYTHONPATH": str(project), "LAB_COURSE": ""}
    module_path = f"{project}{os.pathsep}{_unpacked(project / HANDOUT_WHEEL)}"
    return {"PYTHONPATH": module_path, "LAB_COURSE": "", HANDOUT_VARIABLE: str(project)}


def _unpacked(wheel: Path) -> Path:
    """Return a folder with the content of a wheel. All tests share it, so its modules are compiled only once."""
    folder = ROOT / "build/wheels" / hashlib.sha256(wheel.read_bytes()).hexdigest()[:16]
    if not folder.exists():
        folder.parent.mkdir(parents=True, exist_ok=True)
        with TemporaryDirectory(dir=folder.parent) as scratch, suppress(OSError):  # another worker may be quicker
            shutil.unpack_archive(wheel, Path(scratch, "wheel"), "zip")
            Path(scratch, "wheel").rename(folder)
    return folder


def lab_of(project: Path, *words: object, folder: Path | None = None) -> Done:
    """Run the `lab` command of a handout or an unpacked wheel, by default in its own folder."""
    return python("-P", "-m", "labs", *words, folder=folder or project, **environment_of(project))


def lab(*words: object, folder: Path = ROOT, typed: str = "", status: int | None = None, **environment: str) -> Done:
    """Like `python`, but run `lab`. Check its exit `status`, if one is given."""
    needs_new_python = any(name.startswith("PYTHON") for name in environment)
    environment = {"NO_COLOR": "1", "PYTHONPATH": str(ROOT), **environment}
    if needs_new_python:
        done = python("-m", "labs", *words, folder=folder, typed=typed, **environment)
    else:
        done = forked(ROOT, ["lab", *map(str, words)], folder.absolute(), environment, typed)
    assert status in (None, done.returncode), f"exit status {done.returncode}\n{done.stdout}{done.stderr}"
    return done


def forked(
    project: Path, words: list[str], folder: Path, environment: dict[str, str], typed: str = "", until: str = ""
) -> Done:
    """Run a program, or the `lab` of a project whose harness never changes. Press Ctrl-C when it prints `until`."""
    assert is_allowed, _UNMARKED
    parent = _preloaded(project)
    with TemporaryDirectory() as files:
        stdin, stdout, stderr = streams = [Path(files, name) for name in ("in", "out", "err")]
        stdin.write_text(typed)
        order = [LIMIT, until, words, folder, os.environ | environment, streams]
        print(json.dumps(order, default=str), file=parent.stdin, flush=True)
        return Done(words, int(parent.stdout.readline()), stdout.read_text(), stderr.read_text())


@cache
def _preloaded(project: Path) -> subprocess.Popen[str]:
    command = [sys.executable, "-P", ROOT / "tests/preloaded.py"]
    environment = _ENVIRONMENT | environment_of(project)
    parent = subprocess.Popen(command, cwd=project, env=environment, stdin=PIPE, stdout=PIPE, text=True)
    atexit.register(parent.communicate)
    return parent


def refused(*words: object, folder: Path = ROOT) -> str:
    """Check that `lab` refuses these arguments with one line and status 2, and return the line."""
    done = lab(*words, folder=folder, status=2)
    (line,) = done.stderr.splitlines()
    assert line.startswith("lab: ")
    assert not done.stdout
    return line


def planted(package: str, name: str, folder: Path) -> Path:
    """Copy a package of the reference solution into `folder`, with the mistake of this name. Return the folder."""
    course = read_course("")
    (mistake,) = (each for each in load_all(course)[course.lab_of(package).name] if each.name == name)
    plant(mistake, ROOT / package, folder)
    return folder
