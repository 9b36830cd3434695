"""Record the traces that `lab test` has deferred, by simulating their failures again.

A trace is kept only if it shows the run that has failed. So the code must be unchanged, and the new run must end with
the same error after the same number of steps. For these failures, that is also the check that a seed repeats its run.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from contextlib import ExitStack
from itertools import groupby
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from msgspec.structs import replace
from rich.console import Console

from labs.cluster.outcome import Outcome
from labs.course import Course
from labs.debugger.repetitions import Repeater, Repetition, read_own
from labs.runner.failure_artifacts import save_artifacts
from labs.runner.options import TestOptions
from labs.screen.animation import animated
from labs.simulation.errors import Runaway
from labs.simulation.worker_pool import SimWorker
from labs.support import compressed
from labs.support.exit_status import BadUsage, interruptible
from labs.support.text import pluralize, printable
from labs.traces import deferred, events
from labs.traces.deferred import DeferredTrace

MAX_TOTAL_STEPS: Final = 900_000
"""The runs of a folder are recorded up to this many steps. A step takes about 50 bytes, so they fill a report."""
WATCHDOG_STEPS: Final = 100_000
"""A run that a watchdog has to end counts as this many more steps, because it takes at least a second."""

NOT_REPEATED: Final = "the seed now gives another run: a file has changed, or the seed does not decide everything"


def record(place: Path, course: Course) -> None:
    """Record the deferred traces in a folder, the most important first. Ctrl-C skips the rest.

    If one cannot be recorded, say why on standard error. Raise `BadUsage` instead if `place` then has no trace at all.
    """
    console = Console(stderr=True, highlight=False, markup=False, soft_wrap=True)
    recorder = _TraceRecorder(course)
    try:
        with interruptible(), animated(console.status("recording traces (Ctrl-C skips this)")) as status:
            recordings = list(recorder.prepare(deferred.folders_in(place, with_recorded=True)))
            for done, _ in enumerate(recorder.run(recordings), start=1):
                status.update(f"recording traces: {done} of {len(recordings)} (Ctrl-C skips the others)")
    except KeyboardInterrupt:
        if not _has_trace(place):
            raise
    notes = [_note(reason, replays) for reason, replays in recorder.problems.items()]
    if notes and not _has_trace(place):
        raise BadUsage(notes[0])
    for note in notes:
        console.print(note[0].upper() + note[1:])
    if recorder.left_out:
        left_out = pluralize(recorder.left_out, "more failure")
        console.print(f"To save time and space, no trace was recorded for {left_out}. To see one, name its folder.")


def _has_trace(place: Path) -> bool:
    return place.is_file() or bool(compressed.find(place, events.FILE))


def _note(reason: str, replays: list[str]) -> str:
    advice = "Run the tests again."
    if len(replays) == 1 and replays[0]:
        advice = f"Run the test again: {replays[0]}"
    return printable(f"no trace can be recorded for {pluralize(len(replays), 'failure')}, because {reason}. {advice}")


def cost_of(saved: DeferredTrace) -> int:
    """Return the work of repeating a run, in steps."""
    error, _ = saved.signature
    needs_watchdog = error == Runaway.__name__ and not saved.busy
    return saved.steps + WATCHDOG_STEPS if needs_watchdog else saved.steps


class _TraceRecorder:
    """Records some deferred traces, and collects the reasons why others cannot be recorded."""

    def __init__(self, course: Course) -> None:
        self.problems: defaultdict[str, list[str]] = defaultdict(list)
        """For each reason, the replay commands of the failures that have no trace because of it."""
        self.left_out = 0
        """The number of deferred traces beyond `MAX_TOTAL_STEPS`."""
        self._repeater = Repeater(course)

    def prepare(self, folders: Iterable[Path]) -> Iterator[Repetition]:
        """Yield the runs to record, in the order of their tests, until they have `MAX_TOTAL_STEPS`."""
        steps = 0
        for folder, saved in sorted(self._read(folders), key=lambda each: each[1].rank):
            if not deferred.is_deferred(folder):
                steps += cost_of(saved)  # otherwise each `lab show` would record more
            elif steps >= MAX_TOTAL_STEPS:
                self.left_out += 1
            else:
                try:
                    yield self._repeater.prepare(folder, saved)
                    steps += cost_of(saved)
                except BadUsage as error:
                    self.problems[str(error)].append(saved.replay)

    def _read(self, folders: Iterable[Path]) -> Iterator[tuple[Path, DeferredTrace]]:
        for folder in folders:
            try:
                yield folder, read_own(folder)
            except BadUsage as error:
                if deferred.is_deferred(folder):
                    self.problems[str(error)].append("")

    def run(self, recordings: list[Repetition]) -> Iterator[None]:
        """Simulate the runs on all cores, and keep their traces. Yield after each."""
        for _, of_course in groupby(recordings, lambda each: each.saved.course):
            yield from self._run_of_one_course(list(of_course))

    def _run_of_one_course(self, recordings: list[Repetition]) -> Iterator[None]:
        course = self._repeater.course_of(recordings[0].saved)  # the workers inherit it
        with ExitStack() as stack:
            # A trace gets its name only when it is complete, because another command may be reading the folder.
            by_scratch = {}
            for each in recordings:
                try:
                    by_scratch[stack.enter_context(TemporaryDirectory(prefix=".", dir=each.folder))] = each
                except OSError as error:
                    self._note_write_error(each, error)
            workers = stack.enter_context(SimWorker(TestOptions(course=course).sim_workers))
            jobs = [replace(each.job, folder=scratch) for scratch, each in by_scratch.items()]
            for job, outcome in workers.run_jobs(jobs):
                self._keep(by_scratch[str(job.folder)], outcome, Path(str(job.folder), str(outcome.seed)))
                yield

    def _keep(self, recording: Repetition, outcome: Outcome, scratch: Path) -> None:
        """If the run has failed as before, move its trace from the folder `scratch` to that of the failure."""
        folder, saved, test, _ = recording
        # How far an endless loop gets before the watchdog ends it depends on the machine.
        is_as_long = outcome.sim.steps == saved.steps or outcome.sim.runaway
        if outcome.status != "failed" or outcome.finding.signature != saved.signature or not is_as_long:
            self.problems[NOT_REPEATED].append(saved.replay)
            return
        try:
            save_artifacts(test, outcome, scratch)
            (scratch / events.FILE).replace(folder / events.FILE)
        except OSError as error:
            self._note_write_error(recording, error)

    def _note_write_error(self, recording: Repetition, error: OSError) -> None:
        self.problems[f"the run's folder cannot be written ({error.strerror})"].append(recording.saved.replay)
