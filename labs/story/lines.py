"""A line of a story. The terminal prints it as text, and the report draws it as a row of a sequence diagram."""

import re
import textwrap
from collections.abc import Iterator, Sequence
from typing import Final, Literal, NamedTuple

from labs.story.contractions import Contractor
from labs.support.text import printable_line

MAX_ROWS: Final = 2
"""A line takes at most this many rows, if the story has at least `USUAL_COLUMNS`."""
USUAL_COLUMNS: Final = 78
"""The width of a story in a terminal of 80 columns. A narrower story has the same words, in more rows."""

_SPACE_BEFORE_UNIT: Final = re.compile(r"(?<=\d) (?=s\b)")
_GLUE: Final = "\N{NO-BREAK SPACE}"

LineKind = Literal["message", "reply", "summary", "operation", "fault", "death", "loss", "note", "failure"]
"""The kinds of line.

The diagram draws a `message` as an arrow, and a `summary` of held messages as an arrow for each sender. The `failure`
gets an arrow only if the trace shows who answered. A `reply` is the arrival of a late reply, whose time the line of its
request already states. So only the diagram has a row for it.
"""
DeliveryStatus = Literal["", "lost", "held", "late", "reply lost", "reply held"]
"""What became of a message. A delayed message can have two lines: `held` where it is sent, `late` where it arrives."""


class MessagePath(NamedTuple):
    """The way of a message to one of its receivers."""

    src: str
    dst: str
    fate: DeliveryStatus


class Line(NamedTuple):
    """One event of a run, in words. Saved diagrams have the fields by position, so add new ones at the end."""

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
    """A short text beside the arrow, without the names that the arrow shows. If it is empty, use `text`."""
    fate: DeliveryStatus = ""
    """What became of the message, if that is the same for all receivers."""
    needed: tuple[str, ...] = ()
    """The faults in this line without which the test was run, and has passed."""
    shorter: tuple[str, ...] = ()
    """Other versions of `text` for a terminal, each with fewer details than the one before."""
    paths: tuple[MessagePath, ...] = ()
    """The arrows of the line. If there are none, `src`, `dst` and `fate` say everything."""

    @property
    def names(self) -> tuple[str, ...]:
        """The servers and clerks that the line is about."""
        return (self.src, *self.dst) if self.src else self.dst

    @property
    def remarks(self) -> list[str]:
        """A sentence for each of the `needed` faults."""
        details = ["" if fault == self.text else f": {printable_line(fault)}" for fault in self.needed]
        return [f"The test passes without this{each}." for each in details]


def with_shorter(versions: Sequence[Line]) -> Line:
    """Return the first version of a line, with the texts of the others as its shorter ones."""
    _, *shorter = dict.fromkeys(line.text for line in versions)
    return versions[0]._replace(shorter=tuple(shorter))


def in_terminal(lines: Sequence[Line]) -> list[Line]:
    """Return the lines that a terminal shows."""
    return [line for line in lines if line.kind != "reply"]


def rows_of(lines: Sequence[Line], columns: int = 100) -> list[str]:
    """Return the rows for a terminal of this width. Each line begins with its time in seconds."""
    return [row for rows in rows_by_line(lines, columns) for row in rows]


def rows_by_line(lines: Sequence[Line], columns: int) -> Iterator[list[str]]:
    """Yield the rows of each line, with those of its remarks. A line that is only for the diagram has none."""
    width = _width_of_times(lines)
    texts = iter(texts_of(in_terminal(lines), max(columns, USUAL_COLUMNS)))
    for line in lines:
        if line.kind == "reply":
            yield []
            continue
        rows = _wrapped(f"{line.time:{width}.4f}", next(texts), columns)
        for remark in line.remarks:
            short = f"^ {remark}" if fits(f"^ {remark}", width) else _cut_to_fit(f"^ {remark}", width, USUAL_COLUMNS)
            rows += _wrapped(" " * width, short, columns)
        yield rows


def texts_of(lines: Sequence[Line], columns: int) -> list[str]:
    """Return the longest version of each line that fits into `MAX_ROWS` rows. If none does, cut the shortest."""
    width = _width_of_times(lines)
    contractor = Contractor()
    texts = []
    for line in lines:
        for version in map(printable_line, (line.text, *line.shorter)):
            text = min(contractor.versions(version), key=lambda each: _count_rows(each, width, columns))
            if fits(text, width, columns):
                contractor.remember(version)
                break
        else:
            text = _cut_to_fit(contractor.versions(version)[-1], width, columns)
            contractor = Contractor()  # the cut may hide a record that is now the latest of its type
        texts.append(text)
    return texts


def _count_rows(text: str, width_of_time: int, columns: int) -> int:
    return len(_wrapped(" " * width_of_time, text, columns))


def fits(text: str, width_of_time: int, columns: int = USUAL_COLUMNS) -> bool:
    """Whether a text fits into `MAX_ROWS` rows after its time."""
    return _count_rows(text, width_of_time, columns) <= MAX_ROWS


def _cut_to_fit(text: str, width_of_time: int, columns: int) -> str:
    """Leave out whole words in the middle of a text. The sender at its beginning and the reply at its end stay."""
    half = min(len(text) // 2, columns)
    while True:
        beginning, end = text[:half].rsplit(" ", 1)[0], text[-half:].split(" ", 1)[-1]
        if fits(cut := f"{beginning} … {end}", width_of_time, columns):
            return cut
        half -= 1


def _width_of_times(lines: Sequence[Line]) -> int:
    return max((len(f"{line.time:.4f}") for line in lines), default=0)


def _wrapped(time: str, text: str, columns: int) -> list[str]:
    glued = _SPACE_BEFORE_UNIT.sub(_GLUE, text)
    rows = textwrap.wrap(glued, columns, initial_indent=f"{time}  ", subsequent_indent="    ", break_on_hyphens=False)
    return [row.replace(_GLUE, " ") for row in rows]
