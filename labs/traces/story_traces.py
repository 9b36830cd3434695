"""Find the trace that a failure's story describes.

A failure can have two traces: that of its first run, and in a subfolder that of a rerun. The simulation reruns a
failure with fewer faults, and real processes rerun it to record all messages.
"""

import os
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

import msgspec

from labs.support import compressed
from labs.support.exit_status import BadUsage
from labs.support.paths import command, display_path, runs_folder
from labs.support.run_pruning import ATTEMPTS_FILE, failure_folders
from labs.traces import deferred
from labs.traces.events import FILE, RERUN_FOLDER, SIMPLER_FOLDER

SHOWN_FILE: Final = ".shown"
"""This file in `runs` has the folder of the failure on the latest last screen. It is missing if there was none."""


def note_shown(folder: str) -> None:
    """Save the folder of the failure that a last screen has shown, or "" if it has shown none."""
    file = runs_folder() / SHOWN_FILE
    with suppress(OSError):  # the results matter more
        if folder:
            file.parent.mkdir(exist_ok=True)
            file.write_bytes(os.fsencode(folder))
        else:
            file.unlink()


def shown_trace() -> Path:
    """Return the trace of the failure on the latest last screen. It may be deferred. Raises `BadUsage`."""
    try:
        folder = Path(os.fsdecode((runs_folder() / SHOWN_FILE).read_bytes()))
    except OSError:
        raise BadUsage(
            f"the latest run has shown no failure. Run `{command()} test` first, "
            f"or name a trace or a run, as in `{command()} trace latest`"
        ) from None
    file = compressed.current(folder / FILE)
    if not file.is_file() and not deferred.is_deferred(folder):
        raise BadUsage(f"the latest failure has no trace in {display_path(folder)}. Run its test again")
    return file


def one_for_each_failure(files: Sequence[Path]) -> list[Path]:
    """Return these traces. If a failure has two of them, keep only the one that its story describes."""
    folders = {file.parent for file in files}
    left_out = set()
    for rerun in folders:
        first = _first_run_of(rerun)
        if first in folders:
            left_out.add(rerun if _is_in_results(first) else first)
    return [file for file in files if file.parent not in left_out]


def _first_run_of(folder: Path) -> Path | None:
    """If this is the folder of a rerun, return that of the first run."""
    if folder.name == RERUN_FOLDER:
        return folder.parent
    return folder.parent.parent if folder.parent.name == SIMPLER_FOLDER else None


def _is_in_results(folder: Path) -> bool:
    """Whether the results of its run name this folder for a failure. They do if its rerun has not failed like it."""
    run = next((parent for parent in folder.parents if (parent / ATTEMPTS_FILE).is_file()), None)
    if run is None:
        return False
    inside = folder.relative_to(run).parts  # the run may have been moved
    with suppress(OSError, msgspec.MsgspecError):
        return any(failure.parts[-len(inside) :] == inside for failure in failure_folders(run))
    return False
