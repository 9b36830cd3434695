"""`lab test --watch`: run the tests again after each change, starting with those that failed last time.

Each run is a separate `lab test` process. Before a run the code is parsed, so that a syntax error is reported once,
with its line, and not by every test.
"""

import ast
import os
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Final

import msgspec
import watchfiles
from rich.console import Console
from rich.text import Text

from labs.course import Course
from labs.course.submission import FILE, commands, module_path
from labs.processes import system
from labs.processes.interruption import held_back
from labs.runner import suites_run
from labs.runner.course_tests import course_tests
from labs.runner.options import TestOptions
from labs.scoring import points
from labs.scoring.results import RESULT, Attempt, RunResult, Status, assume
from labs.support.files import is_system_file, matching
from labs.support.paths import packages_folder, python_path, runs_folder, short
from labs.support.usage import INTERRUPTED, BadUsage, handled

LOOK_EVERY: Final = 100
"""How often to check whether the run is over, in milliseconds."""
STOP_WITHIN: Final = 20.0
"""Seconds that an interrupted run may take to clean up. After that it is killed, and its keepers clean up."""
SUFFIX: Final = ".py"


class WatchPlan:
    """Chooses the next tests. After a change, the tests that failed last time run first, and then all others."""

    def __init__(self, blanks: Mapping[str, Attempt]) -> None:
        """`blanks` contains an empty result of each test, with its points."""
        self.tests = list(blanks)
        self._blanks = blanks
        self._passed: set[str] = set()
        """The tests that passed when they last ran."""
        self.failed: set[str] = set()
        """The tests that did not pass when they last ran."""
        self._due = set(self.tests)
        """The tests that have not run since the last change."""

    def begin_with(self, failed: Iterable[str]) -> None:
        """Begin with these tests, which failed before the watch began."""
        self.failed = set(failed).intersection(self.tests)

    def change(self) -> None:
        """Let all tests run again, because the code has changed."""
        self._due = set(self.tests)

    def next(self) -> list[str]:
        """Return the tests of the next run. The list is empty if no test has to run before the next change."""
        due = [test for test in self.tests if test in self._due]
        if self.failed:  # the other tests wait until these pass
            return [test for test in due if test in self.failed]
        return due

    def note(self, results: Mapping[str, bool]) -> None:
        """Save results: for each test, whether it passed."""
        for test, has_passed in results.items():
            self._due.discard(test)
            if has_passed:
                self._passed.add(test)
                self.failed.discard(test)
            else:
                self._passed.discard(test)
                self.failed.add(test)

    def give_up(self) -> None:
        """Run nothing more until the next change, because a run ended without results."""
        self._due.clear()

    def total(self) -> str:
        """Return the sum of the points as text, using the newest result of each test."""
        results = [assume(blank, self._status(test)) for test, blank in self._blanks.items()]
        return f"{points.total(results)} of {points.max_points(results)} points"

    def _status(self, test: str) -> Status:
        if test in self._passed:
            return "passed"
        return "failed" if test in self.failed else "skipped"

    def verdict(self) -> str:
        """Summarise the results in one line."""
        if self._due:
            return f"{len(self.tests) - len(self._due)} of {len(self.tests)} tests have run"
        if self.failed:
            return f"{len(self.failed)} of {len(self.tests)} did not pass"
        return f"all {len(self.tests)} passed"


def watch(options: TestOptions) -> int:
    """Run the tests, and again after each change, until the user presses Ctrl-C. Return the exit status.

    Raises `BadUsage`.
    """
    for option in ("json", "junit", "out"):
        if getattr(options, option) is not None:
            raise BadUsage(f"--{option} does not work with --watch, which runs the tests many times")
    items = suites_run.selected(options)
    blanks = {item.id: course_tests(options.course).blank(item) for item in items}
    own_packages = dict.fromkeys(item.suite.package for item in items)
    borrowed = [package for own_package in own_packages for package in options.course.borrows(own_package)]
    folders = watched(options.course, options.submission, dict.fromkeys([*own_packages, *borrowed]))
    console = Console(highlight=False, soft_wrap=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    with tempfile.TemporaryDirectory(prefix="lab-watch-") as temporary:
        plan = WatchPlan(blanks)
        plan.begin_with(failed_last(options))
        watcher = _Watcher(options, plan, folders, console, Path(temporary) / "result.json")
        try:
            watcher.go_on()
            for changes in watchfiles.watch(
                *folders,
                watch_filter=watchfiles.DefaultFilter(ignore_paths=[runs_folder()]),
                rust_timeout=LOOK_EVERY,
                yield_on_timeout=True,
            ):
                if files := {Path(file) for _, file in changes if not is_system_file(Path(file).name)}:
                    watcher.changed(sorted(files))
                watcher.look()
        except KeyboardInterrupt:
            with handled(signal.SIGINT, signal.SIG_IGN):  # a second Ctrl-C must not stop the cleanup
                watcher.stop()
        console.print("\nno longer watching")
    return INTERRUPTED


def watched(course: Course, submission: Path | None, packages: Iterable[str]) -> list[Path]:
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
    if submission and (submission / FILE).is_file():
        folders.append(submission / FILE)
    return folders


def failed_last(options: TestOptions) -> list[str]:
    """Return the tests whose newest result for this submission, among the runs in `runs`, is a failure."""
    passed: dict[str, bool] = {}
    submission = options.submission.resolve() if options.submission else None
    for file in sorted(runs_folder().glob(f"[0-9]*/{RESULT}")):
        result = _read(file)
        if result is None:
            continue
        tested = Path(result.submission).resolve() if result.submission else None
        if tested == submission:
            passed |= _passed(result)
    return [test for test, has_passed in passed.items() if not has_passed]


def _read(file: Path) -> RunResult | None:
    try:
        return msgspec.json.decode(file.read_bytes(), type=RunResult)
    except (OSError, msgspec.MsgspecError):
        return None


def _passed(result: RunResult) -> dict[str, bool]:
    """Return for each test whether it has passed. A test that runs in both worlds has to pass in both."""
    passed: dict[str, bool] = {}
    for test in result.tests:
        name = test.id.partition("[")[0]
        passed[name] = passed.get(name, True) and test.status == "passed"
    return passed


def syntax_errors(folders: Iterable[Path]) -> Iterator[str]:
    """Describe each syntax error in these folders. The code is not executed."""
    for folder in folders:
        for file in matching(folder, [f"**/*{SUFFIX}"]).values():
            try:
                ast.parse(file.read_bytes(), str(file))
            except SyntaxError as error:
                text = error.text or ""
                offset = error.offset or 1  # Python counts from 1
                column = len(text[: max(0, offset - 1)].expandtabs())
                line = text.rstrip("\n").expandtabs()
                yield f"{short(file)}, line {error.lineno}: {error.msg}\n    {line}\n    {' ' * column}^"
            except (ValueError, RecursionError, MemoryError) as error:
                yield f"{short(file)}: {str(error) or type(error).__name__}"
            except OSError:
                continue  # the file was just deleted, which counts as the next change


class _Watcher:
    """Runs the tests, at most one run at a time, and tells the user what happens."""

    def __init__(
        self, options: TestOptions, plan: WatchPlan, folders: list[Path], console: Console, result_file: Path
    ) -> None:
        self._options = options
        self._plan = plan
        self._folders = folders
        self._console = console
        self._result_file = result_file
        self._run: subprocess.Popen[bytes] | None = None

    def changed(self, files: list[Path]) -> None:
        """Stop the current run and start another one, because these files have changed."""
        self.stop()
        self._save_results()
        self._plan.change()
        reason = f"{short(files[0])} has changed"
        if len(files) > 1:
            reason += f", and {len(files) - 1} more"
        self.go_on(reason)

    def look(self) -> None:
        """If the current run is over, save its results and start the next one."""
        if self._run is not None and self._run.poll() is not None:
            self._run = None
            if not self._save_results():
                self._plan.give_up()
            self.go_on()

    def go_on(self, reason: str = "") -> None:
        """Start the next run. If there is none, show the results so far and wait for a change."""
        tests = self._plan.next()
        if not tests:
            self._say(f"{self._plan.total()}; {self._plan.verdict()}; {self._watching_text()}")
            return
        if reason and self._console.is_terminal:
            self._console.clear()
        errors = list(syntax_errors(self._folders))
        if errors:
            self._plan.give_up()
            self._say("\n\n".join(errors), "red")
            self._say(f"Python cannot parse the code, so no tests were run; {self._watching_text()}")
            return
        heading = f"{reason}; " if reason else ""
        if self._plan.failed:
            heading += "first what failed last: "
        elif len(tests) != len(self._plan.tests):
            heading += "the rest: "
        self._say(f"{heading}{len(tests)} of {len(self._plan.tests)} tests")
        self._result_file.unlink(missing_ok=True)
        targets = tuple(str(self._options.course.locate(test)) for test in tests)
        options = replace(self._options, targets=targets, keyword=None, json=self._result_file)
        with held_back():
            self._run = subprocess.Popen(
                [sys.executable, "-P", "-m", "labs", "test", *options.words()],
                stdin=subprocess.DEVNULL,
                env=dict(os.environ, PYTHONPATH=python_path()),
                process_group=0,  # Ctrl-C does not reach the new process; `stop` sends it the signal once
                preexec_fn=partial(system.die_with_parent, os.getpid()),
            )

    def stop(self) -> None:
        """Stop the current run, if there is one, as Ctrl-C would. Return when it has cleaned up."""
        if self._run is None:
            return
        self._run.send_signal(signal.SIGINT)
        try:
            self._run.wait(STOP_WITHIN)
        except subprocess.TimeoutExpired:
            self._run.kill()
            self._run.wait()
        self._run = None

    def _save_results(self) -> bool:
        """Save the results of the last run. Return False if there are none."""
        result = _read(self._result_file)
        if result is not None:
            self._plan.note(_passed(result))
        return result is not None

    def _watching_text(self) -> str:
        return f"watching {', '.join(map(short, self._folders))}, Ctrl-C ends it"

    def _say(self, text: str, colour: str = "bold") -> None:
        self._console.print(Text(text, colour))
