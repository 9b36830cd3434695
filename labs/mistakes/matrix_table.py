"""Show the results in a terminal: each mistake with the tests that notice it."""

from collections.abc import Iterator

from rich.console import RenderableType
from rich.table import Table
from rich.text import Text

from labs.mistakes import confidence_bounds
from labs.mistakes.detection_matrix import WORLD_LABELS, DetectionMatrix, DetectionRate, MistakeResult, WorldResult
from labs.mistakes.detection_rates import World

RATE_COLOURS: list[tuple[float, str]] = [(0.9, "green"), (0.3, "cyan"), (0.0, "yellow")]
"""The colour of a test that notices a mistake. Each pair has the lowest rate for a colour, and that colour."""


def tables(matrix: DetectionMatrix) -> Iterator[RenderableType]:
    """Yield the tables of all suites, then the problems, then a summary."""
    for world in matrix.worlds:
        mistakes = [each for each in matrix.mistakes if world in each.worlds]
        for suite in dict.fromkeys(each.suite for each in mistakes):
            yield _table(suite, world, [each for each in mistakes if each.suite == suite])
    yield from _remarks(matrix)
    yield _summary(matrix)


def _table(suite: str, world: World, mistakes: list[MistakeResult]) -> Table:
    table = Table(title=f"{suite} ({world})", title_justify="left", title_style="bold")
    table.add_column("Mistake", ratio=4)
    has_kinds = any(mistake.kind for mistake in mistakes)
    if has_kinds:
        table.add_column("Kind")
        table.add_column("2015")
    table.add_column("Noticed by", ratio=5, overflow="fold")
    table.add_column("Rate", justify="right")
    table.add_column("Seconds", justify="right")
    table.add_column(
        f"{confidence_bounds.RECOMMENDED_SEEDS} seeds" if world == "sim" else "Points lost", justify="right"
    )
    for mistake in mistakes:
        result = mistake.worlds[world]
        costs = [(f"\ncosts {cost}", "bold") for cost in result.costs]
        cells: list[RenderableType] = [Text.assemble(mistake.name, *costs)]
        if has_kinds:
            cells += [mistake.kind, mistake.in_2015]
        cells.append(Text("\n").join(_test(test) for test in result.tests if test.named or test.caught))
        cells.append(Text(_rate(result), _colour(result.rate)))
        cells.append(f"{result.seconds:.1f}" if result.caught else "")
        cells.append(_probability(result) if world == "sim" else f"{result.points:g}")
        table.add_row(*cells)
    return table


def _rate(result: WorldResult) -> str:
    if result.caught:
        return _percent(result.rate)
    return "never" if result.tests else "unknown"


def _probability(result: WorldResult) -> Text:
    if result.probability <= confidence_bounds.MIN_DETECTION_PROBABILITY:
        return Text(f"{100 * result.probability:.1f} %", "red")
    return Text(f"> {100 * confidence_bounds.MIN_DETECTION_PROBABILITY:g} %")


def _test(test: DetectionRate) -> Text:
    name = test.test.removeprefix("test_")
    return Text.assemble(name, (f"  {test.caught} of {test.runs}", _colour(test.rate)))


def _colour(rate: float) -> str:
    if rate > 0:
        for least, colour in RATE_COLOURS:
            if rate >= least:
                return colour
    return "red"


def _percent(rate: float) -> str:
    return f"{100 * rate:.0f} %" if rate >= 0.1 else f"{100 * rate:.1f} %"


def _remarks(matrix: DetectionMatrix) -> Iterator[Text]:
    for entry in matrix.mistakes:
        if entry.error:
            yield Text(f"{entry.lab}: the mistake {entry.name!r} could not be made: {entry.error}", "red")
        elif not entry.was_measured:
            yield Text(
                f"{entry.lab}: it is unknown whether the mistake {entry.name!r} is noticed: no run gave a verdict."
                " Either the course leaves out its tests, or the machine was too busy. In that case, measure it again"
                " under less load, or more often (--repeat)",
                "red",
            )
        elif not entry.is_reliable:
            yield Text(f"{entry.lab}: the mistake {entry.name!r} is not noticed reliably: {entry.why}", "red")
    for test in matrix.reference:
        if test.failed:
            details = f"{test.failed} of {test.runs} runs ({test.world}): {test.message}"
            yield Text(f"{test.lab}: the reference failed {test.suite}/{test.test} in {details}", "red")


def _summary(matrix: DetectionMatrix) -> Text:
    mistakes = matrix.mistakes
    sure = sum(mistake.is_reliable for mistake in mistakes)
    parts: list[str | tuple[str, str]] = [
        (f"{sure} of {len(mistakes)} mistakes noticed", "green" if sure == len(mistakes) else "red")
    ]
    missed_in_2015 = sum(mistake.is_reliable and mistake.in_2015 in ("sometimes", "never") for mistake in mistakes)
    if missed_in_2015:
        parts.append(f", {missed_in_2015} of them of a kind that the suites of 2015 let through")
    parts.append("; ")
    for world in matrix.worlds[1:]:
        noticed = sum(mistake.worlds[world].caught for mistake in mistakes if world in mistake.worlds)
        parts.append(f"{noticed} in {WORLD_LABELS[world]}, too; ")
    failed = sum(test.failed for test in matrix.reference)
    runs = sum(test.runs for test in matrix.reference)
    parts.append((f"the reference failed in {failed} of {runs} runs", "red" if failed else "green"))
    return Text.assemble(*parts)
