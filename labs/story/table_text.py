"""Write a state table as lines for the terminal."""

import textwrap
from collections.abc import Sequence
from itertools import pairwise
from typing import Final

from labs.course import Course
from labs.traces.events import Event, Header, Subject
from labs.traces.state_table import Cell, cut
from labs.traces.tables import Grid, TableFeed, follow

MOST_NUMBERS: Final = 16
MOST_ROWS: Final = 12
LONGEST_NAMES: Final = 27
NO_SUBJECT: Final = Subject()


def at_the_failure(
    header: Header,
    events: Sequence[Event],
    time: float,
    course: Course | None,
    width: int,
    subject: Subject = NO_SUBJECT,
    servers: frozenset[str] = frozenset(),
) -> list[str]:
    """Return the table at this time. The servers' answers after the test count if it has not changed in between."""
    history, when = follow(header, events, course), ""
    causes = (events[change.event] for change in history.changes) if history else ()
    if any(event.t > time and event.kind != "verdict" for event in causes):
        history, when = follow(header, [event for event in events if event.t <= time], course), f"at {time:.4f} s, "
    return at_the_end(history.feed, width, when) if history else []


def at_the_end(feed: TableFeed, width: int, when: str = "") -> list[str]:
    """Return a heading, the table with as many columns as fit, and its legend. Empty if nothing is known."""
    for most in range(MOST_NUMBERS, 0, -1):
        if (grid := feed.grid(most)) is None:
            return []
        lines = _aligned(grid, "  ")
        if any(len(line) > width for line in lines):
            lines = _aligned(grid, " ")
        if all(len(line) <= width for line in lines):
            break
    assert grid
    asked = [name for name in grid.rows if name in feed.asked]
    if not asked:
        source = f"{when}as messages last showed them"
    elif asked == grid.rows:
        source = "after the test"
    else:
        source = f"of {_names(asked)} after the test; the others as messages last showed them"
    return [f"{grid.title} {source}", *lines, *textwrap.wrap(grid.legend, width)]


def _aligned(grid: Grid, gap: str) -> list[str]:
    """Return the rows. Servers with equal cells share one."""
    alike: dict[tuple[Cell | None, ...], list[str]] = {}
    for name, cells in zip(grid.rows, grid.cells, strict=True):
        alike.setdefault(tuple(cells), []).append(name)
    rows = [["", *map(str, grid.columns)], *([_names(names), *map(_text, cells)] for cells, names in alike.items())]
    rows, more = rows[: MOST_ROWS + 1], len(alike) - MOST_ROWS
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    lines = [gap.join(map(str.ljust, row, widths)).rstrip() for row in rows]
    return [*filter(None, lines), *[f"… and {more} more rows"] * (more > 0)]


def _text(cell: Cell | None) -> str:
    return "" if cell is None else cell.text + "*" * (cell.mark == "strong")


def _names(names: list[str]) -> str:
    """Join names as in `kv-100-0,1,2`."""
    text = names[0]
    for before, name in pairwise(names):
        text += "," + name.removeprefix(before[: before.rfind("-") + 1])
    return cut(text if len(text) <= LONGEST_NAMES or len(names) == 1 else f"{names[0]} and {len(names) - 1} more", 40)
