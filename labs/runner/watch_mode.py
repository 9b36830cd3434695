"""`lab test --watch`: run the tests again after each change, starting with the current stage.

Each run is a separate `lab test` process. Before a run the code is parsed, so that a syntax error is reported once,
with its line, and not by every test.
"""

import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Collection, Generator, Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

import msgspec
import watchfiles
from rich.console import Console
from rich.text import Text

from labs.course import Course, lab_files
from labs.course.file_imports import load_tests
from labs.course.given_files import files_in
from labs.course.submission import CONFIG_FILE, has_python
from labs.processes import process_control
from labs.processes.shutdown_signals import defer_interrupt
from labs.runner import run_suites
from labs.runner.course_overrides import course_tests
from labs.runner.graded_item import GradedItem
from labs.runner.open_failures import failing_tests
from labs.runner.options import TestOptions
from labs.runner.order import in_learning_order
from labs.scoring.results import RESULT_FILE, RunResult, failures_in_order
from labs.support.exit_status import EXIT_INTERRUPTED, BadUsage, signal_handler
from labs.support.paths import display_path, python_path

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
    console = Console(highlight=False, soft_wrap=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="lab-watch-") as temporary:
        watcher = _Watcher(options, items, console, Path(temporary))
        try:
            watcher.begin(f"Testing {', '.join(dict.fromkeys(item.suite.package for item in items))}")
            for events in _events(watcher.watched.folders):
                watcher.poll(has_events=bool(events))
        except KeyboardInterrupt:
            with signal_handler(signal.SIGINT, signal.SIG_IGN):  # a second Ctrl-C must not stop the cleanup
                watcher.stop()
        console.print("\nno longer watching")
    return EXIT_INTERRUPTED


def _events(folders: list[Path]) -> Iterator[Collection[object]]:
    """Yield the events in these folders, or none after each `POLL_INTERVAL_MS`."""
    events = partial(
        watchfiles.watch,
        *folders,
        rust_timeout=POLL_INTERVAL_MS,
        yield_on_timeout=True,
        ignore_permission_denied=True,
    )
    try:
        yield from events()
    except (OSError, RuntimeError):  # other programs have used up the user's inotify watches
        yield from events(force_polling=True)


class WatchedFiles:
    """The files on which some tests depend: their own files, and the sources of their labs."""

    def __init__(self, course: Course, submission: Path | None, tests: Collection[GradedItem]) -> None:
        self._course = course
        self._submission = submission
        self._packages = {test.suite.package for test in tests}
        self.test_files = {test.file for test in tests}
        self.files = self._choose()
        self._versions = _versions(self.files)

    @property
    def folders(self) -> list[Path]:
        """The folders in which a new source may appear."""
        return [self._submission] if self._submission else self._references()

    def changes(self, has_events: bool, is_running: bool) -> list[Path]:
        """Return the files that were saved, added or deleted since the last call.

        An event in `folders` is only a reason to choose the files again. Their times decide, because on WSL there is no
        event for a second save within a second. During a run only code counts: a server may write any other file.
        """
        old = self._versions
        if not has_events and _versions(self.files) == old:
            return []
        self.files = self._choose()
        self._versions = new = _versions(self.files)
        changed = {file for file, _ in old.items() ^ new.items()}
        if is_running:
            changed = {file for file in changed if lab_files.CODE_SUFFIX.fullmatch(file.suffix)}
        return sorted(changed, key=lambda file: (file not in new, file not in old, file))

    def _choose(self) -> set[Path]:
        files = set(self.test_files)
        for folder in self._references():
            files.update(file for name, file in files_in(folder).items() if lab_files.may_be_source(name))
        if self._submission:
            files.add(self._submission / CONFIG_FILE)
            for package in self._packages:
                files.update(lab_files.sources(self._course, self._submission, package).values())
        return files

    def _references(self) -> list[Path]:
        """Return the packages of the reference solution that the tests may use."""
        folders = {lab.solution / lab.package for each in self._packages for lab in self._course.used_labs(each)}
        if submission := self._submission:
            borrowed = (folder for folder in folders if folder.name not in self._packages)
            folders = {folder for folder in borrowed if not has_python(submission / folder.name)}
        return sorted(filter(Path.is_dir, folders))


def _versions(files: Iterable[Path]) -> dict[Path, tuple[int, int]]:
    """Return the time and the size of those of these files that exist."""
    versions = {}
    for file in files:
        with suppress(OSError):
            status = file.stat()
            versions[file] = (status.st_mtime_ns, status.st_size)
    return versions


def syntax_errors(files: Iterable[Path]) -> Iterator[str]:
    """Describe each syntax error in these files. The code is not executed."""
    for file in sorted(files):
        if file.suffix == PYTHON_SUFFIX:
            try:
                lab_files.parse(file)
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

    def __init__(self, options: TestOptions, tests: list[GradedItem], console: Console, scratch: Path) -> None:
        self._options = options
        self._tests = tests
        self.watched = WatchedFiles(options.course, options.submission, tests)
        self._is_selection_stale = False
        self._console = console
        self._result_file = scratch / RESULT_FILE
        self._hidden_folder = scratch / "run"
        self._plan = plan(tests, ())
        self._run: subprocess.Popen[bytes] | None = None
        self._status = console.status("Checking the earlier tests")

    def _changed(self, files: list[Path]) -> None:
        """Stop the current run and begin again, because these files have changed."""
        was_running = self._run is not None
        self.stop()
        time.sleep(POLL_INTERVAL_MS / 1000)  # an editor may save in several steps, or several files
        files = list(dict.fromkeys([*files, *self.watched.changes(has_events=True, is_running=was_running)]))
        if self.watched.test_files.intersection(files):
            self._is_selection_stale = True
        self._console.clear()
        more = f", and {len(files) - 1} more" if len(files) > 1 else ""
        self.begin(f"{display_path(files[0])} has changed{more}")

    def begin(self, heading: str) -> None:
        """Start the first run of a new plan, unless the code has a syntax error."""
        self._say(heading)
        if errors := list(syntax_errors(self.watched.files)):
            self._say("\n\n".join(errors), "red")
            self._wait("Python cannot parse the code.")
            return
        try:
            self._select_again()
        except BadUsage as error:
            self._say(str(error), "red")
            self._wait("No test could run.")
            return
        self._plan = plan(self._tests, failing_tests(self._options))
        self._start(next(self._plan))

    def _select_again(self) -> None:
        """Find the tests again if one of their files has changed. Raises `BadUsage`."""
        if self._is_selection_stale:
            load_tests.cache_clear()
            course_tests.cache_clear()
            self._tests = in_learning_order(self._options.course, run_suites.selected(self._options))
            self._is_selection_stale = False

    def poll(self, has_events: bool) -> None:
        """Begin again if files have changed. Otherwise, start the next run if the current one is over."""
        is_over = self._run is not None and self._run.poll() is not None  # first, so that we see all it has written
        if files := self.watched.changes(has_events or is_over, is_running=self._run is not None):
            self._changed(files)
        elif is_over:
            self._continue()

    def _continue(self) -> None:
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
