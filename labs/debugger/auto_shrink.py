"""After a test has failed in the simulation: save the simplest run in which it fails, with the faults that it needs.

`lab test` does this for one of the failures. `fault_search` finds the run, and `labs/story` tells what happened in it.
If the test is a generated scenario, its program is shrunk first.
"""

import math
import shutil
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from msgspec.structs import replace

from labs.catalogue.graded_item import GradedItem
from labs.catalogue.selection import select_one
from labs.cluster.outcome import Outcome
from labs.debugger.fault_descriptions import faults_of_run
from labs.debugger.fault_search import FaultSearch
from labs.debugger.program_shrinking import shrink_program
from labs.debugger.schedule_files import Schedule, job_of, run
from labs.debugger.shrinking_state import Budget
from labs.runner import repeat_commands
from labs.runner.failure_artifacts import header_of_simulation, save_artifacts, save_how_to_repeat
from labs.runner.failures import failure_of
from labs.runner.options import TestOptions
from labs.scoring.results import Failure
from labs.simulation.job import SimJob
from labs.simulation.worker_pool import SimWorker
from labs.support import explanation_errors
from labs.support.exit_status import BadUsage
from labs.traces import events
from labs.traces.deferred import DeferredTrace

SCHEDULE_FILE: Final = "run.json"
"""The file with the choices of the simplest run, for `lab replay`, `lab debug` and `lab show`."""


def simplify(
    options: TestOptions, test: str, failure: Failure, progress: Callable[[str], object], deadline: float = math.inf
) -> Failure | None:
    """Return the failure of the simplest run that was found, with its files in a new folder.

    `test` is the id of the test. Return None if the failure cannot be repeated, or if its run is too long for a search.
    Also return None if only the original run has a whole trace. `progress` gets a text for each step. At the
    `deadline` of `awake_clock`, the simplest run so far is saved.
    """
    course = options.course
    try:
        item = select_one(course, str(course.locate(test))).for_episode(failure.episode)
        job = job_of(course, item, failure.seed, options.submission, options.patience)
    except BadUsage:
        return None
    with SimWorker() as worker:
        if options.episode or not item.is_generated:  # a program that the user has named stays as it is
            return _with_fewer_faults(worker, job, item, failure, options, progress, deadline)
        budget = Budget(deadline=deadline)
        job = shrink_program(worker, job, failure.finding, budget, progress)
        item = item.for_episode(job.episode)
        shorter = _replace_run(worker, job, item, failure, options)
        if shorter is None or budget.interrupted:
            return shorter
        # The original run is gone. So after Ctrl-C or an error, keep the shorter program.
        with suppress(KeyboardInterrupt), explanation_errors.saved_in(Path(failure.folder)):
            return _with_fewer_faults(worker, job, item, shorter, options, progress, deadline) or shorter
        return shorter


def _replace_run(
    worker: SimWorker, job: SimJob, item: GradedItem, failure: Failure, options: TestOptions
) -> Failure | None:
    """Play a shrunk program with a trace. If it fails again, its files replace those of the original `failure`."""
    (seed,) = job.seeds
    folder, replay = Path(failure.folder), repeat_commands.replay(item, options, "sim", seed)
    job = replace(job, header=header_of_simulation(item, seed, replay, job.go))
    with TemporaryDirectory(dir=folder.parent) as scratch:
        outcome = run(worker, job, None, Path(scratch))
        if outcome.status != "failed":
            return None
        new_folder = Path(scratch, str(seed))
        save_artifacts(item, outcome, new_folder)
        _save_how_to_repeat(item, outcome, options, folder, new_folder)
        folder.rename(Path(scratch, "original"))
        new_folder.rename(folder)
    return failure_of(item, replace(outcome, folder=failure.folder), options)


def _with_fewer_faults(
    worker: SimWorker,
    job: SimJob,
    item: GradedItem,
    failure: Failure,
    options: TestOptions,
    progress: Callable[[str], object],
    deadline: float,
) -> Failure | None:
    """Leave out as many random faults and delays as possible, and save that run."""
    search = FaultSearch(worker, job, failure, progress, Budget(deadline=deadline))
    search.run()
    simplest = None
    try:
        simplest = _save(search, worker, job, item, failure, options)
    finally:
        if simplest is None:  # the report must not find a trace without a verdict, for example after Ctrl-C
            shutil.rmtree(Path(failure.folder, events.SIMPLER_FOLDER), ignore_errors=True)
    return simplest


def _save(
    search: FaultSearch, worker: SimWorker, job: SimJob, item: GradedItem, failure: Failure, options: TestOptions
) -> Failure | None:
    """Repeat the best run of the search with a trace, and save its files."""
    if search.best is None:
        return None
    folder = Path(failure.folder, events.SIMPLER_FOLDER, str(failure.seed))
    outcome = run(worker, job, search.best.sim.choices, folder.parent)
    if outcome.sim.digest != search.best.sim.digest or not (folder / events.FILE).exists():
        return None
    _, trace = events.read(folder / events.FILE)
    if events.has_gap(trace) and _has_whole_trace(failure):
        return None  # without delays, a loop of retries sends more messages, and the gap may hide the cause
    simplest = failure_of(item, replace(outcome, folder=str(folder)), options)
    save_artifacts(item, outcome, folder, faults_of_run(outcome, search.needed, trace))
    Schedule.of(item, job.patience, simplest.message, outcome).write(folder / SCHEDULE_FILE)
    _save_how_to_repeat(item, outcome, options, Path(failure.folder), folder)
    return simplest


def _save_how_to_repeat(item: GradedItem, outcome: Outcome, options: TestOptions, original: Path, folder: Path) -> None:
    """The simpler run in `folder` has the code of the `original` one."""
    with suppress(FileNotFoundError):
        save_how_to_repeat(item, outcome, options, DeferredTrace.read(original).code, folder)


def _has_whole_trace(failure: Failure) -> bool:
    file = Path(failure.folder, events.FILE)
    if not file.exists():
        return False
    _, trace = events.read(file)
    return not events.has_gap(trace)
