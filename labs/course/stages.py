"""The stages of a lab: the steps in which students solve it. They order the tests, and have no effect on points."""

from collections import Counter
from collections.abc import Iterable, Sequence
from typing import Annotated, NamedTuple

import msgspec


class LabStage(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A table `[[stages]]` of a manifest. Its number is its position there, from 1."""

    title: str
    tests: Annotated[tuple[str, ...], msgspec.Meta(min_length=1)]
    """Names of the form `SUITE::TEST`, `SUITE::PART` or `SUITE`, in the order in which students should pass them."""
    moved_from: tuple[int, ...] = ()
    """Stages that had some of these tests in a release. If the name of one has no test left, it means this stage."""


class StagePosition(NamedTuple):
    """The place of a test in its lab's stages."""

    stage: int = 0
    """The number of the stage, or 0 if the lab has none."""
    entry: int = 0
    """The index of the name in `LabStage.tests` that means the test."""


def position_of(stages: Sequence[LabStage], suite: str, names: Iterable[str]) -> StagePosition:
    """Return the position of a test. `names` are the names that mean it, the narrowest first.

    A test that no stage names, such as a hidden one, may need all of its suite. So it ends that suite's last stage.
    """
    positions = {}
    for number, stage in enumerate(stages, start=1):
        for index, name in enumerate(stage.tests):
            positions[name.lower()] = StagePosition(number, index)
    for name in names:
        if name.lower() in positions:
            return positions[name.lower()]
    of_suite = [position.stage for name, position in positions.items() if name.partition("::")[0] == suite.lower()]
    return StagePosition(max(of_suite, default=len(stages)), len(positions))


def repeated_names(stages: Sequence[LabStage]) -> list[str]:
    """Return the names that the stages list more than once."""
    counts = Counter(name.lower() for stage in stages for name in stage.tests)
    return [name for name, count in counts.items() if count > 1]
