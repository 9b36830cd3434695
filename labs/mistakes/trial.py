"""Run graded tests on a solution with a mistake or a freedom.

Only this module decides whether such a solution loses points.
"""

import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

from labs.catalogue.graded_item import GradedItem
from labs.course.mistakes import Mistake, plant
from labs.runner.one_test import Runner
from labs.runner.options import TestOptions
from labs.runner.parametrization import Case
from labs.runner.sim_jobs import job_for
from labs.sandbox.confined_launcher import ConfinedLauncher
from labs.sandbox.policy import Sandbox
from labs.scoring.results import Cause, Status
from labs.simulation.worker_pool import SimWorker
from labs.support.run_folders import RunLock


class NoVerdict(ValueError):
    """The solution cannot be imported, or the test has crashed. So the run does not show what the test notices."""

    def __init__(self, message: str, cause: Cause) -> None:
        super().__init__(message)
        self.cause = cause


class TrialRun(NamedTuple):
    """One run of a test."""

    seed: int
    status: Status
    message: str
    seconds: float
    """Real time."""
    digest: str = ""
    """In the simulation, a checksum of the run."""

    @property
    def noticed(self) -> bool:
        """Whether the solution loses the test's points. This is false for an inconclusive run."""
        return self.status in ("failed", "error")


class Trial:
    """A solution in `folder` on which tests run. The functions `trial` and `trial_of` make one.

    Trials that run side by side share the folder `run`. A lock in it lets a test be repeated alone.
    """

    def __init__(self, options: TestOptions, folder: Path, run: Path, sandbox: Sandbox | None) -> None:
        self._options = options
        self._folder = folder
        launcher = ConfinedLauncher(options.course, run.name, sandbox) if sandbox else None
        self._runner = Runner(run.name, options, run_lock=RunLock(run), launcher=launcher)
        self._worker = SimWorker()

    def run(self, item: GradedItem, seeds: Sequence[int], **job: Any) -> Iterator[TrialRun]:
        """Run a test with each seed. In the simulation, `job` sets fields of the `SimJob`. Raises `NoVerdict`."""
        began = time.monotonic()
        runs = self._simulate(item, seeds, job) if self._options.world == "sim" else self._in_processes(item, seeds)
        for run, cause in runs:
            if cause == "not loaded" or (cause == "crash" and run.noticed):
                raise NoVerdict(run.message, cause)
            yield run._replace(seconds=time.monotonic() - began)
            began = time.monotonic()

    def _simulate(self, item: GradedItem, seeds: Sequence[int], job: Any) -> Iterator[tuple[TrialRun, Cause]]:
        for outcome in self._worker.run(job_for(item, self._options, seeds, failed_twice=False, **job)):
            yield (
                TrialRun(outcome.seed, outcome.status, outcome.message, 0.0, outcome.sim.digest),
                outcome.finding.cause,
            )

    def _in_processes(self, item: GradedItem, seeds: Sequence[int]) -> Iterator[tuple[TrialRun, Cause]]:
        for seed in seeds:
            attempt = self._runner.run(Case(item, "process", [seed], self._folder / "runs" / f"{item.key}.{seed}"))
            if attempt.failure:
                yield TrialRun(seed, attempt.status, attempt.failure.message, 0.0), attempt.failure.cause
            else:
                yield TrialRun(seed, attempt.status, "", 0.0), ""

    def close(self) -> None:
        """Stop all processes."""
        self._worker.stop()
        self._runner.close()


def trial(
    mistake: Mistake | None,
    package: Path,
    options: TestOptions,
    inside: Path | None = None,
    sandbox: Sandbox | None = None,
) -> AbstractContextManager[Trial]:
    """Put a mistake into a temporary copy of this package. Without a mistake, the tests run on the reference.

    `options` has the world and the patience. The copy is made in the folder `inside`, or else in the system's folder
    for temporary files. Raises `ValueError` if one of the mistake's edits does not fit the code.
    """
    return trial_of(partial(plant, mistake, package) if mistake else None, options, inside, sandbox)


@contextmanager
def trial_of(
    write: Callable[[Path], None] | None,
    options: TestOptions,
    inside: Path | None = None,
    sandbox: Sandbox | None = None,
) -> Iterator[Trial]:
    """Like `trial`, for the solution that `write` puts into an empty folder."""
    with TemporaryDirectory(dir=inside) as folder:
        if write is not None:
            write(Path(folder))
        options = replace(options, submission=Path(folder) if write else None, record=False, sandbox=bool(sandbox))
        new_trial = Trial(options, Path(folder), inside or Path(folder), sandbox)
        try:
            yield new_trial
        finally:
            new_trial.close()
