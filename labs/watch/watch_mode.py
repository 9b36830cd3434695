"""`lab test --watch`: run the tests again after each change, starting with the current stage, and react to keys.

Each run is a separate `lab test` process. Before a run the code is parsed, so that a syntax error is reported once,
with its line, and not by every test.
"""

import signal
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from dataclasses import replace
from functools import partial
from importlib.util import cache_from_source
from pathlib import Path
from typing import Final, NamedTuple

from labs.catalogue.course_overrides import course_tests
from labs.catalogue.graded_item import GradedItem
from labs.catalogue.order import in_learning_order
from labs.catalogue.selection import select
from labs.course.file_imports import load_tests
from labs.runner.open_failures import Record, failing_tests
from labs.runner.options import TestOptions
from labs.runner.selected_tests import selected
from labs.support.exit_status import EXIT_INTERRUPTED, EXIT_PASSED, BadUsage, signal_handler
from labs.support.paths import display_path
from labs.watch import watch_children
from labs.watch.watch_children import DiagramProcess, TestProcess, WatchedFailure
from labs.watch.watch_files import WatchedFiles, syntax_errors
from labs.watch.watch_hints import FailureHint, Topic, WatchHints
from labs.watch.watch_plan import Stage, WatchRun, neighbour, plan
from labs.watch.watch_scrolling import SCROLL_KEYS
from labs.watch.watch_terminal import CTRL_D, ENTER, WatchTerminal

POLL_INTERVAL: Final = 0.1
"""Seconds between two checks whether a file has changed, or the run is over."""
_ENDING_SIGNALS: Final = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT)


def watch(options: TestOptions) -> int:
    """Run the tests, and again after each change, until the user quits. Return the exit status.

    Raises `BadUsage`.
    """
    for option in ("json", "junit", "out"):
        if getattr(options, option) is not None:
            raise BadUsage(f"--{option} does not work with --watch, which runs the tests many times")
    items = in_learning_order(options.course, selected(options))
    terminal = WatchTerminal()
    with ExitStack() as stack:
        scratch = stack.enter_context(tempfile.TemporaryDirectory(prefix="lab-watch-"))
        watcher = Watcher(options, items, terminal, Path(scratch))
        for number in _ENDING_SIGNALS:
            if signal.getsignal(number) == signal.SIG_DFL:  # under `nohup`, SIGHUP stays ignored
                stack.enter_context(signal_handler(number, signal.default_int_handler))
        stack.enter_context(signal_handler(signal.SIGTSTP, watcher.ask_to_suspend))
        try:
            watcher.loop()
            status = EXIT_PASSED
        except KeyboardInterrupt:
            status = EXIT_INTERRUPTED
        finally:
            for number in _ENDING_SIGNALS:  # a second Ctrl-C must not stop the cleanup
                stack.enter_context(signal_handler(number, signal.SIG_IGN))
            watcher.stop()
            terminal.release()
        with suppress(OSError):  # the terminal may be gone
            terminal.say("no longer watching" if terminal.has_keys else "\nno longer watching", "")
    return status


class _Key(NamedTuple):
    name: str
    label: str
    """What the row of keys says after the name. It is empty for a key that the row does not list."""
    action: Callable[[], None]


class Watcher:
    """Runs the tests, at most one run at a time, and tells the user what happens."""

    def __init__(self, options: TestOptions, tests: list[GradedItem], terminal: WatchTerminal, scratch: Path) -> None:
        self._options = options
        self._tests = tests
        self._terminal = terminal
        self._scratch = scratch
        self._record_before = scratch / "record.json"
        """The results before the latest change. All runs of its plan say what has changed since then."""
        self._watched = WatchedFiles(options, tests)
        self._unparsed = set(self._watched.files)
        """The files that may have a syntax error."""
        self._labs = list(dict.fromkeys(test.suite.lab for test in tests if test.stage_name))
        """The labs among whose stages the user can choose."""
        self._chosen: Stage | None = None
        """If the user has chosen a stage, its tests run in place of those of the command."""
        self._stage = Stage.of(tests[0])
        """The stage from which the keys move on."""
        self._is_selection_stale = False
        self._plan = plan(tests, ())
        self._run: TestProcess | None = None
        self._failure: WatchedFailure | None = None
        self._diagram: DiagramProcess | None = None
        self._hints = WatchHints(options.course, options.submission)
        self._note = ""
        self._diagram_note = ""
        """What became of the key `s`. It has its own rows, so that the end of a hidden run does not replace it."""
        self._screen = ""
        """The last screen of a run that has just ended, until it is shown."""
        self._can_test = True
        """False if no test could run, for example after a failed build. Another stage would not help then."""
        self._next_heading = ""
        """If not empty, the tests have to begin again, with this heading."""
        self._must_suspend = False
        self._must_quit = False

    def loop(self) -> None:
        """Watch until the user quits."""
        self._begin(f"Testing {', '.join(dict.fromkeys(test.suite.package for test in self._tests))}")
        had_keys = self._terminal.has_keys
        while True:
            self._press(self._terminal.read_keys(POLL_INTERVAL))
            if self._must_quit:
                return
            if self._must_suspend:
                self._suspend()
                had_keys = False
            has_keys = self._terminal.has_keys
            is_back = has_keys and not had_keys  # after `fg`
            if (is_back or self._terminal.is_resized) and not self._is_run_shown:
                self._show_footer()
            had_keys = has_keys
            self._poll()

    # --- runs --------------------------------------------------------------------------------------------------------

    def _poll(self) -> None:
        """Begin again if files have changed or a key asks for it. Otherwise, go on if the current run is over."""
        is_over = self._run is not None and self._run.is_over()  # first, so that we see all it has written
        self._notice_changes(is_running=self._run is not None, lists_now=is_over)
        if self._next_heading:
            self.stop()
            self._terminal.clear()
            heading, self._next_heading = self._next_heading, ""
            self._begin(heading)
        elif is_over:
            self._continue()
        elif self._diagram and (result := self._diagram.result()) is not None:
            self._diagram, self._diagram_note = None, result
            self._show_footer()

    def _notice_changes(self, is_running: bool, lists_now: bool) -> None:
        """If files have changed, stop the current run, and ask for a new beginning."""
        test_files = self._watched.test_files
        files = self._watched.changes(is_running, lists_now)
        if not files:
            return
        self.stop()
        time.sleep(POLL_INTERVAL)  # an editor may save in several steps, or several files
        files = list(dict.fromkeys([*files, *self._watched.changes(is_running, lists_now=True)]))
        self._unparsed.update(files)
        for file in files:
            with suppress(OSError):  # Python would keep the old code after two saves of one size within a second
                Path(cache_from_source(file)).unlink()
        if (test_files | self._watched.test_files).intersection(files):
            self._is_selection_stale = True
        more = f", and {len(files) - 1} more" if len(files) > 1 else ""
        self._next_heading = f"{display_path(files[0])} has changed{more}"

    def _begin(self, heading: str) -> None:
        """Start the first run of a new plan, unless the code has a syntax error."""
        self._forget_failure()
        self._terminal.say(heading)
        if errors := list(syntax_errors(self._unparsed & self._watched.files)):
            self._terminal.say("\n\n".join(errors), "red")
            self._wait_for_repair("Python cannot parse the code.")
            return
        self._unparsed.clear()
        try:
            self._select_again()
        except BadUsage as error:
            self._terminal.say(str(error), "red")
            self._wait_for_repair("No test could run.")
            return
        Record(self._options).save_copy(self._record_before)
        self._plan = plan(self._tests, failing_tests(self._run_options))
        self._start(next(self._plan))

    def _forget_failure(self) -> None:
        self._failure = self._diagram = None
        self._diagram_note = ""
        self._can_test = True

    @property
    def _run_options(self) -> TestOptions:
        if self._chosen is None:
            return self._options
        return replace(self._options, targets=(self._chosen.target,), keyword=None, episode=None)

    def _select_again(self) -> None:
        """Find the tests again if one of their files or the chosen stage has changed. Raises `BadUsage`."""
        if self._is_selection_stale:
            _forget_tests(self._watched.test_files)
            options = self._run_options
            self._tests = in_learning_order(options.course, selected(options))
            self._watched.follow(options.targets, self._tests)
            self._is_selection_stale = False

    def _start(self, run: WatchRun) -> None:
        has_keys = self._terminal.has_keys
        if run.is_shown:
            self._print_screen()
            self._forget_failure()
            self._stage = Stage.of(run.tests[0])
            if has_keys:
                self._terminal.pin_keys(self._labels(is_run_shown=True))
        elif has_keys:
            self._show_footer("Checking the earlier tests.")
        self._run = TestProcess(
            replace(self._run_options, watched=has_keys, since=self._record_before), run, self._scratch
        )

    def _continue(self) -> None:
        """Start the next run of the plan, because the current one is over."""
        assert self._run
        finished, self._run = self._run, None
        failed = finished.failed_tests()
        if finished.is_shown:
            self._failure, self._screen = finished.failure(), finished.screen()
            self._stage = Stage.of(self._failure.test) if self._failure else Stage.of(self._tests[-1])
        else:
            finished.record_hidden_passes()
        if failed is None:
            self._wait_for_repair("No test could run.")
            return
        try:
            self._start(self._plan.send(failed))
        except StopIteration as end:
            self._watched.runs_have_finished()
            self._wait(end.value)

    def stop(self) -> None:
        """Stop the current run, if there is one. Return when it has cleaned up."""
        if self._run:
            self._run.stop()
            self._screen = self._run.screen() if self._run.is_shown else ""
            self._print_screen()
            self._run = None

    @property
    def _is_run_shown(self) -> bool:
        return self._run is not None and self._run.is_shown

    # --- notes -------------------------------------------------------------------------------------------------------

    def _wait(self, note: str) -> None:
        if self._chosen:
            note = f"You chose {self._chosen.target}. {note}".strip()
        self._note = f"{note} Watching for changes.".strip()
        if self._terminal.has_keys:
            self._show_footer()
        else:
            self._print_screen()
            self._terminal.say(f"{note} Watching for changes; Ctrl-C ends it.".strip())

    def _wait_for_repair(self, note: str) -> None:
        self._can_test = False
        self._wait(note)

    def _print_screen(self) -> None:
        """Print all of a run's last screen, because the student will not be able to scroll it."""
        screen, self._screen = self._screen, ""
        if screen:
            self._terminal.print_failure(screen)

    def _show_footer(self, note: str = "") -> None:
        """Show the keys, below this note or the previous one."""
        self._note = note or self._note
        if not self._terminal.has_keys:
            return
        notes, labels = f"{self._diagram_note}\n{self._note}".strip(), self._labels(is_run_shown=False)
        screen, self._screen = self._screen, ""
        if screen:
            self._terminal.show_failure(screen, notes, labels)
        else:
            self._terminal.show_footer(notes, labels)

    def _labels(self, is_run_shown: bool) -> dict[str, str]:
        return {key.name: key.label for key in self._keys(is_run_shown).values() if key.label}

    # --- keys --------------------------------------------------------------------------------------------------------

    def _keys(self, is_run_shown: bool) -> dict[str, _Key]:
        """Return the keys that work now, by the characters that they send."""
        keys = self._keys_of(self._failure) if self._failure else {}
        topic = self._topic()
        if self._can_test and not is_run_shown and self._hints.of(topic):  # a run would write over the pager
            keys["h"] = _Key("h", "hint", partial(self._show_next_hint, topic))
            if self._hints.seen(topic):
                keys["H"] = _Key("H", "", partial(self._show_hints, topic))
        keys["r"] = _Key("r", "rerun", self._run_again)
        if self._labs:
            keys["n"] = _Key("n/p", "stage" if self._can_test else "", partial(self._move, 1))
            keys["p"] = _Key("p", "", partial(self._move, -1))
        if self._chosen:
            keys["b"] = _Key("b", "back", partial(self._choose, None))
        keys["q"] = _Key("q", "quit", self._quit)
        keys[CTRL_D] = _Key("Ctrl-D", "", self._quit)
        return keys

    def _keys_of(self, failure: WatchedFailure) -> dict[str, _Key]:
        """Return the keys that look into a failure."""
        if failure.is_unwritten or not failure.folder.is_dir():  # later runs in other terminals delete old folders
            return {}
        keys = {}
        if failure.details.is_file():
            keys[ENTER] = _Key("Enter", "details", partial(self._show_details, failure))
        if failure.has_run:
            keys["s"] = _Key("s", "diagram", partial(self._show_diagram, failure))
            if failure.can_be_debugged:
                keys["d"] = _Key("d", "debug", partial(self._debug, failure))
        return keys

    def _topic(self) -> Topic:
        """Return what the hints are about: the failure on the screen, or else the chosen stage."""
        failure = self._failure
        if not failure or not failure.has_run:
            return Topic(self._chosen)
        stage = self._chosen if failure.test.is_generated else Stage.of(failure.test)
        return Topic(stage, FailureHint(failure.attempt.title, failure.hint) if failure.hint else None)

    def _press(self, typed: str) -> None:
        for character in typed:
            if character in SCROLL_KEYS:
                self._terminal.scroll(character)
            elif key := self._keys(self._is_run_shown).get(character):
                key.action()
                if self._must_quit or character in (ENTER, "d", "h", "H"):
                    return  # further keys were meant for the other program

    def _page(self, text: str) -> None:
        with self._terminal.lent(watch_children.pager_restores_screen()):
            watch_children.page(text, self._scratch)

    def _show_details(self, failure: WatchedFailure) -> None:
        self._page(failure.details.read_text(encoding="utf-8"))
        self._show_footer()

    def _show_next_hint(self, topic: Topic) -> None:
        self._hints.reveal_next(topic)
        self._show_hints(topic)

    def _show_hints(self, topic: Topic) -> None:
        self._page(self._hints.render(topic))
        self._show_footer(self._hints.note(topic))

    def _show_diagram(self, failure: WatchedFailure) -> None:
        self._diagram, self._diagram_note = DiagramProcess(failure, self._scratch), "Opening the diagram."
        self._show_footer()

    def _debug(self, failure: WatchedFailure) -> None:
        with self._terminal.lent():
            watch_children.debug(self._run_options, failure)
        self._notice_changes(is_running=True, lists_now=True)  # the debugger has run the servers, too
        self._show_footer()

    def _run_again(self) -> None:
        self._is_selection_stale = True
        self._next_heading = "Running the tests again"

    def _move(self, step: int) -> None:
        """Choose the next or the previous stage that has tests in this course."""
        course = self._options.course
        try:
            tests = in_learning_order(course, select(course, self._labs, original=self._options.original))
        except BadUsage as error:
            if not self._is_run_shown:
                self._show_footer(str(error).partition("\n")[0])
            return
        stages = list(dict.fromkeys(Stage.of(test) for test in tests if test.stage_name))
        self._choose(neighbour(stages, self._chosen or self._stage, step))

    def _choose(self, stage: Stage | None) -> None:
        self._chosen = stage
        self._is_selection_stale = True
        if stage:
            title = self._options.course.known[stage.lab].stages[stage.number - 1].title
            self._next_heading = f"Testing only {stage.target}: {title}"
        else:
            self._next_heading = "Back to the tests of your command"

    def _quit(self) -> None:
        self._must_quit = True

    def ask_to_suspend(self, *_: object) -> None:
        """Handle Ctrl-Z. The loop does the work, because the signal may come at any moment."""
        self._must_suspend = True

    def _suspend(self) -> None:
        """Wait for `fg` or `bg`. A run begins again then: it must neither write over the shell, nor lose its time."""
        self._must_suspend = False
        if self._run:
            self.stop()
            self._run_again()
        self._terminal.suspend()


def _forget_tests(files: set[Path]) -> None:
    """Let the next selection import the tests again, and those helpers that are among these files."""
    load_tests.cache_clear()
    course_tests.cache_clear()
    for file in files:
        spec = getattr(sys.modules.get(file.stem), "__spec__", None)
        if spec and spec.origin == str(file):
            del sys.modules[file.stem]
