"""Which part of a failure `lab test --watch` shows, if the failure is longer than the terminal."""

from itertools import accumulate
from typing import Final, NamedTuple

from rich.cells import chop_cells
from rich.text import Text

DOWN: Final = "j"
UP: Final = "k"
PAGE_DOWN: Final = " "
PAGE_UP: Final = "\x02"
HOME: Final = "g"
END: Final = "G"
"""These characters do the same in `less`."""
SCROLL_KEYS: Final = (DOWN, UP, PAGE_DOWN, PAGE_UP, HOME, END)


class Window(NamedTuple):
    """The part of the terminal above the notes and keys."""

    width: int
    height: int


class ScrolledText:
    """A text with colours, and the student's position in it. A line that is wider than the window has several rows."""

    def __init__(self, text: str = "") -> None:
        self._lines = list(Text.from_ansi(text).split()) if text else []
        for line in self._lines:
            line.expand_tabs()
        self._printed = 0
        """The number of lines that have been printed as ordinary output."""
        self.top: int | None = None
        """The first row in the window, or None while the terminal shows its ordinary output."""
        self.is_in_place = True
        """Whether the ordinary output on the screen has the text's beginning, and nothing after the printed lines."""

    def height(self, width: int) -> int:
        """Return the number of rows."""
        return len(self._rows(width))

    def take_beginning(self, window: Window) -> list[Text]:
        """Return the whole lines that fit the window. They count as printed."""
        ends = accumulate(len(_fold(line, window.width)) for line in self._lines)
        self._printed = sum(end <= window.height for end in ends)
        return self._lines[: self._printed]

    def take_rest(self) -> list[Text]:
        """Return the lines that have not been printed. They count as printed."""
        rest, self._printed = self._lines[self._printed :], len(self._lines)
        return rest

    def printed_height(self, width: int) -> int:
        """Return the number of rows that the printed lines take."""
        return sum(len(_fold(line, width)) for line in self._lines[: self._printed])

    def lose_place(self) -> None:
        """Note that the beginning may have left the screen, so that it must be drawn again."""
        self.is_in_place = False
        self.top = self.top or 0

    def scroll(self, key: str, window: Window) -> None:
        """React to one of the `SCROLL_KEYS`. Above the first row is the ordinary output, with the earlier lines."""
        top, last = self.top or 0, self._last_top(window)
        page = max(1, window.height - 1)
        wanted = {DOWN: top + 1, UP: top - 1, PAGE_DOWN: top + page, PAGE_UP: top - page, HOME: 0, END: last}[key]
        self.top = None if wanted < 0 and self.is_in_place else max(0, min(wanted, last))

    def visible(self, window: Window) -> Text:
        """Return the rows in the window. The terminal wraps a long line itself, so that a command can be copied."""
        self.top = min(self.top or 0, self._last_top(window))
        text = Text().join(self._rows(window.width)[self.top : self.top + window.height])
        text.remove_suffix("\n")
        return text

    def position(self, window: Window) -> str:
        """Return a sentence that says what the window does not show, and which keys lead there."""
        if self.top is None and not self.is_in_place:
            return "Home shows the failure again."
        shown = self.printed_height(window.width) if self.top is None else self.top + window.height
        below = self.height(window.width) - shown
        if below > 0:
            return f"{below} more {'row' if below == 1 else 'rows'} below. Scroll with the arrows, Space or End."
        return "This is the end. Scroll back with the arrows, PgUp or Home."

    def _last_top(self, window: Window) -> int:
        return max(0, self.height(window.width) - window.height)

    def _rows(self, width: int) -> list[Text]:
        """Return all rows. Only the last row of each line ends with a line break."""
        rows = []
        for line in self._lines:
            rows += _fold(line, width)
            rows[-1].append("\n")
        return rows


def _fold(line: Text, width: int) -> list[Text]:
    """Return a line's rows as a terminal makes them."""
    ends = list(accumulate(map(len, chop_cells(line.plain, width))))
    return list(line.divide(ends[:-1]))
