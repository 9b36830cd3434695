"""Describe a failed run for the user. `failure_of` does this for both worlds."""

import ast
import inspect
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Final, NamedTuple

from labs.catalogue.graded_item import GradedItem
from labs.cluster import hang_report, log_warnings
from labs.cluster.outcome import Outcome
from labs.course import given_files
from labs.course.tracebacks import location_in_log
from labs.go.hint_translation import translate_hint
from labs.runner import repeat_commands
from labs.runner.options import TestOptions
from labs.scoring.results import Failure
from labs.scoring.server_errors import with_server_error
from labs.support.text import MAX_TEXT_LENGTH, harmless
from labs.traces.findings import Finding, Frame

NOT_TRIGGERED: Final = Finding("NotTriggered")
"""The episode that the user has asked for was not triggered."""
MAX_TOTAL_LOG_LENGTH: Final = 30_000
"""A failure keeps at most this many characters of all servers' logs together.

There is a limit because the grader has the failures of a whole class in memory.
"""
LOG_TAIL_LINES: Final = 8
"""A failure shows this many of the last lines of each server's log."""
MAX_STATEMENT_LENGTH: Final = 100
"""A statement of several lines is only quoted if it has at most this many characters."""
_SPACE_INSIDE_BRACKETS: Final = re.compile(r"(?<=[(\[{]) |,? (?=[)\]}])")
"""Matches a space after an opening bracket, and a space or a comma and a space before a closing bracket."""


class _Commands(NamedTuple):
    """The commands of a failure. See `Failure`."""

    replay: str = ""
    debug: str = ""
    search: str = ""


def failure_of(item: GradedItem, outcome: Outcome, options: TestOptions | None = None) -> Failure:
    """Describe a run that has not passed. Its texts are short and harmless, whatever the servers have written.

    The failure has commands only if there are the `options` of the command that has run the test.
    """
    item = replace(item, episode=outcome.episode or item.episode)
    message = harmless(given_files.original_paths(outcome.message.strip()))
    finding = with_server_error(outcome.finding, message)
    # If the message already shows where a server has stopped, the failure needs no logs.
    message_shows_place = finding.symptom == "stop" and location_in_log(message)
    tails = {} if message_shows_place else log_tails(outcome.logs)
    message = item.with_episode(message, outcome.triggered or outcome.finding == NOT_TRIGGERED, outcome.played)
    commands = _commands(item, outcome, finding, options) if options else _Commands()
    if options and finding.server_error == "breakpoint":
        message += f"\nFor a pdb prompt, simulate one test with one seed, in a terminal:\n{commands.replay}"
    has_failed = outcome.status == "failed"
    return Failure(
        message=message,
        seed=outcome.seed,
        replay=commands.replay,
        folder=outcome.folder,
        debug=commands.debug,
        where="" if finding.cause == "crash" else line_of_test(item, finding.frames),
        catches=translate_hint(outcome.language, item.hint_for(finding)) if has_failed else "",
        logs={
            name: harmless(tail, min(MAX_TEXT_LENGTH, MAX_TOTAL_LOG_LENGTH // len(tails)))
            for name, tail in tails.items()
        },
        hang_report="" if outcome.sim.runaway else harmless(hang_report.summary(outcome.stuck)),
        rerun_note=outcome.process.rerun_note,
        cause=finding.cause,
        episode=item.episode,
        search=commands.search,
        finding=finding,
        steps=outcome.sim.steps,
        rules=item.rules_for(finding) if has_failed else [],
    )


def _commands(item: GradedItem, outcome: Outcome, finding: Finding, options: TestOptions) -> _Commands:
    # A server that has reached `breakpoint()` can show a prompt only in the simulation.
    world = "sim" if finding.server_error == "breakpoint" else outcome.world
    replay = repeat_commands.replay(item, options, world, outcome.seed)
    if outcome.sim.seeds_needed:
        replay += f" --seeds {outcome.sim.seeds_needed}"
    if outcome.status != "failed" or not finding.error:  # there is no wrong run to look at
        return _Commands(replay)
    if outcome.world == "sim":
        return _Commands(replay, debug=repeat_commands.debug(item, options, outcome.seed))
    is_reproduced = outcome.process.is_reproduced and not (options.repeat or options.until_confident)
    is_certain = is_reproduced or finding.cause == "not loaded" or finding.unwritten
    can_be_simulated = outcome.language and finding.server_error != "data race"
    return _Commands(
        replay, search=repeat_commands.search(item, options) if can_be_simulated and not is_certain else ""
    )


def line_of_test(item: GradedItem, frames: Sequence[Frame]) -> str:
    """Return the line of the test's function at which the test failed, as `at file:line: text`.

    `frames` is the traceback. Return "" if none of its frames is in that function.
    """
    if item.is_generated or not frames:  # the only line of a generated scenario plays its program
        return ""
    file = Path(inspect.unwrap(item.function).__code__.co_filename)  # a reused test is in the file of another lab
    lines, first_number = inspect.getsourcelines(item.function)
    test_lines = range(first_number, first_number + len(lines))
    numbers = [frame.line for frame in frames if frame.file == str(file) and frame.line in test_lines]
    if not numbers:
        return ""
    place = f"at {file.name}:{numbers[-1]}"
    statement = _statement(lines, numbers[-1] - first_number + 1)
    return f"{place}: {statement}" if statement else place


def _statement(lines: list[str], number: int) -> str:
    """Return the whole statement that contains line `number` (from 1) of a function's source `lines`.

    The statement is joined into one line. Return "" if that line would be too long, or would contain a comment.
    """
    source = "".join(lines)
    if source[0].isspace():  # an indented function can only be parsed inside a block
        source = "if True:\n" + source
        number += 1
    statements = [node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.stmt)]
    enclosing = [node for node in statements if node.lineno <= number <= (node.end_lineno or 0)]
    if not enclosing:
        return ""
    node = enclosing[-1]  # `ast.walk` yields the innermost statement last
    # Of a statement with a body, such as `if` or `for`, take only the lines before the body.
    last_line = node.body[0].lineno - 1 if hasattr(node, "body") else node.end_lineno
    last_line = max(node.lineno, last_line or 0)
    parts = [line.strip() for line in source.splitlines()[node.lineno - 1 : last_line]]
    if len(parts) == 1:
        return parts[0]
    text = _SPACE_INSIDE_BRACKETS.sub("", " ".join(parts))
    return text if len(text) <= MAX_STATEMENT_LENGTH and "#" not in text else ""


def _tail(lines: list[str]) -> str:
    left_out = len(lines) - LOG_TAIL_LINES
    if left_out > 0:
        lines = [f"… {left_out} lines before", *lines[-LOG_TAIL_LINES:]]
    return "\n".join(lines)


_HARNESS_LOG_LINE: Final = re.compile(r"[\d. ]*---")
"""A line that the harness wrote into a log, for example when it started, paused or killed the server."""


def log_tails(logs: Mapping[str, str]) -> dict[str, str]:
    """Return the last lines of each log. Leave out logs in which only the harness wrote.

    Warnings are left out, too, because a failure lists them once for all servers.
    """
    logs = {name: log_warnings.without_warnings(log) for name, log in logs.items()}
    return {
        name: _tail(log.splitlines())
        for name, log in logs.items()
        if any(line.strip() and not _HARNESS_LOG_LINE.match(line) for line in log.splitlines())
    }
