"""Find a simpler run in which a test fails, and the random faults that this run needs.

The first try has no random delays and no random faults. If the test fails even then, this run is the simplest.
Otherwise a binary search finds the last fault that matters, then the one before it, and so on. It leaves out later
faults first, because that does not change the run up to them. At the end, the test runs without each remaining fault.
A fault is *needed* if that run passes.

The search is limited by the work of its runs and not by the clock, so a seed gives the same result on any machine.
"""

import math
import sys
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from labs.debugger.schedule_files import TEST_STEP_KIND, is_timing, kind_of
from labs.debugger.shrinking import Shrinker
from labs.scoring.results import Failure
from labs.simulation.choices import Choice, ChoiceKey
from labs.simulation.one_run import Outcome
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

RunWithChoices = Callable[[Sequence[Choice] | None, int], Outcome]
"""Runs the test with these choices, for at most this many steps. With None, the choices are drawn from the seed."""


class _BudgetExhausted(Exception):
    """A phase of the search has used up its work."""


class FaultSearch:
    """The search for one failure. After `run`, its results are in `best` and `needed`."""

    def __init__(
        self,
        run_with: RunWithChoices,
        failure: Failure,
        progress: Callable[[str], object],
        is_go: bool = False,
        work: int = WORK_BUDGET,
    ) -> None:
        self.best: Outcome | None = None
        """The simplest failing run so far."""
        self.needed: list[Choice] = []
        """The choices of `best` without which the test has passed."""
        self._run_with = run_with
        self._failure = failure
        self._progress = progress
        self._work = work // GO_FACTOR if is_go else work
        self._limit: float = self._work
        """No run of the current phase begins after this much work."""
        self._max_steps = int(MAX_RUN_BUDGET_FRACTION * self._work)
        self._spent = 0
        self._proof: tuple[Outcome, list[Choice]] | None = None
        """The first run that was shown to need a choice, and that choice. It is used if the search gets no further."""
        self._outcomes: dict[str, Outcome] = {}

    def run(self) -> None:
        """Search until nothing is left to try, or the work is used up."""
        if self._failure.steps > self._max_steps:
            return
        with suppress(_BudgetExhausted):
            self._progress("trying the test without random delays and faults")
            if not self._fails([]):
                self._progress("repeating the failed run")
                self._fails(None)
        if self.best is None or not self.best.choices:
            return
        phases = (
            (self._leave_out_faults, FAULTS_BUDGET_FRACTION),
            (self._leave_out_details, DETAILS_BUDGET_FRACTION),
            (self._find_needed, 1),
        )
        for phase, share in phases:
            self._limit = share * self._work
            with suppress(_BudgetExhausted):
                phase()
        if self._proof and not self.needed and len(_faults_and_delays(self._choices)) > MAX_FAULTS_TO_TEST_ALL:
            self.best, self.needed = self._proof

    @property
    def _choices(self) -> list[Choice]:
        assert self.best is not None
        return self.best.choices

    def _leave_out_faults(self) -> None:
        """Go backwards through the faults, and then through the delays. Keep those that cannot be left out."""
        for belongs in (_is_fault, is_timing):
            kept: set[ChoiceKey] = set()
            while True:
                self._fails([choice for choice in self._choices if choice.key in kept or not is_timing(choice)])
                candidates = [choice for choice in self._choices if belongs(choice) and choice.key not in kept]
                if not candidates or self._fails(_without(self._choices, candidates)):
                    break
                last = self._last_that_matters(candidates)
                kept.add(last.key)
                if self.best and self._proof is None and self._is_needed(last):
                    self._proof = self.best, [last]
                self._keep_similar(last, _without(candidates, [last]))

    def _keep_similar(self, suspect: Choice, candidates: list[Choice]) -> None:
        """Try to leave out all candidates, or else those that hit another method than the suspect, or another link."""
        of_messages = [choice for choice in candidates if choice.method]
        other_methods = [choice for choice in of_messages if choice.method != suspect.method]
        other_links = [choice for choice in of_messages if choice.of != suspect.of]
        for left_out in (candidates, of_messages, other_methods, other_links):
            self._fails(_without(self._choices, left_out))

    def _last_that_matters(self, candidates: list[Choice]) -> Choice:
        """Leave out as many of the last candidates as possible. Return the last one that has to stay."""
        choices = self._choices
        low, high = 0, len(candidates)  # the run fails with the first `high` candidates, but not with the first `low`
        while high - low > 1:
            middle = (low + high) // 2
            if self._fails(_without(choices, candidates[middle:])):
                high = middle
            else:
                low = middle
        return candidates[low]

    def _leave_out_details(self) -> None:
        assert self.best is not None
        shrinker = Shrinker(self._outcome, self.best, runs=sys.maxsize, seconds=math.inf)
        try:
            shrinker.shrink()
        finally:
            self.best = shrinker.best

    def _find_needed(self) -> None:
        """Run the test without each fault, and then without each delay. The last ones are most likely needed."""
        self._progress("testing which faults the failure needs")
        candidates = sorted(_faults_and_delays(self._choices), key=lambda choice: (is_timing(choice), -choice.time))
        for choice in candidates if len(candidates) <= MAX_FAULTS_TO_TEST_ALL else candidates[:LAST_FAULTS_TESTED]:
            if self._is_needed(choice):
                self.needed.append(choice)

    def _is_needed(self, choice: Choice) -> bool:
        return self._outcome(_without(self._choices, [choice])).status == "passed"

    def _fails(self, choices: Sequence[Choice] | None) -> bool:
        """Whether the run with these choices fails like the original run. If so, it becomes `best`."""
        outcome = self._outcome(choices)
        if outcome.status != "failed" or not outcome.finding.is_like(self._failure.finding):
            return False
        self.best = outcome
        self._progress(f"looking for a simpler run: {pluralize(len(outcome.choices), 'random choice')} left")
        return True

    def _outcome(self, choices: Sequence[Choice] | None) -> Outcome:
        """Return the outcome of the run with these choices. No run is repeated. Raises `_BudgetExhausted`."""
        key = "random" if choices is None else _key(choices)
        if key not in self._outcomes:
            if self._spent >= self._limit:
                raise _BudgetExhausted
            outcome = self._run_with(choices, self._max_steps)
            self._spent += self._work_of(outcome)
            self._outcomes[key] = outcome
            if outcome.status == "failed":  # it may have ended before some of the choices
                self._outcomes[_key(outcome.choices)] = outcome
        return self._outcomes[key]

    def _work_of(self, outcome: Outcome) -> int:
        if outcome.runaway or not outcome.steps:  # a watchdog may have waited for seconds, or the worker has died
            return self._work // 2
        return WORK_PER_RUN + outcome.steps + outcome.size // BYTES_PER_STEP


def _is_fault(choice: Choice) -> bool:
    return kind_of(choice) != TEST_STEP_KIND and not is_timing(choice)


def _faults_and_delays(choices: Sequence[Choice]) -> list[Choice]:
    return [choice for choice in choices if kind_of(choice) != TEST_STEP_KIND]


def _without(choices: Sequence[Choice], left_out: Sequence[Choice]) -> list[Choice]:
    keys = {choice.key for choice in left_out}
    return [choice for choice in choices if choice.key not in keys]


def _key(choices: Sequence[Choice]) -> str:
    return repr([(choice.key, choice.value) for choice in choices])
