"""The state of each stage of a lab, as in `stages ✓ 1-5,8  ✗ 7,9  > 6: 14 of 18 pass`.

A sign stands before the numbers of stages, and the only count comes last, so that no stage is read as a count.

The row also has the stages that the run has left out, from the record of earlier runs. If the code has changed since
then, they follow after "older code". A stage is missing if nothing in it fails, but some of its tests have never run.
"""

from collections.abc import Collection, Iterable
from itertools import groupby
from typing import Final, Literal, get_args

from rich.text import Text

from labs.catalogue.graded_item import GradedItem
from labs.runner.finished_run import FinishedRun
from labs.runner.open_failures import Record
from labs.runner.selected_tests import all_tests_of
from labs.scoring.results import summarise

State = Literal["fails", "failed before", "unknown", "passed before", "passes"]
WORST_FIRST: Final[tuple[State, ...]] = get_args(State)
"""A stage has the first of these states that one of its tests has."""


def of_run(run: FinishedRun, record: Record) -> Text:
    """Return the state of the stages of the lab to work on. It is empty if nothing is known."""
    options, labs, failed = run.options, run.by_lab(), run.failed
    if not failed and len(labs) > 1:
        return Text()
    lab = (failed or run.shown)[0].lab
    selected = [item for item in run.items if item.suite.lab == lab and not item.is_generated]
    if not selected or not options.course.known[lab].stages:  # generated scenarios say nothing about the stages
        return Text()
    tests = [*selected, *all_tests_of(options.course, lab, options.original)]
    states = _states_of_stages(tests, record, options.worlds)
    if not failed or run.item_of(failed[0]) not in selected or not failed[0].stage:
        return _row(states, "")
    current = failed[0].stage
    statuses = [summarise(attempts).status for attempts in labs[lab] if attempts[0].stage == current]
    finished = len(statuses) - statuses.count("skipped")
    del states[current]
    return _row(states, f"> {current}: {statuses.count('passed')} of {finished} pass")


def _states_of_stages(tests: Iterable[GradedItem], record: Record, worlds: Collection[str]) -> dict[int, State]:
    """Return the state of each stage that these tests belong to, by its number."""
    states: dict[int, State] = {}
    for test in tests:
        if stage := test.position.stage:
            states[stage] = min(_state(test, record, worlds), states.get(stage, "passes"), key=WORST_FIRST.index)
    return states


def _state(test: GradedItem, record: Record, worlds: Collection[str]) -> State:
    verdicts = [record.verdict(test, world) for world in worlds]
    if record.failing_world(test):
        return "fails"
    if any(verdict.failure for verdict in verdicts) or record.open_runs(test, "process"):
        return "failed before"
    if all(verdict.passes(record.code(test)) for verdict in verdicts):
        return "passes"
    return "passed before" if all(verdict.code for verdict in verdicts) else "unknown"


def _row(states: dict[int, State], current: str) -> Text:
    def with_state(state: State, sign: str) -> str:
        numbers = _ranges(sorted(stage for stage in states if states[stage] == state))
        return f"{sign} {numbers}" if numbers else ""

    older = f"{with_state('passed before', '✓')} {with_state('failed before', '✗')}".strip()
    pieces = [
        Text(with_state("passes", "✓"), "green"),
        Text(with_state("fails", "✗"), "red"),
        Text(f"older code: {older}" if older else "", "dim"),
        Text(current, "bold"),
    ]
    row = Text("  ").join(piece for piece in pieces if piece)
    return Text.assemble("stages ", row) if row else row


def _ranges(numbers: list[int]) -> str:
    """Write ascending numbers as in "1-3,5"."""
    ranges = []
    for _, series in groupby(enumerate(numbers), lambda pair: pair[1] - pair[0]):
        first, *rest = (number for _, number in series)
        ranges.append(f"{first}-{rest[-1]}" if rest else str(first))
    return ",".join(ranges)
