"""Run the cases of `lab test` side by side, each in a worker process.

A fixed number of tests always runs. More of them start while the machine has room (`labs/machine/spare_capacity.py`).
pytest-xdist cannot do this: it starts all its workers at the beginning, and gives each its next test in advance.
"""

from collections import deque
from collections.abc import Generator, Sequence
from multiprocessing.connection import wait
from typing import Final, NamedTuple

from labs.catalogue.order import essential_first_shares
from labs.machine.spare_capacity import SpareCapacity
from labs.runner.active_run import ActiveRun
from labs.runner.forked_worker import Ended, PhaseReport, Work, Worker
from labs.runner.parametrization import Case
from labs.runner.run_events import Finished, RunEvent, Tick
from labs.support.run_folders import RunLock

POLL_INTERVAL: Final = 0.2
"""Seconds between two updates of the terminal, and between two checks whether an extra test may start."""


class Lost(NamedTuple):
    """The worker of a case has ended before it could report the result. `Finished` follows."""

    case: str
    reason: str


class Dispatcher:
    """Assigns cases to workers, and collects their messages."""

    def __init__(self, run: ActiveRun, cases: Sequence[Case], workers: int, spare: SpareCapacity | None) -> None:
        """`workers` tests run at the same time, and as many more as `spare` admits."""
        self._run = run
        self._usual = workers
        self._spare = spare
        shares = [cases] if run.options.first else essential_first_shares(cases, lambda case: case.item.grade, workers)
        self._shares = [deque(share) for share in shares]
        """The cases that have not started. A worker stays with one share, so it seldom has to load another lab."""
        self._share_of: dict[Worker, deque[Case]] = {}
        """All workers that were started, with their shares."""
        self._running: dict[Worker, Case] = {}
        self._idle: list[Worker] = []

    def dispatch(self, work: Work) -> Generator[RunEvent | PhaseReport | Lost]:
        """Let the workers do `work` with each case, and yield their messages. Closing the generator stops them."""
        try:
            self._start_tests(work)
            while self._running:
                yield from self._receive()
                self._start_tests(work)
                yield Tick()
        finally:
            self._stop_workers()

    def unstarted(self) -> list[Case]:
        """After `dispatch`, return the cases that got no worker, because the machine allows no further process."""
        return [case for share in self._shares for case in share]

    def _start_tests(self, work: Work) -> None:
        self._idle = [worker for worker in self._idle if not worker.connection.poll()]  # the others have been killed
        while any(self._shares) and (len(self._running) < self._usual or self._has_room_for_extra_test()):
            try:
                worker = self._idle.pop() if self._idle else self._start_worker(work)
            except OSError:  # go on with the workers that exist
                return
            self._start_test(worker)
        while self._idle and not any(self._shares):
            self._idle.pop().stop()

    def _has_room_for_extra_test(self) -> bool:
        if self._spare is None or len(self._running) >= self._spare.max_tests:
            return False
        # While a test runs alone, the cores idle on purpose. Extra tests would wait for it, and then all begin at once.
        return self._spare.admits_test() and not RunLock(self._run.run.folder).is_exclusive()

    def _start_worker(self, work: Work) -> Worker:
        worker = Worker(self._run, work, self._share_of)
        number = len(self._share_of)
        self._share_of[worker] = self._shares[number] if number < len(self._shares) else deque()
        return worker

    def _start_test(self, worker: Worker) -> None:
        if not self._share_of[worker]:
            self._share_of[worker] = max(self._shares, key=len)
        self._running[worker] = self._share_of[worker].popleft()
        worker.start(self._running[worker].id)

    def _receive(self) -> Generator[RunEvent | PhaseReport | Lost]:
        """Yield the messages that have arrived, or wait a moment for one."""
        ready = wait([worker.connection for worker in self._running], POLL_INTERVAL)
        for worker in [worker for worker in self._running if worker.connection in ready]:
            case, message = self._running[worker], worker.receive()
            if isinstance(message, Ended):
                worker.stop()
                yield Lost(case.id, message.reason)
                attempt = self._run.broken_attempt(
                    case, message.reason, "error" if message.has_crashed else "inconclusive"
                )
                message = Finished(case.id, attempt)
            elif isinstance(message, Finished):
                self._idle.append(worker)
            if isinstance(message, Finished):
                del self._running[worker]
                if self._run.options.first and message.attempt and message.attempt.failure:
                    self._shares = []
            yield message

    def _stop_workers(self) -> None:
        for worker in self._share_of:
            worker.stop(interrupt=worker in self._running)
        for worker in self._share_of:
            worker.wait()
