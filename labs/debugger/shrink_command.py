"""`lab shrink`: make a failing run of the simulation smaller, save it, and tell its story.

The search begins where that of `lab test` ends: at its saved run, or else by doing the same search (`fault_search`).
"""

import dataclasses
from collections.abc import Callable
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final, NamedTuple

from msgspec.structs import replace
from rich.console import Console
from rich.text import Text

from labs.catalogue.course_overrides import course_tests
from labs.catalogue.graded_item import GradedItem
from labs.catalogue.selection import select_one
from labs.cluster.choices import Choice
from labs.cluster.outcome import Outcome
from labs.cluster.programs import SEPARATOR
from labs.course import Course
from labs.debugger.fault_descriptions import faults_of_run
from labs.debugger.fault_search import FaultSearch, find_needed
from labs.debugger.program_shrinking import shrink_program
from labs.debugger.schedule_files import Schedule, describe_counts, job_of, replay_command, run
from labs.debugger.shrinking import MAX_RUNS_WITHOUT_GAIN, MIN_GAIN, EarlyStop, leave_out_choices
from labs.debugger.shrinking_state import Budget, Shrinker
from labs.runner.failure_artifacts import save_artifacts
from labs.runner.failures import failure_of
from labs.screen import failure_text
from labs.screen.animation import animated
from labs.screen.last_screen import story_width
from labs.screen.run_command import terminal
from labs.simulation.job import SimJob
from labs.simulation.worker_pool import SimWorker
from labs.story import attach_to_failure
from labs.support import awake_clock
from labs.support.exit_status import EXIT_FAILED, EXIT_INTERRUPTED, EXIT_PASSED, BadUsage
from labs.support.paths import runs_folder
from labs.support.text import pluralize
from labs.traces import events

DEFAULT_RUNS: Final = 2000
DEFAULT_SECONDS: Final = 300.0
NOT_REPEATABLE: Final = (
    "Repeating the run gave a different run, so it cannot be shrunk. Something in it does not depend on the seed alone."
)


class _NotRepeatable(Exception):
    """A run with the same choices was a different run."""


class _Result(NamedTuple):
    """What a search has found."""

    job: SimJob
    best: Outcome
    needed: list[Choice]
    """The choices of `best` without which the test passes."""
    runs: int
    note: str
    """Why the search has ended before its last try. Empty if it has tried everything."""
    interrupted: bool


def shrink(
    course: Course,
    test: str,
    seed: int,
    out: Path | None,
    submission: Path | None = None,
    runs: int | None = None,
    seconds: float | None = None,
    patience: float = 1.0,
    episode: str | None = None,
    schedule: Path | None = None,
) -> int:
    """Find a simpler run that fails like the run with this seed, save it in `out`, and print its story.

    `runs` and `seconds` limit the search. Without both, it also stops when it gains little. With a `schedule`, it
    begins at that saved run.

    After Ctrl-C, the smallest run so far is saved. Return the exit status: 0 if the search ended without an error.
    Raises `BadUsage`.
    """
    item = select_one(course, test).for_episode(episode)
    job = job_of(course, item, seed, submission, patience)
    out = _output_file(out)
    with terminal() as console, SimWorker() as worker:
        try:
            with animated(console.status("the failing run itself")) as status:
                first = _failing_run(worker, job, item, schedule)
                began = awake_clock.now()
                search = _Search(worker, item, runs, seconds, status.update)
                result = search.run(job, first, is_simplified=schedule is not None)
        except _NotRepeatable:
            _print(console, [Text(NOT_REPEATABLE)])
            return EXIT_FAILED
        item = item.for_episode(result.best.episode)
        # Save first: recording the story takes seconds, and Ctrl-C must not cost the result.
        Schedule.of(item, patience, failure_of(item, result.best).message, result.best).write(out)
        _print(console, [*map(Text, _summary(item, first, result, awake_clock.now() - began)), Text()])
        exit_status = _tell_story(console, worker, course, item, result)
        if exit_status == EXIT_FAILED:
            if out.is_file():  # it may be /dev/null
                out.unlink()
            return EXIT_FAILED
        _print(console, [Text(), Text(f"replay  {replay_command(out, submission)}", "bold")])
    return EXIT_INTERRUPTED if result.interrupted else exit_status


def _output_file(out: Path | None) -> Path:
    if out is None:
        out = runs_folder() / "shrunk.json"
        out.parent.mkdir(exist_ok=True)
    if not out.absolute().parent.is_dir():
        raise BadUsage(f"cannot write {out}: there is no folder {out.absolute().parent}")
    return out


def _failing_run(worker: SimWorker, job: SimJob, item: GradedItem, schedule: Path | None) -> Outcome:
    first = run(worker, job, Schedule.read(schedule).choices if schedule else None)
    if first.status != "failed":
        details = f"\n{first.message}".rstrip()
        raise BadUsage(
            f"{item.name} with seed {job.seeds[0]} has {first.status}, so there is no failure to shrink."
            f" Run the tests to find a seed that fails{details}"
        )
    return first


def _repeat(worker: SimWorker, job: SimJob, outcome: Outcome, folder: Path | None = None) -> Outcome:
    """Run the choices of `outcome` again, with a trace if there is a `folder`. Raises `_NotRepeatable`."""
    again = run(worker, job, outcome.sim.choices, folder)
    if again.sim.digest != outcome.sim.digest:
        raise _NotRepeatable
    return again


class _Search:
    """The passes of `lab shrink`, which share its limits."""

    def __init__(
        self,
        worker: SimWorker,
        item: GradedItem,
        runs: int | None,
        seconds: float | None,
        progress: Callable[[str], object],
    ) -> None:
        self._worker = worker
        self._item = item
        self._progress = progress
        self._stops_early = runs is None and seconds is None
        deadline = awake_clock.now() + (DEFAULT_SECONDS if seconds is None else seconds)
        self._budget = Budget(max_runs=runs or DEFAULT_RUNS, deadline=deadline)

    def run(self, job: SimJob, first: Outcome, is_simplified: bool) -> _Result:
        """Shrink the job's run `first`. If it `is_simplified`, `lab test` has done the first passes already."""
        job = replace(job, episode=self._item.for_episode(first.episode).episode)
        if self._item.is_generated and not is_simplified:
            job = shrink_program(self._worker, job, first.finding, self._budget, self._progress)
            first = run(self._worker, job, None)
        _repeat(self._worker, replace(job, by_method=True), first)
        return self._leave_out_choices(job, first if is_simplified else self._leave_out_faults(job, first))

    def _leave_out_faults(self, job: SimJob, first: Outcome) -> Outcome:
        self._budget = dataclasses.replace(self._budget, work=0)  # as in `lab test`, the program's work does not count
        search = FaultSearch(self._worker, job, failure_of(self._item, first), self._progress, self._budget)
        with self._budget.until_interrupted():
            search.run()
        return search.best or first

    def _leave_out_choices(self, job: SimJob, start: Outcome) -> _Result:
        budget = self._budget
        early_stop = EarlyStop(budget)

        def on_simpler(simpler: Outcome) -> None:
            self._progress(f"run {budget.runs}: {_choices_in_words(simpler)} left")
            if self._stops_early:
                early_stop.note(simpler)

        by_method = replace(job, by_method=True)
        shrinker = Shrinker(self._worker, by_method, start.finding.is_same, budget, on_simpler=on_simpler)
        shrinker.best = start
        is_complete = False
        with budget.until_interrupted(), budget.one_pass():
            on_simpler(start)
            leave_out_choices(shrinker)
            is_complete = True
        note = "" if is_complete else _why_stopped(budget)
        needed: list[Choice] = []
        with budget.until_interrupted():
            needed = find_needed(shrinker)
        return _Result(job, shrinker.best, needed, budget.runs, note, budget.interrupted)


def _why_stopped(budget: Budget) -> str:
    """Say what has ended the current pass."""
    if budget.interrupted:
        return "Stopped by Ctrl-C."
    if budget.runs >= budget.last_run_of_pass:
        return (
            f"Stopped early, because the last {MAX_RUNS_WITHOUT_GAIN} runs removed less than {MIN_GAIN:.0%} "
            f"of the delays, faults and steps.\nTo search longer, add --runs {DEFAULT_RUNS}."
        )
    return f"Stopped at the limit, which {'--runs' if budget.runs >= budget.max_runs else '--seconds'} changes."


# --- the output ------------------------------------------------------------------------------------------------------


def _summary(item: GradedItem, first: Outcome, result: _Result, seconds: float) -> list[str]:
    """Return the lines that compare the first run with the best one."""
    before, after = _size(item, first), _size(item, result.best)
    if before != after:
        lines = [f"before  {before}", f"after   {after}"]
    elif first.sim.choices or item.is_generated:
        lines = ["No smaller run was found.", f"size    {after}"]
    else:
        return ["There is nothing to shrink: the test fails without any random delay or fault."]
    return [*lines, f"took    {pluralize(result.runs, 'run')}, {seconds:.0f} s", *result.note.splitlines()]


def _size(item: GradedItem, outcome: Outcome) -> str:
    program = f"a program of {pluralize(outcome.episode.count(SEPARATOR), 'step')}, " if item.is_generated else ""
    messages = pluralize(outcome.sim.messages, "message")
    return f"{program}{_choices_in_words(outcome)}; {messages} in {outcome.sim.virtual_seconds:.1f} s"


def _choices_in_words(outcome: Outcome) -> str:
    return describe_counts(outcome.sim.choices) if outcome.sim.choices else "no random delays or faults"


def _tell_story(console: Console, worker: SimWorker, course: Course, item: GradedItem, result: _Result) -> int:
    """Repeat the best run with a trace, and print its story. Return the exit status."""
    try:
        with TemporaryDirectory() as scratch:
            traced = _repeat(worker, result.job, result.best, Path(scratch))
            _print(console, _story(console, course, item, traced, result.needed, Path(scratch, str(traced.seed))))
    except _NotRepeatable:
        _print(console, [Text("Repeating the shrunk run gave a different run, so it was not kept.")])
        return EXIT_FAILED
    except KeyboardInterrupt:
        return EXIT_INTERRUPTED
    return EXIT_PASSED


def _story(
    console: Console, course: Course, item: GradedItem, outcome: Outcome, needed: list[Choice], folder: Path
) -> list[Text]:
    """Return the failure of a run as `lab test` shows it. The run has left its trace in `folder`."""
    failure = failure_of(item, replace(outcome, folder=str(folder)))
    if (folder / events.FILE).exists():
        _, trace = events.read(folder / events.FILE)
        save_artifacts(item, outcome, folder, faults_of_run(outcome, needed, trace))
    prints = None
    if recorded := attach_to_failure.recorded_run(failure, course):
        failure, prints = attach_to_failure.explain(failure, *recorded, course, story_width(console))
    if prints is not None:
        prints = prints._replace(advice="replay with --out DIR to save all")
    output = failure_text.format_output(console, failure, prints, in_detail=False, show_output=False)
    attempt = replace(course_tests(course).blank(item), failure=failure)
    return failure_text.format_failure(console, attempt, output, in_detail=False, has_hint=False)


def _print(console: Console, lines: list[Text]) -> None:
    for line in lines:
        console.print(line, soft_wrap=True)  # a command with line breaks could not be copied
