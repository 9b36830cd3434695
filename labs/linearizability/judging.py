"""`lab linearizable FILE` and `lab recheck RUN`: check histories that were saved."""

import contextlib
import math
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final, NamedTuple, TypeVar

import msgspec

from labs.course import Course
from labs.linearizability import Verdict, check, check_lazily, has_transactions, initial, legal_prefix, no_collections
from labs.linearizability.micro_operations import Transaction
from labs.linearizability.phrases import describe
from labs.linearizability.reading import load
from labs.linearizability.recording import LARGEST, BadLine, Recording
from labs.linearizability.values import bare, plain, shown
from labs.support.paths import short
from labs.support.text import counted, shown_part, visible
from labs.support.usage import FAILED, INCONCLUSIVE, PASSED, BadUsage
from labs.traces import saved_calls
from labs.traces.history import Operation

VERSION: Final = 1
"""The version of the format that `--json` prints."""
LONG: Final = 10.0
"""Seconds after which the user is told why a search takes long."""
PATIENCE: Final = (
    "still checking. If the same value was written more than once, or there is a cas, there may be very many orders to"
    " try. Press Ctrl-C to stop, or use --steps N to give up after N steps"
)
EXPLAINING: Final = "still looking for an explanation. Press Ctrl-C to stop, or use --verdict-only"
HISTORY: Final = "history.jsonl"
"""The name of a saved history, in the folder of its test or seed."""
STRICT: Final = (
    "This verdict is about strict serializability only. It does not check weaker promises, such as serializability or"
    " snapshot isolation."
)

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Options:
    """The options of `lab linearizable`."""

    json: bool = False
    html: Path | None = None
    steps: int | None = None
    initial: str | None = None
    verdict_only: bool = False


class Judged(NamedTuple):
    """The result for one file."""

    verdict: Verdict
    model: str
    """What a correct history is called: linearizable, or strictly serializable."""
    report: dict[str, Any]
    """The result for `--json`. Empty without that option."""


def judge_files(files: Sequence[Path], options: Options) -> int:
    """Check histories and print the results. Return the exit status. Raises `BadUsage`."""
    _check_options(files, options)
    results: list[Judged] = []
    unreadable: dict[str, str] = {}
    for file in files:
        try:
            results.append(_within_memory(file, partial(_judge_file, file, options)))
        except BadUsage as error:
            if len(files) == 1:
                raise
            unreadable[visible(str(file))] = visible(str(error))
            say(visible(str(error)))
    verdicts = [each.verdict for each in results]
    if options.json:
        several = {"version": VERSION, "histories": [each.report for each in results], "unreadable": unreadable}
        _print_json(results[0].report if len(files) == 1 else several)
    elif len(files) > 1:
        print(_summary(verdicts, " or ".join(sorted({each.model for each in results})) or "linearizable"), flush=True)
    if unreadable:
        raise BadUsage(f"{len(unreadable):,} of {len(files):,} files could not be read")
    return _status(verdicts)


def _check_options(files: Sequence[Path], options: Options) -> None:
    if options.html is None:
        return
    if options.verdict_only:
        raise BadUsage("--html draws the explanation. Leave out --verdict-only")
    if len(files) > 1:
        raise BadUsage("--html draws one history. Name only one file")
    if options.html.resolve() == files[0].resolve():
        raise BadUsage(f"--html {options.html} would overwrite the history itself. Choose another file")


def _within_memory(file: Path, action: Callable[[], T]) -> T:
    """Return the result of the work on a file. Raises `BadUsage` if the memory is not enough."""
    with contextlib.suppress(MemoryError), no_collections():
        return action()
    # Only now is the memory free again: the exception kept all variables of the action alive.
    raise BadUsage(
        f"{file}: out of memory. Split the history by key, limit the search with --steps N, or allow more memory"
    )


def _judge_file(file: Path, options: Options) -> Judged:
    """Check one history. Print the result, unless it is wanted as JSON."""
    began = time.perf_counter()
    recording = _load(file)
    start = initial.parse(options.initial, recording.is_edn) if options.initial else ""
    try:
        operations = initial.starting_with(start, recording.operations)
    except BadLine as error:
        raise BadUsage(f"{file}: {error}") from None
    is_thorough = bool(options.json or options.html)
    with _patience_asked():
        ok, explained = check_lazily(operations, options.steps or math.inf, is_thorough)
    seconds = time.perf_counter() - began
    model = "strictly serializable" if has_transactions(operations) else "linearizable"
    if not options.json:
        print(
            visible(
                _headline(file, recording, {True: model, False: f"not {model}", None: "inconclusive"}[ok], seconds)
            ),
            flush=True,
        )
    verdict, notes = Verdict(ok), [*_notes(recording)]
    if ok is None or (ok is False and not options.verdict_only):
        with _patience_asked(EXPLAINING):
            verdict = explained()
            if ok is False and (other := initial.that_fits(recording.operations, start)) is not None:
                notes.insert(0, _hint(other, model))
    prefix = legal_prefix(operations, verdict) if verdict.operations and is_thorough else []
    if not options.json:
        for line in (*_details(recording, verdict), *notes):
            print(visible(bare(line)), flush=True)
    if options.html is not None:
        from labs.linearizability.picture import page

        if not operations:
            raise BadUsage(f"there is nothing to draw: all operations of {file} failed")
        _write(options.html, bare(page(file.name, operations, verdict, prefix, notes)))
    if not options.json:
        return Judged(verdict, model, {})
    return Judged(
        verdict, model, _as_json(file, recording, verdict, prefix) | {"notes": notes, "seconds": round(seconds, 3)}
    )


def judge_run(course: Course, run: str, json: bool, steps: int | None) -> int:
    """Check all histories that a run has saved. Return the exit status. Raises `BadUsage`."""
    from labs.support.runfolders import find_run

    folder = find_run(run)
    files = sorted(file for file in folder.resolve().rglob(HISTORY) if file.stat().st_size or _has_own_check(file))
    if not files:
        raise BadUsage(
            f"there is no {HISTORY} in {short(folder)}: none of its tests used a clerk, or they wrote too much"
        )
    verdicts: dict[str, Verdict] = {}
    unreadable: dict[str, str] = {}
    operations = 0
    for file in files:
        name = str(file.parent.relative_to(folder.resolve()))
        try:
            history = _load(file).operations if file.stat().st_size else []
            verdict = verdicts[name] = _judge_saved(course, file, history, math.inf if steps is None else steps)
        except BadUsage as error:
            unreadable[name] = str(error)
            continue
        operations += len(history)
        if not json and not verdict.ok:
            print(visible(name))
            print(visible(f"  {'' if verdict.ok is False else 'inconclusive: '}{verdict.explanation}"), flush=True)
    if json:
        histories = [{"history": name, **_facts(verdict)} for name, verdict in verdicts.items()]
        found = {"version": VERSION, "run": str(folder), "operations": operations, "histories": histories}
        _print_json({**found, "unreadable": unreadable})
    else:
        good = "correct by the check of their lab" if any(map(_has_own_check, files)) else "linearizable"
        print(_summary(list(verdicts.values()), good) + f", {counted(operations, 'operation')}" * bool(operations))
    if unreadable:
        others = f" (and {counted(len(unreadable) - 1, 'history')} more)" if len(unreadable) > 1 else ""
        raise BadUsage(f"{next(iter(unreadable.values()))}{others}")
    return _status(list(verdicts.values()))


def _has_own_check(history: Path) -> bool:
    return history.with_name(saved_calls.FILE).is_file()


def _judge_saved(course: Course, file: Path, operations: list[Operation], steps: float) -> Verdict:
    """Check a history of a run as its test did. Raises `BadUsage`."""
    if _has_own_check(file):
        why = saved_calls.check_again(course, file)
        return Verdict(not why, explanation=why)
    with _patience_asked():
        return check(operations, steps)


@contextlib.contextmanager
def _patience_asked(text: str = PATIENCE) -> Iterator[None]:
    """If the search takes long, tell the user why and how to stop it."""
    notice = threading.Timer(LONG, say, (text,))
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
        return FAILED
    return PASSED if all(verdict.ok for verdict in verdicts) else INCONCLUSIVE


def _load(file: Path) -> Recording:
    try:
        if file.stat().st_size > LARGEST:
            raise BadUsage(f"{file} is too large: the limit is {LARGEST >> 30} GiB. Split the history by key")
        recording = load(file.read_bytes())
    except OSError as error:
        raise BadUsage(f"cannot read {file}: {error.strerror}") from None
    except BadLine as error:
        raise BadUsage(f"{file}, {error}") from None
    if not recording.operations and not recording.failed:
        raise BadUsage(f"{file} has no operations. A history has one operation on each line")
    return recording


def _write(file: Path, text: str) -> None:
    try:
        file.write_text(text, encoding="utf-8", errors="backslashreplace")
    except OSError as error:
        raise BadUsage(f"cannot write {file}: {error.strerror}") from None


# --- words and JSON --------------------------------------------------------------------------------------------------


def _summary(verdicts: Sequence[Verdict], good: str) -> str:
    return f"{sum(each.ok is True for each in verdicts):,} of {counted(len(verdicts), 'history')} {good}"


def _sizes(operations: list[Operation]) -> dict[str, int]:
    keys = {key for each in operations for key in each.all_keys}
    return {"operations": len(operations), "keys": len(keys), "clients": len({each.client for each in operations})}


def _headline(file: Path, recording: Recording, answer: str, seconds: float) -> str:
    sizes = [counted(number, things[:-1]) for things, number in _sizes(recording.operations).items()]
    if recording.failed:
        sizes[0] += f" and {recording.failed:,} that failed"
    return f"{file}: {answer} ({', '.join(sizes)}, {seconds:.2f} s)"


def _details(recording: Recording, verdict: Verdict) -> Iterator[str]:
    if verdict.explanation:
        yield verdict.explanation
    for place in sorted(_places(recording, verdict.operations)):
        yield f"  line {recording.lines[place]}: {describe(recording.operations[place])}"


def _hint(value: str, model: str) -> str:
    if not value:
        return f"The history is {model} if each key starts empty. If that is so, leave out --initial."
    return (
        f"The history is {model} if each key starts as {shown(value)}. If that is so, pass this value with --initial."
    )


def _notes(recording: Recording) -> Iterator[str]:
    """Yield the limits of the verdict."""
    if any(isinstance(each, Transaction) for each in recording.operations):
        yield STRICT
    if recording.ignored:
        names = shown_part(", ".join(sorted(recording.ignored)))
        yield f"This verdict holds only if these ignored fields do not matter: {names}"


def _as_json(file: Path, recording: Recording, verdict: Verdict, prefix: list[Operation] | None) -> dict[str, Any]:
    found: dict[str, Any] = {"version": VERSION, "file": visible(str(file)), **_facts(verdict)}
    found |= _sizes(recording.operations)
    found |= {"failed": recording.failed, "ignored_fields": sorted(recording.ignored)}
    sources, lines = recording.sources or recording.text.split(b"\n"), recording.lines
    found["witness"] = [
        {**_plain(sources[place]), "line": lines[place]} for place in _places(recording, verdict.operations)
    ]
    found["legal_prefix"] = None if prefix is None else [lines[place] for place in _places(recording, prefix)]
    return found


def _facts(verdict: Verdict) -> dict[str, Any]:
    return {
        "linearizable": verdict.ok,
        "anomaly": verdict.anomaly or None,
        "key": verdict.key and bare(verdict.key),
        "explanation": bare(verdict.explanation),
    }


def _places(recording: Recording, wanted: Sequence[Operation]) -> list[int]:
    """Return the position of each wanted operation. The puts of --initial have none."""
    places = {id(each): place for place, each in enumerate(recording.operations)} if wanted else {}
    return [places[id(each)] for each in wanted if id(each) in places]


def _plain(source: bytes | dict[str, Any]) -> Any:
    return msgspec.json.decode(source) if isinstance(source, bytes) else plain(source)


def _print_json(found: dict[str, Any]) -> None:
    sys.stdout.buffer.write(msgspec.json.format(msgspec.json.encode(found), indent=2) + b"\n")
