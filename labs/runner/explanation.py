"""Explain the first failure of a run: find a simpler run, add its story, write the report, and look at lower services.

An explanation only adds to a result. So the plain results are saved first, and an error or Ctrl-C costs only the steps
that it hits.
"""

import dataclasses
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, Final

from msgspec.structs import replace

from labs.machine import blame
from labs.runner.finished_run import FinishedRun
from labs.runner.lower_services import lower_fact
from labs.runner.open_failures import Record
from labs.runner.run_events import Explaining, Listener
from labs.scoring.results import ATTEMPTS_FILE, Failure
from labs.story import attach_to_failure
from labs.support import compressed, explanation_errors, jsonlines
from labs.support.exit_status import BadUsage
from labs.traces.events import Event
from labs.traces.findings import NOT_RUN_CAUSES

Simplifier = Callable[[str, Failure, Callable[[str], object]], Failure | None]
"""Finds the simplest run in which a test fails, and returns its failure, or None if there is no such run.

The arguments are the id of the test, its failure, and a function that shows the progress.
"""
MAX_QUICK_REPORT_BYTES: Final = 4 * 1024**2
"""A report on traces of this many bytes takes about two seconds to write."""
_WITHOUT_EVIDENCE: Final = ("machine limit", "interrupted")
_EXPLAINING: Final = "explaining the failure"


def explain(run: FinishedRun, record: Record, simplify: Simplifier | None, width: int, notify: Listener) -> FinishedRun:
    """Return the run with its first failure explained, if it has one. A story is at most `width` characters wide."""
    if all(attempt.failure is None or attempt.failure.cause in _WITHOUT_EVIDENCE for attempt in run.shown):
        return run
    explainer = _Explainer(run, record, notify)
    with suppress(KeyboardInterrupt):
        explainer.explain(simplify, width)
    return explainer.result()


class _Explainer:
    """The steps of an explanation, and the run as far as they have come."""

    def __init__(self, run: FinishedRun, record: Record, notify: Listener) -> None:
        self._run = run
        self._record = record
        self._notify = notify
        self._item = run.item_of(run.failed[0])
        self._folder = Path(self._failure.folder)
        """The folder of the failure's original run. A simpler run is in a subfolder."""
        self._trace: list[Event] = []
        """The events of the run that the story tells, once they have been read."""

    def explain(self, simplify: Simplifier | None, width: int) -> None:
        """Do all steps. If Ctrl-C ends the search, explain the original run before `KeyboardInterrupt` is passed on."""
        with suppress(OSError):  # for example, the disk is full. The results are still shown
            self._run.save()
        try:
            try:
                self._look_for_simpler_run(simplify)
            finally:
                self._add_story(width)
        finally:  # even after Ctrl-C, a simpler run may have replaced the original one
            with self._catching_errors():
                jsonlines.write(self._run.folder / ATTEMPTS_FILE, self._run.finished)
        self._notify(Explaining("writing the report"))
        with self._catching_errors():
            self._write_report()
        with self._catching_errors():
            self._look_at_lower_services()

    def result(self) -> FinishedRun:
        """Return the run with all that the steps have found."""
        if (file := self._folder / explanation_errors.TRACEBACK_FILE).exists():
            self._note(traceback_file=file)
        return self._run

    @property
    def _failure(self) -> Failure:
        failure = self._run.failed[0].failure
        assert failure
        return failure

    def _replace_failure(self, failure: Failure) -> None:
        first = self._run.failed[0]
        attempts = [replace(each, failure=failure) if each is first else each for each in self._run.attempts]
        self._run = dataclasses.replace(self._run, attempts=attempts)

    def _note(self, **facts: Any) -> None:
        self._run = dataclasses.replace(self._run, explanation=dataclasses.replace(self._run.explanation, **facts))

    @contextmanager
    def _catching_errors(self) -> Iterator[None]:
        """Guard a step. If it raises an exception, the screen says so."""
        with explanation_errors.saved_in(self._folder):
            try:
                yield
            except Exception as error:
                if excuse := blame.excuse_for_error(error):
                    self._note(reached_limit=excuse.reason)
                elif self._folder.exists():  # otherwise it was removed, which the command reports
                    raise

    def _look_for_simpler_run(self, simplify: Simplifier | None) -> None:
        attempt, original = self._run.failed[0], self._failure
        if not simplify or (attempt.world, attempt.status) != ("sim", "failed") or self._run.interrupted:
            return

        def show_progress(step: str) -> None:
            self._notify(Explaining(step, is_search=True))

        show_progress(_EXPLAINING)
        with self._catching_errors():
            if simpler := simplify(self._item.id, original, show_progress):
                self._replace_failure(simpler)

    def _add_story(self, width: int) -> None:
        self._notify(Explaining(_EXPLAINING))
        self._record.add_shown(self._item, self._run.failed[0])
        with self._catching_errors():
            course, show_output = self._run.options.course, self._run.options.show_output
            if recorded := attach_to_failure.recorded_run(self._failure, course):
                header, self._trace = recorded
                told, prints = attach_to_failure.explain(self._failure, header, self._trace, course, width, show_output)
                self._replace_failure(told)
                self._note(prints=prints)

    def _write_report(self) -> None:
        """Write the report about the failures. Without `--out`, leave a large report to `lab show`."""
        from labs.report.collect_results import run_of
        from labs.report.show_command import REPORT_FILE, write

        run = self._run
        reported = run_of(run.folder.resolve(), run.result(), run.finished)
        size = sum(compressed.size(test.trace) for test in reported.reported_tests if test.trace)
        if size > MAX_QUICK_REPORT_BYTES and not run.options.out:
            return
        try:
            write(run.folder / REPORT_FILE, reported)
        except BadUsage as error:  # for example, the disk is full. The results are still shown
            self._run = dataclasses.replace(run, problems=[*run.problems, str(error)])

    def _look_at_lower_services(self) -> None:
        options, failure = self._run.options, self._failure
        has_run = failure.cause not in (*NOT_RUN_CAUSES, "crash")
        if self._run.failed[0].status == "failed" and has_run and not options.is_grading:
            self._note(lower_fact=lower_fact(options, self._item, failure.finding, self._trace, self._record))
