"""Draw the results as a heat map, for `lab mistakes --html`: one row per mistake, one column per test.

The cells differ in lightness, not in hue, and each cell also shows its number. So nobody needs to tell colours apart.
"""

from typing import Final

from labs.mistakes import confidence_bounds
from labs.mistakes.detection_matrix import WORLD_LABELS, DetectionMatrix, DetectionRate, MistakeResult, WorldResult
from labs.mistakes.detection_rates import World
from labs.support.html import render

RATE_THRESHOLDS: Final = (0.0, 0.0228, 0.1, 0.5, 1.0)
"""The lowest rate for each colour. Below 0.0228, the chance that 200 seeds all miss a mistake is above 1 %."""
LEGEND_LABELS: Final = ("never", "below 2.3 %: 200 seeds may miss it", "to 10 %", "to 50 %", "to 100 %", "every time")

Row = tuple[MistakeResult, WorldResult, list[DetectionRate | None]]
"""A mistake, its results in one world, and a rate for each column, which is None if that test did not run."""


def page(matrix: DetectionMatrix) -> str:
    """Return the page, with a heat map for each lab and world."""
    maps = []
    for lab in dict.fromkeys(mistake.lab for mistake in matrix.mistakes):
        for world in matrix.worlds:
            mistakes = [mistake for mistake in matrix.mistakes if mistake.lab == lab and world in mistake.worlds]
            tests, rows = _map(mistakes, world)
            maps.append((lab, world, tests, rows))
    return render(
        "mistakes/heatmap.html",
        title="Mistakes and tests",
        matrix=matrix,
        maps=maps,
        labels=LEGEND_LABELS,
        where=WORLD_LABELS,
        confidence_bounds=confidence_bounds,
        steps=RATE_THRESHOLDS,
    )


def _map(mistakes: list[MistakeResult], world: World) -> tuple[list[str], list[Row]]:
    """Return the names of the tests, grouped by suite, and a row for each mistake."""
    names_by_suite: dict[str, list[str]] = {}
    for mistake in mistakes:
        for test in mistake.worlds[world].tests:
            of_suite = names_by_suite.setdefault(test.suite, [])
            if test.test not in of_suite:
                of_suite.append(test.test)
    names = [name for of_suite in names_by_suite.values() for name in of_suite]
    rows = []
    for mistake in mistakes:
        result = mistake.worlds[world]
        rates = {test.test: test for test in result.tests}
        rows.append((mistake, result, [rates.get(name) for name in names]))
    return names, rows
