"""Limit the files that the tests of one run leave behind."""

import mmap
import shutil
from pathlib import Path


class SharedCount:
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
        self._bytes = SharedCount()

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


def _files(folder: Path) -> list[Path]:
    return [path for path in folder.rglob("*") if path.is_file()]


def _size(folder: Path) -> int:
    return sum(file.stat().st_size for file in _files(folder))
