"""`lab test --for TIME`: show a search with new seeds.

After a failure, the same test runs with the same seed once more, as an ordinary `lab test`, which explains the failure.
"""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Final

from rich.console import Console
from rich.text import Text

from labs.machine import blame
from labs.runner import repeat_commands
from labs.runner.options import TestOptions
from labs.runner.seed_search import SeedSearch
from labs.scoring.results import Failure
from labs.screen import run_command
from labs.screen.animation import animated
from labs.screen.next_steps import NextSteps
from labs.support import awake_clock
from labs.support.exit_status import EXIT_FAILED, EXIT_INTERRUPTED, EXIT_PASSED, BadUsage, LimitReached, interruptible
from labs.support.text import pluralize

MIN_SHRINKING_SHARE: Final = 0.1
"""Shrinking gets the rest of the time. After a late failure, it gets at least this share of the whole time."""


def search(options: TestOptions, seconds: float, simplify: Callable[..., Failure | None]) -> int:
    """Look for a failure for this many seconds, and explain it. Return the exit status. Raises `BadUsage`.

    `simplify` is a `Simplifier` that also takes a `deadline`.
    """
    _check(options)
    until = awake_clock.now() + seconds
    console = Console(highlight=False, soft_wrap=True)
    seed_search = SeedSearch(options)
    try:
        with interruptible(), animated(console.status("")) as progress:
            seed_search.run(until, lambda: progress.update(_progress(seed_search, until)))
    except KeyboardInterrupt:
        console.print(f"interrupted: {_summary(seed_search)}")
        return EXIT_INTERRUPTED
    console.print(_summary(seed_search))
    if seed_search.failed is None:
        for line in _open_failure(options, seed_search):
            console.print(line)
        return EXIT_PASSED
    item, outcome = seed_search.failed
    if outcome.status == "error" and (excuse := blame.excuse_for_error(outcome.message)):
        raise LimitReached(excuse.reason)
    seeds = outcome.sim.seeds_needed or None
    again = replace(options, targets=(item.target,), keyword=None, seed=outcome.seed, seeds=seeds)
    again = replace(again, episode=outcome.episode or None)
    deadline = max(until, awake_clock.now() + MIN_SHRINKING_SHARE * seconds)
    status = run_command.run(again, partial(simplify, deadline=deadline))
    if status == EXIT_PASSED:
        console.print(f"The failure did not repeat. In the search, it was this:\n{outcome.message}", markup=False)
    elif item.is_generated and awake_clock.now() >= deadline:
        console.print("The time is over. To shrink this program without a time limit:")
        console.print(f"shrink  {repeat_commands.replay(item, options, 'sim', outcome.seed)}", markup=False)
    return status or EXIT_FAILED


def _check(options: TestOptions) -> None:
    """Raise `BadUsage` if another option makes no sense together with `--for`."""
    if options.world != "sim":
        raise BadUsage("--for is for the simulation: use --world sim")
    if options.seeds is not None:
        raise BadUsage("choose either --seeds N or --for TIME")
    for option in ("json", "junit"):
        if getattr(options, option) is not None:
            raise BadUsage(f"--{option} does not work with --for, because the number of runs depends on the time")
    if options.episode:
        raise BadUsage("--for does not work with --episode: use --seeds N")
    if options.coverage:
        raise BadUsage("--coverage does not work with --for: use --seeds N")


def _progress(search: SeedSearch, until: float) -> str:
    return f"{search.runs:,} runs passed, {max(0.0, until - awake_clock.now()):.0f} s left"


def _open_failure(options: TestOptions, search: SeedSearch) -> list[Text]:
    """Say so if one of the tests has an open failure, which the search has not found again."""
    steps = NextSteps(options, search.record)
    for item in search.items.values():
        if lines := steps.open_failure(item, "sim"):
            return lines
    return []


def _summary(search: SeedSearch) -> str:
    """Say how many runs have passed. Unless one has failed, also say what is left for the next search."""
    passed = _passed_runs(search)
    if search.failed:
        return f"{passed}, and then one failed."
    left = sum(not search.record.passed_seeds(item).ranges for item in search.items.values())
    not_run = f"{left} of the {pluralize(len(search.items), 'test')} did not run." if left else ""
    goes_on = "Until you change your code, the next search continues from here." if search.record.is_saved else ""
    return "\n".join(line for line in (f"{passed}.", not_run, goes_on) if line)


def _passed_runs(search: SeedSearch) -> str:
    seeds = [seed for test, own in search.passed.items() if not search.items[test].is_generated for seed in own]
    programs = search.runs - len(seeds)
    counts = []
    if seeds:
        counts.append(f"{pluralize(len(seeds), 'run')} of graded tests (seeds up to {max(seeds)})")
    if programs:
        counts.append(pluralize(programs, "generated program"))
    return f"{' and '.join(counts) or '0 runs'} passed"
