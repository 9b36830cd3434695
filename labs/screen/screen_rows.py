"""Share the rows of a terminal among the parts of a screen."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Final

from rich.text import Text

GAP: Final = "   "


class Room:
    """The rows that are still free. A line that is wider than the terminal takes several."""

    def __init__(self, rows: int, width: int) -> None:
        self.rows = rows
        self._width = width

    def fits(self, lines: list[Text]) -> bool:
        """Whether there are enough rows for these lines."""
        return self._height(lines) <= self.rows

    def take_all(self, lines: list[Text]) -> list[Text]:
        """Give rows to these lines, even if they do not fit. Return the lines."""
        self.rows -= self._height(lines)
        return lines

    def take(self, lines: list[Text]) -> list[Text]:
        """Give rows to these lines and return them, or return none if they do not all fit."""
        return self.take_all(lines) if self.fits(lines) else []

    def take_first(self, lines: list[Text]) -> list[Text]:
        """Give rows to as many of these lines as fit, and return those. Each must be at most one row."""
        return self.take_all(lines[: max(0, self.rows)])

    @contextmanager
    def keeping(self, lines: list[Text]) -> Iterator[None]:
        """Keep enough rows free for these lines during the block."""
        kept = self._height(lines)
        self.rows -= kept
        yield
        self.rows += kept

    def _height(self, lines: list[Text]) -> int:
        return sum(1 + max(0, line.cell_len - 1) // self._width for line in lines)


def side_by_side(pieces: Iterable[Text], width: int) -> list[Text]:
    """Put short texts into as few lines as possible, without breaking any of them."""
    lines: list[Text] = []
    for piece in pieces:
        if lines and lines[-1].cell_len + len(GAP) + piece.cell_len <= width:
            lines[-1] = Text.assemble(lines[-1], GAP, piece)
        else:
            lines.append(piece)
    return lines
