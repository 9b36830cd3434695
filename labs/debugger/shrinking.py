"""`lab shrink`: make a failing run of the simulation as simple as possible, so that it is easy to understand.

A run is described by the choices whose outcome was not the simplest (`labs/simulation/choices.py`). This module leaves
out as many of them as possible. But the run must still fail in the same way, with the same kind of error at the same
line. First it tries to leave out all choices of a kind, for example all message delays. Then it tries half of
them, a quarter, and so on (delta debugging, by Zeller and Hildebrandt).

At the end, no single choice can be left out. There may still be a smaller run, because leaving out one fault can make
later faults hit other messages.
"""

import math
import shlex
import time
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any, Final

from msgspec.structs import replace
from rich.console import Console

from labs.course import Course
from labs.debugger.program_shrinking import ProgramShrinker
from labs.debugger.schedule_files import Schedule, describe_counts, job_of, kind_of, listing, run
from labs.runner.selection import select_one
from labs.simulation.choices import Choice
from labs.simulation.one_run import Outcome
from labs.simulation.worker_pool import SimWorker
from labs.support.exit_status import EXIT_FAILED, EXIT_INTERRUPTED, EXIT_PASSED, BadUsage
from labs.support.paths import command, display_path, runs_folder
from labs.support.text import pluralize

SHRINK_ORDER: Final = (
    "late locks",
    "message delays",
    "disk events",
    "server and link faults",
    "test steps",
    "message faults",
)
"""The order in which kinds of choices are left out. Kinds whose choices influence many other choices come first."""


def shrink(
    course: Course,
    test: str,
    seed: int,
    out: Path | None,
    submission: Path | None = None,
    runs: int = 2000,
    seconds: float = 300.0,
    patience: float = 1.0,
    episode: str | None = None,
    schedule: Path | None = None,
) -> int:
    """Find a simpler run that fails in the same way as the run with this seed, and save it in `out`.

    `runs` and `seconds` limit the search. With a `schedule`, the search begins at that saved run.

    After Ctrl-C, the smallest run so far is saved. Return the exit status: 0 if the search ended without an error.
    Raises `BadUsage`.
    """
    item = select_one(course, test).for_episode(episode)
    job = job_of(course, item, seed, submission, patience)
    if out is None:
        out = runs_folder() / "shrunk.json"
        out.parent.mkdir(exist_ok=True)
    if not out.absolute().parent.is_dir():
        raise BadUsage(f"cannot write {out}: there is no folder {out.absolute().parent}")
    console = Console(highlight=False, markup=False, soft_wrap=True)
    with SimWorker() as worker, console.status("the failing run itself") as status:
        first = run(worker, job, Schedule.read(schedule).choices if schedule else None)
        if first.status != "failed":
            details = f"\n{first.message}".rstrip()
            raise BadUsage(
                f"{item.name} with seed {seed} has {first.status}, so there is no failure to shrink."
                f" Run the tests to find a seed that fails{details}"
            )
        began, program_runs, interrupted = time.monotonic(), 0, False
        if item.is_generated and schedule is None:
            of_program = ProgramShrinker(worker, replace(job, episode=first.episode), first.finding, status.update)
            job = of_program.shrink(runs, seconds)
            program_runs, interrupted = of_program.runs, of_program.interrupted
            seconds -= time.monotonic() - began
            first = run(worker, job, None)
        item = item.for_episode(first.episode)
        job = replace(job, episode=item.episode)
        trial = partial(run, worker, replace(job, by_method=True))
        if trial(first.choices).digest != first.digest:
            console.print(
                "Repeating the run gave a different run, so it cannot be shrunk. Something in it does not depend on the"
                " seed alone."
            )
            return EXIT_FAILED
        shrinker = Shrinker(trial, first, 0 if interrupted else runs - program_runs, seconds, status.update)
        try:
            shrinker.shrink()
        except KeyboardInterrupt:  # the smallest run so far is still useful
            interrupted = True
        best = shrinker.best
        again = run(worker, job, best.choices)
    if again.digest != best.digest:
        console.print("Repeating the shrunk run gave a different run, so nothing was saved.")
        return EXIT_FAILED
    message = item.with_episode(best.message.strip(), best.triggered, best.played)
    Schedule.of(item, patience, message, best).write(out)
    console.print(
        f"before  {describe_counts(first.choices)}; {first.messages} messages in {first.virtual_seconds:.1f} s"
    )
    console.print(f"after   {describe_counts(best.choices)}; {best.messages} messages in {best.virtual_seconds:.1f} s")
    why_stopped = ""
    if not shrinker.done:
        why_stopped = " (interrupted)" if interrupted else " (the limit)"
    all_runs = pluralize(program_runs + shrinker.runs, "run")
    console.print(f"took    {all_runs}, {time.monotonic() - began:.0f} s{why_stopped}")
    console.print(listing(best.choices) or "The test fails without any random delay or fault.")
    console.print(f"\n{message}\n")
    submission_option = f" --submission {shlex.quote(display_path(submission))}" if submission else ""
    console.print(f"replay  {command()} replay {shlex.quote(display_path(out))}{submission_option}")
    return EXIT_INTERRUPTED if interrupted else EXIT_PASSED


class Shrinker:
    """Searches for a smaller run that still fails, and keeps the smallest one so far."""

    def __init__(
        self,
        trial: Callable[[Sequence[Choice]], Outcome],
        failure: Outcome,
        runs: int,
        seconds: float,
        progress: Callable[[str], Any] = lambda text: None,
    ) -> None:
        self.best = failure
        self.runs = 0
        self.done = False
        """Whether all remaining choices are needed for the failure. If this is False at the end, a limit was reached
        first."""
        self._trial = trial
        self._signature = failure.finding.signature
        self._max_runs = runs
        self._max_seconds = seconds
        self._began = time.monotonic()
        self._progress = progress
        self._tried: set[str] = set()

    @property
    def elapsed(self) -> float:
        """Seconds since the search began."""
        return time.monotonic() - self._began

    @property
    def spent(self) -> bool:
        """Whether the limit of runs or of seconds is reached."""
        return self.runs >= self._max_runs or self.elapsed >= self._max_seconds

    def shrink(self) -> Outcome:
        """Return the smallest run found that still fails in the same way."""
        self._fails([])  # first try to leave out all choices; this sets `best` if the run still fails
        pieces = 1
        while not self.spent and not self.done:
            before = self.best.choices
            sizes = [self._thin_out(kind, pieces) for kind in SHRINK_ORDER]
            pieces *= 2
            if max(sizes) <= 1:  # this round has tried to leave out each single choice
                self._simplify()
                self.done = self.best.choices == before and not self.spent
        return self.best

    def _fails(self, choices: list[Choice]) -> bool:
        """Whether a run with these choices fails in the same way as the original run.

        If so, keep it as the smallest so far.
        """
        key = repr([(choice.key, choice.value) for choice in choices])
        if self.spent or key in self._tried:
            return False
        self._tried.add(key)
        self.runs += 1
        outcome = self._trial(choices)
        if outcome.status != "failed" or outcome.finding.signature != self._signature:
            return False
        self.best = outcome
        self._progress(f"run {self.runs}, {self.elapsed:.0f} s: {describe_counts(outcome.choices)} left")
        return True

    def _thin_out(self, kind: str, pieces: int) -> int:
        """Divide the choices of a kind into pieces, and try to leave out each piece. Return the size of a piece."""
        size = math.ceil(len(self._choices_of(kind)) / pieces)
        start = 0
        while start < len(self._choices_of(kind)) and not self.spent:
            piece = self._choices_of(kind)[start : start + size]
            left_out = {choice.key for choice in piece}
            kept = [choice for choice in self.best.choices if choice.key not in left_out]
            if not self._fails(kept):
                start += size
        return size

    def _choices_of(self, kind: str) -> list[Choice]:
        return [choice for choice in self.best.choices if kind_of(choice) == kind]

    def _simplify(self) -> None:
        """Try to leave out each part of a message fault that has several, such as a delay and a lost reply."""
        for choice in self._choices_of("message faults"):
            for place, simplest_part in enumerate(choice.simplest):
                value = [*choice.value[:place], simplest_part, *choice.value[place + 1 :]]
                if value not in (choice.value, choice.simplest):
                    simpler = replace(choice, value=value)
                    self._fails([simpler if other.key == choice.key else other for other in self.best.choices])
