"""The cases of a test: one in each world, and one for each repeat. Each is an item for pytest, and has an `Attempt`."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Literal, NamedTuple

from labs.catalogue.course_overrides import course_tests
from labs.catalogue.graded_item import GradedItem, World
from labs.catalogue.order import ranks
from labs.cluster.outcome import Outcome
from labs.runner.options import TestOptions
from labs.scoring.results import Attempt, Cause, folder_name
from labs.traces.findings import Finding


class RunVariant(NamedTuple):
    """One way to run a test: its world, and the number of the repeat."""

    world: World
    repeat: int = 0


@dataclass(frozen=True, slots=True)
class Case:
    """A test in one world, with its seeds."""

    item: GradedItem
    world: World
    seeds: Sequence[int]
    """The simulation tries these until one fails. Real processes use the first."""
    folder: Path
    id: str = ""
    """The id of the test, followed by the name of the variant if it has several, as in `FILE::NAME[process-2]`."""
    rank: int = 0
    """See `Attempt.rank`."""

    def without_run(
        self, status: Literal["failed", "error", "inconclusive"], message: str, cause: Cause = ""
    ) -> Outcome:
        """Return the outcome of this case if no run has given one."""
        return Outcome(self.seeds[0], status, message, Finding(cause=cause), self.world, folder=str(self.folder))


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


def case_of(options: TestOptions, item: GradedItem, variant: RunVariant, id_: str, run: Path, rank: int = 0) -> Case:
    """Return one variant of a test. `run` is the folder of the whole run."""
    item = replace(item, episode=options.episode or "")
    return Case(item, variant.world, options.seeds_from(variant.repeat), run / folder_name(id_), id_, rank)


def cases_of(options: TestOptions, items: Sequence[GradedItem], run: Path) -> list[Case]:
    """Return all variants of these tests."""
    cases = []
    rank_of = ranks(options.course, items)
    for item in items:
        for name, variant in variants(options).items():
            id_ = f"{item.id}[{name}]" if name else item.id
            cases.append(case_of(options, item, variant, id_, run, rank_of[item.id]))
    return cases


def blank_attempt(options: TestOptions, case: Case) -> Attempt:
    """Return the result of a case before it has run: the title and the points of its test."""
    attempt = course_tests(options.course).blank(case.item)
    attempt.world, attempt.rank = case.world, case.rank
    if case.world == "process":  # in the simulation, one failed seed proves a mistake
        attempt.policy = options.policy
    if len(options.worlds) > 1:
        attempt.test += f"[{case.world}]"
        if case.world == "sim":  # if a test runs in both worlds, only real processes give points
            attempt.points, attempt.essential = 0, False
    return attempt
