"""Helpers that run the `lab` command, and create submissions with a mistake from the tables in `tests/mistakes`."""

import io
import os
import subprocess
import sys
from contextlib import chdir, redirect_stderr, redirect_stdout
from pathlib import Path
from typing import Final
from unittest.mock import patch

import pytest

from labs import cli
from labs.course.mistakes import load, plant

ROOT: Final = Path(__file__).parents[1]
LAB: Final = (sys.executable, "-m", "labs")
"""The first words of the command line."""
LIMIT: Final = 300.0
"""The time limit for a command, in seconds. It is long enough for a busy machine."""

Done = subprocess.CompletedProcess[str]


def lab(*words: object, folder: Path = ROOT, typed: str = "", **environment: str) -> Done:
    """Run `lab` with these arguments in `folder`, with `typed` as its input, and wait until it has ended."""
    return subprocess.run(
        [*LAB, *map(str, words)],
        cwd=folder,
        env={**os.environ, "NO_COLOR": "1", "PYTHONPATH": str(ROOT), **environment},
        input=typed,
        capture_output=True,
        text=True,
        timeout=LIMIT,
        check=False,
    )


def refused(*words: object, folder: Path = ROOT) -> str:
    """Check that `lab` refuses these arguments with one line and status 2, and return the line.

    To save time, this starts no process. So it only suits errors that the command finds before it loads any tests.
    """
    with (
        chdir(folder),
        patch.dict(os.environ),
        patch.object(sys, "argv", ["lab", *map(str, words)]),
        redirect_stdout(io.StringIO()) as output,
        redirect_stderr(io.StringIO()) as errors,
        pytest.raises(SystemExit) as ended,
    ):
        cli.main()
    assert (ended.value.code, output.getvalue()) == (2, ""), errors.getvalue()
    (line,) = errors.getvalue().splitlines()
    assert line.startswith("lab: ")
    return line


def planted(package: str, name: str, folder: Path) -> Path:
    """Copy a package of the reference solution into `folder`, with the mistake of this name. Return the folder."""
    table = ROOT / "tests" / "mistakes" / f"{package.partition('_')[0]}.py"
    (mistake,) = (each for each in load(table) if each.name == name)
    plant(mistake, ROOT / package, folder)
    return folder
