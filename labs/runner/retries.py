"""When a test in real processes runs again, and what its runs then mean. These are pure functions of outcomes.

The invariant: **a run that a busy machine or one of its limits may have spoilt never costs points, and never counts as
a pass.**
"""

from collections.abc import Sequence
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from labs.cluster.outcome import Outcome
from labs.machine import machine_limits
from labs.scoring.pass_rate import MAX_RUNS, Decision, RunCounts, decide
from labs.support.paths import display_path
from labs.traces.findings import Finding

MAX_STARVED_RUNS: Final = 3
"""After this many runs that failed on a busy machine, a test is inconclusive."""
REQUIRED_PASSES: Final = 5
"""After a run that failed on a busy machine, a test must pass this many times in a row.

Take a solution that is right in 40 % of its runs. If one pass were enough, this solution would pass 78 % of its tests
on a busy machine. Because it needs five passes in a row, it passes only 41 %. A correct solution always passes.
"""


def blamed_on_limit(outcome: Outcome, limit: str) -> Outcome:
    """Say that a limit of the machine has ended this run, and drop all evidence about the solution."""
    message = machine_limits.with_effect(limit, outcome.message)
    finding = Finding(cause="machine limit")
    return replace(outcome, status="inconclusive", message=message, finding=finding, logs={}, stuck="")


def is_starved(outcome: Outcome) -> bool:
    """Whether a run has failed on a busy machine."""
    return outcome.status == "inconclusive" and outcome.finding.cause != "machine limit"


def conclusion(tries: Sequence[Outcome]) -> Outcome | None:
    """Return the outcome of a seed after these tries, or None if it needs another try, with no other test running."""
    last = tries[-1]
    starved = sum(map(is_starved, tries))
    if is_starved(last):
        if starved < MAX_STARVED_RUNS:
            return None
        message = f"{last.message}\nThis happened in {MAX_STARVED_RUNS} runs. {last.process.advice}"
        return replace(last, message=message, starved=starved - 1)
    if last.finding.cause == "machine limit" and len(tries) == 1 and machine_limits.is_shared(last.message):
        return None  # other tests may have used up the resource
    if last.status == "passed" and any(map(is_starved, tries[-REQUIRED_PASSES:])):
        return None
    return replace(last, starved=starved)


def after_recording(failed: Outcome, again: Outcome) -> Outcome:
    """Choose between a failed run and its second run, which has recorded all messages. The verdict stays."""
    if again.status == "failed" and again.finding.is_same(failed.finding):
        return replace(again, starved=failed.starved).with_process(is_reproduced=True)
    result = {"passed": "passed", "failed": "failed in another way"}.get(again.status, "gave no verdict")
    place = display_path(Path(again.folder))
    return failed.with_process(
        rerun_note=f"It ran once more to record all messages, and {result}. That run is in {place}"
    )


def reliability(outcomes: Sequence[Outcome]) -> Decision:
    """Say whether a test passes reliably. Return "" if these runs do not show that."""
    if not _have_verdicts(outcomes):
        return ""
    failed = sum(outcome.status == "failed" for outcome in outcomes)
    return decide(RunCounts(len(outcomes) - failed, failed, starved=sum(outcome.starved for outcome in outcomes)))


def needs_more_runs(outcomes: Sequence[Outcome]) -> bool:
    """Whether `--until-confident` goes on after these runs."""
    return _have_verdicts(outcomes) and not reliability(outcomes) and len(outcomes) < MAX_RUNS


def _have_verdicts(outcomes: Sequence[Outcome]) -> bool:
    return all(outcome.status in ("passed", "failed") for outcome in outcomes)
