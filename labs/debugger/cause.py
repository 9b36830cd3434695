"""After a test has failed in the simulation: find the simplest run in which it fails, and the nearest one that passes.

`lab test` does this for one of the failures, for only a few seconds. Then `labs/story` tells what
happened in the simplest run.

The first try has no random delays and no random faults. If the test fails even then, this run is the simplest.
Otherwise the failure needs some delays or faults. Then the search leaves out as many as possible, like `lab shrink`.
Among the rest, it finds one delay or fault without which the test passes, like `diverge` in `lab debug`.
"""

import time
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Final, NamedTuple

import msgspec
from msgspec.structs import replace

from labs.course import Course
from labs.debugger.divergence import TurningPoint, simple, turning_point
from labs.debugger.schedules import (
    DELAYS,
    NOTHING,
    STEPS,
    Schedule,
    count,
    job_of,
    kind_of,
    outcome_of,
    run,
    subject_of,
)
from labs.debugger.shrinking import Shrinker
from labs.runner.failures import failure_of, keep, verdict_of
from labs.runner.options import TestOptions
from labs.runner.selection import select_one
from labs.scoring.results import Failure
from labs.simulation.choices import LOCK, Choice
from labs.simulation.errors import Runaway
from labs.simulation.one_run import Outcome
from labs.simulation.workers import SimWorker
from labs.story.telling import story_of
from labs.support.usage import BadUsage
from labs.traces import events
from labs.traces.events import Event

SECONDS: Final = 8.0
"""No new run begins after this many seconds."""
FOR_SHRINKING: Final = 0.6
"""The fraction of the remaining time that shrinking may take. The rest is for finding a run that passes."""
FOLDER: Final = "simplest"
"""The folder of the simplest run, inside the folder of the failed run."""
SCHEDULE: Final = "run.json"
"""The file with the choices of the simplest run, for `lab replay` and `lab debug`."""
MOST_RUNS: Final = 2000
"""Shrinking tries at most this many runs."""
ROUNDING: Final = 1e-6
"""A trace has times in whole microseconds."""

Play = Callable[[Sequence[Choice] | None], Outcome]
"""Runs the test with these choices. With None instead of a list, all choices are drawn at random from the seed."""


class Simplest(NamedTuple):
    """The simplest run that was found in which the test fails."""

    outcome: Outcome
    turning: TurningPoint | None = None
    """A choice without which the test passes. None if there is none, or if there was no time to find one."""


class _OutOfTime(Exception):
    """The search has taken `SECONDS`."""


def simplify(options: TestOptions, test: str, failure: Failure, progress: Callable[[str], object]) -> Failure | None:
    """Return the failure of the simplest run that was found, with its files in a new folder.

    `test` is the id of the test. Return None if the failure cannot be repeated. `progress` gets a text for each step.
    """
    course, patience = options.course, options.patience
    try:
        item = select_one(course, str(course.locate(test))).playing(failure.episode)
        job = job_of(course, item, failure.seed, options.submission, patience)
    except BadUsage:
        return None
    if job.go and failure.finding.error == Runaway.__name__:
        return None  # each run would take seconds, and the watchdog would end it at another moment
    with SimWorker() as worker:
        play = partial(run, worker, job)
        found = search(play, progress, finds_turning=not item.episode)
        if found is None:
            return None
        folder = Path(failure.folder) / FOLDER
        outcome = play(found.outcome.choices, folder)
    seed_folder = folder / str(failure.seed)
    if outcome.digest != found.outcome.digest or not (seed_folder / events.FILE).exists():
        return None
    simplest = failure_of(item, outcome, failure.replay, str(seed_folder))
    simplest.debug, simplest.repeats = failure.debug, failure.repeats
    if found.turning is not None:
        simplest = _with_turning(simplest, found.turning, outcome, course)
    keep(outcome, seed_folder, simplest)
    Schedule.of(item, patience, simplest.message, outcome).write(seed_folder / SCHEDULE)
    return simplest


def search(
    play: Play, progress: Callable[[str], object], seconds: float = SECONDS, finds_turning: bool = True
) -> Simplest | None:
    """Find the simplest run in which the test fails. Return None if the failure cannot be repeated.

    If `finds_turning` is true, also look for a choice without which the test passes. A sweep does not need that: its
    episode is the cause, and a random delay only shifts the times.
    """
    began = time.monotonic()
    progress("trying the test without random delays and faults")
    plain = play([])
    if plain.status != "passed":
        return Simplest(plain) if plain.status == "failed" else None
    progress("repeating the failed run")
    first = play(None)
    if first.status != "failed":
        return None
    seconds_left = seconds - (time.monotonic() - began)
    shrinker = Shrinker(
        play,
        first,
        MOST_RUNS,
        seconds_left * FOR_SHRINKING,
        lambda text: progress(f"looking for a simpler run: {text}"),
    )
    best = shrinker.shrink()
    if not finds_turning:
        return Simplest(best)
    steps = [choice for choice in best.choices if kind_of(choice) == STEPS]  # without these, there is nothing to test
    delays_and_faults = [choice for choice in best.choices if kind_of(choice) != STEPS]

    def passes(choices: Sequence[Choice]) -> bool:
        if time.monotonic() - began > seconds:
            raise _OutOfTime
        progress(f"looking for a run that passes, with {len(choices)} of {count(delays_and_faults)}")
        return play([*steps, *choices]).status == "passed"

    try:
        if passes([]):
            return Simplest(best, turning_point(delays_and_faults, passes))
    except _OutOfTime:
        pass
    return Simplest(best)


def _with_turning(failure: Failure, turning: TurningPoint, outcome: Outcome, course: Course) -> Failure:
    """Return the failure with a sentence about the choice without which the test passes.

    Add no sentence if the choice is the delay of a message that is not in the story. Such a delay only shifts the times
    of other messages.
    """
    header, recorded = events.read(Path(failure.folder) / events.FILE)
    message = _message_of(turning.choice, recorded)
    if message is not None and kind_of(turning.choice) == DELAYS:
        verdict = verdict_of(outcome.status, outcome.virtual_seconds, failure)
        verdict.body = msgspec.to_builtins(verdict.body)
        if not any(message.id in line.calls for line in story_of(header, [*recorded, verdict], course).lines):
            return failure
    return replace(failure, parting=_parting(turning, message), turning=message.id if message else 0)


def _message_of(choice: Choice, recorded: Sequence[Event]) -> Event | None:
    """Return the request or the reply that a choice is about, if it is about one."""
    src, _, dst = subject_of(choice).partition(" > ")
    ways = ("request", src, dst), ("reply", dst, src)
    for event in recorded:
        if abs(event.t - choice.time) < ROUNDING and (event.kind, event.src, event.dst) in ways:
            return event
    return None


def _parting(turning: TurningPoint, sent: Event | None) -> str:
    """Return the sentence about the choice without which the test passes. `sent` is the choice's message, if any."""
    choice = turning.choice
    message = subject = subject_of(choice)
    if sent is not None and sent.kind == "request":
        message = f"{sent.method} from {sent.src} to {sent.dst}"
    elif sent is not None:
        message = f"the reply of {sent.dst} to the {sent.method} from {sent.src}"
    further_condition = "" if turning.alone else ", and if no random delay or fault comes after it"
    when_failing = outcome_of(choice)
    when_passing = outcome_of(simple(choice))
    at_time = f"At {choice.time:.4f} s"
    if choice.of.startswith(LOCK):
        return f"{at_time}, {subject} {when_failing}. If it comes on time{further_condition}, the test passes."
    if when_passing == NOTHING:
        return f"{at_time}, there is this fault: {when_failing}. If there is none{further_condition}, the test passes."
    return f"{at_time}, {message} {when_failing}. If it {when_passing}{further_condition}, the test passes."
