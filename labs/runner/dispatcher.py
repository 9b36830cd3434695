"""A pytest plugin of `lab test` that runs tests side by side, each in a worker process.

A fixed number of tests always runs. More of them start while the machine has room (`labs/machine/spare_capacity.py`).
pytest-xdist cannot do this: it starts all its workers at the beginning, and gives each its next test in advance.
"""

from collections import deque
from multiprocessing.connection import wait
from typing import Final

import pytest

from labs.machine.spare_capacity import SpareCapacity
from labs.runner.display import Reporter
from labs.runner.forked_worker import Ended, Finished, Hang, PhaseReport, Worker
from labs.runner.pytest_plugin import RUN_KEY, RUNNER_KEY, WORKERS_KEY, shares_of
from labs.support.run_folders import RunLock

POLL_INTERVAL: Final = 0.2
"""Seconds between two updates of the terminal, and between two checks whether an extra test may start."""


class Dispatcher:
    """A pytest plugin that assigns tests to workers, and calls this process's hooks with their reports."""

    def __init__(self, workers: int, spare: SpareCapacity | None, reporter: Reporter) -> None:
        """`workers` tests run at the same time, and as many more as `spare` admits."""
        self._usual = workers
        self._spare = spare
        self._reporter = reporter
        self._session: pytest.Session
        self._shares: list[deque[pytest.Item]] = []
        """The tests that have not started. A worker stays with one share, so it seldom has to load another lab."""
        self._share_of: dict[Worker, deque[pytest.Item]] = {}
        """All workers that were started, with their shares."""
        self._running: dict[Worker, pytest.Item] = {}
        self._idle: list[Worker] = []
        reporter.has_own_thread = False  # workers are forked, see `Worker`

    def pytest_configure(self, config: pytest.Config) -> None:
        """Tell our other plugin how many workers there are."""
        config.stash[WORKERS_KEY] = self._usual

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> bool | None:
        """Run all tests."""
        if session.testsfailed:  # a file could not be collected, which pytest's own loop reports
            return None
        self._session = session
        is_in_order = session.config.getoption("maxfail")  # with -x, the user waits for the first failure
        shares = [session.items] if is_in_order else shares_of(session.items, self._usual)
        self._shares = [deque(share) for share in shares]
        try:
            self._start_tests()
            while self._running:
                self._receive()
                self._start_tests()
                self._reporter.refresh()
        finally:
            self._stop_workers()
        while self._has_tests():  # the machine allows no further process, so each test has to report that
            session.config.hook.pytest_runtest_protocol(item=max(self._shares, key=len).popleft(), nextitem=None)
        if session.shouldfail:
            raise session.Failed(session.shouldfail)
        return True

    def _has_tests(self) -> bool:
        return any(self._shares) and not self._session.shouldfail

    def _start_tests(self) -> None:
        self._idle = [worker for worker in self._idle if not worker.connection.poll()]  # the others have been killed
        while self._has_tests() and (len(self._running) < self._usual or self._has_room_for_extra_test()):
            try:
                worker = self._idle.pop() if self._idle else self._start_worker()
            except OSError:  # go on with the workers that exist
                return
            self._start_test(worker)
        while self._idle and not self._has_tests():
            self._idle.pop().stop()

    def _has_room_for_extra_test(self) -> bool:
        if self._spare is None or len(self._running) >= self._spare.max_tests:
            return False
        # While a test runs alone, the cores idle on purpose. Extra tests would wait for it, and then all begin at once.
        return self._spare.admits_test() and not RunLock(self._session.config.stash[RUN_KEY].folder).is_exclusive()

    def _start_worker(self) -> Worker:
        worker = Worker(self._session, self._share_of)
        number = len(self._share_of)
        self._share_of[worker] = self._shares[number] if number < len(self._shares) else deque()
        return worker

    def _start_test(self, worker: Worker) -> None:
        if not self._share_of[worker]:
            self._share_of[worker] = max(self._shares, key=len)
        item = self._running[worker] = self._share_of[worker].popleft()
        item.ihook.pytest_runtest_logstart(nodeid=item.nodeid, location=item.location)
        worker.send(self._session.items.index(item))

    def _receive(self) -> None:
        """Handle the messages that have arrived, or wait a moment for one."""
        config = self._session.config
        ready = wait([worker.connection for worker in self._running], POLL_INTERVAL)
        for worker in [worker for worker in self._running if worker.connection in ready]:
            match worker.receive():
                case PhaseReport(serialized):
                    report = config.hook.pytest_report_from_serializable(config=config, data=serialized)
                    config.hook.pytest_runtest_logreport(report=report)
                case Hang(test, explanation):
                    config.stash[RUNNER_KEY].explain_early(test, explanation)
                case Finished():
                    self._finish(worker)
                    self._idle.append(worker)
                case Ended(reason, has_crashed):
                    item = self._running[worker]
                    report = pytest.TestReport(
                        item.nodeid, item.location, {}, "failed", reason, "call", is_inconclusive=not has_crashed
                    )
                    config.hook.pytest_runtest_logreport(report=report)
                    self._finish(worker)
                    worker.stop()

    def _finish(self, worker: Worker) -> None:
        item = self._running.pop(worker)
        item.ihook.pytest_runtest_logfinish(nodeid=item.nodeid, location=item.location)

    def _stop_workers(self) -> None:
        for worker in self._share_of:
            worker.stop(interrupt=worker in self._running)
        for worker in self._share_of:
            worker.wait()
