"""Write the tables of mistakes as Markdown, for `lab mistakes --markdown`."""

from collections import Counter
from collections.abc import Iterable, Mapping
from typing import Final

from labs.course import Course
from labs.course.mistakes import MistakeKind
from labs.mistakes import odds
from labs.mistakes.matrix import WHERE, Matrix, MistakeResult, WorldResult
from labs.mistakes.measuring import World

HEAD: Final = """\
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
OF_SEEDS: Final = """, in the simulation. Each run has
  its own seed. A test that fails nearly always ran with few seeds, because more seeds would show nothing new"""
SURE: Final = f""" With {1 - odds.DOUBT:.0%}
  confidence, {odds.SEEDS} seeds show the mistake with a probability of more than {odds.SURE:.0%}, unless the row says
  otherwise"""
OTHER_WORLD: Final = "* **In {where}** shows the rate and the seconds there.\n"


def document(course: Course, came: Matrix, kinds: Mapping[str, MistakeKind], command: str) -> str:
    """Return the page. It names the command that made it, and lists the kinds without a mistake, with the reason."""
    first, *others = came.worlds or ["sim"]
    seeds, sure = (OF_SEEDS, f"{SURE}.") if first == "sim" else (f", in {WHERE[first]}", "")
    head = HEAD.format(command=command, seeds=seeds, sure=sure)
    parts = [head + "".join(OTHER_WORLD.format(where=WHERE[world]) for world in others), _summary(came)]
    for suite in course.suites:
        these = [each for each in came.mistakes if each.suite == suite.name]
        if these:
            parts.append(f"## {suite.title}\n\n{_table(came, these)}")
    left_out = _left_out(kinds, came.mistakes)
    if left_out:
        parts.append(
            "## Kinds without a mistake here\n\nMistakes of these kinds cannot be put into the reference solution, or"
            f" cannot be seen from outside. The reason follows each kind.\n\n{left_out}"
        )
    return "\n".join(parts)


def _summary(came: Matrix) -> str:
    counts = Counter(each.in_2015 for each in came.mistakes)
    rows = [
        f"| {said or 'not known'} | {counts[said]} | {sum(e.sure for e in came.mistakes if e.in_2015 == said)} |"
        for said in ("always", "sometimes", "never", "")
    ]
    table = (
        f"| the suite of 2015 noticed it | mistakes | of them noticed here |\n|---|--:|--:|\n{_lines(rows)}"
        f"| all | {len(came.mistakes)} | {sum(each.sure for each in came.mistakes)} |\n"
    )
    return "\n".join([table, *(_sums(came, world) for world in came.worlds)])


def _sums(came: Matrix, world: World) -> str:
    """Summarise the results of one world in a paragraph."""
    there = [each.worlds[world] for each in came.mistakes if world in each.worlds]
    runs = [each.runs for each in came.reference if each.world == world]
    failed = sum(each.failed for each in came.reference if each.world == world)
    least = min(runs, default=0)
    times, where = "seed" if world == "sim" else "run", f"In {WHERE[world]}"
    return (
        f"{where} {sum(each.caught for each in there)} of {len(there)} mistakes were noticed. The reference failed in"
        f" {failed} of {sum(runs)} runs of the same tests, each with {least} {times}{'s' * (least != 1)} or more.\n"
    )


def _table(came: Matrix, mistakes: Iterable[MistakeResult]) -> str:
    others = came.worlds[1:]
    heads = ["mistake", "kind", "2015", "noticed by", "rate", "seconds", *(f"in {WHERE[each]}" for each in others)]
    rows = []
    for each in mistakes:
        first, world = next(iter(each.worlds.items()))
        tests = "<br>".join(
            f"`{test.test}` {test.caught} of {test.runs}" for test in world.tests if test.named or test.caught
        )
        doubt = ""
        if first == "sim" and not each.sure:
            doubt = f" (**{100 * world.probability:.0f} % with {odds.SEEDS} seeds**)"
        rate = f"{100 * world.rate:.3g} %{doubt}" if world.tests else "unknown: the machine was too busy"
        cells = [
            f"**{each.name}**. {each.why}",
            each.kind,
            each.in_2015,
            tests,
            rate,
            f"{world.seconds:.1f}" if world.caught else "",
        ]
        cells += [_in_short(each.worlds.get(other)) for other in others]
        rows.append(f"| {' | '.join(cells)} |")
    right = {"rate", "seconds"}
    return f"| {' | '.join(heads)} |\n|{'|'.join('--:' if head in right else '---' for head in heads)}|\n{_lines(rows)}"


def _in_short(came: WorldResult | None) -> str:
    if came is None:
        return ""
    if not came.tests:
        return "unknown: the machine was too busy"
    return f"{100 * came.rate:.0f} %, {came.seconds:.1f} s" if came.caught else "no"


def _left_out(kinds: Mapping[str, MistakeKind], mistakes: Iterable[MistakeResult]) -> str:
    there = {mistake.kind for mistake in mistakes}
    rows = [
        f"* **{name}**, {kind.what}: {kind.left_out}"
        for name, kind in kinds.items()
        if name not in there and kind.left_out
    ]
    return _lines(rows)


def _lines(rows: Iterable[str]) -> str:
    return "".join(f"{row}\n" for row in rows)
