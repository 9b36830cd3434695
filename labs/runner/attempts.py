"""Fold the outcomes of a case into its `Attempt`. The rules are the same for both worlds."""

from collections.abc import Sequence
from typing import Final

from msgspec.structs import replace

from labs.catalogue.graded_item import GradedItem
from labs.cluster.episodes import EpisodeCounts
from labs.cluster.outcome import Outcome
from labs.cluster.sweep_episode_loop import FEW_EPISODES_WARNING
from labs.runner.failures import NOT_TRIGGERED, failure_of
from labs.runner.options import TestOptions
from labs.runner.parametrization import Case, blank_attempt
from labs.runner.retries import reliability
from labs.scoring.results import STATUSES_WORST_FIRST, Attempt, RepeatStatus

NOT_TRIGGERED_NOTE: Final = (
    "the fault that --episode names did not happen: the solution did not send that message, the test could not continue"
    " without it, or this test has no such fault. If you have changed your messages, leave --episode out."
)
_NOT_COVERED_MESSAGE: Final = (
    "No seed failed, but the test did not test everything it should. In none of {} seeds did this happen:\n{}"
)


def attempt_of(
    case: Case, options: TestOptions, outcomes: Sequence[Outcome], seconds: float = 0.0, repeat: RepeatStatus = ""
) -> Attempt:
    """Return the result of a case. `outcomes` has one for each seed that counts, and at least one.

    `repeat` is the result of the second run, if the test is essential and has failed.
    """
    shown = _after_repeat(deciding(outcomes), repeat)
    tally = sum((outcome.tally for outcome in outcomes), EpisodeCounts())
    remarks = [outcome.remark for outcome in outcomes if outcome.remark]
    sweep_size = 0 if case.item.episode else case.item.grade.episodes
    if sweep_size and shown.status == "passed" and tally.ran_few(sweep_size):
        remarks.append(FEW_EPISODES_WARNING)
    return replace(
        blank_attempt(options, case),
        status=shown.status,
        runs=len(outcomes),
        seconds=seconds,
        failed_seeds=[outcome.seed for outcome in outcomes if outcome.is_wrong],
        failure=None if shown.status == "passed" else failure_of(case.item, shown, options),
        undecided=sum(outcome.status == "inconclusive" for outcome in outcomes),
        starved=sum(outcome.starved for outcome in outcomes),
        decision=reliability(outcomes) if options.until_confident and case.world == "process" else "",
        remark=remarks[0] if remarks else "",
        repeat=repeat,
        episodes=(len(tally.ran), tally.known),
        missed_episodes=len(tally.missed),
    )


def deciding(outcomes: Sequence[Outcome]) -> Outcome:
    """Return the outcome that gives a case its status: the first of the worst.

    If all have passed, the test still fails if a situation that it wants to see never happened in enough seeds.
    """
    worst = min(outcomes, key=lambda outcome: STATUSES_WORST_FIRST.index(outcome.status))
    missing = _missing_situations(outcomes) if worst.status == "passed" else []
    if not missing:
        return worst
    message = _NOT_COVERED_MESSAGE.format(len(outcomes), "\n".join(f"- {description}" for description in missing))
    return replace(worst, status="failed", message=message).with_sim(steps=0, seeds_needed=len(outcomes))


def _missing_situations(outcomes: Sequence[Outcome]) -> list[str]:
    seeds_needed: dict[str, int] = {}
    happened: set[str] = set()
    for outcome in outcomes:
        for description, situation in outcome.sim.marks.items():
            seeds_needed[description] = situation.seeds
            if situation.happened:
                happened.add(description)
    return [each for each, seeds in seeds_needed.items() if each not in happened and len(outcomes) >= seeds]


def unless_triggered(item: GradedItem, outcomes: list[Outcome]) -> list[Outcome]:
    """If the test's only episode was never triggered, its passes prove nothing. Then return one without a verdict."""
    if not item.episode or any(outcome.triggered or outcome.status != "passed" for outcome in outcomes):
        return outcomes
    first = replace(outcomes[0], tally=EpisodeCounts())
    return [replace(first, status="inconclusive", message=NOT_TRIGGERED_NOTE, finding=NOT_TRIGGERED)]


def _after_repeat(failed: Outcome, repeat: RepeatStatus) -> Outcome:
    if repeat == "passed":
        return failed.with_process(is_reproduced=False)
    if repeat == "inconclusive":
        note = "This essential test was repeated, but the second run gave no verdict."
        return replace(failed, message=f"{failed.message}\n{note}")
    return failed
