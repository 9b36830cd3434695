"""Run a test in a worker process, for `session.py`."""

from collections.abc import Callable, Iterator, Sequence
from types import TracebackType

import msgspec
from msgspec.structs import replace

from labs.cluster.choices import Choice
from labs.debugger.session import CommandRefused
from labs.debugger.worker_protocol import (
    FoundChanges,
    RecordedRun,
    RequestFailed,
    RunRequest,
    RunSnapshot,
    Search,
    SearchProgress,
    WorkerReply,
)
from labs.simulation.job import SimJob
from labs.simulation.worker_pool import ChildProcess, NoAnswer


class DebugWorkerClient:
    """Runs one test with one seed in a worker process. Use it as a context manager, or call `stop`."""

    def __init__(self, job: SimJob) -> None:
        self._job = job
        self._child = ChildProcess("labs.debugger.debug_worker")
        self._decoder = msgspec.json.Decoder(WorkerReply)

    def __enter__(self) -> DebugWorkerClient:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        self.stop()

    def record(self, overrides: Sequence[Choice]) -> RecordedRun:
        """Record the whole run, with the choices in `overrides` replacing the run's own. Raises `CommandRefused`."""
        return self._ask(RunRequest(self._job, list(overrides)), RecordedRun)

    def record_seed(self, seed: int) -> RecordedRun:
        """Record the run of another seed. Raises `CommandRefused`."""
        return self._ask(RunRequest(replace(self._job, seeds=[seed], schedule=None)), RecordedRun)

    def record_schedule(self, schedule: Sequence[Choice], outcome_only: bool) -> RecordedRun:
        """Record the run with this schedule. All other choices have their simplest outcome. Raises `CommandRefused`."""
        job = replace(self._job, schedule=list(schedule))
        return self._ask(RunRequest(job, outcome_only=outcome_only), RecordedRun)

    def snapshot(self, overrides: Sequence[Choice], time: float) -> RunSnapshot:
        """Run the test up to the moment `time`, including the events at that moment, and return its state.

        The choices in `overrides` replace the run's own. Raises `CommandRefused`.
        """
        return self._ask(RunRequest(self._job, list(overrides), time), RunSnapshot)

    def search(self, overrides: Sequence[Choice], search: Search, progress: Callable[[int], object]) -> FoundChanges:
        """Find the changes of a variable. `progress` gets the number of moments so far. Raises `CommandRefused`."""
        return self._ask(RunRequest(self._job, list(overrides), search.times[0], search=search), FoundChanges, progress)

    def stop(self) -> None:
        """Stop the process."""
        self._child.stop()

    def _ask[A: (RecordedRun, RunSnapshot, FoundChanges)](
        self, order: RunRequest, kind: type[A], progress: Callable[[int], object] = lambda _: None
    ) -> A:
        try:
            self._child.send(order)
            replies = self._replies()
            while isinstance(answer := next(replies), SearchProgress):
                progress(answer.moments_seen)
        except BaseException:  # for example after Ctrl-C: the next order must not get a late answer to this one
            self._child.stop()
            raise
        if isinstance(answer, RequestFailed):
            raise CommandRefused(answer.why)
        assert isinstance(answer, kind), f"expected a {kind.__name__}, got {answer}"
        return answer

    def _replies(self) -> Iterator[WorkerReply]:
        """Yield the worker's replies. Each has its own time limit, so a search may go on while it makes progress."""
        while True:
            try:
                yield from map(self._decoder.decode, self._child.wait_for_lines())
            except NoAnswer as reason:
                raise CommandRefused(str(reason)) from None
