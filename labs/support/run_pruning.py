"""Keep the folder `runs` within a size that suits a disk quota.

If it is too large, files are deleted in this order, until the rest fits:

1. The folders of passed tests, the oldest first. The newest run keeps them for now.
2. Old runs without an open failure, the oldest first.
3. In the other runs, the folders of tests without an open failure, and then the reports, which `lab show` makes again.
4. The large files of open failures, except the most important one. Their messages stay in the results of their run.
5. The folders of these failures, and at last their runs. The record of open failures still has their seeds.

A run in progress is never touched, and it counts only in steps 1 and 2. Folders that the user chose are ignored.
"""

from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec

from labs.support import file_locks, jsonlines
from labs.support.disk_space import Usage, usage_of
from labs.support.files import remove_tree

MAX_KEPT_RUNS: Final = 20
"""Older runs are deleted, unless they have an open failure."""
MAX_USAGE: Final = Usage(bytes=100 * 10**6, files=10_000)
"""The limit for all finished runs, the builds and the records together."""
MAX_BUILDS_USAGE: Final = Usage(bytes=30 * 10**6, files=3_000)
"""The share of the builds. `labs.building.build_cache` deletes them."""
MAX_SHOWN_USAGE: Final = Usage(bytes=50 * 10**6, files=5_000)
"""The most important failure is kept whole, but counts only up to this share. So it cannot displace all others."""
LARGE_FILE_BYTES: Final = 64 * 1024

LATEST_LINK: Final = "latest"
BUILDS_FOLDER: Final = ".builds"
RECORDS_FOLDER: Final = ".verdicts"
"""The folder in `runs` with the records of open failures. They outlive the folders of their runs."""
ATTEMPTS_FILE: Final = "attempts.jsonl"
"""The file in a run's folder with one `Attempt` per line. The line is added as soon as a test finishes."""
MARKER_FILE: Final = ".made-by-lab"
"""A file with this name marks a run folder that the user did not choose. Only such folders may be deleted.

While a run is in progress, it holds a lock on its marker file. Afterwards, the file has the folder's `Usage`.
"""


class RecordedFolders(msgspec.Struct, kw_only=True):
    """The part of a record that protects files."""

    open_folders: list[str] = []
    """The folder of each open failure, relative to `runs`. The most important one is first."""


class _Failure(msgspec.Struct):
    folder: str


class _Attempt(msgspec.Struct):
    """The part of a line of `ATTEMPTS_FILE` that tells the folders of failures from those of passed tests."""

    failure: _Failure | None = None


def prune(folder: Path, finished: Path | None = None) -> None:
    """Delete files in `folder` until it fits `MAX_USAGE`. `finished` is a run of this process that has just ended."""
    runs = sorted((file.parent for file in folder.glob(f"*/{MARKER_FILE}")), reverse=True)
    runs = [run for run in runs if not run.is_symlink()]
    usages = {}
    in_progress = Usage()
    for run in runs:
        with suppress(OSError):  # the run belongs to another user, or another process deletes it
            if run != finished and file_locks.is_in_use(run / MARKER_FILE):
                in_progress += usage_of(run)
            else:
                usages[run] = _usage_of_finished(run)
    if not usages:
        return
    total = sum(usages.values(), _usage_besides_runs(folder))
    if len(runs) <= MAX_KEPT_RUNS and (total + in_progress).fits(MAX_USAGE):
        return
    failures = _open_failures(folder, list(usages))
    if failures:
        shown = usage_of(failures[0])
        total -= shown - shown.capped(MAX_SHOWN_USAGE)
    # Names have the local time, so after a change of the clock the latest run does not have the greatest name.
    latest = folder / (folder / LATEST_LINK).resolve().name
    newest = finished or (latest if latest in usages else max(usages))
    needed = {newest, latest, *(_run_of(failure, folder) for failure in failures)}
    for run in set(runs[MAX_KEPT_RUNS:]).intersection(usages) - needed:
        _delete(run)
        total -= usages.pop(run)
    for run in reversed(usages):
        if run not in (newest, latest) and not (total + in_progress).fits(MAX_USAGE):
            for test in _passed_tests(run, failures):
                _delete(test)
            total -= usages[run]
            usages[run] = _measure(run)
            total += usages[run]
    for run in reversed(usages):
        if run not in needed and not (total + in_progress).fits(MAX_USAGE):
            _delete(run)
            total -= usages[run]
    kept = [run for run in reversed(usages) if run in needed]
    if not total.fits(MAX_USAGE):
        with suppress(OSError):  # another process prunes, too
            _trim(_dispensable(kept, failures, {newest, latest}), total)
        for run in kept:
            _measure(run)


def failure_folders(run: Path) -> list[Path]:
    """Return the folders of a run's failures, as its results name them. Raises `OSError` and `msgspec.MsgspecError`."""
    attempts = jsonlines.read(run / ATTEMPTS_FILE, _Attempt)
    return [Path(attempt.failure.folder) for attempt in attempts if attempt.failure]


def _passed_tests(run: Path, open_failures: list[Path]) -> list[Path]:
    """Return the folders of a run's passed tests. Return none if its results do not say, as after plain pytest."""
    try:
        attempts = jsonlines.read(run / ATTEMPTS_FILE, _Attempt)
        recorded = [Path(attempt.failure.folder).parts for attempt in attempts if attempt.failure]
        # The folder `runs` may have moved, so take each path only from the run's name on.
        failures = [run.joinpath(*parts[parts.index(run.name) + 1 :]) for parts in recorded] + open_failures
        tests = _tests_in(run, failures) if attempts else []
    except OSError, ValueError, msgspec.MsgspecError:
        return []
    return [test for test in tests if not any(failure.is_relative_to(test) for failure in failures)]


def _trim(paths: Iterator[Path], total: Usage) -> None:
    """Delete these files and folders, one after the other, until `total` fits the limit."""
    for path in paths:
        total -= usage_of(path)
        _delete(path)
        if total.fits(MAX_USAGE):
            return


def forget_usage(place: Path) -> None:
    """Note that files were added at this place. If it is in a finished run, `prune` will measure that run again."""
    for folder in (place.resolve(), *place.resolve().parents):
        marker = folder / MARKER_FILE
        with suppress(OSError):
            if marker.stat().st_size:
                marker.write_text("unknown")


def _usage_of_finished(run: Path) -> Usage:
    """Return the usage of a finished run. Measure it again only if it has changed."""
    marker = run / MARKER_FILE
    if max(entry.lstat().st_mtime_ns for entry in run.iterdir()) <= marker.stat().st_mtime_ns:
        with suppress(msgspec.MsgspecError):  # earlier releases wrote only the bytes
            return msgspec.json.decode(marker.read_bytes(), type=Usage)
    return _measure(run)


def _measure(run: Path) -> Usage:
    """Return the usage of a finished run, and save it in the marker file if there is space."""
    usage = usage_of(run)
    with suppress(OSError):
        (run / MARKER_FILE).write_bytes(msgspec.json.encode(usage))
    return usage


def _usage_besides_runs(folder: Path) -> Usage:
    """Return the usage of the records and the builds. A build that exceeds its share does not displace the runs."""
    return usage_of(folder / BUILDS_FOLDER).capped(MAX_BUILDS_USAGE) + usage_of(folder / RECORDS_FOLDER)


def _open_failures(folder: Path, runs: list[Path]) -> list[Path]:
    """Return the folders of the open failures in these runs, the most important first."""
    by_time = {}
    for file in (folder / RECORDS_FOLDER).glob("*.json"):
        with suppress(OSError, msgspec.MsgspecError):
            record = msgspec.json.decode(file.read_bytes(), type=RecordedFolders)
            by_time[file.stat().st_mtime_ns, file] = [folder / name for name in record.open_folders]
    failures = [failure for key in sorted(by_time, reverse=True) for failure in by_time[key]]
    return [failure for failure in failures if _run_of(failure, folder) in runs]


def _run_of(path: Path, folder: Path) -> Path:
    return Path(*path.parts[: len(folder.parts) + 1])


def _dispensable(runs: list[Path], failures: list[Path], newest: set[Path]) -> Iterator[Path]:
    """Yield the files and folders of steps 3 to 5, in the order of their deletion. `runs` has the oldest first."""
    tests = {run: _tests_in(run, failures) for run in runs}
    ranks: dict[Path, int] = {}  # for each folder with open failures, the position of the most important one
    for rank, failure in enumerate(failures):
        for place in (failure, *failure.parents):
            ranks.setdefault(place, rank)
    for run in runs:
        closed = [test for test in tests[run] if test not in ranks]
        yield from sorted(closed, key=lambda test: usage_of(test).bytes, reverse=True)
    for run in runs:
        yield from run.glob("*.html")
    others = [test for run in runs for test in tests[run] if ranks.get(test, 0) > 0]
    others.sort(key=lambda test: ranks[test], reverse=True)
    for test in others:
        yield from [file for file in test.rglob("*") if file.is_file() and file.stat().st_size > LARGE_FILE_BYTES]
    yield from others
    yield from (run for run in runs if run not in newest and ranks.get(run) != 0)


def _tests_in(run: Path, failures: list[Path]) -> list[Path]:
    """Return the folders of a run's tests. They are named `SUITE/TEST`, or `TEST` for a test outside of the project."""
    tests = []
    for child in run.iterdir():
        if child.is_dir() and not child.is_symlink():
            tests += [child] if child in failures else list(child.iterdir())
    return tests


def _delete(path: Path) -> None:
    """Delete a file or a folder. A run loses its marker last, so that a later run deletes what is left now.

    NFS keeps a file that some process has open, such as a log in a pager.
    """
    with suppress(OSError):
        if path.is_symlink() or not path.is_dir():
            path.unlink()
        elif not (path / MARKER_FILE).exists():
            remove_tree(path)
        else:
            for entry in set(path.iterdir()) - {path / MARKER_FILE}:
                _delete(entry)
            if len(list(path.iterdir())) == 1:
                remove_tree(path)
