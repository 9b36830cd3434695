"""Stop `lab test` if the disk is full or its files are removed, and delete old files in `runs`.

Either can make anything fail: a server that writes to its log, a trace, a build, or pytest itself. None of these
failures says anything about the solution. So they are neither shown nor recorded, and the user gets one line instead.

In grading, a full disk stops nothing: a submission may fill its own disk, and its other tests still have to run.
"""

import os
import sys
import time
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from labs.building import build_cache
from labs.runner.options import TestOptions
from labs.scoring.results import ATTEMPTS_FILE, Attempt
from labs.support import disk_space, run_pruning
from labs.support.disk_space import DiskFull
from labs.support.exit_status import FilesRemoved
from labs.support.paths import display_path, runs_folder
from labs.support.run_folders import check_writable

PRUNE_INTERVAL: Final = 10.0
"""Seconds between two checks whether old runs have to make room for the current one."""


def check_space(options: TestOptions) -> None:
    """Raise `BadUsage` if a run cannot be saved, and `DiskFull` if there is no space for it even after pruning."""
    if options.is_grading:  # `lab grade` checks this by itself
        return
    check_writable(options.out or runs_folder())
    try:
        disk_space.check(options.out or runs_folder())
    except DiskFull:
        if not options.out:
            run_pruning.prune(runs_folder())
        disk_space.check(options.out or runs_folder())


def check_files(run: Path | None, code: Iterable[Path] = ()) -> None:
    """Raise `FilesRemoved` if the folder of a run is gone, or our Python, or a folder with the servers' `code`."""
    needed = {path: path for path in (Path(sys.executable), *code)}
    if run is not None:
        needed[run] = run / ATTEMPTS_FILE  # each test would make the folder itself again
    for path, sign in needed.items():
        if not os.path.exists(sign):
            raise FilesRemoved(f"{display_path(path)} was removed while the tests ran, so they have no verdict")


def check_attempt(options: TestOptions, attempt: Attempt) -> None:
    """Raise `DiskFull` if a test has not passed, and a full disk may be the cause."""
    if attempt.failure is None:
        return
    text = attempt.failure.text()
    is_simulated_failure = (attempt.world, attempt.status) == ("sim", "failed")
    if not is_simulated_failure or disk_space.errno_in(text):  # simulated servers write no files
        check_error(options, text)


def check_error(options: TestOptions, message: str) -> None:
    """Raise `DiskFull` if a full disk may have caused an error. The space may be free again, so its message counts."""
    if options.is_grading:
        return
    disk_space.check(options.out or runs_folder())
    number = disk_space.errno_in(message)
    if number and not options.sandbox:  # there, the servers may have filled a disk of their own
        raise DiskFull(number)


class Pruner:
    """Deletes old runs as the current one grows."""

    def __init__(self, options: TestOptions) -> None:
        self._options = options
        self._pruned_at = time.monotonic()

    def after_test(self) -> None:
        """Prune `runs`, unless that was done a moment ago."""
        if not self._options.out and time.monotonic() - self._pruned_at >= PRUNE_INTERVAL:
            run_pruning.prune(runs_folder())
            self._pruned_at = time.monotonic()


def prune_after(options: TestOptions, run: Path) -> None:
    """Bring `runs` back to its limit, if the run that has just ended is there."""
    if not options.out:
        build_cache.prune(run.parent / run_pruning.BUILDS_FOLDER, run_pruning.MAX_BUILDS_USAGE)
        run_pruning.prune(run.parent, finished=run)
