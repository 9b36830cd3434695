"""Find a simpler run in which a test fails, and the random faults that this run needs.

The first try has no random delays and no random faults. If the test fails even then, this run is the simplest.
Otherwise a binary search finds the last fault that matters, then the one before it, and so on. It leaves out later
faults first, because that does not change the run up to them. At the end, the test runs without each remaining fault,
or without the last ones if there are many. A fault is *needed* if that run passes.

The search is limited by the work of its runs and not by the clock, so a seed gives the same result on any machine.
"""

import math
from collections.abc import Callable, Sequence
from typing import Final

from msgspec.structs import replace

from labs.cluster.choices import Choice, ChoiceKey
from labs.cluster.outcome import Outcome
from labs.debugger.schedule_files import TEST_STEP_KIND, is_timing, kind_of
from labs.debugger.shrinking import leave_out_choices
from labs.debugger.shrinking_state import Budget, Shrinker, without
from labs.scoring.results import Failure
from labs.simulation.errors import Runaway
from labs.simulation.job import SimJob
from labs.simulation.worker_pool import SimWorker
from labs.support.text import pluralize

WORK_BUDGET: Final = 480_000
"""The limit for the work of all runs. The unit is one step of the event loop, about 20 µs with Python servers."""
WORK_PER_RUN: Final = 500
"""The work of starting and ending a run."""
GO_FACTOR: Final = 4
"""A run is about this many times as much work if the servers are Go processes."""
BYTES_PER_STEP: Final = 2000
"""Messages of this total size are as much work as one step."""
MAX_RUN_BUDGET_FRACTION: Final = 0.35
"""A single run is stopped after this share of the work. If the original run is longer, there is no search."""
FAULTS_BUDGET_FRACTION: Final = 0.85
"""Leaving out faults and delays ends at this share of the work. The rest is for testing the remaining ones."""
DETAILS_BUDGET_FRACTION: Final = 0.25
"""Leaving out test steps and parts of faults matters less, so it ends at this share of the work."""
MAX_FAULTS_TO_TEST_ALL: Final = 6
"""If at most this many faults and delays remain, each of them is tested."""
LAST_FAULTS_TESTED: Final = 2
"""Otherwise only the last ones are tested. Many of the earlier ones are needed only because they shift later events."""


class FaultSearch:
    """The search for one failure of a job. After `run`, its results are in `best` and `needed`."""

    def __init__(
        self,
        worker: SimWorker,
        job: SimJob,
        failure: Failure,
        progress: Callable[[str], object],
        budget: Budget | None = None,
    ) -> None:
        """`budget` can add limits for the runs and the time. It must not have counted any work yet."""
        self.needed: list[Choice] = []
        """The choices of `best` without which the test has passed."""
        self._failure = failure
        self._progress = progress
        self._work = WORK_BUDGET // GO_FACTOR if job.go else WORK_BUDGET
        self._max_steps = int(MAX_RUN_BUDGET_FRACTION * self._work)
        self._budget = budget or Budget()
        job = replace(job, max_steps=self._max_steps, failed_twice=False, by_method=True)
        is_like = failure.finding.is_like
        self._shrinker = Shrinker(worker, job, is_like, self._budget, self._work_of, self._show_progress)
        self._proof: tuple[Outcome, list[Choice]] | None = None
        """The first run that was shown to need a choice, and that choice. It is used if the search gets no further."""

    @property
    def best(self) -> Outcome | None:
        """The simplest failing run so far."""
        return self._shrinker.best

    def run(self) -> None:
        """Search until nothing is left to try, or the work is used up."""
        if self._failure.finding.error == Runaway.__name__:
            return  # each run would take seconds, and the watchdog would end it at another moment
        if self._failure.steps > self._max_steps:
            return
        shrinker = self._shrinker
        with self._budget.one_pass(self._work):
            self._progress("trying the test without random delays and faults")
            if not shrinker.fails_with([]):
                self._progress("repeating the failed run")
                shrinker.fails(shrinker.job)
        if self.best is None or not self.best.sim.choices:
            return
        with self._budget.one_pass(FAULTS_BUDGET_FRACTION * self._work):
            self._leave_out_faults()
        shrinker.is_same_failure = self.best.finding.is_same  # a detail is not worth a change of the failure
        with self._budget.one_pass(DETAILS_BUDGET_FRACTION * self._work):
            leave_out_choices(shrinker)
        self._find_needed()
        if self._proof and not self.needed and len(_faults_and_delays(shrinker.choices)) > MAX_FAULTS_TO_TEST_ALL:
            shrinker.best, self.needed = self._proof

    def _leave_out_faults(self) -> None:
        """Go backwards through the faults, and then through the delays. Keep those that cannot be left out."""
        shrinker = self._shrinker
        for belongs in (_is_fault, is_timing):
            kept: set[ChoiceKey] = set()
            while True:
                delays = [choice for choice in shrinker.choices if is_timing(choice) and choice.key not in kept]
                shrinker.fails_with(without(shrinker.choices, delays))
                candidates = [choice for choice in shrinker.choices if belongs(choice) and choice.key not in kept]
                if not candidates or shrinker.fails_with(without(shrinker.choices, candidates)):
                    break
                last = self._last_that_matters(candidates)
                kept.add(last.key)
                if self.best and self._proof is None and _is_needed(shrinker, last):
                    self._proof = self.best, [last]
                self._keep_similar(last, without(candidates, [last]))

    def _keep_similar(self, suspect: Choice, candidates: list[Choice]) -> None:
        """Try to leave out all candidates, or else those that hit another method than the suspect, or another link."""
        of_messages = [choice for choice in candidates if choice.method]
        other_methods = [choice for choice in of_messages if choice.method != suspect.method]
        other_links = [choice for choice in of_messages if choice.of != suspect.of]
        for left_out in (candidates, of_messages, other_methods, other_links):
            self._shrinker.fails_with(without(self._shrinker.choices, left_out))

    def _last_that_matters(self, candidates: list[Choice]) -> Choice:
        """Leave out as many of the last candidates as possible. Return the last one that has to stay."""
        choices = self._shrinker.choices
        low, high = 0, len(candidates)  # the run fails with the first `high` candidates, but not with the first `low`
        while high - low > 1:
            middle = (low + high) // 2
            if self._shrinker.fails_with(without(choices, candidates[middle:])):
                high = middle
            else:
                low = middle
        return candidates[low]

    def _find_needed(self) -> None:
        self._progress("testing which faults the failure needs")
        self.needed = find_needed(self._shrinker, self._work)

    def _work_of(self, outcome: Outcome) -> int:
        run = outcome.sim
        if run.runaway or not run.steps:  # a watchdog may have waited for seconds, or the worker has died
            return self._work // 2
        return WORK_PER_RUN + run.steps + run.size // BYTES_PER_STEP

    def _show_progress(self, simpler: Outcome) -> None:
        self._progress(f"looking for a simpler run: {pluralize(len(simpler.sim.choices), 'random choice')} left")


def find_needed(shrinker: Shrinker, max_work: float = math.inf) -> list[Choice]:
    """Return faults and delays of the best run without which the test passes. This is a pass of its own."""
    candidates = _faults_and_delays(shrinker.choices)
    candidates.sort(key=lambda choice: (is_timing(choice), -choice.time))  # the last faults are most likely needed
    needed = []
    with shrinker.budget.one_pass(max_work):
        for choice in candidates if len(candidates) <= MAX_FAULTS_TO_TEST_ALL else candidates[:LAST_FAULTS_TESTED]:
            if _is_needed(shrinker, choice):
                needed.append(choice)  # noqa: PERF401 (the pass can end in the middle of the loop)
    return needed


def _is_needed(shrinker: Shrinker, choice: Choice) -> bool:
    return shrinker.passes_with(without(shrinker.choices, [choice]))


def _is_fault(choice: Choice) -> bool:
    return kind_of(choice) != TEST_STEP_KIND and not is_timing(choice)


def _faults_and_delays(choices: Sequence[Choice]) -> list[Choice]:
    return [choice for choice in choices if kind_of(choice) != TEST_STEP_KIND]
