"""The state that all searches for a simpler failure share: the budget, the best run so far, and the known outcomes.

As in Hypothesis, a search consists of *passes*. A pass only proposes simpler runs. `Shrinker` runs them, and keeps each
one that still fails. The passes are in `program_shrinking`, `fault_search` and `shrinking`.
"""

import hashlib
import math
import zlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass

import msgspec
from msgspec.structs import replace

from labs.cluster.choices import Choice
from labs.cluster.outcome import Outcome
from labs.simulation.job import SimJob
from labs.simulation.worker_pool import SimWorker
from labs.support import awake_clock
from labs.traces.findings import Finding


class _BudgetSpent(Exception):
    """Ends a pass at the first run for which there is no budget."""


@dataclass
class Budget:
    """The limits of a search, and what it has used so far."""

    max_runs: float = math.inf
    deadline: float = math.inf
    """A time of `awake_clock`."""
    max_work: float = math.inf
    """The limit of the current pass. Unlike a deadline, it gives the same result on any machine."""
    last_run_of_pass: float = math.inf
    """A pass can set this to end itself before `max_runs`."""
    runs: int = 0
    work: int = 0
    """The work of all runs, in steps of the event loop."""
    interrupted: bool = False
    """Whether the user has pressed Ctrl-C."""

    @contextmanager
    def one_pass(self, max_work: float = math.inf) -> Iterator[None]:
        """Leave the block when it needs a run that the limits do not allow. The work of earlier passes counts, too."""
        self.max_work, self.last_run_of_pass = max_work, math.inf
        with suppress(_BudgetSpent):
            yield

    @contextmanager
    def until_interrupted(self) -> Iterator[None]:
        """Leave the block at Ctrl-C, and allow no further run. The simplest run so far is still useful."""
        try:
            yield
        except KeyboardInterrupt:
            self.interrupted = True

    def begin_run(self) -> None:
        """Count a run, or end the current pass."""
        is_spent = self.runs >= self.max_runs or self.work >= self.max_work or awake_clock.now() >= self.deadline
        if is_spent or self.runs >= self.last_run_of_pass or self.interrupted:
            raise _BudgetSpent
        self.runs += 1


class Shrinker:
    """Runs variants of a failing job, and keeps the latest one that still fails. Use it inside `Budget.one_pass`."""

    def __init__(
        self,
        worker: SimWorker,
        job: SimJob,
        is_same_failure: Callable[[Finding], bool],
        budget: Budget,
        work_of: Callable[[Outcome], int] = lambda outcome: outcome.sim.steps,
        on_simpler: Callable[[Outcome], object] = lambda outcome: None,
    ) -> None:
        """`is_same_failure` is one of the comparisons of the original `Finding`. `on_simpler` gets each new `best`."""
        self.job = job
        """The job of the simplest failing run so far."""
        self.best: Outcome | None = None
        """The outcome of that job, if it is known."""
        self.is_same_failure = is_same_failure
        self.budget = budget
        self._worker = worker
        self._work_of = work_of
        self._on_simpler = on_simpler
        self._outcomes: dict[bytes, bytes] = {}
        """The known outcomes by `_key`, as compressed JSON. Thousands of them as objects could fill the memory."""

    @property
    def choices(self) -> list[Choice]:
        """The choices of `best`."""
        assert self.best is not None
        return self.best.sim.choices

    def fails(self, job: SimJob) -> bool:
        """Whether this job still fails. If so, its run becomes `best`."""
        outcome = self._outcome(job)
        if outcome.status != "failed" or not self.is_same_failure(outcome.finding):
            return False
        self.job, self.best = job, outcome
        self._on_simpler(outcome)
        return True

    def fails_with(self, choices: list[Choice]) -> bool:
        """Like `fails`, for the run that has only these choices."""
        return self.fails(replace(self.job, schedule=choices))

    def passes_with(self, choices: list[Choice]) -> bool:
        """Whether the run that has only these choices passes. A run that fails in another way does not."""
        return self._outcome(replace(self.job, schedule=choices)).status == "passed"

    def _outcome(self, job: SimJob) -> Outcome:
        """Run a job, unless its schedule has run before. A job without a schedule always runs."""
        if job.schedule is not None and (known := self._outcomes.get(_key(job, job.schedule))):
            return msgspec.json.decode(zlib.decompress(known), type=Outcome)
        self.budget.begin_run()
        (outcome,) = self._worker.run(job)
        self.budget.work += self._work_of(outcome)
        packed = zlib.compress(msgspec.json.encode(outcome), zlib.Z_BEST_SPEED)
        if job.schedule is not None:
            self._outcomes[_key(job, job.schedule)] = packed
        if outcome.status == "failed" and job.record_choices:  # it may have ended before some of the choices
            self._outcomes[_key(job, outcome.sim.choices)] = packed
        return outcome


def without(choices: Sequence[Choice], left_out: Sequence[Choice]) -> list[Choice]:
    """Return the choices that are not in `left_out`."""
    keys = {choice.key for choice in left_out}
    return [choice for choice in choices if choice.key not in keys]


def _key(job: SimJob, choices: Sequence[Choice]) -> bytes:
    values = [(choice.key, choice.value) for choice in choices]
    return hashlib.sha256(repr([job.episode, job.seeds, values]).encode()).digest()
