"""Limit the files that the tests of one run leave behind."""

import mmap
import shutil
import tarfile
from pathlib import Path
from typing import Final

from labs.support import compressed
from labs.support.disk_space import usage_of
from labs.traces import events
from labs.traces.history import HISTORY_FILE

MAX_UNCOMPRESSED_BYTES: Final = 10**6
"""When the passed tests of a run have left this many bytes, the files of further ones are compressed."""
BLOCK_BYTES: Final = 4096
"""A file takes at least this much space on most disks, so compressing a smaller one gains nothing."""
LOGS_ARCHIVE: Final = "logs.tar.gz"


class _SharedCount:
    """A number that this process shares with the workers that it forks later."""

    def __init__(self) -> None:
        self._memory = memoryview(mmap.mmap(-1, 8)).cast("q")

    @property
    def value(self) -> int:
        """The sum of all that was added."""
        return self._memory[0]

    def add(self, amount: int) -> None:
        """Add to the number. There is no lock, so a rare update is lost, which a rough limit can bear."""
        self._memory[0] += amount


class KeptFiles:
    """Counts the bytes that the tests have left."""

    def __init__(self) -> None:
        self._bytes = _SharedCount()

    def keep_if_there_is_room(self, folder: Path, max_bytes: float) -> None:
        """Keep the files of a run if they fit into `max_bytes` with all others. Otherwise, replace them by a note."""
        size = _size(folder)
        if self._bytes.value + size <= max_bytes:
            self._bytes.add(size)
            return
        for file in _files(folder):
            file.unlink()
        (folder / "deleted.txt").write_text(
            "The files of this test were deleted, because earlier tests have left too many. Run this test alone.\n"
        )

    def delete(self, folder: Path) -> None:
        """Delete a folder that was kept, if it exists."""
        self._bytes.add(-_size(folder))
        shutil.rmtree(folder, ignore_errors=True)


class PassedFiles:
    """Compresses the files of tests that have passed, except for the first few.

    Few people look at them, but they are most of a run. Somebody who runs only a few tests is more likely to.
    """

    def __init__(self) -> None:
        self._uncompressed = _SharedCount()

    def add(self, folder: Path) -> None:
        """Note that the test with this folder has passed."""
        if self._uncompressed.value < MAX_UNCOMPRESSED_BYTES:
            self._uncompressed.add(usage_of(folder).bytes)
            return
        for file in _files(folder):
            if file.name in (events.FILE, HISTORY_FILE) and file.stat().st_size > BLOCK_BYTES:
                compressed.compress(file)
        for logs in [path for path in folder.rglob("logs") if path.is_dir()]:
            with tarfile.open(logs.with_name(LOGS_ARCHIVE), "w:gz", compresslevel=3) as archive:
                archive.add(logs, logs.name)
            shutil.rmtree(logs)


def _files(folder: Path) -> list[Path]:
    return [path for path in folder.rglob("*") if path.is_file()]


def _size(folder: Path) -> int:
    return sum(file.stat().st_size for file in _files(folder))
