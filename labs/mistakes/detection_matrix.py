"""Which tests noticed which mistakes, and how often.

`lab mistakes --json` writes these results, and `--add` reads them.
"""

from collections.abc import Iterable, Mapping
from typing import Final

import msgspec

from labs.course.mistakes import DetectionFrequency, Mistake, MistakeKind
from labs.mistakes import confidence_bounds
from labs.mistakes.detection_rates import DetectionCount, MeasuredCase, World

FORMAT_VERSION: Final = 1
"""The version of the format of `DetectionMatrix`."""
WORLDS: Final[tuple[World, ...]] = ("sandbox", "sim", "process")
"""The order in which the worlds are shown."""
WORLD_LABELS: Final[Mapping[World, str]] = {
    "sandbox": "the sandbox",
    "sim": "the simulation",
    "process": "real processes",
}


class DetectionRate(msgspec.Struct):
    """How often one test noticed one mistake."""

    test: str
    suite: str
    named: bool
    """Whether the table of mistakes says that this test must notice the mistake."""
    runs: int
    caught: int
    """The number of runs in which the test noticed the mistake."""
    rate: float
    seconds: float
    """Real time until the test first noticed the mistake."""
    message: str = msgspec.field(name="said")
    """The first line of the failure's message, from the first run that noticed the mistake."""


class PointLoss(msgspec.Struct):
    """The points that one mistake costs in one suite, in an average run. The cap of essential tests is not applied."""

    suite: str
    lost: float
    lost_in_added_tests: float
    total: float

    def __str__(self) -> str:
        text = f"{self.lost:g} of {self.total:g} in {self.suite}"
        if self.lost_in_added_tests:
            share = 100 * self.lost_in_added_tests / self.total
            text += f", {self.lost_in_added_tests:g} ({share:.0f} %) in added tests"
        return text


class WorldResult(msgspec.Struct):
    """How often the tests noticed one mistake in one world."""

    caught: bool
    by: list[str]
    """The tests that noticed it, the most reliable first."""
    rate: float
    """The share of seeds with which the most reliable test notices it."""
    seconds: float
    """The time until the fastest test noticed it."""
    probability: float
    """The probability that at least one of 200 seeds shows the mistake. It is based on the lower bound of the rate."""
    tests: list[DetectionRate]
    points: float = 0.0
    """The points that the mistake costs in an average run. Only the measured tests count, so it may cost more."""
    costs: list[PointLoss] = []
    """With `--all-tests`, the cost in each suite in which all tests gave a verdict."""

    def is_sure(self, world: World) -> bool:
        """Whether the mistake is noticed reliably.

        In the sandbox, every run must notice it, because a grade comes from a single run there.
        """
        if world == "sandbox":
            return self.rate == 1.0
        if world == "sim":
            return self.probability > confidence_bounds.MIN_DETECTION_PROBABILITY
        return self.caught


class MistakeResult(msgspec.Struct):
    """The results for one mistake.

    `caught`, `by`, `rate` and `seconds` come from the first world that was used, in the order of `WORLDS`.
    """

    name: str
    lab: str
    suite: str
    kind: str
    in_2015: DetectionFrequency
    why: str
    caught: bool
    by: list[str]
    rate: float
    seconds: float
    is_reliable: bool = msgspec.field(name="sure")
    """Whether the mistake is noticed in every run in the sandbox, and almost certainly with 200 simulated seeds.

    If neither of these worlds was used, this is true if any test noticed the mistake.
    """
    error: str
    """Why the mistake could not be put into the code, or "" if it could."""
    worlds: dict[World, WorldResult]

    @property
    def was_measured(self) -> bool:
        """Whether any run gave a verdict. It is false if the course has no test for it, or the machine was too busy."""
        return any(world.tests for world in self.worlds.values())


class ReferenceResult(msgspec.Struct):
    """The result of one test on the unchanged reference, where it must never fail."""

    test: str
    suite: str
    lab: str
    world: World
    runs: int
    failed: int
    message: str = msgspec.field(name="said")
    """The message of the first failure."""


class DetectionMatrix(msgspec.Struct):
    """How often the tests noticed each mistake, and how often they failed on the unchanged reference."""

    mistakes: list[MistakeResult]
    reference: list[ReferenceResult]
    worlds: list[World]
    interrupted: bool
    version: int = FORMAT_VERSION

    @property
    def is_good(self) -> bool:
        """Whether every mistake is noticed reliably, and the reference never failed."""
        return all(each.is_reliable for each in self.mistakes) and not any(each.failed for each in self.reference)


def matrix(
    cases: Iterable[MeasuredCase],
    kinds: Mapping[str, MistakeKind],
    interrupted: bool,
    earlier: Iterable[DetectionMatrix] = (),
) -> DetectionMatrix:
    """Combine the results of these cases with earlier results.

    If a mistake was measured several times, use only the latest result.
    """
    combined = DetectionMatrix([], [], [], interrupted)
    entries: dict[tuple[str, str, str], MistakeResult] = {}
    reference: dict[tuple[str, str, str, World], ReferenceResult] = {}
    for other in earlier:
        combined.interrupted = combined.interrupted or other.interrupted
        reference |= {(each.lab, each.suite, each.test, each.world): each for each in other.reference}
        for result in other.mistakes:
            entry = entries.setdefault((result.lab, result.suite, result.name), result)
            entry.worlds |= result.worlds
    for case in cases:
        tallies = [tally for tally in case.tallies.values() if tally.runs]
        if case.mistake is None:
            for tally in tallies:
                reference[case.lab, tally.suite, tally.test, case.world] = ReferenceResult(
                    tally.test, tally.suite, case.lab, case.world, tally.runs, tally.caught, tally.message
                )
        elif tallies or case.error or not interrupted:  # otherwise the run was interrupted before this case
            blank = _unmeasured(case.lab, case.suite, case.mistake, kinds)
            entry = entries.setdefault((case.lab, case.suite, case.mistake.name), blank)
            entry.error = case.error
            entry.worlds[case.world] = _world_result(tallies, _costs(case) if case.all_tests else [])
    combined.mistakes = list(entries.values())
    combined.reference = list(reference.values())
    combined.worlds = [world for world in WORLDS if any(world in entry.worlds for entry in combined.mistakes)]
    for entry in combined.mistakes:
        _sum_up(entry)
    return combined


def _unmeasured(lab: str, suite: str, mistake: Mistake, kinds: Mapping[str, MistakeKind]) -> MistakeResult:
    kind = kinds.get(mistake.student_bug)
    return MistakeResult(
        mistake.name,
        lab,
        suite,
        mistake.student_bug,
        kind.in_2015 if kind else "",
        mistake.why,
        caught=False,
        by=[],
        rate=0.0,
        seconds=0.0,
        is_reliable=False,
        error="",
        worlds={},
    )


def _sum_up(entry: MistakeResult) -> None:
    """Compute the fields that depend on `entry.worlds`."""
    entry.worlds = {world: entry.worlds[world] for world in WORLDS if world in entry.worlds}
    first_world, result = next(iter(entry.worlds.items()))
    entry.caught = result.caught
    entry.by = result.by
    entry.rate = result.rate
    entry.seconds = result.seconds
    # Real processes without the sandbox count only if no other world was used.
    deciding_worlds = [world for world in entry.worlds if world != "process" or world == first_world]
    entry.is_reliable = all(entry.worlds[world].is_sure(world) for world in deciding_worlds) and not entry.error


def _costs(case: MeasuredCase) -> list[PointLoss]:
    costs = []
    for suite in dict.fromkeys(tally.suite for tally in case.tallies.values()):
        tallies = [tally for tally in case.tallies.values() if tally.suite == suite]
        total = round(sum(tally.points for tally in tallies), 2)
        if total and all(tally.runs for tally in tallies):
            costs.append(PointLoss(suite, _lost(tallies), _lost(tally for tally in tallies if tally.is_added), total))
    return costs


def _lost(tallies: Iterable[DetectionCount]) -> float:
    return round(sum(tally.points * tally.rate for tally in tallies), 2)


def _world_result(tallies: list[DetectionCount], costs: list[PointLoss]) -> WorldResult:
    noticed = sorted((tally for tally in tallies if tally.caught), key=lambda tally: -tally.rate)
    return WorldResult(
        caught=bool(noticed),
        by=[tally.test for tally in noticed],
        rate=round(max((tally.rate for tally in noticed), default=0.0), 4),
        seconds=round(min((tally.seconds for tally in noticed), default=0.0), 2),
        probability=round(max((tally.probability for tally in noticed), default=0.0), 6),
        tests=[
            DetectionRate(
                tally.test,
                tally.suite,
                tally.named,
                tally.runs,
                tally.caught,
                round(tally.rate, 4),
                round(tally.seconds, 2),
                tally.message,
            )
            for tally in tallies
        ],
        points=_lost(noticed),
        costs=costs,
    )
