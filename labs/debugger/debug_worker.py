"""`python -m labs.debugger.debug_worker`: run a test up to a moment, and report the state of the servers.

The code of a submission runs only in this process, and never in the one that reads the user's commands.
"""

from collections.abc import Callable, Iterator
from contextlib import suppress
from contextvars import Context
from typing import Any, BinaryIO, Final, TypeVarTuple, Unpack

import msgspec

from common.mistakes import timers_paused
from labs.cluster.choices import DELAY_PREFIX, Choice
from labs.cluster.outcome import Outcome
from labs.debugger.inspection import snapshot_run
from labs.debugger.variable_search import RunningSearch
from labs.debugger.worker_protocol import RecordedRun, RequestFailed, RunRequest, Search, SearchProgress
from labs.simulation.errors import SimulationError
from labs.simulation.event_loop import SimHandle, SimLoop
from labs.simulation.one_run import RunContext, run
from labs.simulation.sim_cluster import SimCluster
from labs.simulation.worker import NotImported, load, send_answer, serve
from labs.traces.events import Event, Header
from labs.traces.recorder import Recorder

Ts = TypeVarTuple("Ts")

NOT_REPEATABLE_MESSAGE: Final = (
    "when the run was repeated, it did not reach this moment. Something in the servers does not depend on the seed"
    " alone."
)
MOMENTS_PER_PROGRESS: Final = 50
"""A search reports its progress after this many moments."""


class RunAbandoned(SimulationError):
    """The user wants to see an earlier moment or another run, so this run is no longer needed."""


class DebugLoop(SimLoop):
    """An event loop that remembers which choice set the delay of each message in flight."""

    def __init__(self, limit: float) -> None:
        super().__init__(limit)
        self.cluster: SimCluster
        self.chosen: dict[int, tuple[SimHandle, float, Choice]] = {}
        """For each message in flight, by `id(timer)`: its timer, when it was set, and the choice of the delay."""
        self.have_run: set[str] = set()
        """The names of the servers whose callbacks have run. A search empties this at each moment."""
        self.before_callback = self._note_owner

    def _note_owner(self, owner: Any, _is_timer: bool) -> None:
        if owner is not None:
            self.have_run.add(owner.name)

    def call_at(  # type: ignore[override]
        self, when: float, callback: Callable[[Unpack[Ts]], object], *args: *Ts, context: Context | None = None
    ) -> SimHandle:
        handle = super().call_at(when, callback, *args, context=context)
        choices = self.cluster.choices
        if choices is not None and choices.latest is not None:
            if choices.latest.of.startswith(DELAY_PREFIX):
                self.chosen[id(handle)] = handle, self.now, choices.latest
            choices.latest = None  # a choice belongs only to the first timer that is set after it
        return handle


class DebugContext(RunContext):
    """Records the events of a run, and stops it at the moment that the user wants to inspect."""

    loop: DebugLoop

    def __init__(self, order: RunRequest, reached: Callable[[SimCluster], float]) -> None:
        recorder = Recorder(Header(world="sim", package=order.job.package))
        recorder.subscribe(self._on_event)
        super().__init__(DebugLoop(order.job.limit), None if order.outcome_only else recorder, order.overrides)
        self.events: list[Event] = []
        self._stop = order.stop
        self._reached = reached
        """Called when the run stops. It looks at the run's state, and returns the time of the next stop."""

    def enter(self, cluster: SimCluster) -> None:
        self.loop.cluster = cluster
        if self._stop is not None and self._stop < 0:  # the user is at the beginning, before the first event
            self._look()

    def _on_event(self, event: Event) -> None:
        self.events.append(event)
        if self._stop is not None and event.t >= self._stop:
            self._stop = None
            self.loop.interrupt(self._look)

    def _look(self) -> None:
        with timers_paused():  # reading a large state is no endless loop of a server
            self._stop = self._reached(self.loop.cluster)


class DebugWorker:
    """Carries out orders one by one. If possible, it continues the stopped run instead of starting another one."""

    def __init__(self, orders: BinaryIO, answers: BinaryIO) -> None:
        self._orders = self._read(orders)
        self._answers = answers
        self._waiting: RunRequest | None = None
        """An order that needs a new run, because the stopped run cannot go back or be changed."""

    @staticmethod
    def _read(orders: BinaryIO) -> Iterator[RunRequest]:
        decoder = msgspec.json.Decoder(RunRequest)
        for line in orders:
            yield decoder.decode(line)

    def work(self) -> None:
        """Carry out orders until there are no more."""
        while True:
            order, self._waiting = self._waiting, None
            if order is None:
                order = next(self._orders, None)
            if order is None:
                return
            with suppress(RunAbandoned):  # it escapes from a run that was stopped before its first event
                self._serve(order)

    def _serve(self, order: RunRequest) -> None:
        try:
            load(order.job)
        except NotImported as error:
            send_answer(self._answers, RequestFailed(str(error)))
            return
        if order.stop is None:
            self._record(order)
        elif order.search is None:
            self._inspect(order)
        else:
            self._search(order, order.search)

    def _record(self, order: RunRequest) -> None:
        context = DebugContext(order, lambda cluster: 0.0)
        outcome = self._run(order, context)
        if outcome.sim.busy:  # end where the loop begins, as the run of `lab test` does
            order.job.stop_at = outcome.sim.busy
            context = DebugContext(order, lambda cluster: 0.0)
            outcome = self._run(order, context)
        send_answer(self._answers, RecordedRun(outcome, context.events))

    def _search(self, order: RunRequest, search: Search) -> None:
        running = RunningSearch(search)

        def reached(cluster: SimCluster) -> float:
            """Look at one moment, and return the time of the next. Raises `RunAbandoned` after the last one."""
            running.look(cluster, context.loop.have_run)
            context.loop.have_run.clear()
            if running.is_done:
                send_answer(self._answers, running.found)
                raise RunAbandoned
            if running.moments_seen % MOMENTS_PER_PROGRESS == 0:
                send_answer(self._answers, SearchProgress(running.moments_seen))
            return search.times[running.moments_seen]

        context = DebugContext(order, reached)
        outcome = self._run(order, context)
        if running.is_done:
            return
        if outcome.sim.runaway and running.moments_seen == len(search.times) - 1:
            send_answer(self._answers, running.found)  # the last moment has an endless loop, and so no end
        else:
            self._report_unreached(outcome)

    def _inspect(self, order: RunRequest) -> None:
        current_order = order  # the latest `RunRequest` for this run

        def reached(cluster: SimCluster) -> float:
            """Send the state of the stopped run, and wait for an order to go on. Return the time of the next stop.

            Raises `RunAbandoned` if there are no more orders, or if the next order needs a new run.
            """
            nonlocal current_order
            assert current_order.stop is not None
            while True:
                send_answer(self._answers, snapshot_run(cluster, context.loop.chosen))
                next_order = next(self._orders, None)
                if next_order is None:
                    raise RunAbandoned
                if (
                    next_order.stop is None
                    or next_order.search is not None
                    or not _same_run(current_order, next_order)
                    or next_order.stop < current_order.stop
                ):
                    self._waiting = next_order
                    raise RunAbandoned
                if next_order.stop > current_order.stop:
                    current_order = next_order
                    return next_order.stop

        context = DebugContext(order, reached)
        outcome = self._run(order, context)
        # If the run has ended by itself, it has never reached the moment at which it should stop.
        if self._waiting is None and outcome.finding.error != RunAbandoned.__name__:
            self._report_unreached(outcome)

    def _report_unreached(self, outcome: Outcome) -> None:
        send_answer(self._answers, RequestFailed(f"{NOT_REPEATABLE_MESSAGE}\n{outcome.message}".rstrip()))

    def _run(self, order: RunRequest, context: DebugContext) -> Outcome:
        test, rules = load(order.job)
        job = msgspec.structs.replace(order.job, record_choices=True, record_origins=True)
        return run(test, job, job.seeds[0], rules, context=context)


def _same_run(one: RunRequest, other: RunRequest) -> bool:
    return one.job == other.job and one.overrides == other.overrides


if __name__ == "__main__":
    serve(lambda orders, answers: DebugWorker(orders, answers).work())
