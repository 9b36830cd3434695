"""The commands with which a user repeats a run of a test."""

from dataclasses import replace
from pathlib import Path

from labs.catalogue.graded_item import GradedItem, World
from labs.runner.options import TestOptions
from labs.support import shell_words
from labs.support.paths import command, display_path


def replay(item: GradedItem, options: TestOptions, world: World, seed: int) -> str:
    """Return the command that repeats a run."""
    process_options = ("sandbox", "limits", "reference", "race") if world == "process" else ()
    return f"{_test_command(item, world)} {_options(item, options, seed, *process_options)}"


def search(item: GradedItem, options: TestOptions) -> str:
    """Return the command that looks for a seed with which the test fails in the simulation."""
    how_long = "--seeds 500" if item.episode else "--for 2m"  # `--for` cannot run a single episode
    return f"{_test_command(item, 'sim')} {how_long} {_options(item, options, None)}".rstrip()


def debug(item: GradedItem, options: TestOptions, seed: int) -> str:
    """Return the command that steps through a run."""
    return f"{command()} debug {shell_words.quote(item.key)} {_options(item, options, seed)}"


def _test_command(item: GradedItem, world: World) -> str:
    where = (
        shell_words.quote(item.key)
        if item.is_own() or item.is_generated
        else f"{item.suite.name} -k {shell_words.quote(item.name)}"
    )
    return f"{command()} test {where} --world {world}"


def _options(item: GradedItem, options: TestOptions, seed: int | None, *more: str) -> str:
    """Return the options with which a command repeats the run of this seed. `more` names further options."""
    submission = Path(display_path(options.submission)) if options.submission else None
    options = replace(options, seed=seed, submission=submission, episode=item.episode or None)
    return shell_words.join(options.words("seed", "submission", "patience", *more, "episode"))
