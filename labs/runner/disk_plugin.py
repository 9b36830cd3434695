"""Stop `lab test` if the disk is full, and delete old files in `runs` during and after the tests.

A full disk can make anything fail: a server that writes to its log, a trace, a build, or pytest itself. None of these
failures says anything about the solution. So they are neither shown nor recorded, and the user gets one line instead.
"""

import time
from collections.abc import Generator
from pathlib import Path
from typing import Final

import pytest

from labs.building import build_cache
from labs.runner.display import Reporter
from labs.runner.options import TestOptions
from labs.support import disk_space, run_pruning
from labs.support.disk_space import DiskFull
from labs.support.paths import runs_folder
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


def prune_after(options: TestOptions, run: Path) -> None:
    """Bring `runs` back to its limit, if the run that has just ended is there."""
    if not options.out:
        build_cache.prune(run.parent / run_pruning.BUILDS_FOLDER, run_pruning.MAX_BUILDS_USAGE)
        run_pruning.prune(run.parent, finished=run)


class FullDiskPlugin:
    """A pytest plugin for the main process. It makes `pytest.main` raise `DiskFull`.

    In grading it does nothing, because a submission may fill its own disk, and its other tests still have to run.
    """

    def __init__(self, options: TestOptions, reporter: Reporter) -> None:
        self._options = options
        self._reporter = reporter
        self._error: DiskFull | None = None
        self._pruned_at = time.monotonic()

    @pytest.hookimpl(wrapper=True)
    def pytest_cmdline_main(self) -> Generator[None, object, object]:
        """Raise the error after pytest has cleaned up."""
        status = yield
        if self._error:
            raise self._error
        return status

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """If a test has not passed and the disk is full, stop before the reporter sees the result."""
        if not report.failed:
            return
        attempt = getattr(report, "lab", {})
        is_simulated_failure = (attempt.get("world"), attempt.get("status")) == ("sim", "failed")
        if is_simulated_failure and not disk_space.errno_in(report.longreprtext):
            return  # simulated servers write no files, so save the time of the check
        if self._notice(report.longreprtext):
            pytest.exit("the disk is full", pytest.ExitCode.INTERRUPTED)

    def pytest_runtest_logfinish(self) -> None:
        """Delete old runs as this one grows."""
        if not self._options.out and time.monotonic() - self._pruned_at >= PRUNE_INTERVAL:
            run_pruning.prune(runs_folder())
            self._pruned_at = time.monotonic()

    @pytest.hookimpl(wrapper=True)
    def pytest_internalerror(self, excrepr: object) -> Generator[None, list[object], list[object]]:
        """Keep pytest from printing a traceback."""
        results = yield
        return [True] if self._notice(str(excrepr)) else results

    def _notice(self, message: str) -> bool:
        """Whether a full disk may have caused an error. The space may be free again, so its message counts, too."""
        if self._options.is_grading or self._error:
            return self._error is not None
        try:
            disk_space.check(self._options.out or runs_folder())
        except DiskFull as error:
            self._error = error
        else:
            number = disk_space.errno_in(message)
            if number and not self._options.sandbox:  # there, the servers may have filled a disk of their own
                self._error = DiskFull(number)
        self._reporter.shows_results = self._error is None
        return self._error is not None
