"""The commands with which a student repeats a graded test. They are for a handout, where the code is in `mine`."""

from dataclasses import replace

from labs.runner.options import TestOptions
from labs.sandbox.limits import Limits
from labs.scoring.results import Attempt
from labs.support import shell_words


def replay_command(options: TestOptions, attempt: Attempt) -> str:
    """Return the command that runs the test of an attempt with the `options` of its grading."""
    is_one_run = (options.repeat or 1) == 1 and not options.until_confident
    builds_on_others = bool(options.course.known[attempt.lab].builds_on)
    needs_reference = builds_on_others and (options.reference or not options.sandbox)  # see `TestOptions.lends`
    options = replace(
        options,
        seed=options.seeds_from()[0],  # the seeds of all repeats follow from the first one
        episode=_episode(attempt) if is_one_run else None,  # each repeat of a sweep runs its own episodes
        limits=_changed_limits(options.limits or "") or None,
        reference=options.reference if needs_reference else None,
    )
    names = ("sandbox", "limits", "patience", "reference", "repeat", "until_confident", "policy", "seed", "episode")
    return _command(attempt, options.words(*names))


def search_command(options: TestOptions, attempt: Attempt) -> str:
    """Return the command that looks for a seed with which the test of an attempt fails in the simulation."""
    options = replace(options, world="sim", episode=_episode(attempt))
    how_long = ["--seeds", "500"] if options.episode else ["--for", "2m"]  # `--for` cannot run a single episode
    return _command(attempt, [*options.words("world", "patience", "episode"), *how_long])


def _episode(attempt: Attempt) -> str | None:
    return attempt.failure.episode if attempt.failure and attempt.failure.episode else None


def _changed_limits(text: str) -> str:
    """Shorten a value of `--limits` to the limits that differ from their defaults."""
    defaults = str(Limits()).split(",")
    return ",".join(limit for limit in text.split(",") if limit not in defaults)


def _command(attempt: Attempt, words: list[str]) -> str:
    name = attempt.test.rpartition("::")[2]
    return shell_words.join(["./lab", "test", f"{attempt.suite}::{name}", *words, "--submission", "mine"])
