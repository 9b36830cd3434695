"""A failure as rows of the terminal, or as an entry of a list."""

import textwrap
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from rich.console import Console
from rich.text import Text

from labs.cluster.outcome import TEST_LOG
from labs.scoring.failure_headlines import headline
from labs.scoring.results import HINT_PREFIX, Attempt, Failure, cited_rules, quoted_rule
from labs.story.printed_lines import Prints
from labs.support.paths import command, display_path, root

INDENT: Final = "  "
HANGING_INDENT: Final = 4
MAX_OTHER_FAILURES: Final = 8
"""At most this many other failures are listed."""
MAX_ROWS_PER_OTHER_FAILURE: Final = 3
"""Each of them gets at most this many rows. One is too few: the end of a message often names the cause."""
LAST_PRINTS: Final = 4
LAST_PRINTS_IN_DETAIL: Final = 40
"""A failure shows this many of the last lines that the servers printed."""


def notice(attempt: Attempt) -> Text:
    """Return the headline of a failure and its test, to be shown while the run goes on."""
    assert attempt.failure
    text = f'{headline(attempt.failure.message)}\n{INDENT}in the test "{attempt.title}"'
    return Text.assemble(("First failure so far: ", "bold red"), text)


def format_failure(
    console: Console, attempt: Attempt, output: list[Text], in_detail: bool, has_hint: bool
) -> list[Text]:
    """Return the message of a failure, its test, and its evidence. `output` is the result of `format_output`."""
    failure = attempt.failure
    assert failure
    lead, _, more = failure.message.partition("\n\n")  # a traceback, or the steps of a program
    rows = [*_message(console, lead), *format_test(console, attempt)]
    if in_detail:
        rows += _rows(console, failure.where, "dim", indent="")
    if has_hint and failure.catches:
        rows += _rows(console, f"{HINT_PREFIX} {failure.catches}", "italic", indent="")
    for paragraph in filter(None, (more, failure.hang_report)):
        rows += [Text(), *_rows(console, paragraph)]
    rows += [*_section(console, failure.story), *output, *_section(console, failure.table)]
    return [*rows, *_rows(console, failure.rerun_note)]


def format_output(
    console: Console, failure: Failure, prints: Prints | None, in_detail: bool, show_output: bool
) -> list[Text]:
    """Return the rows about what the servers printed. Without `prints`, only the ends of their logs are known."""
    if prints is None:
        if in_detail or not failure.story:
            return _logs(console, failure.logs)
        folder = display_path(Path(failure.folder, "logs"))
        return _unwrapped([f"What the servers printed is in {folder}"] if failure.logs else [])
    if show_output:  # the story has the lines
        rows = _unwrapped(prints.remarks(Path(failure.folder)))
    else:
        rows = format_prints(console, prints, in_detail)
    if TEST_LOG in failure.logs and (in_detail or not failure.story):
        rows += _logs(console, {TEST_LOG: failure.logs[TEST_LOG]})
    return rows


def format_prints(console: Console, prints: Prints | None, in_detail: bool) -> list[Text]:
    """Return the last lines that the servers printed, below a heading."""
    count = LAST_PRINTS_IN_DETAIL if in_detail else LAST_PRINTS
    return _section(console, prints.last_rows(count, console.width - len(INDENT)) if prints else [])


def format_test(console: Console, attempt: Attempt) -> list[Text]:
    """Return the title of a failed test, with the rules that its failed check is about."""
    rules = attempt.failure.rules if attempt.failure else []
    if quote := quoted_rule(rules):
        return _rows(console, f'in the test "{attempt.title}"\n{quote}', indent="")
    numbers = f" ({cited_rules(rules)})" if rules else ""
    return _rows(console, f'in the test "{attempt.title}"{numbers}', indent="")


def format_notes(console: Console, notes: list[str]) -> list[Text]:
    """Return the rows of sentences that stand out from a failure."""
    return _rows(console, "\n".join(notes), "yellow", indent="")


def format_reminder(console: Console, attempt: Attempt) -> list[Text]:
    """Return the message's first paragraph once more, for the end of a long failure. If that is long, only a line."""
    assert attempt.failure
    message = _message(console, attempt.failure.message.partition("\n\n")[0])
    if len(message) > console.height // 2:
        message = _message(console, headline(attempt.failure.message))
    return [*message, *format_test(console, attempt)]


def fits(console: Console, lines: list[Text]) -> bool:
    """Whether the terminal can show these lines above the shell's prompt. A long line takes several rows."""
    return sum(1 + max(0, line.cell_len - 1) // console.width for line in lines) < console.height


def _message(console: Console, message: str) -> list[Text]:
    first_line, _, rest = message.partition("\n")
    return [*_rows(console, first_line, "bold red", indent=""), *_rows(console, rest, indent="")]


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


def _logs(console: Console, logs: Mapping[str, str]) -> list[Text]:
    return [row for name, tail in logs.items() for row in _section(console, [f"{name} wrote", tail])]


def _unwrapped(lines: list[str]) -> list[Text]:
    """Return a paragraph with a path or a command, which could not be copied if it were wrapped."""
    return [Text(), *(Text(f"{INDENT}{line}") for line in lines)] if lines else []


def _section(console: Console, lines: list[str]) -> list[Text]:
    """Return a heading and the rows below it."""
    if not lines:
        return []
    return [Text(), *_rows(console, lines[0], "bold"), *_rows(console, "\n".join(lines[1:]))]


def _rows(console: Console, text: str, style: str = "", indent: str = INDENT) -> list[Text]:
    """Wrap and indent a text. The paths in a traceback become relative, so that they fit into a row."""
    if not text:
        return []
    text = text.replace(f'File "{Path.cwd()}/', 'File "')
    rows = [
        row for line in text.split("\n") for row in _wrapped(console, line.expandtabs(), console.width - len(indent))
    ]
    return [Text(f"{indent}{row}".rstrip(), style) for row in rows]


def _wrapped(console: Console, line: str, width: int) -> list[str]:
    """Wrap a line. If it is indented, as in a stack, its further rows are indented more."""
    if line.startswith(f"{command()} "):  # a command with line breaks could not be copied
        return [line]
    first, *rest = (row.plain for row in Text(line).wrap(console, width))
    depth = len(line) - len(line.lstrip(" "))
    if not rest or not depth:
        return [first, *rest]
    hanging = " " * min(depth + HANGING_INDENT, width // 2)
    rows = Text(line[len(first) :].lstrip()).wrap(console, width - len(hanging))
    return [first, *(hanging + row.plain for row in rows)]
