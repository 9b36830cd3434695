"""The runs of one test in `lab test`: one in each world, and one for each repeat. Each is an item for pytest."""

from collections.abc import Sequence
from typing import NamedTuple

from labs.catalogue.course_overrides import course_tests
from labs.catalogue.graded_item import GradedItem, World
from labs.catalogue.order import ranks
from labs.runner.options import TestOptions
from labs.scoring.results import Attempt


class RunVariant(NamedTuple):
    """One way to run a test: its world, and the number of the repeat."""

    world: World
    repeat: int = 0


def variants(options: TestOptions) -> dict[str, RunVariant]:
    """Return the variants by name. If there is only one, its name is empty."""
    by_name = {}
    for world in options.worlds:
        repeats = (options.repeat or 1) if world == "process" else 1
        for repeat in range(repeats):
            name_parts: list[str] = []
            if len(options.worlds) > 1:
                name_parts.append(world)
            if repeats > 1:
                name_parts.append(str(repeat + 1))
            by_name["-".join(name_parts)] = RunVariant(world, repeat)
    return by_name


def blank_attempt(options: TestOptions, item: GradedItem, variant: RunVariant) -> Attempt:
    """Return an empty result for a variant of a test. Its status is "error" until a run fills it in."""
    attempt = course_tests(options.course).blank(item)
    attempt.world = variant.world
    if variant.world == "process":  # in the simulation, one failed seed proves a mistake
        attempt.policy = options.policy
    if len(options.worlds) > 1:
        attempt.test += f"[{variant.world}]"
        if variant.world == "sim":  # if a test runs in both worlds, only real processes give points
            attempt.points, attempt.essential = 0, False
    return attempt


def blank_attempts(options: TestOptions, items: Sequence[GradedItem]) -> dict[str, Attempt]:
    """Return an empty result for each variant of these tests, by pytest's id."""
    attempts = {}
    rank_of = ranks(options.course, items)
    for item in items:
        for name, variant in variants(options).items():
            nodeid = f"{item.id}[{name}]" if name else item.id
            attempts[nodeid] = blank_attempt(options, item, variant)
            attempts[nodeid].rank = rank_of[item.id]
    return attempts
