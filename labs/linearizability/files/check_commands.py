"""`lab linearizable FILE` and `lab recheck RUN`: check histories that were saved."""

import contextlib
import math
import sys
import threading
import time
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import msgspec

from labs.course import Course
from labs.linearizability.check_history import Verdict, check, check_lazily, legal_prefix
from labs.linearizability.files import initial_values
from labs.linearizability.files.detect_format import load
from labs.linearizability.files.file_result import VERSION, FileResult, verdict_fields
from labs.linearizability.files.parsed_history import MAX_FILE_BYTES, BadLine, RecordedHistory
from labs.linearizability.non_string_values import strip_marks
from labs.support import compressed
from labs.support.exit_status import EXIT_FAILED, EXIT_INCONCLUSIVE, EXIT_PASSED, BadUsage
from labs.support.gc_tuning import gc_disabled
from labs.support.paths import display_path
from labs.support.text import pluralize, printable_line
from labs.traces import saved_test_requests
from labs.traces.history import HISTORY_FILE, Operation

SLOW_NOTICE_SECONDS: Final = 10.0
"""Seconds after which the user is told why a search takes long."""
STILL_CHECKING_MESSAGE: Final = (
    "still checking. If the same value was written more than once, or there is a cas, there may be very many orders to"
    " try. Press Ctrl-C to stop, or use --steps N to give up after N steps"
)
STILL_EXPLAINING_MESSAGE: Final = "still looking for an explanation. Press Ctrl-C to stop, or use --verdict-only"


@dataclass(frozen=True, slots=True)
class LinearizableOptions:
    """The options of `lab linearizable`."""

    json: bool = False
    html: Path | None = None
    steps: int | None = None
    initial: str | None = None
    verdict_only: bool = False


def check_files(files: Sequence[Path], options: LinearizableOptions) -> int:
    """Check histories and print the results. Return the exit status. Raises `BadUsage`."""
    _check_options(files, options)
    verdicts: list[Verdict] = []
    models: set[str] = set()
    reports: list[dict[str, Any]] = []
    unreadable: dict[str, str] = {}
    for file in files:
        try:
            result = _within_memory(file, options)
        except BadUsage as error:
            if len(files) == 1:
                raise
            unreadable[printable_line(str(file))] = printable_line(str(error))
            say(printable_line(str(error)))
        else:
            verdicts.append(result.verdict)
            models.add(result.model)
            if options.json:
                reports.append(result.as_json())
            del result  # the next file may need its memory
    if options.json:
        several = {"version": VERSION, "histories": reports, "unreadable": unreadable}
        _print_json(reports[0] if len(files) == 1 else several)
    elif len(files) > 1:
        model = " or ".join(sorted(models)) if models else "linearizable"
        print(_summary(verdicts, model), flush=True)
    if unreadable:
        raise BadUsage(f"{len(unreadable):,} of {len(files):,} files could not be read")
    return _status(verdicts)


def _check_options(files: Sequence[Path], options: LinearizableOptions) -> None:
    if options.html is None:
        return
    if options.verdict_only:
        raise BadUsage("--html draws the explanation. Leave out --verdict-only")
    if len(files) > 1:
        raise BadUsage("--html draws one history. Name only one file")
    if options.html.resolve() == files[0].resolve():
        raise BadUsage(f"--html {options.html} would overwrite the history itself. Choose another file")


def _within_memory(file: Path, options: LinearizableOptions) -> FileResult:
    """Like `_check_file`, but raise `BadUsage` if the memory is not enough."""
    with contextlib.suppress(MemoryError), gc_disabled():
        return _check_file(file, options)
    # The memory ran out. Report that here and not in an `except` block, where the exception would still keep all
    # variables of the check in memory.
    advice = "Split the history by key, limit the search with --steps N, or allow more memory"
    raise BadUsage(f"{file}: out of memory. {advice}")


def _check_file(file: Path, options: LinearizableOptions) -> FileResult:
    """Check one history. Print the result, unless it is wanted as JSON."""

    def print_lines(lines: Iterable[str]) -> None:
        if options.json:
            return
        for line in lines:
            print(printable_line(strip_marks(line)), flush=True)

    began = time.perf_counter()
    recording = _load(file)
    start = initial_values.parse(options.initial, recording.is_edn) if options.initial else ""
    try:
        operations = initial_values.with_initial_value(start, recording.operations)
    except BadLine as error:
        raise BadUsage(f"{file}: {error}") from None
    steps = options.steps or math.inf
    is_thorough = bool(options.json or options.html)
    with _notice_if_slow():
        ok, explained = check_lazily(operations, steps, is_thorough)
    result = FileResult(file, recording, Verdict(ok), time.perf_counter() - began)
    print_lines([result.headline()])
    if ok is None or (ok is False and not options.verdict_only):
        with _notice_if_slow(STILL_EXPLAINING_MESSAGE):
            result.verdict = explained()
            print_lines(result.details())
            if ok is False and not result.undone():
                result.guess = initial_values.guess(recording.operations, start, steps)
    print_lines(result.notes())
    if result.verdict.operations and is_thorough:
        result.prefix = legal_prefix(operations, result.verdict)
    if options.html is not None:
        _draw(options.html, result, operations)
    return result


def recheck_run(course: Course, run: str, json: bool, steps: int | None) -> int:
    """Check all histories that a run has saved. Return the exit status. Raises `BadUsage`."""
    from labs.support.run_folders import find_run

    folder = find_run(run)
    saved = compressed.find(folder.resolve(), HISTORY_FILE)
    files = [file for file in saved if file.stat().st_size or _has_own_check(file)]
    if not files:
        raise BadUsage(
            f"there is no {HISTORY_FILE} in {display_path(folder)}: none of its tests used a clerk, "
            "or they wrote too much"
        )
    verdicts: dict[str, Verdict] = {}
    unreadable: dict[str, str] = {}
    operations = 0
    for file in files:
        name = str(file.parent.relative_to(folder.resolve()))
        try:
            history = _load(file).operations if file.stat().st_size else []
            verdict = verdicts[name] = _check_saved(course, file, history, math.inf if steps is None else steps)
        except BadUsage as error:
            unreadable[name] = str(error)
            continue
        operations += len(history)
        if not json and not verdict.ok:
            print(printable_line(name))
            label = "inconclusive: " if verdict.ok is None else ""
            print(printable_line(f"  {label}{verdict.explanation}"), flush=True)
    if json:
        histories = [{"history": name, **verdict_fields(verdict)} for name, verdict in verdicts.items()]
        report = {"version": VERSION, "run": str(folder), "operations": operations, "histories": histories}
        _print_json({**report, "unreadable": unreadable})
    else:
        good = "correct by the check of their lab" if any(map(_has_own_check, files)) else "linearizable"
        summary = _summary(list(verdicts.values()), good)
        if operations:
            summary += f", {pluralize(operations, 'operation')}"
        print(summary)
    if unreadable:
        others = f" (and {pluralize(len(unreadable) - 1, 'history')} more)" if len(unreadable) > 1 else ""
        first_error = next(iter(unreadable.values()))
        raise BadUsage(f"{first_error}{others}")
    return _status(list(verdicts.values()))


def _has_own_check(history: Path) -> bool:
    """Whether the history comes from a lab with its own check of histories. Only such a lab saves the test's calls."""
    return history.with_name(saved_test_requests.FILE).is_file()


def _check_saved(course: Course, file: Path, operations: list[Operation], steps: float) -> Verdict:
    """Check a history of a run as its test did. Raises `BadUsage`."""
    if _has_own_check(file):
        why = saved_test_requests.recheck(course, file)
        return Verdict(not why, explanation=why)
    with _notice_if_slow():
        return check(operations, steps)


@contextlib.contextmanager
def _notice_if_slow(text: str = STILL_CHECKING_MESSAGE) -> Iterator[None]:
    """If the search takes long, tell the user why and how to stop it."""
    notice = threading.Timer(SLOW_NOTICE_SECONDS, say, (text,))
    notice.daemon = True
    notice.start()
    try:
        yield
    finally:
        notice.cancel()


def say(text: str) -> None:
    """Print a notice to standard error, so that it does not mix with the results."""
    print(text, file=sys.stderr, flush=True)


def _status(verdicts: Sequence[Verdict]) -> int:
    if any(verdict.ok is False for verdict in verdicts):
        return EXIT_FAILED
    return EXIT_PASSED if all(verdict.ok for verdict in verdicts) else EXIT_INCONCLUSIVE


def _load(file: Path) -> RecordedHistory:
    try:
        if compressed.size(file) > MAX_FILE_BYTES:
            raise BadUsage(
                f"{file} is too large: the limit is {MAX_FILE_BYTES // 1024**3} GiB. Split the history by key"
            )
        recording = load(compressed.read(file))
    except OSError as error:
        raise BadUsage(f"cannot read {file}: {error.strerror}") from None
    except BadLine as error:
        raise BadUsage(f"{file}, {error}") from None
    if not recording.operations and not recording.failed:
        raise BadUsage(f"{file} has no operations. A history has one operation on each line")
    return recording


def _draw(file: Path, result: FileResult, operations: list[Operation]) -> None:
    from labs.linearizability.files.timeline_page import page

    if not operations:
        raise BadUsage(f"there is nothing to draw: all operations of {result.file} failed")
    text = page(result.file.name, operations, result.verdict, result.prefix, list(result.notes()))
    try:
        file.write_text(strip_marks(text), encoding="utf-8", errors="backslashreplace")
    except OSError as error:
        raise BadUsage(f"cannot write {file}: {error.strerror}") from None


def _summary(verdicts: Sequence[Verdict], good: str) -> str:
    passed = sum(each.ok is True for each in verdicts)
    return f"{passed:,} of {pluralize(len(verdicts), 'history')} {good}"


def _print_json(report: dict[str, Any]) -> None:
    sys.stdout.buffer.write(msgspec.json.format(msgspec.json.encode(report), indent=2) + b"\n")
