"""`lab shrink`: make a failing run of the simulation as simple as possible, so that it is easy to understand.

A run is described by the choices whose outcome was not the simplest (`labs/cluster/choices.py`). This module leaves
out as many of them as possible. But the run must still fail in the same way, with the same kind of error at the same
line. First it tries to leave out all choices of a kind, for example all message delays. Then it tries half of
them, a quarter, and so on (delta debugging, by Zeller and Hildebrandt).

At the end, no single choice can be left out. There may still be a smaller run, because leaving out one fault can make
later faults hit other messages.
"""

import math
import shlex
from pathlib import Path
from typing import Final

from msgspec.structs import replace
from rich.console import Console

from labs.catalogue.selection import select_one
from labs.cluster.choices import Choice
from labs.cluster.outcome import Outcome
from labs.course import Course
from labs.debugger.program_shrinking import shrink_program
from labs.debugger.schedule_files import Schedule, describe_counts, job_of, kind_of, listing, run
from labs.debugger.shrinking_state import Budget, Shrinker, without
from labs.screen.animation import animated
from labs.simulation.worker_pool import SimWorker
from labs.support import awake_clock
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
    with SimWorker() as worker, animated(console.status("the failing run itself")) as status:
        first = run(worker, job, Schedule.read(schedule).choices if schedule else None)
        if first.status != "failed":
            details = f"\n{first.message}".rstrip()
            raise BadUsage(
                f"{item.name} with seed {seed} has {first.status}, so there is no failure to shrink."
                f" Run the tests to find a seed that fails{details}"
            )
        began = awake_clock.now()
        budget = Budget(max_runs=runs, deadline=began + seconds)
        if item.is_generated and schedule is None:
            job = shrink_program(worker, replace(job, episode=first.episode), first.finding, budget, status.update)
            first = run(worker, job, None)
        item = item.for_episode(first.episode)
        job = replace(job, episode=item.episode)
        by_method = replace(job, by_method=True)
        if run(worker, by_method, first.sim.choices).sim.digest != first.sim.digest:
            console.print(
                "Repeating the run gave a different run, so it cannot be shrunk. Something in it does not depend on the"
                " seed alone."
            )
            return EXIT_FAILED

        def show_progress(simpler: Outcome) -> None:
            elapsed = awake_clock.now() - began
            status.update(f"run {budget.runs}, {elapsed:.0f} s: {describe_counts(simpler.sim.choices)} left")

        shrinker = Shrinker(worker, by_method, first.finding.is_same, budget, on_simpler=show_progress)
        shrinker.best = first
        is_minimal = False
        try:
            with budget.one_pass():
                leave_out_choices(shrinker)
                is_minimal = True
        except KeyboardInterrupt:  # the smallest run so far is still useful
            budget.interrupted = True
        best = shrinker.best
        again = run(worker, job, best.sim.choices)
    if again.sim.digest != best.sim.digest:
        console.print("Repeating the shrunk run gave a different run, so nothing was saved.")
        return EXIT_FAILED
    message = item.with_episode(best.message.strip(), best.triggered, best.played)
    Schedule.of(item, patience, message, best).write(out)
    for label, size in (("before", first.sim), ("after", best.sim)):
        console.print(
            f"{label:7} {describe_counts(size.choices)}; {size.messages} messages in {size.virtual_seconds:.1f} s"
        )
    why_stopped = ""
    if not is_minimal:
        why_stopped = " (interrupted)" if budget.interrupted else " (the limit)"
    console.print(f"took    {pluralize(budget.runs, 'run')}, {awake_clock.now() - began:.0f} s{why_stopped}")
    console.print(listing(best.sim.choices) or "The test fails without any random delay or fault.")
    console.print(f"\n{message}\n")
    submission_option = f" --submission {shlex.quote(display_path(submission))}" if submission else ""
    console.print(f"replay  {command()} replay {shlex.quote(display_path(out))}{submission_option}")
    return EXIT_INTERRUPTED if budget.interrupted else EXIT_PASSED


def leave_out_choices(shrinker: Shrinker) -> None:
    """Simplify the best run until no single choice, and no part of a message fault, can be left out."""
    shrinker.fails_with([])
    pieces = 1
    while True:
        before = shrinker.choices
        sizes = [_thin_out(shrinker, kind, pieces) for kind in SHRINK_ORDER]
        pieces *= 2
        if max(sizes) <= 1:  # this round has tried to leave out each single choice
            _simplify_message_faults(shrinker)
            if shrinker.choices == before:
                return


def _thin_out(shrinker: Shrinker, kind: str, pieces: int) -> int:
    """Divide the choices of a kind into pieces, and try to leave out each piece. Return the size of a piece."""
    size = math.ceil(len(_choices_of(shrinker, kind)) / pieces)
    start = 0
    while piece := _choices_of(shrinker, kind)[start : start + size]:
        if not shrinker.fails_with(without(shrinker.choices, piece)):
            start += size
    return size


def _choices_of(shrinker: Shrinker, kind: str) -> list[Choice]:
    return [choice for choice in shrinker.choices if kind_of(choice) == kind]


def _simplify_message_faults(shrinker: Shrinker) -> None:
    """Try to leave out each part of a message fault that has several, such as a delay and a lost reply."""
    for choice in _choices_of(shrinker, "message faults"):
        for place, simplest_part in enumerate(choice.simplest):
            value = [*choice.value[:place], simplest_part, *choice.value[place + 1 :]]
            if value not in (choice.value, choice.simplest):
                simpler = replace(choice, value=value)
                shrinker.fails_with([simpler if other.key == choice.key else other for other in shrinker.choices])
