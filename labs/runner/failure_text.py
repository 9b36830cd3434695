"""A failure as rows of the terminal: in full, shortened to the room that is left, or as an entry of a list."""

import textwrap
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from rich.console import Console
from rich.text import Text

from labs.scoring.failure_headlines import headline, without_traceback
from labs.scoring.results import HINT_PREFIX, Attempt, Failure
from labs.support.paths import display_path, root

INDENT: Final = "  "
HANGING_INDENT: Final = 4
MAX_OTHER_FAILURES: Final = 8
"""At most this many other failures are listed."""
MAX_ROWS_PER_OTHER_FAILURE: Final = 3
"""Each of them gets at most this many rows. One is too few: the end of a message often names the cause."""
MIN_MESSAGE_ROWS: Final = 3
"""A message keeps this many rows, however small the terminal is."""


def notice(attempt: Attempt, label: str = "First failure") -> Text:
    """Return the title and the headline of a failure, to be shown while the run goes on."""
    assert attempt.failure
    return Text.assemble((f"{label}: ", "bold red"), f"{attempt.title}\n{INDENT}{headline(attempt.failure.message)}")


def format_full(console: Console, failure: Failure, is_simplified: bool) -> list[Text]:
    """Return the message of a failure with all its details. Without a story, these are the ends of the logs."""
    rows = [*_rows(console, failure.message), *_rows(console, failure.where, "dim"), *_hint(console, failure)]
    if failure.hang_report:
        rows += [Text(), *_rows(console, failure.hang_report)]
    rows += _section(console, failure.story)
    if not failure.story:
        for name, tail in failure.logs.items():
            rows += _section(console, [f"{name} wrote", tail])
    rows += [*_section(console, failure.table), *_rows(console, failure.rerun_note)]
    if is_simplified:
        rows += _rows(console, f"This is a simpler run than that of seed {failure.seed}, whose message differs.", "dim")
    return [*rows, Text(f"files   {display_path(Path(failure.folder))}")]


def format_shortened(console: Console, failure: Failure, room: int) -> list[Text]:
    """Return the message, with the details that fit into `room` rows. The last row points to the rest."""
    room = max(room - 1, MIN_MESSAGE_ROWS)
    summary = without_traceback(failure.message)
    rows = _rows(console, summary)
    # The report of a hang has the lines at which the servers wait.
    rows += _rows(console, failure.hang_report)[: max(0, room - len(rows))]
    hint, story = _hint(console, failure), _section(console, failure.story)
    alternatives = [*hint, *story], story, story[1:], hint  # the story's first row is empty
    rows += next((details for details in alternatives if len(rows) + len(details) <= room), [])
    if len(rows) > room:  # the end of a traceback has the line and the error
        at_start = room // 3
        at_end = room - at_start - 1
        rows[at_start:-at_end] = [Text(f"{INDENT}…")]
    return [*rows, Text(f"{INDENT}Scroll up for all details.", "dim")]


def format_others(console: Console, failed: Sequence[Attempt]) -> list[Text]:
    """List the failures that are in the same stage as the first one. The later stages can wait."""
    first, *rest = failed
    messages: dict[str, str] = {}
    for attempt in rest:
        assert attempt.failure
        if (attempt.lab, attempt.stage) == (first.lab, first.stage) and not attempt.failure.finding.unwritten:
            messages.setdefault(_name(attempt), headline(attempt.failure.message))
    messages.pop(_name(first), None)  # a repeat, or the other world
    if not messages:
        return []
    rows = []
    previous = ""
    for name, message in list(messages.items())[:MAX_OTHER_FAILURES]:
        line = f"{INDENT}{name}: {'the same message' if message == previous else message}"
        previous = message
        rows += textwrap.wrap(
            line, console.width, subsequent_indent="    ", max_lines=MAX_ROWS_PER_OTHER_FAILURE, placeholder=" …"
        )
    if len(messages) > MAX_OTHER_FAILURES:
        rows.append(f"{INDENT}… and {len(messages) - MAX_OTHER_FAILURES} more, which the report lists")
    heading = f"Other failures in stage {first.stage}:" if first.stage else "Other failures:"
    return [Text(), Text(heading, "bold"), *map(Text, rows)]


def _name(attempt: Attempt) -> str:
    """Return the short name of a test, as in `kvpaxos::test_basic`. A user's own test is named by its file."""
    file, _, name = attempt.item_id.rpartition("::")
    if Path(file).stem.startswith(f"test_{attempt.suite}"):
        return f"{attempt.suite}::{name}"
    return f"{display_path(root() / file)}::{name}"


def _hint(console: Console, failure: Failure) -> list[Text]:
    hint = f"{HINT_PREFIX} {failure.catches}" if failure.catches else ""
    return [*_rows(console, "\n".join(failure.rules)), *_rows(console, hint, "italic")]


def _section(console: Console, lines: list[str]) -> list[Text]:
    """Return a heading and the rows below it."""
    if not lines:
        return []
    return [Text(), *_rows(console, lines[0], "bold"), *_rows(console, "\n".join(lines[1:]))]


def _rows(console: Console, text: str, style: str = "") -> list[Text]:
    """Wrap and indent a text. The paths in a traceback become relative, so that they fit into a row."""
    if not text:
        return []
    text = text.replace(f'File "{Path.cwd()}/', 'File "')
    rows = [row for line in text.split("\n") for row in _wrapped(console, line.expandtabs())]
    return [Text(f"{INDENT}{row}".rstrip(), style) for row in rows]


def _wrapped(console: Console, line: str) -> list[str]:
    """Wrap a line. If it is indented, as in a stack, its further rows are indented more."""
    width = console.width - len(INDENT)
    first, *rest = (row.plain for row in Text(line).wrap(console, width))
    depth = len(line) - len(line.lstrip(" "))
    if not rest or not depth:
        return [first, *rest]
    hanging = " " * min(depth + HANGING_INDENT, width // 2)
    rows = Text(line[len(first) :].lstrip()).wrap(console, width - len(hanging))
    return [first, *(hanging + row.plain for row in rows)]
