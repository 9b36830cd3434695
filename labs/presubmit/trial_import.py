"""Find out whether the grader can import a solution in Python, by running `import_worker.py`."""

import subprocess
import sys
from collections.abc import Collection
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

import msgspec

from labs.course import Course
from labs.presubmit import CheckFailed, last_line
from labs.presubmit.local_vs_grader import rehearsal_sandbox
from labs.presubmit.worker_protocol import ImportReport
from labs.sandbox.policy import allowed_environment
from labs.support import awake_clock
from labs.support.paths import variables_for

IMPORT_TIMEOUT: Final = 10.0
"""Seconds for one import. In grading, a server has this long for its whole start."""
WORKER_TIMEOUT: Final = 60.0


def run(course: Course, package: str, code: Path, official: Path, libraries: Collection[str]) -> ImportReport:
    """Import a lab from the folder `code`. `official` has the untouched `common`. Raises `CheckFailed`."""
    with TemporaryDirectory() as name:
        scratch = Path(name).resolve()
        home = scratch / "home"
        home.mkdir()
        settings = rehearsal_sandbox(course, scratch, libraries, probes=False).plan(course, package, [code], None)
        arguments = [msgspec.json.encode(settings).decode(), package, str(code), str(IMPORT_TIMEOUT)]
        variables = variables_for(official) | {"TMPDIR": str(scratch), "LAB_RUN": "import"}
        return _run_worker(arguments, home, allowed_environment() | variables)


def _run_worker(arguments: list[str], folder: Path, environment: dict[str, str]) -> ImportReport:
    command = [sys.executable, "-P", "-m", "labs.presubmit.import_worker", *arguments]
    try:
        report = awake_clock.check_output(
            command, WORKER_TIMEOUT, cwd=folder, env=environment, stdin=subprocess.DEVNULL
        )
    except subprocess.TimeoutExpired:
        raise CheckFailed(f"it took more than {WORKER_TIMEOUT:g} seconds") from None
    except subprocess.CalledProcessError as error:
        if not (report := error.stdout):
            raise CheckFailed(last_line(error.stderr.decode(errors="replace")) or "its process has ended") from None
    if not report:
        raise CheckFailed("its process has ended")
    return msgspec.json.decode(report, type=ImportReport)
