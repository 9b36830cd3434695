"""The lines that a simulated Go server has run. It notes them in a file that both processes have mapped.

The other end is the package `lines` in `labs/go/simulation/kit`, whose `table` is the layout of the file.
"""

import mmap
import tempfile
from bisect import bisect_left
from collections.abc import Sequence
from typing import Final

from labs.go.simulated_program import MAX_LINES, NumberedFile

_WORD_SIZE: Final = 4
_HAS_RUN_OFFSET: Final = _WORD_SIZE * (1 + MAX_LINES)
"""The file has a count, then the numbers of the lines that have run, and then a flag for each line."""


class LineTable:
    """The notes of one process. They can still be read after it has ended."""

    def __init__(self, files: Sequence[NumberedFile]) -> None:
        """Raises `OSError`."""
        self._files = files
        self._offsets = [file.offset for file in files]
        self._file = tempfile.TemporaryFile()  # noqa: SIM115  # it is open until `close`
        self._file.truncate(_HAS_RUN_OFFSET + MAX_LINES)
        self._memory = mmap.mmap(self._file.fileno(), 0)
        self._last_numbers: list[int] = []
        """The lines that were unread when the table was closed."""

    @property
    def descriptor(self) -> int:
        """The file for the process to map."""
        return self._file.fileno()

    def take(self) -> list[tuple[str, int]]:
        """Return the file and the number of each line that has run since the last call, in the order of first runs."""
        lines = []
        for number in self._take_numbers():
            file = self._files[bisect_left(self._offsets, number) - 1]
            lines.append((file.path, number - file.offset))
        return lines

    def close(self) -> None:
        """Release the file. Call this after the process has ended."""
        self._last_numbers = self._take_numbers()
        self._memory.close()
        self._file.close()

    def _take_numbers(self) -> list[int]:
        if self._memory.closed:
            numbers, self._last_numbers = self._last_numbers, []
            return numbers
        with memoryview(self._memory).cast("I") as words:
            numbers = words[1 : 1 + words[0]].tolist()
            words[0] = 0
        for number in numbers:
            self._memory[_HAS_RUN_OFFSET + number] = 0
        return numbers
