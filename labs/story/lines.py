"""A line of a story. The terminal prints it as text, and the report draws it as a row of a sequence diagram."""

import textwrap
from collections.abc import Sequence
from typing import Final, Literal, NamedTuple

from labs.story.contractions import contracted
from labs.support.text import printable_line
from labs.traces.state_table import truncate_line

MAX_LINE_LENGTH: Final = 450
"""The terminal cuts the text of a line at this length."""

LineKind = Literal["message", "summary", "operation", "fault", "death", "note", "failure"]
"""The kinds of line.

The diagram draws a `message` as an arrow, and a `summary` of held messages if they have one sender. An `operation` or
the `failure` gets an arrow only if the trace shows who answered.
"""
DeliveryStatus = Literal["", "lost", "held", "late", "reply lost"]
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
    fate: DeliveryStatus = ""
    needed: tuple[str, ...] = ()
    """The faults in this line without which the test was run, and has passed."""

    @property
    def remarks(self) -> list[str]:
        """A sentence for each of the `needed` faults."""
        details = ["" if fault == self.text else f": {printable_line(fault)}" for fault in self.needed]
        return [f"The test passes without this{each}." for each in details]


def rows_of(lines: Sequence[Line], columns: int = 100) -> list[str]:
    """Return the rows for a terminal of this width. Each line begins with its time in seconds."""
    width = max((len(f"{line.time:.4f}") for line in lines), default=0)
    texts = contracted(truncate_line(printable_line(line.text), MAX_LINE_LENGTH) for line in lines)
    rows = []
    for line, text in zip(lines, texts, strict=True):
        rows += _wrapped(f"{line.time:{width}.4f}", text, columns)
        for remark in line.remarks:
            rows += _wrapped(" " * width, f"^ {remark}", columns)
    return rows


def _wrapped(time: str, text: str, columns: int) -> list[str]:
    return textwrap.wrap(text, columns, initial_indent=f"{time}  ", subsequent_indent="    ", break_on_hyphens=False)
