"""Choose the run that plain `lab debug` and `lab shrink` open: one in which the test of the last screen still fails."""

from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace

from labs.catalogue.graded_item import GradedItem
from labs.debugger.auto_shrink import SCHEDULE_FILE
from labs.debugger.schedule_files import Schedule, job_of, run
from labs.runner import open_failures, repeat_commands
from labs.runner.open_failures import SavedRecord, ShownFailure
from labs.runner.options import TestOptions
from labs.simulation.worker_pool import SimWorker
from labs.support.exit_status import BadUsage
from labs.support.paths import command


class ShownRun(NamedTuple):
    """A run of the simulation, as the options of `lab debug` name it."""

    seed: int
    episode: str | None
    schedule: Path | None = None


def latest_failure() -> tuple[SavedRecord, ShownFailure]:
    """Return the record of the latest run, and the failure of its last screen. Raises `BadUsage` unless it is open."""
    record = open_failures.latest()
    if record and record.shown and record.verdict(record.shown.test, record.shown.world).failure:
        return record, record.shown
    raise BadUsage(
        f"the latest run has shown no failure. Run `{command()} test --world sim` first, "
        "or name a graded test as SUITE::TEST"
    )


def runs_of(record: SavedRecord, shown: ShownFailure) -> list[ShownRun]:
    """Return the simulated runs in which the test has failed: the simplified one, if any, and then the newest first."""
    failed_runs = record.verdict(shown.test, "sim").failed_runs
    runs = [ShownRun(failed.run.seed, failed.run.episode or None) for failed in failed_runs]
    simplest = Path(shown.folder, SCHEDULE_FILE)
    if shown.world == "sim" and simplest.is_file():
        schedule = Schedule.read(simplest)
        runs.insert(0, ShownRun(schedule.seed, schedule.episode or None, simplest))
    return runs


def choose(runs: list[ShownRun], shown: ShownFailure, test: GradedItem, options: TestOptions) -> ShownRun:
    """Return the first of these runs that fails with the current code. If all pass, return the newest whole seed.

    After an edit, a simplified run often passes although the bug is still there, because its choices meet other
    messages. Raises `BadUsage` if the shown failure was in real processes, and no simulated run fails.
    """
    if shown.world == "sim":
        whole = next(candidate for candidate in runs if candidate.schedule is None)
        return whole if len(runs) == 1 else _first_failing(runs, test, options) or whole
    if shown.is_race:
        raise BadUsage(
            "the latest failure was a data race, which the simulation seldom shows. Begin with its two lines"
        )
    if failing := _first_failing(runs, test, options):
        return failing
    raise BadUsage(
        "the latest failure was in real processes, which cannot be repeated. "
        f"First find it in the simulation: {repeat_commands.search(test, options)}"
    )


def _first_failing(runs: list[ShownRun], test: GradedItem, options: TestOptions) -> ShownRun | None:
    with SimWorker() as worker:
        for candidate in runs:
            job = job_of(options.course, test, candidate.seed, options.submission, options.patience)
            job = replace(job, episode=candidate.episode or "", failed_twice=False)
            choices = Schedule.read(candidate.schedule).choices if candidate.schedule else None
            if run(worker, job, choices).is_wrong:
                return candidate
    return None
