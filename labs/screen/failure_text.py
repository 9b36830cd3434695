"""A failure as rows of the terminal: in full, shortened to the room that is left, or as an entry of a list."""

import re
import textwrap
from collections.abc import Sequence
from pathlib import Path
from typing import Final, NamedTuple

from rich.console import Console
from rich.text import Text

from labs.scoring.failure_headlines import headline, without_traceback
from labs.scoring.results import HINT_PREFIX, Attempt, Failure
from labs.screen.screen_rows import Room
from labs.support.paths import display_path, root

INDENT: Final = "  "
HANGING_INDENT: Final = 4
MAX_OTHER_FAILURES: Final = 8
"""At most this many other failures are listed."""
MAX_ROWS_PER_OTHER_FAILURE: Final = 3
"""Each of them gets at most this many rows. One is too few: the end of a message often names the cause."""
MIN_MESSAGE_ROWS: Final = 3
"""A message keeps this many rows, however small the terminal is."""
MIN_WAITING_ROWS: Final = 4
"""This many rows of a hang's report come before the story. They have the lines at which the servers wait."""
MIN_STORY_ROWS: Final = 4
"""The end of a story is shown only if it gets this many rows."""
_STORY_TIME: Final = re.compile(r" *\d+\.\d+  ")


class ShortFailure(NamedTuple):
    """What a small terminal has room for."""

    evidence: list[Text]
    commands: list[Text]


def notice(attempt: Attempt, label: str = "First failure") -> Text:
    """Return the title and the headline of a failure, to be shown while the run goes on."""
    assert attempt.failure
    return Text.assemble((f"{label}: ", "bold red"), f"{attempt.title}\n{INDENT}{headline(attempt.failure.message)}")


def format_full(console: Console, failure: Failure, is_simplified: bool) -> list[Text]:
    """Return the message of a failure with all its details. Without a story, these are the ends of the logs."""
    rows = [*_rows(console, failure.message), *_rows(console, failure.where, "dim")]
    rows += [*_rows(console, "\n".join(failure.rules)), *_hint(console, failure)]
    if failure.hang_report:
        rows += [Text(), *_rows(console, failure.hang_report)]
    rows += [*_section(console, failure.story), *_logs(console, failure)]
    rows += [*_section(console, failure.table), *_rows(console, failure.rerun_note)]
    if is_simplified:
        rows += _rows(console, f"This is a simpler run than that of seed {failure.seed}, whose message differs.", "dim")
    return [*rows, _files(failure)]


def main_evidence(console: Console, failure: Failure, room: Room) -> list[Text]:
    """Return the rows that `format_shortened` places first. The story is among them only if all of it fits."""
    first_waits = _rows(console, failure.hang_report)[:MIN_WAITING_ROWS]
    rows = [*_message(console, failure), *_first_rule(console, failure), *first_waits]
    with_story = [*rows, *_story(console, failure)]
    return with_story if room.fits(with_story) else rows


def format_shortened(console: Console, failure: Failure, room: Room, commands: list[Text]) -> ShortFailure:
    """Return the parts of a failure that fit into the room, and its `commands` if they fit, too.

    The parts get their rows in the order of their importance. That differs from their order on the screen.
    """
    all_waits, whole_story = _rows(console, failure.hang_report), _story(console, failure)
    rule = room.take(_first_rule(console, failure))
    first_waits = all_waits[:MIN_WAITING_ROWS]
    message = room.take_all(_cut_middle(_message(console, failure), room.rows - len(first_waits)))
    waits = room.take_first(first_waits)
    story = room.take(whole_story)
    hint = room.take(_hint(console, failure))
    commands = room.take(commands)
    waits += room.take_first(all_waits[len(waits) :])
    files = [] if failure.debug else room.take([_files(failure)])  # without the debugger, the logs matter more
    story = story or room.take(_end_of_story(whole_story, room.rows))
    where = room.take(_rows(console, failure.where, "dim"))
    other_rules = room.take(_rows(console, "\n".join(failure.rules[1:]))) if rule else []
    logs = room.take(_logs(console, failure))
    table = room.take(_section(console, failure.table))
    return ShortFailure([*message, *where, *rule, *other_rules, *hint, *waits, *story, *logs, *table, *files], commands)


def _message(console: Console, failure: Failure) -> list[Text]:
    return _rows(console, without_traceback(failure.message))


def _first_rule(console: Console, failure: Failure) -> list[Text]:
    return _rows(console, failure.rules[0]) if failure.rules else []


def _story(console: Console, failure: Failure) -> list[Text]:
    return _section(console, failure.story)[1:]  # without the empty row


def _files(failure: Failure) -> Text:
    return Text(f"files   {display_path(Path(failure.folder))}")


def _cut_middle(message: list[Text], rows: int) -> list[Text]:
    """Shorten a message to this many rows. Its end stays, because there a traceback has the line and the error."""
    rows = max(rows, MIN_MESSAGE_ROWS)
    if len(message) <= rows:
        return message
    at_start = rows // 2
    at_end = rows - at_start - 1
    return [*message[:at_start], Text(f"{INDENT}…"), *message[-at_end:]]


def _end_of_story(story: list[Text], rows: int) -> list[Text]:
    """Return the last rows of a story that is too long, below a line that says so. Return none if too few fit."""
    if not story or rows < MIN_STORY_ROWS:
        return []
    end = story[1 - rows :]
    while len(end) > 1 and not _STORY_TIME.match(end[0].plain):  # do not begin within a line that was wrapped
        del end[0]
    earlier_rows = len(story) - len(end) - 1
    return [Text(f"{INDENT}What happened last (the details have {earlier_rows} earlier rows):", "bold"), *end]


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
    return _rows(console, f"{HINT_PREFIX} {failure.catches}", "italic") if failure.catches else []


def _logs(console: Console, failure: Failure) -> list[Text]:
    """Return the ends of the servers' logs, unless the failure has a story."""
    logs = {} if failure.story else failure.logs
    return [row for name, tail in logs.items() for row in _section(console, [f"{name} wrote", tail])]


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
