"""Write the tables of mistakes as Markdown, for `lab mistakes --markdown`."""

from collections.abc import Iterable, Mapping
from typing import Final

from labs.course import Course
from labs.course.mistakes import MistakeKind
from labs.mistakes import confidence_bounds
from labs.mistakes.detection_matrix import WORLD_LABELS, DetectionMatrix, MistakeResult, WorldResult
from labs.mistakes.detection_rates import World

HEADER_TEMPLATE: Final = """\
# Mistakes, and the tests that notice them

*This page was made by `{command} --markdown`. Do not edit it by hand.*

Each row is a mistake that was put into a copy of the reference solution, with the tests that fail because of it.
Language models wrote the mistakes that come with this project, and sorted them into kinds (such as PX5).

* **2015** shows how often the tests of MIT 6.824 (2015) notice mistakes of this kind: always, sometimes or never. These
  labels are partly measured, and partly a model's estimates. An empty cell means unknown.
* **Noticed by** lists the tests, each with the number of runs that failed, and of all runs{seeds}.
* **Seconds** is the time until the first of these tests failed, on one core.
* **Rate** is the share of failed runs of the test that noticed the mistake most often.{sure}
"""
SEEDS_TEXT: Final = """, in the simulation. Each run has
  its own seed. A test that fails nearly always ran with few seeds, because more seeds would show nothing new"""
CONFIDENCE_TEXT: Final = f""" With {1 - confidence_bounds.SIGNIFICANCE_LEVEL:.0%}
  confidence, {confidence_bounds.RECOMMENDED_SEEDS} seeds show the mistake with a probability of more than \
{confidence_bounds.MIN_DETECTION_PROBABILITY:.0%}, unless the row says
  otherwise"""
OTHER_WORLD_TEMPLATE: Final = "* **In {where}** shows the rate and the seconds there.\n"


def document(course: Course, matrix: DetectionMatrix, kinds: Mapping[str, MistakeKind], command: str) -> str:
    """Return the Markdown page. `command` is the command line that the page names as its source.

    The page ends with those `kinds` of mistakes of which the tables have no example, each with the reason.
    """
    first, *others = matrix.worlds or ["sim"]
    if first == "sim":
        head = HEADER_TEMPLATE.format(command=command, seeds=SEEDS_TEXT, sure=f"{CONFIDENCE_TEXT}.")
    else:
        head = HEADER_TEMPLATE.format(command=command, seeds=f", in {WORLD_LABELS[first]}", sure="")
    for world in others:
        head += OTHER_WORLD_TEMPLATE.format(where=WORLD_LABELS[world])
    parts = [head, _summary(matrix)]
    for suite in course.suites:
        mistakes = [mistake for mistake in matrix.mistakes if mistake.suite == suite.name]
        if mistakes:
            parts.append(f"## {suite.title}\n\n{_table(matrix, mistakes)}")
    left_out = _left_out(kinds, matrix.mistakes)
    if left_out:
        parts.append(
            "## Kinds without a mistake here\n\nMistakes of these kinds cannot be put into the reference solution, or"
            f" cannot be seen from outside. The reason follows each kind.\n\n{left_out}"
        )
    return "\n".join(parts)


def _summary(matrix: DetectionMatrix) -> str:
    rows = []
    for label in ("always", "sometimes", "never", ""):
        mistakes = [mistake for mistake in matrix.mistakes if mistake.in_2015 == label]
        noticed = sum(mistake.is_reliable for mistake in mistakes)
        rows.append(f"| {label or 'not known'} | {len(mistakes)} | {noticed} |")
    table = (
        f"| the suite of 2015 noticed it | mistakes | of them noticed here |\n|---|--:|--:|\n{_lines(rows)}"
        f"| all | {len(matrix.mistakes)} | {sum(each.is_reliable for each in matrix.mistakes)} |\n"
    )
    return "\n".join([table, *(_sums(matrix, world) for world in matrix.worlds)])


def _sums(matrix: DetectionMatrix, world: World) -> str:
    """Summarise the results of one world in a paragraph."""
    results = [mistake.worlds[world] for mistake in matrix.mistakes if world in mistake.worlds]
    noticed = sum(result.caught for result in results)
    runs = [test.runs for test in matrix.reference if test.world == world]
    failed = sum(test.failed for test in matrix.reference if test.world == world)
    fewest_runs = min(runs, default=0)
    unit = "seed" if world == "sim" else "run"
    if fewest_runs != 1:
        unit += "s"
    return (
        f"In {WORLD_LABELS[world]} {noticed} of {len(results)} mistakes were noticed. The reference failed in"
        f" {failed} of {sum(runs)} runs of the same tests, each with {fewest_runs} {unit} or more.\n"
    )


def _table(matrix: DetectionMatrix, mistakes: Iterable[MistakeResult]) -> str:
    other_worlds = matrix.worlds[1:]
    headings = ["mistake", "kind", "2015", "noticed by", "rate", "seconds"]
    headings += [f"in {WORLD_LABELS[world]}" for world in other_worlds]
    alignments = ["--:" if heading in ("rate", "seconds") else "---" for heading in headings]
    rows = [f"| {' | '.join(headings)} |", f"|{'|'.join(alignments)}|"]
    for mistake in mistakes:
        cells = _cells(mistake) + [_in_short(mistake.worlds.get(world)) for world in other_worlds]
        rows.append(f"| {' | '.join(cells)} |")
    return _lines(rows)


def _cells(mistake: MistakeResult) -> list[str]:
    """Return the cells that describe a mistake and its result in the first of its worlds."""
    world, result = next(iter(mistake.worlds.items()))
    tests = [f"`{test.test}` {test.caught} of {test.runs}" for test in result.tests if test.named or test.caught]
    if result.tests:
        rate = f"{100 * result.rate:.3g} %"
        if world == "sim" and not mistake.is_reliable:
            rate += f" (**{100 * result.probability:.0f} % with {confidence_bounds.RECOMMENDED_SEEDS} seeds**)"
    else:
        rate = "unknown: the machine was too busy"
    seconds = f"{result.seconds:.1f}" if result.caught else ""
    costs = "".join(f"<br>It costs {cost}." for cost in result.costs)
    description = f"**{mistake.name}**. {mistake.why}{costs}"
    return [description, mistake.kind, mistake.in_2015, "<br>".join(tests), rate, seconds]


def _in_short(result: WorldResult | None) -> str:
    if result is None:
        return ""
    if not result.tests:
        return "unknown: the machine was too busy"
    return f"{100 * result.rate:.0f} %, {result.seconds:.1f} s" if result.caught else "no"


def _left_out(kinds: Mapping[str, MistakeKind], mistakes: Iterable[MistakeResult]) -> str:
    used_kinds = {mistake.kind for mistake in mistakes}
    rows = [
        f"* **{name}**, {kind.what}: {kind.left_out}"
        for name, kind in kinds.items()
        if name not in used_kinds and kind.left_out
    ]
    return _lines(rows)


def _lines(rows: Iterable[str]) -> str:
    return "".join(f"{row}\n" for row in rows)
