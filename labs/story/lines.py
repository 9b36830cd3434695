"""A line of a story. The terminal prints it as text, and the report draws it as a row of a sequence diagram."""

import textwrap
from collections.abc import Sequence
from functools import lru_cache
from typing import Final, Literal, NamedTuple

from labs.support.text import visible

WIDTH: Final = 86
"""The text of a line is wrapped at this width. With the time, it fits into a terminal with 100 columns."""
MOST_ROWS: Final = 4
"""A line that describes calls has at most this many rows."""
MOST_ROWS_WITHOUT_CALLS: Final = 2

LineKind = Literal["message", "operation", "fault", "death", "note", "failure"]
"""The kinds of line.

The diagram draws a `message` as an arrow. An `operation` or the `failure` gets an arrow only if the trace shows who
answered.
"""
Fate = Literal["", "lost", "held", "late", "reply lost"]
"""What became of a message. A delayed message can have two lines: `held` where it is sent, `late` where it arrives."""


class Line(NamedTuple):
    """One event of a run, in words."""

    time: float
    text: str
    calls: tuple[int, ...] = ()
    """The ids of the calls that the line describes."""
    kind: LineKind = "note"
    event: int = -1
    """The index in the trace of the event that the line describes."""
    src: str = ""
    """Where the arrow begins: a server, a clerk or `HARNESS`. Empty if the line has no arrow."""
    dst: tuple[str, ...] = ()
    """Where the arrow ends. Without an arrow, the servers that the line is about, if any."""
    label: str = ""
    """The text beside the arrow, without the names that the arrow shows. If it is empty, use `text`."""
    fate: Fate = ""

    def wrapped(self) -> list[str]:
        """Return the rows of the text."""
        return _wrapped(self.text, MOST_ROWS if self.calls else MOST_ROWS_WITHOUT_CALLS)


@lru_cache(maxsize=1024)  # `telling` writes the whole story again for each part that it tries to add
def _wrapped(text: str, most_rows: int) -> list[str]:
    wrapper = textwrap.TextWrapper(WIDTH, subsequent_indent="    ", break_on_hyphens=False, placeholder=" …")
    wrapper.max_lines = most_rows
    return wrapper.wrap(visible(text))


def rows_of(lines: Sequence[Line], columns: int = 100) -> list[str]:
    """Return the rows for the terminal. Each line begins with its time in seconds.

    With fewer `columns`, the same text takes more rows.
    """
    width = max((len(f"{line.time:.4f}") for line in lines), default=0)
    room = columns - width - 2
    rows = []
    for line in lines:
        wrapped = line.wrapped()
        if room < WIDTH:
            text = " ".join(row.strip() for row in wrapped)
            wrapped = textwrap.wrap(text, room, subsequent_indent="    ", break_on_hyphens=False)
        for number, row in enumerate(wrapped):
            time = "" if number else f"{line.time:.4f}"
            rows.append(f"{time:>{width}}  {row}")
    return rows
