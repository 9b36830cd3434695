"""Describe a failed run, and save its logs, trace and history."""

import ast
import inspect
import re
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Final

from labs.catalogue.graded_item import GradedItem, World
from labs.cluster import hang_report, log_warnings
from labs.course import given_files
from labs.course.tracebacks import location_in_log
from labs.go.hint_translation import translate_hint
from labs.go.simulated_program import GoProgram
from labs.scoring.results import Failure, Status
from labs.scoring.server_errors import with_server_error
from labs.simulation.one_run import Outcome
from labs.traces import events, saved_test_requests
from labs.traces.events import Event, Header, LastAnswer, RandomFault, RunVerdict
from labs.traces.findings import Frame
from labs.traces.history import History

LOG_TAIL_LINES: Final = 8
"""A failure shows this many of the last lines of each server's log."""
MAX_STATEMENT_LENGTH: Final = 100
"""A statement of several lines is only quoted if it has at most this many characters."""
_SPACE_INSIDE_BRACKETS: Final = re.compile(r"(?<=[(\[{]) |,? (?=[)\]}])")
"""Matches a space after an opening bracket, and a space or a comma and a space before a closing bracket."""


def failure_of(item: GradedItem, outcome: Outcome, replay: str, folder: str) -> Failure:
    """Describe a failed run of the simulation."""
    finding = outcome.finding
    # If the message already shows where a server has stopped, the failure needs no logs.
    message_shows_place = finding.symptom == "stop" and location_in_log(outcome.message)
    return Failure(
        message=item.with_episode(
            given_files.original_paths(outcome.message.strip()), outcome.triggered, outcome.played
        ),
        seed=outcome.seed,
        replay=replay,
        folder=folder,
        where="" if finding.cause == "crash" else line_of_test(item, finding.frames),
        catches=translate_hint("go" if outcome.go else "python", item.hint_for(finding)),
        rules=item.rules_for(finding),
        logs={} if message_shows_place else log_tails(outcome.logs),
        hang_report="" if outcome.runaway else hang_report.summary(outcome.stuck),
        cause=finding.cause,
        episode=item.episode,
        steps=outcome.steps,
        finding=with_server_error(finding, given_files.original_paths(outcome.message)),
    )


def header_of(
    item: GradedItem, world: World, seed: int, replay: str = "", complete: bool = True, language: str = "python"
) -> Header:
    """Make the header of a trace."""
    return Header(
        world=world,
        package=item.suite.package,
        test=item.name,
        title=item.grade.title,
        suite=item.suite.name,
        seed=seed,
        replay=replay,
        catches=translate_hint(language, item.hint),
        complete=complete,
    )


def header_of_simulation(item: GradedItem, seed: int, replay: str, go: GoProgram | None) -> Header:
    """Make the header of a simulated run's trace. `go` is the program of the servers if they are written in Go."""
    header = header_of(item, "sim", seed, replay, language="go" if go else "python")
    header.go = go.version if go else ""
    return header


def verdict_of(
    status: Status,
    time: float,
    failure: Failure,
    answers: Iterable[LastAnswer] = (),
    faults: Iterable[RandomFault] = (),
) -> Event:
    """Make the last event of a trace. It contains the verdict."""
    verdict = RunVerdict(status, answers=list(answers), faults=list(faults))
    if status == "passed":
        return Event(time, "verdict", body=verdict)
    finding = failure.finding
    verdict.where = failure.where
    verdict.catches = failure.catches
    verdict.rules = failure.rules
    verdict.subject = finding.subject
    verdict.symptom = finding.symptom
    verdict.proof = list(finding.proof)
    return Event(time, "verdict", body=verdict, text=failure.message)


def save_artifacts(outcome: Outcome, folder: Path, failure: Failure, faults: Iterable[RandomFault] = ()) -> None:
    """Save the logs and the history of a simulated run next to its trace, and add the verdict to the trace."""
    if (folder / events.FILE).exists():
        last = verdict_of(outcome.status, outcome.virtual_seconds, failure, outcome.answers, faults)
        events.append(folder / events.FILE, last)
    logs = folder / "logs"
    logs.mkdir(parents=True, exist_ok=True)
    for name, log in outcome.logs.items():
        (logs / f"{name}.log").write_text(log)
    if outcome.stuck:
        (folder / hang_report.FILE).write_text(outcome.stuck)
    save_history(outcome, folder)


def save_history(outcome: Outcome, folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    History(outcome.operations).write(folder / "history.jsonl")
    if outcome.calls:
        (folder / saved_test_requests.FILE).write_text(outcome.calls, encoding="utf-8")


def line_of_test(item: GradedItem, frames: Iterable[Frame]) -> str:
    """Return the line of the test's function at which the test failed, as `at file:line: text`.

    `frames` is the traceback. Return "" if none of its frames is in that function.
    """
    if item.is_generated:  # its only line plays the program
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
