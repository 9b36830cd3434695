"""The file through which a running test shows its progress to the main process."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Final

PROGRESS_INTERVAL: Final = 0.2
"""Seconds between two updates of a progress file."""


class _ProgressFile:
    """The progress file of a test. It has three numbers: the finished runs, all runs, and the failed runs."""

    def __init__(self, file: Path, total: int) -> None:
        self._file = file
        self._total = total
        self._done = 0
        self._written_at = time.monotonic()

    def note(self, failed: int) -> None:
        """Count one more run. `failed` is the number of failures so far."""
        self._done += 1
        if time.monotonic() - self._written_at >= PROGRESS_INTERVAL:
            self._written_at = time.monotonic()
            self._file.write_text(f"{self._done} {self._total} {failed}")


@contextmanager
def progress_file(file: Path, total: int) -> Iterator[_ProgressFile]:
    """Create a progress file, and delete it when the test is over."""
    file.parent.mkdir(parents=True, exist_ok=True)
    try:
        yield _ProgressFile(file, total)
    finally:
        file.unlink(missing_ok=True)
