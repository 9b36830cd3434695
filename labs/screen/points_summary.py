"""The figures at the end of `lab test`: the points, and the table of all tests."""

from collections import Counter
from collections.abc import Iterable
from typing import Final

from rich.table import Table
from rich.text import Text

from labs.scoring.points import ESSENTIAL_RULE, max_points, percent, total
from labs.scoring.results import Attempt, Status, TestResult, remarks, summarise
from labs.scoring.server_errors import find_unimplemented
from labs.support.text import pluralize

STATUS_COLOURS: Final[dict[Status, str]] = {
    "passed": "green",
    "failed": "red",
    "error": "red",
    "skipped": "dim",
    "inconclusive": "yellow",
}


def total_points(label: str, results: list[TestResult]) -> Text:
    """Return the sum of the points, after `label`."""
    return Text.assemble((f"{label} {total(results):g}/{max_points(results):g} points", "bold"))


def out_of_100(selected: list[TestResult]) -> str:
    """Return the points, scaled so that the selected tests give 100."""
    return f"{percent(total(selected), max_points(selected)):g} out of 100"


def seeds(attempts: list[Attempt]) -> str:
    """Say with how many seeds the simulated tests have passed, and how to get more. Empty if none has passed."""
    runs = [attempt.runs for attempt in attempts if attempt.world == "sim" and attempt.status == "passed"]
    if not runs:
        return ""
    count = pluralize(max(runs), "seed")
    if min(runs) < max(runs):
        count = f"{min(runs)} to {count}"
    return f"Each test ran with {count}. To find rarer mistakes, add --seeds 200."


def sweeps(ran: int, missed: int, known: int) -> str:
    """Say how many episodes the sweeps have run, and how many more were not triggered. Empty if there are none."""
    tests = "The tests that stop each kind of message"
    if ran == known:
        return f"{tests} tried all their {known:,} faults." if known else ""
    line = f"{tests} tried {ran:,} of their {known:,} faults."
    if missed:
        line += f" Another {missed:,} could not be injected."
    if ran + missed < known:
        line += " More seeds try the next ones."
    return line


def table_of_tests(lab: str, tests: list[list[Attempt]], label: str) -> Table:
    """Return a row for each finished test of a lab. `label` stands before the sum of the points."""
    table = Table(title=lab, title_justify="left", title_style="bold", show_footer=True)
    results = [summarise(attempts) for attempts in tests]
    points = f"{total(results):g}/{max_points(results):g}"
    if any(result.essential for result in results):
        table.caption = Text(ESSENTIAL_RULE)
        table.caption_justify = "left"
    table.add_column("Test", label, ratio=1)
    table.add_column("Part")
    table.add_column("World")
    table.add_column("Points", points, justify="right")
    table.add_column("Seconds", f"{sum(result.seconds for result in results):.1f}", justify="right")
    table.add_column("Verdict")
    suite = ""
    for attempts, result in zip(tests, results, strict=True):
        if result.status == "skipped":
            continue
        if result.suite != suite:
            suite = result.suite
            table.add_section()
            table.add_row(Text(suite, "bold"))
        worth = f"{result.points:g}/{result.max_points:g}" if result.max_points else ""
        part, world = attempts[0].part, attempts[0].world
        title = Text.assemble(result.title, (" (essential)" if result.essential else "", "bold"))
        table.add_row(title, part, world, worth, f"{result.seconds:.1f}", _verdict(attempts, result))
    return table


def tally(results: Iterable[TestResult]) -> Text:
    """Say how many tests have each status. Those that reach unwritten code are counted apart."""
    counts = Counter("unwritten" if find_unimplemented(test.message) else test.status for test in results)
    words = {
        "skipped": "not finished",
        "unwritten": "not implemented",
        "error": "errors" if counts["error"] > 1 else "error",
    }
    colours = [*STATUS_COLOURS.items(), ("unwritten", "dim")]
    parts = [Text(f"{counts[kind]} {words.get(kind, kind)}", colour) for kind, colour in colours if counts[kind]]
    return Text(", ").join(parts)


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
    return Text(text, STATUS_COLOURS[result.status])
