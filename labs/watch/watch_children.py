"""The programs that `lab test --watch` starts: the tests, the pager, the diagram and the debugger."""

import os
import shutil
import signal
import subprocess
import sys
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import BinaryIO, Final, NamedTuple

import msgspec
import psutil
from rich.text import Text

from labs.catalogue.graded_item import GradedItem
from labs.processes import process_control
from labs.processes.shutdown_signals import defer_interrupt
from labs.runner.open_failures import Record, failing_tests
from labs.runner.options import TestOptions
from labs.scoring.results import (
    ATTEMPTS_FILE,
    RESULT_FILE,
    Attempt,
    Failure,
    RunResult,
    by_test,
    failures_in_order,
    read_attempts,
)
from labs.screen.last_screen import DETAILS_FILE, SCREEN_FILE
from labs.support.paths import python_path
from labs.support.run_folders import Run
from labs.traces.findings import NOT_RUN_CAUSES
from labs.watch.watch_plan import WatchRun

STOP_TIMEOUT: Final = 20.0
"""Seconds that an interrupted run may take to clean up. After that it is killed, and its fork servers clean up."""
VIEWER_STOP_TIMEOUT: Final = 1.0
"""The same for the pager and the debugger."""
_LAB: Final = (sys.executable, "-P", "-m", "labs")
_NOT_STARTED: Final = (126, 127)
"""The exit statuses of a shell that cannot start its command."""
_LESS_OPTIONS: Final = r"-R -c -+F -+X -Ps?e:Space shows more\. .q returns to the tests\.$"
"""Keep colours, begin in the top row, wait for `q`, restore the screen afterwards, and name the keys in the last row.

Space is named only if more text follows.
"""


def _environment() -> dict[str, str]:
    return dict(os.environ, PYTHONPATH=python_path())


class WatchedFailure(NamedTuple):
    """The failure that is on the screen."""

    folder: Path
    """The folder of its run."""
    test: GradedItem
    attempt: Attempt

    @property
    def details(self) -> Path:
        """The file with all details. It is missing if the run could not write it."""
        return self.folder / DETAILS_FILE

    @property
    def has_run(self) -> bool:
        """Whether the test could load the solution."""
        return self._failure.cause not in NOT_RUN_CAUSES

    @property
    def is_unwritten(self) -> bool:
        """Whether the test has only reached code that is not written yet, so that there is nothing to look at."""
        return self._failure.finding.unwritten is not None

    @property
    def can_be_debugged(self) -> bool:
        """Whether `lab debug` can step through the run."""
        return bool(self._failure.debug)

    @property
    def hint(self) -> str:
        """What the test looks for, or "" if the failure has no hint."""
        return self._failure.catches

    @property
    def _failure(self) -> Failure:
        assert self.attempt.failure
        return self.attempt.failure


class TestProcess:
    """One `lab test`. A hidden run has its files in the folder `scratch`, which the next one uses again."""

    def __init__(self, options: TestOptions, run: WatchRun, scratch: Path) -> None:
        self.is_shown = run.is_shown
        self._tests = {test.id: test for test in run.tests}
        self._options = options
        self._record = Record(options, () if run.is_shown else run.tests)
        options = replace(options, targets=tuple(test.target for test in run.tests), keyword=None)
        if run.is_shown:
            self._folder = Run.begin(None).folder
            options = replace(options, run_name=self._folder.name)
        else:
            self._folder = scratch / "run"
            shutil.rmtree(self._folder, ignore_errors=True)
            options = replace(options, out=self._folder, first=True, watched=True)
        output = None if run.is_shown else subprocess.DEVNULL
        with defer_interrupt():
            self._process = subprocess.Popen(
                [*_LAB, "test", *options.words()],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                env=_environment(),
                process_group=0,  # Ctrl-C does not reach the new process; `stop` sends it the signal once
                preexec_fn=partial(_prepare_child, os.getpid()),
            )

    def is_over(self) -> bool:
        """Whether the process has ended."""
        return self._process.poll() is not None

    def stop(self) -> None:
        """Stop the run, as Ctrl-C would. Return when it has cleaned up."""
        self._process.send_signal(signal.SIGINT)
        try:
            self._process.wait(STOP_TIMEOUT)
        except subprocess.TimeoutExpired:
            self._process.kill()
            self._process.wait()

    def failed_tests(self) -> set[str] | None:
        """Return the ids of the tests that have failed or still have an open failure, or None if no test could run."""
        try:
            tests = msgspec.json.decode((self._folder / RESULT_FILE).read_bytes(), type=RunResult).tests
        except OSError, msgspec.MsgspecError:
            return None
        if all(test.cause in NOT_RUN_CAUSES for test in tests):
            return None
        failed = {test.id.removesuffix("[sim]").removesuffix("[process]") for test in failures_in_order(tests)}
        return failed | (failing_tests(self._options) & self._tests.keys())

    def record_hidden_passes(self) -> None:
        """Record the tests that a hidden run has passed. Its failure is recorded by the run that shows it."""
        by_test_and_world = by_test(read_attempts(self._folder / ATTEMPTS_FILE))
        passed = [attempts for attempts in by_test_and_world if all(each.status == "passed" for each in attempts)]
        self._record.add_results((self._tests[attempts[0].item_id], attempts) for attempts in passed)

    def screen(self) -> str:
        """Return the last screen, with colours, if the run has left it to the watch. Otherwise return ""."""
        try:
            return (self._folder / SCREEN_FILE).read_text(encoding="utf-8", errors="replace")
        except OSError:
            return ""

    def failure(self) -> WatchedFailure | None:
        """Return the failure on the run's last screen, if any."""
        with suppress(OSError, ValueError, msgspec.MsgspecError):
            for attempt in failures_in_order(read_attempts(self._folder / ATTEMPTS_FILE)):
                if attempt.failure and attempt.item_id in self._tests and not _is_unbuilt(attempt):
                    return WatchedFailure(self._folder, self._tests[attempt.item_id], attempt)
        return None


def _is_unbuilt(attempt: Attempt) -> bool:
    """Whether a test has failed only because its build has. The last screen leaves such tests out."""
    failure = attempt.failure
    is_outside = failure and failure.cause in (*NOT_RUN_CAUSES, "machine limit") and not failure.finding.error
    return bool(is_outside and attempt.status != "error")


def _prepare_child(watch: int) -> None:
    process_control.die_with_parent(watch)
    signal.signal(signal.SIGINT, signal.SIG_DFL)  # after `&` in a script, the watch ignores the signal of `stop`


def _run(command: str | list[str], environment: dict[str, str], stdin: BinaryIO | None = None) -> int:
    """Run a command, in a shell if it is a string, and return its exit status. If the watch has to end, end it, too."""
    others = set(psutil.Process().children())
    try:
        return subprocess.Popen(command, shell=isinstance(command, str), stdin=stdin, env=environment).wait()
    except KeyboardInterrupt:  # it may come inside `Popen`, when the process runs but we do not have its ID yet
        for child in set(psutil.Process().children()) - others:
            with suppress(psutil.Error):
                _end_with_children(child)
        raise


def _end_with_children(parent: psutil.Process) -> None:
    """End a process and all below it. A shell would leave its pager running."""
    alive = [parent, *parent.children(recursive=True)]
    for number in (signal.SIGTERM, signal.SIGKILL):
        for process in alive:
            with suppress(psutil.Error):
                process.send_signal(number)
        _, alive = psutil.wait_procs(alive, VIEWER_STOP_TIMEOUT)


def pager_restores_screen() -> bool:
    """Whether the pager is `less`. Another one may leave its text on the screen."""
    return "less" in (os.environ.get("PAGER", "").strip() or "less") and shutil.which("less") is not None


def page(text: str, scratch: Path) -> None:
    """Show a text with colours in $PAGER, or else in `less`. If neither can be started, print it."""
    file = scratch / "details.txt"
    environment = dict(os.environ, LESS=f"{os.environ.get('LESS', '')} {_LESS_OPTIONS}")
    for pager in filter(str.strip, (os.environ.get("PAGER", ""), "less")):
        file.write_text(text if "less" in pager else Text.from_ansi(text).plain + "\n", encoding="utf-8")
        with file.open("rb") as content:
            if _run(pager, environment, content) not in _NOT_STARTED:
                return
    print(text, end="", flush=True)


def debug(options: TestOptions, failure: WatchedFailure) -> None:
    """Run `lab debug` on a failure, even if another terminal has shown another one since."""
    Record(options).add_shown(failure.test, failure.attempt)
    _run([*_LAB, "debug"], _environment())


class DiagramProcess:
    """One `lab show`. The watch does not wait for it, because some browsers return only when they are closed."""

    def __init__(self, failure: WatchedFailure, scratch: Path) -> None:
        self._output = scratch / "show.txt"
        with self._output.open("wb") as output:
            self._process = subprocess.Popen(
                [*_LAB, "show", str(failure.folder)],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                env=_environment(),
                start_new_session=True,  # Ctrl-C must not close the browser
            )

    def result(self) -> str | None:
        """Return the command's output, or None if it still runs."""
        if self._process.poll() is None:
            return None
        return self._output.read_text(errors="replace").strip()
