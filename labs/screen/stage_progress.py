"""The state of each stage of a lab, as in `stages 1-5 pass   > stage 6: 14 passed, 4 failed   stage 7 fails`.

The row also has the stages that the run has left out, from the record of earlier runs. If the code has changed since
then, the row says "before". A stage is missing if nothing in it fails, but some of its tests have never run.
"""

from collections.abc import Collection, Iterable
from itertools import groupby
from typing import Final, Literal, get_args

from rich.text import Text

from labs.catalogue.graded_item import GradedItem
from labs.course.manifest import Lab
from labs.runner.open_failures import Record
from labs.scoring.results import TestResult
from labs.screen import points_summary
from labs.screen.screen_rows import side_by_side

State = Literal["fails", "failed before", "unknown", "passed before", "passes"]
WORST_FIRST: Final[tuple[State, ...]] = get_args(State)
"""A stage has the first of these states that one of its tests has."""
_PLURALS: Final = {"fails": "fail", "passes": "pass"}
_STYLES: Final = {"fails": "red", "passes": "green"}


def states_of_stages(tests: Iterable[GradedItem], record: Record, worlds: Collection[str]) -> dict[int, State]:
    """Return the state of each stage that these tests belong to, by its number."""
    states: dict[int, State] = {}
    for test in tests:
        stage = test.position.stage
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


def rows(lab: Lab, states: dict[int, State], current: int, results: list[TestResult], width: int) -> list[Text]:
    """Return the row. `current` is the stage of the failure that is shown, or 0. `results` are those of this run."""
    if not lab.stages:
        return []
    before = _pieces(states, range(1, current or len(lab.stages) + 1))
    if not current:
        return side_by_side(before, width)
    after = _pieces(states, range(current + 1, len(lab.stages) + 1))
    counts = points_summary.tally(result for result in results if result.stage == current)

    def with_label(label: str) -> list[Text]:
        return side_by_side([*before, Text.assemble((f"> {label}: ", "bold"), counts), *after], width)

    with_title = with_label(f"stage {current}, {lab.stages[current - 1].title}")
    without_title = with_label(f"stage {current}")
    return with_title if len(with_title) == len(without_title) else without_title


def _pieces(states: dict[int, State], stages: range) -> list[Text]:
    """Describe each series of stages that have the same state. Only the first piece has the word "stage"."""
    pieces: list[Text] = []
    for state, series in groupby(stages, lambda stage: states.get(stage, "unknown")):
        if state == "unknown":
            continue
        first, *rest = series
        words = f"{first}-{rest[-1]} {_PLURALS.get(state, state)}" if rest else f"{first} {state}"
        if not pieces:
            words = f"stages {words}" if rest else f"stage {words}"
        pieces.append(Text(words, _STYLES.get(state, "dim")))
    return pieces
