"""Write a state table as lines for the terminal."""

import textwrap
from collections.abc import Collection, Sequence
from typing import Final

from labs.course import Course
from labs.story.server_groups import format_names
from labs.support.moved_names import add_old_names
from labs.traces.events import Event, Header, Subject
from labs.traces.state_table import NO_SUBJECT, PROCESS_COLUMN, Cell, Column, truncate_line
from labs.traces.state_table_builder import Grid, TableFeed, TableHistory, build_table_history

MAX_NUMBERED_COLUMNS: Final = 16
"""A table shows at most this many numbered columns, such as instances or shards."""
MAX_ROWS: Final = 12
MAX_JOINED_NAMES_LENGTH: Final = 27
"""If the names of a row's servers are longer together, only the first one is shown."""
MAX_NAME_COLUMN_WIDTH: Final = 40
"""The column of names is cut at this width."""


def table_at_failure(
    header: Header,
    events: Sequence[Event],
    time: float,
    course: Course | None,
    width: int,
    subject: Subject = NO_SUBJECT,
    servers: frozenset[str] = frozenset(),
) -> list[str]:
    """Return the state table at the `time` of the failure, or nothing if its rows agree about that failure.

    After a test, the harness asks the servers for their state. These answers are used only if no row that is shown has
    changed between the failure and then.

    The table is chosen to show the column of the `subject`, and the rows of `servers`. If `servers` is empty, it shows
    all rows.
    """
    history = build_table_history(header, events, course, subject)
    when = ""
    if history and _changes_after(time, history, events, servers):
        before = [event for event in events if event.t <= time]
        history = build_table_history(header, before, course, subject)
        when = f"at {time:.4f} s, "
    if history and (history.feed.problem or _rows_differ(history.feed, servers)):
        return at_the_end(history.feed, width, when, servers)
    return []


def _rows_differ(feed: TableFeed, servers: Collection[str]) -> bool:
    """Whether two living servers are known to differ in a column that concerns the failure."""
    grid = feed.grid(MAX_NUMBERED_COLUMNS, servers)
    if grid is None:
        return False
    cells_of = dict(zip(grid.rows, grid.cells, strict=True))
    names = [name for name in grid.rows if feed.group(name)] or grid.rows  # a master's cell is no replica's state
    rows = [dict(zip(grid.columns, cells_of[name], strict=True)) for name in names]
    living = [row for row in rows if "dead" not in _text(row.get(PROCESS_COLUMN))]
    has_numbers = any(isinstance(column, int) for column in grid.columns)
    for column in grid.columns:
        cells = [cell for row in living if (cell := row[column])]
        if isinstance(column, str):  # counters differ in every busy run. A colour says that cells should be compared
            cells = [] if has_numbers else [cell for cell in cells if cell.colour is not None]
        elif column != feed.subject_column:
            cells = [cell for cell in cells if cell.mark == "strong"]  # elsewhere, only a conflict matters
        if len({(cell.text, cell.colour, cell.mark) for cell in cells}) > 1:
            return True
    return False


def _changes_after(time: float, history: TableHistory, events: Sequence[Event], servers: Collection[str]) -> bool:
    """Whether an event after this time has changed a row that is shown."""
    rows = set()
    for change in history.changes:
        cause = events[change.event]
        if cause.t > time and cause.kind != "verdict":
            rows.add(change.row)
    return bool(history.feed.involved(rows, servers))


def at_the_end(feed: TableFeed, width: int, when: str = "", servers: Collection[str] = ()) -> list[str]:
    """Return a heading, the table with as many columns as fit, and its legend. Empty if nothing is known."""
    for most_columns in range(MAX_NUMBERED_COLUMNS, 0, -1):
        grid = feed.grid(most_columns, servers)
        if grid is None:
            return []
        if not grid.rows:
            return textwrap.wrap(grid.legend, width)
        rows = _rows(grid, feed)
        lines = _aligned(rows, "  ")
        if any(len(line) > width for line in lines):
            lines = _aligned(rows, " ")
        if all(len(line) <= width for line in lines):
            break
    assert grid
    return [_heading(grid, feed.asked, when), *lines, *textwrap.wrap(grid.legend, width)]


def _heading(grid: Grid, all_asked: Collection[str], when: str) -> str:
    """Return the title of the table with the source of its data. `all_asked` are the servers asked after the test."""
    if any(name in all_asked for name in grid.rows):
        return f"{grid.title} at the end, from messages and from answers after the test"
    return f"{grid.title} {when}as messages last showed them"


def _rows(grid: Grid, feed: TableFeed) -> list[list[str]]:
    """Return the texts of the columns' heads, and of each row. Servers of one group with equal cells share a row."""
    alike: dict[tuple[str, object, tuple[str, ...]], list[str]] = {}
    for name, cells in zip(grid.rows, grid.cells, strict=True):
        if any(cells):
            # Different values can have the same text. Their colours differ, so compare those, too.
            colours = tuple(cell.colour if cell else None for cell in cells)
            texts = tuple(_text(cell) for cell in cells)
            alike.setdefault((feed.group(name), colours, texts), []).append(name)
    heads = ["", *(_head(column, feed) for column in grid.columns)]
    rows = [[_names(names), *texts] for (_, _, texts), names in alike.items()]
    return [heads, *rows]


def _head(column: Column, feed: TableFeed) -> str:
    return f"{feed.table.numbered_by} {column}" if column == feed.subject_column else str(column)


def _aligned(rows: list[list[str]], gap: str) -> list[str]:
    """Pad the cells so that they form columns. The first row has the heads, and at most `MAX_ROWS` rows follow it."""
    rows, left_out = rows[: MAX_ROWS + 1], rows[MAX_ROWS + 1 :]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    lines = []
    for row in rows:
        padded = [text.ljust(width) for text, width in zip(row, widths, strict=True)]
        lines.append(gap.join(padded).rstrip())
    if left_out:
        lines.append(f"… and {len(left_out)} more rows")
    return [line for line in lines if line]


def _text(cell: Cell | None) -> str:
    if cell is None:
        return ""
    return f"{cell.text}*" if cell.mark == "strong" else cell.text


def _names(names: list[str]) -> str:
    text = format_names(names)
    if len(text) > MAX_JOINED_NAMES_LENGTH and len(names) > 1:
        text = f"{names[0]} and {len(names) - 1} more"
    return truncate_line(text, MAX_NAME_COLUMN_WIDTH)


add_old_names(globals())
