"""When a test in real processes runs again, and what its runs then mean. These are pure functions of outcomes.

The invariant: **a run with an excuse (`labs/machine/blame.py`) never costs points, and never counts as a pass.**
"""

from collections.abc import Sequence
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from labs.cluster.outcome import Outcome
from labs.machine import machine_limits
from labs.machine.blame import MAX_INTERRUPTED_RUNS, Excuse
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


def excused(outcome: Outcome, excuse: Excuse | None) -> Outcome:
    """Take the verdict from a run, if there is an excuse."""
    if excuse is None:
        return outcome
    outcome = replace(outcome, status="inconclusive")
    if excuse.advice:
        outcome = outcome.with_process(advice=excuse.advice)
    if excuse.kind == "busy":
        message = f"the machine was too busy for a verdict: {excuse.reason}.\nThis happened: {outcome.message}"
        cause = "" if outcome.finding.cause == "not loaded" else outcome.finding.cause  # the import was only slow
        return replace(outcome, message=message, finding=replace(outcome.finding, cause=cause))
    message = machine_limits.with_effect(excuse.reason, outcome.message)
    return replace(outcome, message=message, finding=Finding(cause=excuse.kind), logs={}, stuck="")


def is_interrupted(outcome: Outcome) -> bool:
    """Whether a run has failed after an interruption."""
    return outcome.finding.cause == "interrupted"


def is_starved(outcome: Outcome) -> bool:
    """Whether a run has failed on a busy machine."""
    return outcome.status == "inconclusive" and outcome.finding.cause not in ("machine limit", "interrupted")


def must_run_alone(tries: Sequence[Outcome]) -> bool:
    """Whether no other test may run during the next try. Other tests do not cause interruptions."""
    return not all(map(is_interrupted, tries))


def conclusion(tries: Sequence[Outcome]) -> Outcome | None:
    """Return the outcome of a seed after these tries, or None if it needs another try.

    A try that was interrupted is simply replaced. The solution has no influence on when that happens.
    """
    last, interrupted = tries[-1], [each for each in tries if is_interrupted(each)]
    if is_interrupted(last):
        if len(interrupted) < MAX_INTERRUPTED_RUNS:
            return None
        message = f"{last.message}\n{MAX_INTERRUPTED_RUNS} runs of this test were interrupted, so it has no verdict."
        return replace(last, message=message, starved=sum(map(is_starved, tries)))
    outcome = _without_interruptions([each for each in tries if not is_interrupted(each)])
    if outcome is None or not interrupted or outcome.remark:
        return outcome
    reason, _, _ = interrupted[-1].message.partition("\n")
    return replace(outcome, remark=f"a run was repeated, because {reason}")


def _without_interruptions(tries: Sequence[Outcome]) -> Outcome | None:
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
