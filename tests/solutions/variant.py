"""The format of wrong and unusual solutions: changes to the reference, and what the graded tests must say."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Literal, NamedTuple

from labs.catalogue.graded_item import World
from labs.course.mistakes import Edit


class Variant(NamedTuple):
    """A solution that differs from the reference solution."""

    name: str
    suite: str
    """A suite, or a lab if the tests belong to several of its suites."""
    edits: Sequence[Edit] = ()
    expected: Mapping[str, Literal["passed", "failed", "noticed"]] | None = None
    """The result of each test. None means that all tests of the suite pass.

    "passed" must hold for every seed, and the others for at least one. "noticed" is "failed" or "error".
    """
    message: str = ""
    """A part of the message of each failure."""
    seeds: Sequence[int] = (1,)
    patience: float = 1.0
    world: World = "sim"
    source: Path | None = None
    """A submission that replaces the reference solution."""
