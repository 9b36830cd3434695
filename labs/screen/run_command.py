"""`lab test`: choose the graded tests, run them, explain the first failure, and show and save the results."""

import os
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from typing import Final

from rich.console import Console

from labs.course.submission import module_path
from labs.runner import disk_check, run_suites
from labs.runner.explanation import Simplifier, explain
from labs.runner.finished_run import FinishedRun
from labs.runner.open_failures import Record
from labs.runner.options import TestOptions
from labs.runner.selected_tests import selected
from labs.scoring.results import by_test
from labs.screen.display import Display, Terminal
from labs.screen.last_screen import LastScreen, story_width
from labs.simulation.determinism_guard import is_debugger_attached
from labs.support.paths import packages_folder
from labs.traces import story_traces

FALLBACK_WIDTH: Final = 100
"""If the output does not go to a terminal, it is this many characters wide."""


def run(options: TestOptions, simplify: Simplifier | None = None) -> int:
    """Run the tests and show the results. Return the exit status. Raises `BadUsage`."""
    disk_check.check_space(options)
    items = selected(options)
    record = Record(options, items)
    if is_debugger_attached():
        # The search for a simpler failure makes many runs, and the editor's debugger would stop in each of them.
        simplify = None
    with terminal() as console:
        with closing(Display(console, options)) as display:
            finished = run_suites.run(options, items, display.show)
            results = [(finished.item_of(attempts[0]), attempts) for attempts in by_test(finished.shown)]
            finished = replace(finished, changes=record.add_results(results))
            failed = finished.failed
            finished = explain(finished, record, simplify, story_width(console), display.show)
            disk_check.check_files(finished.folder)
            display.show_held_output(besides=None if finished.explanation.prints is None else failed[0])
        LastScreen(console, finished, record).show()
        _note_shown(finished)
        if options.coverage:
            console.out(_coverage(finished), highlight=False)
    disk_check.prune_after(options, finished.folder)
    encoded = finished.save()
    if options.json:
        options.json.write_bytes(encoded)
    return finished.exit_status()


def _note_shown(run: FinishedRun) -> None:
    """Save which failure the last screen has shown, for plain `lab trace`, if the user has seen that screen."""
    is_hidden_by_watch = run.options.watched and run.options.out
    if not is_hidden_by_watch and not run.options.is_grading:
        failure = run.failed[0].failure if run.failed else None
        story_traces.note_shown(failure.folder if failure else "")


@contextmanager
def terminal() -> Iterator[Console]:
    """Yield the console for standard output."""
    # Pytest captures standard output while a test runs. A copy of the file descriptor still reaches the user.
    with os.fdopen(os.dup(sys.stdout.fileno()), "w", encoding="utf-8") as file:
        yield Terminal(file=file, width=None if file.isatty() else FALLBACK_WIDTH)


def _coverage(run: FinishedRun) -> str:
    from labs.simulation import line_coverage  # it takes long to import

    tested = []
    for package in {item.suite.package for item in run.items}:
        code_folders = module_path(run.options.course, run.options.submission, package) or [packages_folder()]
        tested.append(code_folders[0] / package)
    return line_coverage.report(run.folder, tested)
