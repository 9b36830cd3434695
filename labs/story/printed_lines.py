"""What the servers printed in the run that a story tells. The only source is the "log" events of that run's trace.

The screen shows the last few lines below the story. With `-s`, the lines stand between the story's rows.
"""

import heapq
from collections.abc import Sequence
from operator import itemgetter
from pathlib import Path
from typing import Final, NamedTuple

from common import task_bugs
from labs.cluster.log_warnings import WARNING
from labs.course.given_files import original_paths
from labs.story.lines import Line, rows_by_line
from labs.support import shell_words
from labs.support.paths import command, display_path
from labs.support.text import pluralize, printable_line
from labs.traces.events import Event, has_gap

HEADING: Final = "Printed in this run"
MAX_LINES: Final = 1000
"""Even `-s` shows only this many of the last lines before a failure."""
MAX_LINE_LENGTH: Final = 1000
"""`-s` shows this many characters of a line."""


class PrintedLine(NamedTuple):
    """A line that a server has printed."""

    event: int
    """The index in the trace."""
    time: float
    server: str
    text: str

    def row(self, width_of_time: int, most: int) -> str:
        """Return the line for a terminal. Cut it after `most` characters."""
        text = printable_line(self.text[: most + 1].expandtabs())
        row = f"{self.time:{width_of_time}.4f}    {self.server} prints: {text}".rstrip()
        return row if len(row) <= most else f"{row[: most - 1]}…"


class Prints(NamedTuple):
    """The printed lines of a failed run."""

    lines: Sequence[PrintedLine] = ()
    """The lines up to the failure."""
    later: int = 0
    """How many lines were printed after the failure."""
    is_whole: bool = True
    """False if the trace lacks the middle of a long run, and so perhaps some lines."""
    advice: str = "add -s to see more"
    """How to see the lines that `last_rows` leaves out or cuts."""

    def last_rows(self, count: int, width: int) -> list[str]:
        """Return a heading and a row for each of the last `count` lines. Return [] if there is no line."""
        shown = self.lines[-count:]
        if not shown:
            return []
        rows = [line.row(_width_of_time(shown), width) for line in shown]
        if len(shown) < len(self.lines) or not self.is_whole:
            return [f"{HEADING} (the last {len(shown)} of {self._total}; {self.advice}):", *rows]
        is_cut = any(row.endswith("…") for row in rows)
        return [f"{HEADING} ({self.advice}):" if is_cut else f"{HEADING}:", *rows]

    def between(self, story: Sequence[Line], width: int) -> list[str]:
        """Return the rows of a story and those of the printed lines, in the order of the trace."""
        shown = self.lines[-MAX_LINES:]
        width_of_time = _width_of_time([*story, *shown])
        told = zip((line.event for line in story), rows_by_line(story, width), strict=True)
        printed = ((line.event, [line.row(width_of_time, MAX_LINE_LENGTH)]) for line in shown)
        return [row for _, rows in heapq.merge(told, printed, key=itemgetter(0)) for row in rows]

    def remarks(self, folder: Path) -> list[str]:
        """Say which lines `between` leaves out and how to see them, or that there are none. `folder` has the trace."""
        if not self.lines and not self.later and self.is_whole:
            return ["The servers printed nothing in this run."]
        parts = []
        if len(self.lines) > MAX_LINES:
            parts.append(pluralize(len(self.lines) - MAX_LINES, "earlier printed line"))
        if self.later:
            parts.append(f"{pluralize(self.later, 'line')} printed after the failure")
        rows = [] if self.is_whole else ["The middle of this long run was not recorded, and neither were its prints."]
        if parts:
            trace_command = f"{command()} trace {shell_words.quote(display_path(folder))} --kind log"
            rows.append(f"To see {' and '.join(parts)}: {trace_command}")
        return rows

    @property
    def _total(self) -> str:
        total = pluralize(len(self.lines), "line")
        return total if self.is_whole else f"at least {total}"


def prints_of(trace: Sequence[Event], story: Sequence[Line], message: str) -> Prints:
    """Return the printed lines of a failed run, without those that the failure shows in another place.

    These are the harness's warnings, and the report of a crash as far as the failure's `message` has it.
    """
    end = story[-1].event if story else len(trace)
    crashes = {(event.t, event.src) for event in trace if event.kind == "crash"}
    lines = []
    for at, event in enumerate(trace):
        if event.kind != "log" or WARNING.search(event.text) or event.text.startswith(task_bugs.PREFIX):
            continue
        if (event.t, event.src) not in crashes or not _is_in_message(event.text, message):
            lines.append(PrintedLine(at, event.t, event.src, event.text))
    before = [line for line in lines if line.event <= end]
    return Prints(before, len(lines) - len(before), not has_gap(trace))


def _is_in_message(line: str, message: str) -> bool:
    return original_paths(line).strip() in {"", *(each.strip() for each in message.splitlines())}


def _width_of_time(lines: Sequence[Line | PrintedLine]) -> int:
    return max((len(f"{line.time:.4f}") for line in lines), default=0)
