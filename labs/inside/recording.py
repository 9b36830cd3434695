"""Record the views inside the servers, for the simulated failures in a folder.

Invariant: a saved view is from a run with the digest of the trace beside it, and has the sources of that run.
"""

import os
from collections.abc import Callable, Iterator
from contextlib import suppress
from importlib.util import decode_source
from pathlib import Path
from typing import Final

import msgspec
from msgspec.structs import replace
from rich.console import Console

from labs.building import BuildFailed, NotBuilt
from labs.course import Course
from labs.debugger.deferred_traces import cost_of
from labs.debugger.repetitions import CODE_CHANGED, Repeater, Repetition, read_own, submission_of
from labs.inside.moments import rows_of
from labs.inside.worker import LookRequest, LookResult, Progress
from labs.report.collect_results import gather
from labs.runner.code_versions import CodeVersions
from labs.screen.animation import animated
from labs.simulation.worker_pool import ChildProcess, NoAnswer
from labs.story.build_story import story_of
from labs.story.failure_focus import verdict_in
from labs.support import explanation_errors
from labs.support.exit_status import BadUsage, interruptible
from labs.support.text import printable
from labs.traces import deferred, events, inside_record
from labs.traces.deferred import DeferredTrace
from labs.traces.field_names import named_run
from labs.traces.inside_record import InsideRecord

MAX_TOTAL_STEPS: Final = 20_000
"""The first failure always gets its views. Those after it do until all have this many steps, about a second of work."""
STEPS_PER_FAILURE: Final = 2000
"""Each failure counts as this many more steps, for its story and its copies of the variables."""

ANOTHER_RUN: Final = "the repetition was not the same run: a file has changed, or the seed does not decide everything"
_WHOLE_SOLUTION: Final = Path()
_STATUS: Final = "looking inside the servers{} (Ctrl-C skips this)"


def record(place: Path, course: Course, only: Path = _WHOLE_SOLUTION) -> None:
    """Record the missing views of the first failures in a folder, or of one trace. Say why if that is not possible.

    The views have lines `only` from this folder of the solution.
    """
    console = Console(stderr=True, highlight=False, markup=False, soft_wrap=True)
    problems: dict[str, str] = {}
    recorder = _Recorder(course, only)
    try:
        with suppress(KeyboardInterrupt), interruptible(), animated(console.status(_STATUS.format(""))) as status:
            for folder in _folders_to_record(place):
                with explanation_errors.caught(console.print):
                    saved = recorder.record(folder, lambda share: status.update(_STATUS.format(f": {share:.0%}")))
                    if saved.problem:
                        problems.setdefault(saved.problem, saved.command)
    finally:
        recorder.stop()
    for problem, command in problems.items():
        console.print(printable(f"{problem} Run the test again: {command}" if command else problem))


def _folders_to_record(place: Path) -> Iterator[Path]:
    """Yield the folders of the first failures that have no views yet, in the order of the report."""
    steps = 0
    for number, reported in enumerate(each for each in gather(place).reported_tests if each.failure and each.trace):
        assert reported.trace
        folder = reported.trace.parent
        if reported.trace.name != events.FILE or not (folder / deferred.FILE).exists():
            continue
        with suppress(BadUsage):
            steps += STEPS_PER_FAILURE + cost_of(read_own(folder))
        if number and steps > MAX_TOTAL_STEPS:
            return
        status = inside_record.status_in(folder)
        if status is None or status.problem:  # the user may have undone a change
            yield folder


class _Recorder:
    """Repeats failures in a worker process."""

    def __init__(self, course: Course, only: Path) -> None:
        self._repeater = Repeater(course)
        self._only = only
        self._worker = ChildProcess("labs.inside.worker")
        self._imports: tuple[str, str, Path] | None = None
        """The course, the submission and the lab whose code the worker has imported."""

    def stop(self) -> None:
        self._worker.stop()

    def record(self, folder: Path, progress: Callable[[float], object]) -> InsideRecord:
        """Save the views of the failure in a folder, or why it has none. `progress` gets the share that is done."""
        command = ""
        try:
            saved = read_own(folder)
            command = saved.replay
            self._start_worker(saved)
            views = self._views(self._repeater.prepare(folder, saved), progress)
        except (BadUsage, BuildFailed, NotBuilt, OSError, events.UnreadableTrace) as reason:
            views = _without_views(reason, command)
        try:
            views.write(folder)
        except OSError as error:
            return _without_views(f"the run's folder cannot be written ({error.strerror})", "")
        return views

    def _views(self, run: Repetition, progress: Callable[[float], object]) -> InsideRecord:
        course = self._repeater.course_of(run.saved)
        header, trace = events.read(run.folder / events.FILE)
        story = story_of(header, trace, course)
        if not story.lines:
            return InsideRecord()
        files = self._repeater.versions_of(run.saved).sources_of(run.test.suite)
        files = {name: file for name, file in files.items() if name.is_relative_to(self._only)}
        sources = {str(name): _lines_of(file) for name, file in files.items() if name.suffix in (".py", ".go")}
        if CodeVersions(course, submission_of(run.saved)).of(run.test) != run.saved.code:  # it was saved just now
            raise BadUsage(CODE_CHANGED)
        rows = rows_of(header, named_run(trace, course), story.lines)
        job = replace(run.job, go=run.job.go and replace(run.job.go, shares_lines=True))
        request = LookRequest(job, rows, sources, _names_by_path(files, job.path))
        result = self._ask(request, lambda time: progress(min(1.0, time / (story.end or 1.0))))
        if not result.digest or result.digest != verdict_in(trace[-1]).digest:
            raise BadUsage(ANOTHER_RUN)
        return result.record

    def _start_worker(self, saved: DeferredTrace) -> None:
        """Start the worker early, so that it loads the simulation while this process finds the test."""
        imports = saved.course, saved.submission, Path(saved.test).parent
        if imports != self._imports:
            self._worker.stop()
        self._imports = imports
        self._repeater.course_of(saved)  # the worker inherits it
        self._worker.start()

    def _ask(self, request: LookRequest, on_time: Callable[[float], object]) -> LookResult:
        """Raises `BadUsage` if the worker ends or does not answer."""
        self._worker.send(request)
        try:
            while True:
                answer = msgspec.json.decode(self._worker.wait_for_lines()[-1], type=Progress | LookResult)
                if isinstance(answer, LookResult):
                    return answer
                on_time(answer.time)
        except NoAnswer as reason:
            self._worker.stop()
            raise BadUsage(f"the repetition did not come to its end: {reason}".splitlines()[0]) from None


def _without_views(reason: object, command: str) -> InsideRecord:
    return InsideRecord(f"The report cannot show the code and the variables, because {reason}.", command)


def _lines_of(file: Path) -> list[str]:
    """Return the lines of a source file, numbered as its compiler does."""
    content = file.read_bytes()
    if file.suffix == ".py":
        with suppress(SyntaxError, UnicodeError):
            return decode_source(content).split("\n")
    return [line.removesuffix("\r") for line in content.decode("utf-8-sig", errors="replace").split("\n")]


def _names_by_path(files: dict[Path, Path], module_path: list[str]) -> dict[str, str]:
    """If the staff give their own skeleton, a server runs a copy of the user's file, in a folder of `module_path`."""
    names = {}
    for name, file in files.items():
        for path in (file, *(Path(folder, name) for folder in module_path)):
            names[os.path.realpath(path)] = str(name)
    return names
