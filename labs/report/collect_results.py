"""Collect the results, failures and traces of a run for its report."""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

import msgspec

from labs.cluster import hang_report
from labs.scoring.results import (
    ATTEMPTS_FILE,
    RESULT_FILE,
    Attempt,
    Failure,
    RunResult,
    TestResult,
    by_test,
    failures_in_order,
    read_attempts,
    summarise,
)
from labs.support import compressed
from labs.support.exit_status import BadUsage
from labs.traces import deferred, events
from labs.traces.events import UnreadableTrace
from labs.traces.legacy import failed_in_fixture

MAX_SEARCH_DEPTH: Final = 5
"""If a run's folder was moved, the files of a failure are searched for at most this many levels below it."""


@dataclass(slots=True)
class ReportedTest:
    """One run of one test that has a failure, a trace, or both."""

    title: str
    suite: str
    world: str
    status: str
    failure: Failure | None = None
    trace: Path | None = None
    unreadable: str = ""
    """Why the trace cannot be shown."""
    hang_report: str = ""
    """What each server was waiting for when the test ran out of time."""
    stage: int = 0
    deferred: Path | None = None
    """The folder of the failure, if its trace is still to be recorded."""


@dataclass(slots=True)
class ReportedRun:
    """Everything that a report shows."""

    name: str
    result: RunResult | None = None
    tests: list[TestResult] = field(default_factory=list)
    reported_tests: list[ReportedTest] = field(default_factory=list)
    """The runs of tests that get a section of their own on the page."""


def gather(place: Path) -> ReportedRun:
    """Collect a report from a run's folder, any folder that contains traces, or one trace. Raises `BadUsage`."""
    if place.is_file():
        reported = _of_trace(place, place.parent)
        if reported.unreadable:
            raise BadUsage(reported.unreadable)
        return ReportedRun(place.name, reported_tests=[reported])
    folder = place.resolve()  # `latest` is a link, and the report should name the run itself
    run = run_of(folder, _read_result(folder / RESULT_FILE), _read_attempts(folder / ATTEMPTS_FILE))
    if not run.tests and not run.reported_tests:
        raise BadUsage(f"{place} is not the folder of a run. It contains neither {RESULT_FILE} nor {events.FILE}")
    return run


def run_of(folder: Path, result: RunResult | None, attempts: list[Attempt]) -> ReportedRun:
    """Collect the report of a run. Traces in `folder` that belong to no failure are added at the end."""
    tests = result.tests if result else [summarise(each) for each in by_test(attempts)]
    reported_tests = [_of_failure(each, folder) for each in failures_in_order(attempts) if each.failure]
    if not reported_tests:
        reported_tests = list(_of_results(tests, folder))
    # If a test was run again, to record all messages or to find a simpler run, the files of the new run are in a
    # subfolder. Then leave out the first trace.
    shown_folders: set[Path] = set()
    for reported in reported_tests:
        if reported.trace:
            shown_folders.update(reported.trace.parents)
    files = (file for file in compressed.find(folder, events.FILE) if file.parent not in shown_folders)
    return ReportedRun(folder.name, result, tests, reported_tests + [_of_trace(file, folder) for file in files])


def _read_result(file: Path) -> RunResult | None:
    try:
        return msgspec.json.decode(file.read_bytes(), type=RunResult)
    except FileNotFoundError:
        return None
    except msgspec.DecodeError as error:
        raise BadUsage(f"{file} does not contain the results of a run: {error}") from None


def _read_attempts(file: Path) -> list[Attempt]:
    try:
        return read_attempts(file)
    except msgspec.MsgspecError as error:
        raise BadUsage(f"{file} has a line that is not the run of a test: {error}") from None


def _of_failure(attempt: Attempt, folder: Path) -> ReportedTest:
    failure = attempt.failure
    assert failure, "this attempt must have failed"
    reported = ReportedTest(
        attempt.title, attempt.suite, attempt.world, attempt.status, failure, hang_report=failure.hang_report
    )
    reported.stage = attempt.stage
    failure_folder = _folder_of(failure, folder)
    if failure_folder:
        trace = failure_folder / events.FILE
        reported.trace = trace if trace.is_file() else None
        reported.deferred = failure_folder if deferred.is_deferred(failure_folder) else None
        reported.hang_report = _read_text(failure_folder / hang_report.FILE) or failure.hang_report
    return reported


def _of_results(tests: Iterable[TestResult], folder: Path) -> Iterator[ReportedTest]:
    """Yield the failures from `result.json`. They are used for runs that have no list of attempts."""
    for test in tests:
        if test.message:
            seed = test.failed_seeds[0] if test.failed_seeds else 0
            failure = Failure(test.message, seed, test.replay, str(folder))
            yield ReportedTest(test.title, test.suite, "", test.status, failure)


def _folder_of(failure: Failure, folder: Path) -> Path | None:
    """Return the folder with the failure's files inside the run's `folder`, or None if there is none.

    The run may have been moved since the failure's path was recorded. So also try each ending of that path below
    `folder`.
    """
    recorded = Path(failure.folder)
    last_parts = recorded.parts[-MAX_SEARCH_DEPTH:]
    moved = [folder.joinpath(*last_parts[start:]) for start in range(len(last_parts))]
    for candidate in [recorded, *moved]:
        if candidate.is_dir() and folder in candidate.parents:
            return candidate
    return None


def _read_text(file: Path) -> str:
    try:
        return file.read_text(errors="replace")
    except OSError:
        return ""


def _of_trace(file: Path, folder: Path) -> ReportedTest:
    """Describe a trace that belongs to no recorded failure. Only its first and last line are read."""
    reported = ReportedTest(str(file.relative_to(folder)), "", "", "", trace=file)
    try:
        header, last = events.header_and_last_event(file)
    except (UnreadableTrace, OSError) as error:
        reported.unreadable = str(error)
        return reported
    reported.title = header.title or reported.title
    reported.suite = header.suite
    reported.world = header.world
    if last is not None and last.kind == "verdict":
        body = last.body if isinstance(last.body, dict) else {}
        reported.status = str(body.get("status", ""))
        if reported.status != "passed":
            # `catches` is the hint for the failure. Traces of earlier releases have it only in their header.
            from_header = "" if failed_in_fixture(last.text) else header.catches
            reported.failure = Failure(
                last.text,
                header.seed,
                header.replay,
                str(file.parent),
                where=str(body.get("where", "")),
                catches=str(body.get("catches", from_header)),
                rules=[str(rule) for rule in body.get("rules", [])],
            )
            reported.hang_report = _read_text(file.parent / hang_report.FILE)
    return reported
