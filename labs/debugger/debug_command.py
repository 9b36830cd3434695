"""`lab debug`: step through a run of the simulation."""

import asyncio
import contextlib
import sys
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from msgspec.structs import replace as replace_fields
from rich.console import Console
from rich.text import Text

from labs.catalogue.graded_item import GradedItem
from labs.catalogue.selection import select_one
from labs.course import Course
from labs.debugger.schedule_files import CHANGED_RUN_NOTE, Schedule, job_of, replay_command, run
from labs.debugger.session import CommandRefused, DebugSession
from labs.debugger.shell import Shell
from labs.debugger.worker_client import DebugWorkerClient
from labs.repl.loop import run_repl
from labs.runner.attempts import NOT_TRIGGERED_NOTE
from labs.screen.animation import animated
from labs.simulation.job import SimJob
from labs.simulation.worker_pool import SimWorker
from labs.support.exit_status import BadUsage
from labs.support.text import printable_line

HISTORY_FILE: Final = ".debug-history"


@dataclass(frozen=True, slots=True)
class DebuggedRun:
    """The run to debug."""

    item: GradedItem
    seed: int
    patience: float
    schedule: Schedule | None

    @classmethod
    def of(cls, course: Course, test: str | None, seed: int | None, file: Path | None, patience: float) -> DebuggedRun:
        """Return the run of a test with a seed, or the run that was saved in a file. Raises `BadUsage`."""
        if file is None:
            if test is None:
                raise BadUsage("name a graded test as SUITE::TEST, or use --schedule FILE")
            return cls(select_one(course, test), 1 if seed is None else seed, patience, None)
        schedule = Schedule.read(file)
        item = schedule.item(course)
        if test is not None and select_one(course, test).id != item.id:
            raise BadUsage(f"{file} is a run of another test: {schedule.suite}::{schedule.test}")
        if seed not in (None, schedule.seed):
            raise BadUsage(f"{file} is a run with seed {schedule.seed}. Leave --seed out")
        return cls(item, schedule.seed, schedule.patience, schedule)


def debug(
    course: Course,
    test: str | None = None,
    seed: int | None = None,
    submission: Path | None = None,
    schedule: Path | None = None,
    patience: float = 1.0,
    episode: str | None = None,
) -> int:
    """Let the user step through a run. Return the exit status: 1 if a command has failed. Raises `BadUsage`."""
    debugged = DebuggedRun.of(course, test, seed, schedule, patience)
    if debugged.schedule is None:
        job = job_of(course, debugged.item, debugged.seed, submission, debugged.patience)
        episode = episode or _failing_episode(debugged.item, job)
        debugged = replace(debugged, item=debugged.item.for_episode(episode))
    elif episode not in (None, debugged.item.episode):
        raise BadUsage(f"{schedule} is not the run that --episode names. Leave --episode out")
    else:
        job = debugged.schedule.job(course, submission)
    console = Console(highlight=False, markup=False, soft_wrap=not sys.stdout.isatty())
    choices = None if debugged.schedule is None else debugged.schedule.choices
    with DebugWorkerClient(replace_fields(job, episode=debugged.item.episode, schedule=choices)) as backend:
        try:
            with animated(console.status(f"seed {debugged.seed} of {debugged.item.name}")):
                session = DebugSession(backend)
        except CommandRefused as error:
            raise BadUsage(str(error)) from None

        def save(file: Path) -> str:
            """Save the run as a schedule. Return the command that replays it. Raises `CommandRefused`."""
            outcome = session.timeline.outcome
            try:
                Schedule.of(debugged.item, debugged.patience, outcome.message.strip(), outcome).write(file)
            except BadUsage as error:
                raise CommandRefused(str(error)) from None
            return replay_command(file, submission)

        shell = Shell(session, console, save)
        _introduce(console, debugged, session)
        # With `asyncio.run`, Ctrl-C would end the whole session, and not only the current command.
        with contextlib.closing(asyncio.new_event_loop()) as loop:
            return loop.run_until_complete(run_repl(shell.do, shell.prompt, shell.complete, HISTORY_FILE))


def _failing_episode(item: GradedItem, job: SimJob) -> str:
    """Return the first episode of a sweep that fails with this seed, or the seed's program, if there is one."""
    if not item.has_episodes:
        return ""
    with SimWorker() as worker:
        return run(worker, job, None).episode


def _introduce(console: Console, debugged: DebuggedRun, session: DebugSession) -> None:
    outcome = session.timeline.outcome
    console.print(Text(f"{debugged.item.suite.name}: {debugged.item.grade.title}", "bold"))
    verdict = Text("passes", "green") if outcome.status == "passed" else Text(f"has {outcome.status}", "red")
    schedule = debugged.schedule
    console.print(
        Text.assemble(
            f"a saved run of seed {debugged.seed} " if schedule else f"seed {debugged.seed} ",
            verdict,
            f" after {outcome.sim.virtual_seconds:.3f} s, {len(session.timeline)} moments,",
            f" {outcome.sim.messages} messages",
        )
    )
    for line in outcome.message.strip().splitlines():
        console.print(Text(printable_line(line), "red"))
    if debugged.item.episode and outcome.status == "passed" and not outcome.triggered:
        console.print(Text(debugged.item.with_episode(NOT_TRIGGERED_NOTE)))
    elif debugged.item.episode or outcome.played:
        console.print(Text(debugged.item.with_episode("", outcome.triggered, outcome.played).strip()))
    if schedule and (go_warning := schedule.about_go(outcome)):
        console.print(Text(go_warning, "yellow"))
    elif schedule and outcome.sim.digest != schedule.digest:
        console.print(Text(CHANGED_RUN_NOTE, "yellow"))
    hint = "`failure` goes to the moment that shows why, " if outcome.status != "passed" else ""
    console.print(Text(f"{hint}`help` lists the commands", "dim"))
