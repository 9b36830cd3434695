"""`lab test --for TIME`: show a search with new seeds.

After a failure, the same test runs with the same seed once more, as an ordinary `lab test`, which explains the failure.
"""

from collections.abc import Collection, Sequence
from dataclasses import replace

from rich.console import Console
from rich.text import Text

from labs.catalogue.graded_item import GradedItem
from labs.machine import blame
from labs.runner.explanation import Simplifier
from labs.runner.open_failures import Record
from labs.runner.options import TestOptions
from labs.runner.seed_search import SeedSearch
from labs.screen import points_summary, run_command
from labs.screen.animation import animated
from labs.screen.next_steps import NextSteps
from labs.support import awake_clock
from labs.support.exit_status import EXIT_FAILED, EXIT_INTERRUPTED, EXIT_PASSED, BadUsage, LimitReached, interruptible
from labs.support.text import pluralize


def search(options: TestOptions, seconds: float, simplify: Simplifier) -> int:
    """Look for a failure for this many seconds, and explain it. Return the exit status. Raises `BadUsage`."""
    _check(options)
    console = Console(highlight=False, soft_wrap=True)
    seed_search = SeedSearch(options)
    until = awake_clock.now() + seconds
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
    status = run_command.run(again, simplify)
    if status == EXIT_PASSED:
        console.print(f"The failure did not repeat. In the search, it was this:\n{outcome.message}", markup=False)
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
    return f"{len(search.passed):,} runs passed, {max(0.0, until - awake_clock.now()):.0f} s left"


def _open_failure(options: TestOptions, search: SeedSearch) -> list[Text]:
    """Say so if one of the tests has an open failure, which the search has not found again."""
    steps = NextSteps(options, Record(options))
    for item in search.items.values():
        if lines := steps.open_failure(item, "sim"):
            return lines
    return []


def _summary(search: SeedSearch) -> str:
    """Say how many runs passed, with which seeds, and which tests did not run."""
    reached = {search.items[test].key for test in search.passed}
    tallies = search.tallies.values()
    sweeps = points_summary.sweeps(
        ran=sum(len(tally.ran) for tally in tallies),
        missed=sum(len(tally.missed) for tally in tallies),
        known=sum(tally.known for tally in tallies),
    )
    end = ", and one failed" if search.failed else ""
    seeds = f"seeds {search.first} to {search.newest}" if search.newest > search.first else f"seed {search.first}"
    runs = f"{len(search.passed):,} runs of {pluralize(len(reached), 'test')} passed{end}, with {seeds}."
    unreached = "" if search.failed else not_reached(list(search.items.values()), reached)
    if search.failed and search.failed[0].is_generated:  # its seed is not in that range
        runs = f"{len(search.passed):,} runs passed, and the generated program of seed {search.failed[1].seed} failed."
    # Suggest new seeds only if no test is still unreached. Such a test, if a sweep, would skip its first episodes.
    if not unreached:
        runs += f" To continue with new seeds, add --seed {search.newest + 1}."
    played = sum(search.items[test].is_generated for test in search.passed)
    programs = f"Generated programs among these runs: {played:,}." if played else ""
    return "\n".join(line for line in (runs, programs, sweeps, unreached) if line)


def not_reached(items: Sequence[GradedItem], reached: Collection[str]) -> str:
    """Return a line that names the tests that have not run, or "". `reached` has the keys of those that have run.

    If no test of a suite has run, the line names only the suite.
    """
    left = [item for item in items if item.key not in reached]
    if not left:
        return ""
    begun_suites = {item.suite for item in items if item.key in reached}
    names = dict.fromkeys(item.key if item.suite in begun_suites or item.is_own() else item.suite.name for item in left)
    return f"{len(left)} of the {len(items)} tests did not run, so give them more time: {' '.join(names)}"
