"""Describe a failed run, and save its logs, trace and history."""

import inspect
import re
import traceback
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Final

from labs import linearizability
from labs.cluster import stuck
from labs.cluster.grading import NoStart, NoStartInTime, no_start
from labs.cluster.verdicts import HARNESS_FAILED
from labs.course import given
from labs.course.go import stacks
from labs.course.go.simulated import GoProgram
from labs.course.go.words import in_words_of
from labs.runner.graded_item import GradedItem, World
from labs.scoring.results import Cause, Failure, Status
from labs.simulation.one_run import NOT_IMPORTED, Outcome
from labs.traces import events, saved_calls
from labs.traces.events import Event, Header, LastAnswer, RunVerdict
from labs.traces.history import History, Operation

LOG_LINES: Final = 8
"""A failure shows this many of the last lines of each server's log."""
UNWRITTEN: Final = re.compile("NotImplementedError|is still to be written")
"""Finds the errors of the skeletons in Python and in Go."""


def failure_of(item: GradedItem, outcome: Outcome, replay: str, folder: str) -> Failure:
    """Describe a failed run of the simulation."""
    message, frames = parse_traceback(outcome.message)
    cause = cause_of(outcome)
    if cause in ("not loaded", "crash"):  # the message already names the line
        message, frames = outcome.message.strip(), []
    message = given.original_paths(message)
    # If the message has the lines of a server that has stopped, no log is needed.
    stopped = "\nTraceback (most recent call last):" in message or stacks.INNERMOST.search(message)
    return Failure(
        message=item.with_episode(no_start(message) if cause == "no start" else message, outcome.arose),
        seed=outcome.seed,
        replay=replay,
        folder=folder,
        where=line_of_test(item, frames),
        logs={} if stopped else log_tails(outcome.logs),
        stuck="" if outcome.runaway else stuck.summary(outcome.stuck),
        cause=cause,
        episode=item.episode,
    )


def cause_of(outcome: Outcome) -> Cause:
    """Return the cause of a simulated failure.

    It comes from another process, as text. We read only the parts that the harness or Python has written: the beginning
    of the message, and the type of its exception.
    """
    if outcome.status == "error" and outcome.message.startswith(NOT_IMPORTED):
        return "not loaded"
    if outcome.status == "error" and outcome.message.startswith(HARNESS_FAILED):
        return "crash"
    if outcome.status == "failed" and outcome.in_fixture:
        return "no start"
    last = _CHAIN.split(outcome.message)[-1]
    printed = _TRACEBACK.search(last)
    raised = last[printed.end() :].partition(":")[0] if printed else ""
    return "no start" if raised in (f"{kind.__module__}.{kind.__name__}" for kind in (NoStart, NoStartInTime)) else ""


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
        catches=in_words_of(language, item.hint),
        complete=complete,
    )


def header_of_simulation(item: GradedItem, seed: int, replay: str, go: GoProgram | None) -> Header:
    """Make the header of a simulated run's trace. `go` has the servers, if they are in Go."""
    header = header_of(item, "sim", seed, replay, language="go" if go else "python")
    header.go = go.version if go else ""
    return header


def verdict_of(
    status: Status, time: float, failure: Failure, operations: Iterable[Operation], answers: Iterable[LastAnswer] = ()
) -> Event:
    """Make the last event of a trace. It contains the verdict."""
    verdict = RunVerdict(status, answers=list(answers))
    if status == "passed":
        return Event(time, "verdict", body=verdict)
    verdict.where, verdict.parting = failure.where, failure.parting
    if status == "failed":
        numbers = {operation.call: number for number, operation in enumerate(operations, 1)}
        found = linearizability.check(operations)
        if found.operations and found.explanation in failure.message:  # these operations made the test fail
            verdict.proof = [numbers[operation.call] for operation in found.operations]
    return Event(time, "verdict", body=verdict, text=failure.message)


def keep(outcome: Outcome, folder: Path, failure: Failure) -> None:
    """Save the logs and the history of a simulated run next to its trace, and add the verdict to the trace."""
    if (folder / events.FILE).exists():
        last = verdict_of(outcome.status, outcome.virtual_seconds, failure, outcome.operations, outcome.answers)
        events.append(folder / events.FILE, last)
    logs = folder / "logs"
    logs.mkdir(parents=True, exist_ok=True)
    for name, log in outcome.logs.items():
        (logs / f"{name}.log").write_text(log)
    if outcome.stuck:
        (folder / stuck.FILE).write_text(outcome.stuck)
    keep_history(outcome, folder)


def keep_history(outcome: Outcome, folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    History(outcome.operations).write(folder / "history.jsonl")
    if outcome.calls:
        (folder / saved_calls.FILE).write_text(outcome.calls, encoding="utf-8")


def frames_of(error: BaseException | None) -> Iterator[traceback.FrameSummary]:
    """Yield the lines of an error's traceback, and of the errors that caused it."""
    while error is not None:
        yield from traceback.extract_tb(error.__traceback__)
        error = error.__cause__ or (None if error.__suppress_context__ else error.__context__)


def line_of_test(item: GradedItem, frames: Iterable[traceback.FrameSummary]) -> str:
    """Return the last line of the test itself in the traceback, as `at file:line: text`. Empty if there is none."""
    file = Path(inspect.unwrap(item.function).__code__.co_filename)  # a reused test is in the file of another lab
    lines, first = inspect.getsourcelines(item.function)
    here = [frame.lineno or 0 for frame in frames if frame.filename == str(file)]
    own = [line - first for line in here if first <= line < first + len(lines)]
    return f"at {file.name}:{own[-1] + first}: {lines[own[-1]].strip()}" if own else ""


_CHAIN: Final = re.compile(r"\n\n(?:The above exception was|During handling of the above).*:\n\n")
_TRACEBACK: Final = re.compile(r"Traceback \(most recent call last\):\n((?:  .*\n)+)")
_FRAME: Final = re.compile(r'  File "(.+)", line (\d+), in (.+)')
_AS_EXPECTED: Final = re.compile(r"^(?:(?:AssertionError|labs\.cluster\.[\w.]+): |common\.host\.)", re.MULTILINE)


def parse_traceback(text: str) -> tuple[str, list[traceback.FrameSummary]]:
    """Split a printed traceback into its message and its frames. Without a traceback, the whole text is the message."""
    last = _CHAIN.split(text)[-1]
    printed = _TRACEBACK.search(last)
    if printed is None:
        return text.strip(), []
    frames = [
        traceback.FrameSummary(file, int(line), function, lookup_line=False)
        for file, line, function in _FRAME.findall(printed[1])
    ]
    message = last[: printed.start()] + _AS_EXPECTED.sub("", last[printed.end() :], count=1)
    return message.strip(), frames


def _tail(lines: list[str]) -> str:
    left_out = len(lines) - LOG_LINES
    return "\n".join([f"… {left_out} lines before", *lines[-LOG_LINES:]] if left_out > 0 else lines)


_MARK: Final = re.compile(r"[\d. ]*---")
"""A line that the harness wrote into a log, for example when it started, paused or killed the server."""


def log_tails(logs: Mapping[str, str]) -> dict[str, str]:
    """Return the last lines of each log. Leave out logs in which only the harness wrote."""
    return {
        name: _tail(log.splitlines())
        for name, log in logs.items()
        if any(line.strip() and not _MARK.match(line) for line in log.splitlines())
    }
