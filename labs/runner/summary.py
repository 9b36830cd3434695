"""The parts of the screen at the end of `lab test`: the points, one failure, and the causes of the others."""

import re
import textwrap
from pathlib import Path
from typing import Final

from rich.console import Group, RenderableType
from rich.panel import Panel
from rich.table import Table
from rich.text import Text

from labs.scoring.points import ESSENTIAL_RULE, by_suite, limits, max_points, percent, total
from labs.scoring.results import (
    CATCHES,
    WORST_FIRST,
    Attempt,
    Status,
    TestResult,
    remarks,
    summarise,
)
from labs.support.paths import root, short
from labs.support.text import counted
from labs.traces import events

COLOURS: Final[dict[Status, str]] = {
    "passed": "green",
    "failed": "red",
    "error": "red",
    "skipped": "dim",
    "inconclusive": "yellow",
}
OTHERS: Final = 5
"""At most this many causes of other failures are listed."""
ROWS_OF_OTHERS: Final = 3
"""Each listed cause gets at most this many rows. One is too few: the end of a message often names the cause."""
_TRACEBACK: Final = "Traceback (most recent call last):"
_PANIC: Final = re.compile(r"^(panic|fatal error): .*", re.MULTILINE)


def points_of_parts(lab: str, parts: dict[str, str], selected: list[TestResult], label: str) -> Group:
    """Return the points of each suite of a lab, and their sum.

    `parts` maps the id of each test to its part of the assignment, such as "A". The last row shows the sum, and its
    title is the lab's name followed by `label`.
    """
    grid = Table.grid(padding=(0, 2))
    grid.add_column()
    grid.add_column(justify="right")
    for score in by_suite(selected):
        part = ", ".join(dict.fromkeys(parts[test.id].rstrip("+") for test in score.tests))
        verdicts = Text.assemble(*counts([test.status for test in score.tests if test.status != "skipped"]))
        grid.add_row(Text(f"part {part}: {score.suite}"), f"{score.points:g}/{score.max_points:g}", verdicts)
    grid.add_row(f"{lab} {label}", f"{total(selected):g}/{max_points(selected):g}", "points", style="bold")
    return Group(grid, *(Text(f"{limit}.", "yellow") for limit in limits(selected)))


def out_of_100(lab: str, selected: list[TestResult]) -> Text:
    """Return a line with the points of a lab, scaled so that the selected tests give 100."""
    return Text(f"{lab}, original tests: {percent(total(selected), max_points(selected)):g} out of 100", "bold")


def seeds(attempts: list[Attempt]) -> str:
    """Say with how many seeds the simulated tests have passed, and how to get more. Empty if none has passed."""
    runs = [attempt.runs for attempt in attempts if attempt.world == "sim" and attempt.status == "passed"]
    if not runs:
        return ""
    count = counted(max(runs), "seed")
    if min(runs) < max(runs):
        count = f"{min(runs)} to {count}"
    return f"Each passed test ran with {count}. More seeds find rarer mistakes: add --seeds 200, or --for 5m."


def sweeps(played: int, missed: int, known: int) -> str:
    """Say how many episodes the sweeps have played, and how many more did not arise. Empty if there are none."""
    if played == known:
        return f"The sweeps played all their {known:,} episodes." if known else ""
    line = f"The sweeps played {played:,} of their {known:,} episodes."
    if missed:
        line += f" Another {missed:,} did not arise."
    if played + missed < known:
        line += " More seeds play the next ones."
    return line


def table_of_tests(lab: str, tests: list[list[Attempt]], selected: list[TestResult], label: str) -> Table:
    """Return a row for each finished test of a lab. `label` stands before the sum of the points."""
    table = Table(title=lab, title_justify="left", title_style="bold", show_footer=True)
    results = [summarise(attempts) for attempts in tests]
    points = f"{total(selected):g}/{max_points(selected):g}"
    if any(result.essential for result in results):
        table.caption = Text("\n".join([ESSENTIAL_RULE, *(f"{limit}." for limit in limits(selected))]))
        table.caption_justify = "left"
    table.add_column("Test", label, ratio=1)
    table.add_column("Part")
    table.add_column("World")
    table.add_column("Points", points, justify="right")
    table.add_column("Seconds", f"{sum(result.seconds for result in results):.1f}", justify="right")
    table.add_column("Verdict")
    suite = ""
    for attempts, result in zip(tests, results, strict=True):
        if result.suite != suite:
            suite = result.suite
            table.add_section()
            table.add_row(Text(suite, "bold"))
        worth = f"{result.points:g}/{result.max_points:g}" if result.max_points else ""
        part, world = attempts[0].part, attempts[0].world
        title = Text.assemble(result.title, (" (essential)" if result.essential else "", "bold"))
        table.add_row(title, part, world, worth, f"{result.seconds:.1f}", _verdict(attempts, result))
    return table


def panel(attempt: Attempt) -> Panel:
    """Return a panel with a failure and its story. Without a story, it shows the end of each server's log."""
    failure = attempt.failure
    assert failure
    parts: list[RenderableType] = [Text(failure.message)]
    if failure.where:
        parts.append(Text(failure.where, "dim"))
    if failure.catches:
        parts.append(Text(f"{CATCHES} {failure.catches}", "italic"))
    if failure.stuck:
        parts.append(Text(f"\n{failure.stuck}"))
    if failure.story:
        parts += _section(failure.story)
    else:
        for name, tail in failure.logs.items():
            parts += [Text(f"\n{name} wrote", "bold"), Text(tail)]
    if failure.parting:
        parts.append(Text(failure.parting))
    if failure.table:
        parts += _section(failure.table)
    title = f"{attempt.suite} ({attempt.world}): {attempt.title}"
    colour = COLOURS[attempt.status]
    return Panel(Group(*parts), title=Text(title), border_style=colour, title_align="left")


def _section(lines: list[str]) -> list[Text]:
    """Return a heading and the rows below it."""
    heading, *rows = lines
    return [Text(f"\n{heading}", "bold"), *(Text(row, no_wrap=True, overflow="ellipsis") for row in rows)]


def headline(attempt: Attempt) -> str:
    """Return the line that says most about a failure: an exception or a panic, or else the first line."""
    assert attempt.failure
    if panic := _PANIC.search(attempt.failure.message):
        return panic[0]
    _, _, text = attempt.failure.message.rpartition(_TRACEBACK)  # without a traceback, this is the whole message
    lines = text.strip("\n").splitlines()
    for line in lines:
        if line and not line[0].isspace() and not line.endswith(":"):
            return line
    return lines[0] if lines else ""


def _signature(attempt: Attempt) -> tuple[str, str]:
    assert attempt.failure
    return attempt.failure.signature


def difficulty(selected: list[Attempt], attempt: Attempt) -> tuple[object, ...]:
    """Return a sort key by which the failure that is best to begin with comes first.

    The key compares these things, the most important first:

    1. Certainty: errors come before failures, and tests without a verdict come last. With the same status, a failure
       that did not repeat in a second run comes later.
    2. The place of the test's suite in `selected`, and then the test's part of the assignment.
    3. Simplicity: prefer a run in which the test's own scenario has begun, then a failure that is known to repeat,
       then a run that is no episode of a sweep, and then a short trace.
    """
    failure = attempt.failure
    assert failure
    trace = Path(failure.folder) / events.FILE
    size = trace.stat().st_size if trace.is_file() else 0
    suite = [each.suite for each in selected].index(attempt.suite)
    # Split the part's name into numbers and single characters other than "+": "10A+" gives "10" and "A".
    pieces = re.findall(r"\d+|[^\d+]", attempt.part)
    part = [(len(piece), piece) for piece in pieces]  # with the length first, "2" sorts before "10"
    # In the next two tuples, a larger value sorts later, and True is larger than False.
    uncertainty = WORST_FIRST.index(attempt.status), failure.repeats is False
    complexity = failure.cause == "no start", not failure.repeats, failure.episode != "", size
    return uncertainty, suite, part, complexity


def begin_with(failed: list[Attempt], first: Attempt) -> str:
    """Return the line that introduces the failure `first`, for the case that several tests have failed."""
    assert first.failure
    verb = "do not pass" if any(each.status == "inconclusive" for each in failed) else "fail"
    line = f"{len(failed)} tests {verb}. Begin with this one."
    if first.world == "process" and first.failure.repeats:
        line += " It has failed in a second run, too."
    return line


def other_failures(failed: list[Attempt], first: Attempt, width: int) -> list[str]:
    """Return a few rows for each way in which the tests other than `first` fail, the most frequent way first."""
    alike: dict[tuple[str, str], list[Attempt]] = {}
    for attempt in failed:
        if attempt is not first:
            alike.setdefault(_signature(attempt), []).append(attempt)
    groups = sorted(alike.values(), key=len, reverse=True)
    rows = []
    for example, *rest in groups[:OTHERS]:
        is_same = _signature(example) == _signature(first) and headline(example) == headline(first)
        more = f" and {len(rest)} more" if rest else ""
        line = f"  {name_of(example)}{more}: "
        line += "fails in the same way" if is_same else headline(example)
        rows += textwrap.wrap(line, width, subsequent_indent="    ", max_lines=ROWS_OF_OTHERS, placeholder=" …")
    unlisted = sum(len(group) for group in groups[OTHERS:])
    if unlisted:
        rows.append(f"  … and {unlisted} more")
    return rows


def name_of(attempt: Attempt) -> str:
    """Return the short name of a test, as in `kvpaxos::test_basic`. A user's own test is named by its file."""
    file, _, name = attempt.test.removesuffix(f"[{attempt.world}]").rpartition("::")
    if Path(file).stem.startswith(f"test_{attempt.suite}"):
        return f"{attempt.suite}::{name}"
    return f"{short(root() / file)}::{name}"


def counts(statuses: list[Status]) -> list[tuple[str, str]]:
    """For each status, return a text that says how often it occurs, and the colour of this text."""
    parts: list[tuple[str, str]] = []
    for status, colour in COLOURS.items():
        count = statuses.count(status)
        if not count:
            continue
        if parts:
            parts.append((", ", ""))
        word = "errors" if status == "error" and count > 1 else status
        parts.append((f"{count} {word}", colour))
    return parts


def _verdict(attempts: list[Attempt], result: TestResult) -> Text:
    text = result.status + ("*" if remarks(attempts) else "")
    if result.runs > 1 and attempts[0].world == "sim":
        text += f" (seed {result.failed_seeds[0]})" if result.failed_seeds else f" ({result.runs} seeds)"
    elif result.runs > 1:
        text += f" ({result.passes} of {result.runs} passed)"
        if result.interval:
            low, high = result.interval
            text += f"\n{low:.0%} to {high:.0%}"
            if result.decision:
                text += f", {result.decision}"
    if result.starved:
        text += f"\n{result.starved} more failed while the machine was too busy"
    return Text(text, COLOURS[result.status])
