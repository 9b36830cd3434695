"""Draw the results as a heat map, for `lab mistakes --html`: one row per mistake, one column per test.

The cells differ in lightness, not in hue, and each cell also shows its number. So nobody needs to tell colours apart.
"""

from typing import Final

from labs.mistakes import odds
from labs.mistakes.matrix import WHERE, Matrix, MistakeResult, NoticeRate, WorldResult
from labs.mistakes.measuring import World
from labs.support.html import render

STEPS: Final = (0.0, 0.0228, 0.1, 0.5, 1.0)
"""The lowest rate for each colour. If the rate is below 0.0228, 200 seeds may miss the mistake."""
LABELS: Final = ("never", "below 2.3 %: 200 seeds may miss it", "to 10 %", "to 50 %", "to 100 %", "every time")

Row = tuple[MistakeResult, WorldResult, list[NoticeRate | None]]
"""A mistake, its results in one world, and a rate for each column, which is None if that test did not run."""


def page(matrix: Matrix) -> str:
    """Return the page."""
    return render(
        "mistakes/heatmap.html",
        title="Mistakes and tests",
        matrix=matrix,
        maps=[
            (lab, world, *_map([each for each in matrix.mistakes if each.lab == lab and each.worlds.get(world)], world))
            for lab in dict.fromkeys(each.lab for each in matrix.mistakes)
            for world in matrix.worlds
        ],
        labels=LABELS,
        where=WHERE,
        odds=odds,
        steps=STEPS,
    )


def _map(mistakes: list[MistakeResult], world: World) -> tuple[list[str], list[Row]]:
    """Return the names of the tests, grouped by suite, and a row for each mistake."""
    suites: dict[str, dict[str, None]] = {}
    for mistake in mistakes:
        for test in mistake.worlds[world].tests:
            suites.setdefault(test.suite, {})[test.test] = None
    names = [name for suite in suites.values() for name in suite]
    rows = []
    for mistake in mistakes:
        result = mistake.worlds[world]
        results = {test.test: test for test in result.tests}
        rows.append((mistake, result, [results.get(name) for name in names]))
    return names, rows
