"""The files of a run: the header and the verdict of its trace, its logs and its history."""

import os
from collections.abc import Iterable
from pathlib import Path

from labs.catalogue.graded_item import GradedItem, World
from labs.cluster import hang_report
from labs.cluster.outcome import Outcome
from labs.go.hint_translation import translate_hint
from labs.go.simulated_program import GoProgram
from labs.runner import repeat_commands
from labs.runner.failures import failure_of
from labs.runner.options import TestOptions
from labs.support.paths import root
from labs.traces import events, saved_test_requests
from labs.traces.deferred import DeferredTrace
from labs.traces.events import Event, Header, RandomFault, RunVerdict
from labs.traces.history import HISTORY_FILE, History


def header_of(
    item: GradedItem, world: World, seed: int, replay: str = "", complete: bool = True, language: str = "python"
) -> Header:
    """Make the header of a trace."""
    return Header(
        world=world,
        package=item.suite.package,
        test=item.name,
        title=item.grade.title,
        suite=item.suite.name,
        seed=seed,
        replay=replay,
        catches=translate_hint(language, item.hint),
        complete=complete,
    )


def header_of_simulation(item: GradedItem, seed: int, replay: str, go: GoProgram | None) -> Header:
    """Make the header of a simulated run's trace. `go` is the program of the servers if they are written in Go."""
    header = header_of(item, "sim", seed, replay, language="go" if go else "python")
    header.go = go.version if go else ""
    return header


def verdict_of(item: GradedItem, outcome: Outcome, time: float, faults: Iterable[RandomFault] = ()) -> Event:
    """Make the last event of a trace. It contains the verdict."""
    verdict = RunVerdict(outcome.status, answers=outcome.answers, faults=list(faults))
    if outcome.status == "passed":
        return Event(time, "verdict", body=verdict)
    failure = failure_of(item, outcome)
    finding = failure.finding
    verdict.where = failure.where
    verdict.catches = failure.catches
    verdict.rules = failure.rules
    verdict.subject = finding.subject
    verdict.symptom = finding.symptom
    verdict.proof = list(finding.proof)
    verdict.digest = outcome.sim.digest
    return Event(time, "verdict", body=verdict, text=failure.message)


def save_artifacts(item: GradedItem, outcome: Outcome, folder: Path, faults: Iterable[RandomFault] = ()) -> None:
    """Save the logs and the history of a simulated run next to its trace, and add the verdict to the trace."""
    if (folder / events.FILE).exists():
        events.append(folder / events.FILE, verdict_of(item, outcome, outcome.sim.virtual_seconds, faults))
    logs = folder / "logs"
    logs.mkdir(parents=True, exist_ok=True)
    for name, log in outcome.logs.items():
        (logs / f"{name}.log").write_text(log)
    if outcome.stuck:
        (folder / hang_report.FILE).write_text(outcome.stuck)
    save_history(outcome, folder)


def save_how_to_repeat(
    item: GradedItem, outcome: Outcome, options: TestOptions, code: str, folder: Path, rank: int = 0, replay: str = ""
) -> None:
    """Let `lab show` repeat a simulated failure. `code` is the version from `CodeVersions` before the run.

    `replay` is the command that has made the run, if that was not `lab test`.
    """
    item = item.for_episode(outcome.episode or item.episode)
    DeferredTrace(
        harness=str(root()),
        course=str(options.course.file or ""),
        submission=os.path.abspath(options.submission) if options.submission else "",
        code=code,
        test=item.id,
        rank=rank,
        seed=outcome.seed,
        episode=item.episode,
        patience=options.patience,
        replay=replay or repeat_commands.replay(item, options, "sim", outcome.seed),
        signature=outcome.finding.signature,
        steps=outcome.sim.steps,
        busy=outcome.sim.busy,
    ).write(folder)


def save_history(outcome: Outcome, folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    History(outcome.sim.operations).write(folder / HISTORY_FILE)
    if outcome.sim.calls:
        (folder / saved_test_requests.FILE).write_text(outcome.sim.calls, encoding="utf-8")
