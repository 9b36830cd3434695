"""The run of `lab test`: build the submission, run all cases, and save each result as soon as it is known."""

import os
import time
import traceback
from collections.abc import Sequence
from pathlib import PurePosixPath

from msgspec.structs import replace

from labs.catalogue.graded_item import GradedItem
from labs.machine import blame
from labs.runner import disk_check, pytest_main
from labs.runner.active_run import ActiveRun, sandbox_for
from labs.runner.built_programs import ProgramCache
from labs.runner.dispatcher import Dispatcher
from labs.runner.finished_run import FinishedRun
from labs.runner.in_simulation import SeedsInterrupted
from labs.runner.options import TestOptions
from labs.runner.parametrization import blank_attempt, cases_of
from labs.runner.run_events import Building, Built, Finished, Listener, Planned, RunEvent
from labs.runner.worker_counts import spare_capacity, worker_counts
from labs.scoring.results import ATTEMPTS_FILE, Attempt, folder_name
from labs.support import jsonlines
from labs.support.disk_space import DiskFull
from labs.support.exit_status import BadUsage, FilesRemoved, LimitReached
from labs.support.files import is_empty
from labs.support.paths import runs_folder
from labs.support.run_folders import Run


def run(options: TestOptions, items: Sequence[GradedItem], notify: Listener) -> FinishedRun:
    """Run these tests. After Ctrl-C, return the results so far.

    Raises `BadUsage`, `DiskFull`, `FilesRemoved` and `LimitReached`.
    """
    _check_outputs(options)
    _check_folders(options, items)
    return _SuiteRun(options, items, notify).run()


class _SuiteRun:
    """The cases of one `lab test`, and their results so far."""

    def __init__(self, options: TestOptions, items: Sequence[GradedItem], notify: Listener) -> None:
        self._started = time.monotonic()
        self._options = options
        self._items = items
        self._notify = notify
        self._run = Run.begin(options.out, options.run_name)
        self._cases = cases_of(options, items, self._run.folder)
        self._blanks = {case.id: blank_attempt(options, case) for case in self._cases}
        self._workers = worker_counts(options, len(self._cases))
        self._spare = spare_capacity(options) if 0 < self._workers.tests < len(self._cases) else None
        self._prompt = _terminal_for_prompt(options, len(self._cases))
        self._pruner = disk_check.Pruner(options)
        self._attempts: dict[str, Attempt] = {}
        """The result of each finished case, by its id."""
        self._unbuilt: frozenset[str] = frozenset()
        self._programs: ProgramCache

    def run(self) -> FinishedRun:
        """Run all cases. However that ends, stop all processes."""
        active = self._begin()
        interruption, problems = None, []
        try:
            self._build(active)
            self._test(active)
        except KeyboardInterrupt as error:
            interruption = error
        except BadUsage, DiskFull, FilesRemoved:
            raise
        except Exception as error:
            active.crash_if_out_of_memory(error)
            problems.append(traceback.format_exc())
            disk_check.check_files(self._run.folder)  # by now, the sandbox has deleted its builds itself
            disk_check.check_error(self._options, problems[0])
            if excuse := blame.excuse_for_error(error):
                raise LimitReached(excuse.reason) from error
        finally:
            active.close()
            leftovers = active.remove_leftovers()
        return FinishedRun(
            self._options,
            self._items,
            self._run.folder,
            self._with_skipped(),
            seconds=time.monotonic() - self._started,
            interrupted=interruption is not None,
            seeds_left=str(interruption) if isinstance(interruption, SeedsInterrupted) else "",
            unbuilt=self._unbuilt,
            problems=problems,
            leftovers=leftovers,
        )

    def _begin(self) -> ActiveRun:
        if self._options.sandbox:
            # The current folder may contain submissions, so our child processes must not import modules from it.
            os.environ["PYTHONSAFEPATH"] = "1"
        sandbox = sandbox_for(self._options, self._run)
        active = ActiveRun(self._options, self._run, sandbox, self._workers.seeds, self._prompt)
        active.notify = self._on_event
        self._programs = active.runner.programs
        active.enter_sandbox()
        self._run.make_folder()
        (self._run.folder / ATTEMPTS_FILE).touch()
        return active

    def _build(self, active: ActiveRun) -> None:
        """Build each lab before any worker starts. The tests of a lab whose build has failed still get results."""
        suites = [item.suite for item in self._items]
        for package, lab in {suite.package: suite.lab for suite in suites}.items():
            for world in self._options.worlds:
                program = active.runner.programs.get(package, world, lambda line: self._notify(Building(line)))
                if program.error:
                    break
            names = frozenset(suite.name for suite in suites if suite.package == package)
            if program.error:
                self._unbuilt |= names
            self._on_event(Built(lab, names, program.hint, program.warning, program.error))

    def _test(self, active: ActiveRun) -> None:
        workers, spare, cases = self._workers, self._spare, self._cases
        if self._options.first:  # the user waits for the first failure
            cases = sorted(cases, key=lambda case: case.rank)
        active.share_time_for_seeds(len(self._items), max(1, workers.tests))
        dispatcher = Dispatcher(active, cases, workers.tests, spare) if workers.tests else None
        self._notify(
            Planned(
                self._blanks,
                workers.parallel,
                may_add_workers=spare is not None,
                forks=dispatcher is not None,
                has_prompt=bool(self._prompt),
            )
        )
        pytest_main.run_cases(active, cases, dispatcher)

    def _on_event(self, event: RunEvent) -> None:
        """Save the result of a finished case, and pass each event on."""
        disk_check.check_files(self._run.folder, self._programs.folders())
        if isinstance(event, Finished) and event.attempt:
            disk_check.check_attempt(self._options, event.attempt)
            self._attempts[event.case] = event.attempt
            jsonlines.append(self._run.folder / ATTEMPTS_FILE, event.attempt)
            self._pruner.after_test()
        self._notify(event)

    def _with_skipped(self) -> list[Attempt]:
        """Return the attempts in the order of the cases, and a skipped one for each test that has none."""
        attempts = []
        covered = {attempt.test for attempt in self._attempts.values()}
        for case, blank in self._blanks.items():
            if case in self._attempts:
                attempts.append(self._attempts[case])
            elif blank.test not in covered:
                covered.add(blank.test)
                attempts.append(replace(blank, status="skipped", policy="all"))
        return attempts


def _terminal_for_prompt(options: TestOptions, cases: int) -> str:
    """Return the device on which `breakpoint()` shows its prompt, or "" if there can be no prompt.

    A prompt needs a terminal that no other run uses. So the simulation must run only one test with one seed.
    """
    is_one_run = options.world == "sim" and cases == len(options.seeds_from()) == 1
    return os.ttyname(0) if is_one_run and os.isatty(0) else ""


def _check_folders(options: TestOptions, items: Sequence[GradedItem]) -> None:
    """Raise `BadUsage` if two tests would start real servers in the same folder, and so disturb each other."""
    if options.world == "sim" or options.workers in (0, 1):
        return
    by_folder: dict[PurePosixPath, GradedItem] = {}
    for item in items:
        first = by_folder.setdefault(folder_name(item.id), item)
        if first is not item:
            raise BadUsage(f"two tests in {first.file} and {item.file} are called {item.name}: rename one of them")


def _check_outputs(options: TestOptions) -> None:
    """Raise `BadUsage` if the results could not be written to the chosen places."""
    for file in (options.json, options.junit):
        if file and not file.absolute().parent.is_dir():
            raise BadUsage(f"cannot write {file}: there is no folder {file.absolute().parent}")
    out = options.out
    if out is not None and out.exists() and (not out.is_dir() or not is_empty(out)):
        raise BadUsage(f"--out {out} is not empty. Choose a new or empty folder")
    try:
        (out or runs_folder()).mkdir(parents=True, exist_ok=True)
    except OSError as error:
        raise BadUsage(f"cannot make the run's folder: {error}") from None
