"""`lab test --watch`: run the tests again after each change, starting with the current stage.

Each run is a separate `lab test` process. Before a run the code is parsed, so that a syntax error is reported once,
with its line, and not by every test.
"""

import ast
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Collection, Generator, Iterable, Iterator
from dataclasses import replace
from functools import partial
from itertools import product
from pathlib import Path
from typing import Final, NamedTuple

import msgspec
import watchfiles
from rich.console import Console
from rich.text import Text

from labs.course import Course
from labs.course.submission import CONFIG_FILE, commands, module_path
from labs.processes import process_control
from labs.processes.shutdown_signals import defer_interrupt
from labs.runner import result_changes, run_suites
from labs.runner.graded_item import GradedItem
from labs.runner.options import TestOptions
from labs.runner.order import in_learning_order
from labs.scoring.results import RESULT_FILE, RunResult, failures_in_order
from labs.support.exit_status import EXIT_INTERRUPTED, BadUsage, signal_handler
from labs.support.files import glob_files, is_system_file
from labs.support.paths import display_path, packages_folder, python_path, runs_folder

POLL_INTERVAL_MS: Final = 100
"""How often to check whether the run is over, in milliseconds."""
STOP_TIMEOUT: Final = 20.0
"""Seconds that an interrupted run may take to clean up. After that it is killed, and its fork servers clean up."""
PYTHON_SUFFIX: Final = ".py"


class WatchRun(NamedTuple):
    """One `lab test` of a watch."""

    tests: list[GradedItem]
    is_shown: bool = True
    """If False, the run only looks for a failure. It leaves the screen and `runs/latest` as they are."""


WatchPlan = Generator[WatchRun, Collection[str], str]
"""Yields runs, is sent the ids of the tests that failed in each, and returns a sentence about what was not shown."""


def plan(tests: list[GradedItem], failed: Collection[str]) -> WatchPlan:
    """Plan the runs after a change. `tests` are in learning order, and those with the ids `failed` failed last time.

    The current stage runs first. If it passes, all tests run. Otherwise the later stages can wait, but the change may
    have broken an earlier one, which then becomes the current stage.
    """
    while (current := _current_stage(tests, failed)) and current != tests:
        failed = yield WatchRun(current)
        if not failed:
            failed = yield WatchRun(tests)
            is_done = current[0].stage_name and not any(test.id in failed for test in current)
            return f"The tests of stage {current[0].position.stage} pass now." if is_done else ""
        earlier = tests[: tests.index(current[0])]
        if not earlier:
            return "Later tests have not run."
        failed = yield WatchRun(earlier, is_shown=False)
        if not failed:
            return "The earlier tests still pass."
    yield WatchRun(tests)
    return ""


def _current_stage(tests: list[GradedItem], failed: Collection[str]) -> list[GradedItem]:
    """Return the tests of the first stage with a failure. In a lab without stages, return those that failed."""
    failing = [test for test in tests if test.id in failed]
    if not failing or not failing[0].stage_name:
        return failing
    first = failing[0]
    return [test for test in tests if (test.suite.lab, test.stage_name) == (first.suite.lab, first.stage_name)]


def watch(options: TestOptions) -> int:
    """Run the tests, and again after each change, until the user presses Ctrl-C. Return the exit status.

    Raises `BadUsage`.
    """
    for option in ("json", "junit", "out"):
        if getattr(options, option) is not None:
            raise BadUsage(f"--{option} does not work with --watch, which runs the tests many times")
    items = in_learning_order(options.course, run_suites.selected(options))
    own_packages = dict.fromkeys(item.suite.package for item in items)
    borrowed = [package for own_package in own_packages for package in options.course.borrows(own_package)]
    folders = watched_paths(options.course, options.submission, dict.fromkeys([*own_packages, *borrowed]))
    console = Console(highlight=False, soft_wrap=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="lab-watch-") as temporary:
        watcher = _Watcher(options, items, folders, console, Path(temporary))
        try:
            watcher.begin(f"Testing {', '.join(map(display_path, folders))}")
            for events in watchfiles.watch(
                *folders,
                watch_filter=watchfiles.DefaultFilter(ignore_paths=[runs_folder()]),
                rust_timeout=POLL_INTERVAL_MS,
                yield_on_timeout=True,
            ):
                if files := {Path(file) for _, file in events if not is_system_file(Path(file).name)}:
                    watcher.changed(sorted(files, key=lambda file: (not file.exists(), file)))  # temporary files last
                watcher.poll()
        except KeyboardInterrupt:
            with signal_handler(signal.SIGINT, signal.SIG_IGN):  # a second Ctrl-C must not stop the cleanup
                watcher.stop()
        console.print("\nno longer watching")
    return EXIT_INTERRUPTED


def watched_paths(course: Course, submission: Path | None, packages: Iterable[str]) -> list[Path]:
    """Return the paths to watch: the tested packages, and `lab.toml` if there is one.

    If a package has a command in `lab.toml`, or is in `course.given`, the whole submission is watched instead.
    """
    programs = commands(course, submission) if submission else {}
    folders: list[Path] = []
    for package in packages:
        if submission and (package in programs or package in course.given):
            return [submission]
        for parent in [*module_path(course, submission, package), packages_folder()]:
            if (parent / package).is_dir():
                folders.append(parent / package)
                break
    if submission and (submission / CONFIG_FILE).is_file():
        folders.append(submission / CONFIG_FILE)
    return folders


def failed_last(options: TestOptions, tests: Iterable[GradedItem]) -> set[str]:
    """Return the ids of the tests that failed when they last ran with these options, also before the watch began."""
    verdicts = result_changes.load(options)
    failed = set()
    for test, world in product(tests, options.worlds):
        last = verdicts.get(result_changes.key(test.id, world))
        if last and last.failure and (world == "process" or result_changes.includes_failed_seed(options, last)):
            failed.add(test.id)
    return failed


def syntax_errors(folders: Iterable[Path]) -> Iterator[str]:
    """Describe each syntax error in these folders. The code is not executed."""
    for folder in folders:
        for file in glob_files(folder, [f"**/*{PYTHON_SUFFIX}"]).values():
            try:
                ast.parse(file.read_bytes(), str(file))
            except SyntaxError as error:
                text = error.text or ""
                offset = error.offset or 1  # Python counts from 1
                column = len(text[: max(0, offset - 1)].expandtabs())
                line = text.rstrip("\n").expandtabs()
                yield f"{display_path(file)}, line {error.lineno}: {error.msg}\n    {line}\n    {' ' * column}^"
            except (ValueError, RecursionError, MemoryError) as error:
                yield f"{display_path(file)}: {str(error) or type(error).__name__}"
            except OSError:
                continue  # the file was just deleted, which counts as the next change


class _Watcher:
    """Runs the tests, at most one run at a time, and tells the user what happens."""

    def __init__(
        self, options: TestOptions, tests: list[GradedItem], folders: list[Path], console: Console, scratch: Path
    ) -> None:
        self._options = options
        self._tests = tests
        self._folders = folders
        self._console = console
        self._result_file = scratch / RESULT_FILE
        self._hidden_folder = scratch / "run"
        self._plan = plan(tests, ())
        self._run: subprocess.Popen[bytes] | None = None
        self._status = console.status("Checking the earlier tests")

    def changed(self, files: list[Path]) -> None:
        """Stop the current run and begin again, because these files have changed."""
        self.stop()
        self._console.clear()
        more = f", and {len(files) - 1} more" if len(files) > 1 else ""
        self.begin(f"{display_path(files[0])} has changed{more}")

    def begin(self, heading: str) -> None:
        """Start the first run of a new plan, unless the code has a syntax error."""
        self._say(heading)
        if errors := list(syntax_errors(self._folders)):
            self._say("\n\n".join(errors), "red")
            self._wait("Python cannot parse the code.")
            return
        self._plan = plan(self._tests, failed_last(self._options, self._tests))
        self._start(next(self._plan))

    def poll(self) -> None:
        """If the current run is over, start the next one."""
        if self._run is None or self._run.poll() is None:
            return
        self.stop()
        try:
            tests = msgspec.json.decode(self._result_file.read_bytes(), type=RunResult).tests
        except (OSError, msgspec.MsgspecError):
            tests = []
        if not tests or all(test.cause in ("not loaded", "not built") for test in tests):
            self._wait("No test could run.")
            return
        try:
            self._start(self._plan.send({test.id.partition("[")[0] for test in failures_in_order(tests)}))
        except StopIteration as end:
            self._wait(end.value)

    def _start(self, run: WatchRun) -> None:
        self._result_file.unlink(missing_ok=True)
        targets = tuple(test.target for test in run.tests)
        options = replace(self._options, targets=targets, keyword=None, json=self._result_file)
        if not run.is_shown:
            shutil.rmtree(self._hidden_folder, ignore_errors=True)
            options = replace(options, out=self._hidden_folder, first=True)
        output = None if run.is_shown else subprocess.DEVNULL
        with defer_interrupt():
            self._run = subprocess.Popen(
                [sys.executable, "-P", "-m", "labs", "test", *options.words()],
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                env=dict(os.environ, PYTHONPATH=python_path()),
                process_group=0,  # Ctrl-C does not reach the new process; `stop` sends it the signal once
                preexec_fn=partial(process_control.die_with_parent, os.getpid()),
            )
        if not run.is_shown:
            self._status.start()

    def stop(self) -> None:
        """Stop the current run, if there is one, as Ctrl-C would. Return when it has cleaned up."""
        self._status.stop()
        if self._run is None:
            return
        self._run.send_signal(signal.SIGINT)
        try:
            self._run.wait(STOP_TIMEOUT)
        except subprocess.TimeoutExpired:
            self._run.kill()
            self._run.wait()
        self._run = None

    def _wait(self, note: str) -> None:
        self._say(f"{note} Watching for changes; Ctrl-C ends it.".strip())

    def _say(self, text: str, colour: str = "bold") -> None:
        self._console.print(Text(text, colour))
