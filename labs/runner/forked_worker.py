"""A process that runs the tests which the dispatcher sends to it, one at a time.

It is forked from the main process of `lab test`, which has already collected the tests and built the submission. So it
starts in milliseconds, and shares most of its memory.
"""

import os
import signal
import sys
import traceback
from collections.abc import Iterable
from contextlib import suppress
from multiprocessing.connection import Connection, Pipe
from typing import Any, Final, NamedTuple, NoReturn

import psutil
import pytest

from labs.processes import process_control
from labs.runner.pytest_plugin import RUNNER_KEY, SANDBOX_KEY
from labs.support.exit_status import redirect_to_devnull

STOP_SIGNALS: Final = {signal.SIGINT, signal.SIGTERM}
EXIT_TIMEOUT: Final = 8.0
"""A worker has this many seconds to stop its servers. `lab grade` waits only a little longer for `lab test`."""


class PhaseReport(NamedTuple):
    """Pytest's report about one phase of the running test."""

    serialized: dict[str, Any]


class Hang(NamedTuple):
    """The arguments for `Runner.explain_early`."""

    test: str
    explanation: str


class Finished(NamedTuple):
    """The test is over, and the worker waits for the next."""


class Ended(NamedTuple):
    """The worker is gone."""

    reason: str
    has_crashed: bool
    """Whether the test's servers may have caused that. Otherwise, the test gets no verdict."""


Message = PhaseReport | Hang | Finished | Ended


class Worker:
    """The main process's handle for a worker."""

    def __init__(self, session: pytest.Session, others: Iterable["Worker"]) -> None:
        """Start a worker. Raises `OSError`.

        This process must have only one thread. A lock that another thread holds would stay locked in the worker.
        """
        self.connection, workers_end = Pipe()
        parent = os.getpid()
        signals_before = signal.pthread_sigmask(signal.SIG_BLOCK, STOP_SIGNALS)  # until the worker can handle them
        try:
            pid = os.fork()
            if pid == 0:
                for worker in (self, *others):
                    worker.connection.close()  # or else the workers would not notice when the main process closes them
                _Child(session, workers_end).main(parent)
            self._process = psutil.Process(pid)
        finally:
            workers_end.close()
            signal.pthread_sigmask(signal.SIG_SETMASK, signals_before)

    def send(self, test: int) -> None:
        """Run the test with this index in `session.items`."""
        with suppress(OSError):  # the worker has just died, which `receive` will report
            self.connection.send(test)

    def receive(self) -> Message:
        """Wait for the worker's next message."""
        try:
            message: Message = self.connection.recv()
        except (EOFError, OSError):
            status = self.wait()
            was_killed = status < 0 and -status not in process_control.CRASH_SIGNALS
            how = process_control.describe_exit(status)
            advice = (
                " Another program has killed it, perhaps for lack of memory. Run the test again." if was_killed else ""
            )
            return Ended(f"the process that ran this test ended with {how}.{advice}", has_crashed=not was_killed)
        return message

    def stop(self, interrupt: bool = False) -> None:
        """Tell the worker to end. With `interrupt`, it abandons the test that it runs."""
        self.connection.close()
        if interrupt:
            with suppress(psutil.NoSuchProcess):
                self._process.terminate()

    def wait(self) -> int:
        """Wait for the worker's end, and kill it after `EXIT_TIMEOUT`. Return its exit code, or -N for signal N."""
        try:
            return int(self._process.wait(EXIT_TIMEOUT) or 0)
        except psutil.TimeoutExpired:
            self._process.kill()
            return int(self._process.wait() or 0)


class _Child:
    """The worker itself. It is also a plugin, which forwards pytest's reports."""

    def __init__(self, session: pytest.Session, connection: Connection) -> None:
        self._session = session
        self._config = session.config
        self._connection = connection

    def main(self, parent: int) -> NoReturn:
        """Run tests until the connection is closed. Never return, because the callers belong to the main process."""
        try:
            try:
                self._set_up(parent)
                self._run_tests()
            finally:
                for number in STOP_SIGNALS:  # Ctrl-C is followed by the main process's SIGTERM
                    signal.signal(number, signal.SIG_IGN)
                self._config.stash[RUNNER_KEY].close()
        except KeyboardInterrupt:
            self._connection.send(Ended("the process that ran this test was told to stop.", has_crashed=False))
        except Exception as error:  # in the sandbox, servers can use up the harness's memory
            self._connection.send(Ended(traceback.format_exc(), has_crashed=isinstance(error, MemoryError)))
        finally:
            os._exit(1)

    def _set_up(self, parent: int) -> None:
        process_control.die_with_parent(parent)  # when this worker dies, its fork servers stop their servers
        redirect_to_devnull(0, 1, 2)
        sys.stdout, sys.stderr = sys.__stdout__, sys.__stderr__  # the reporter's display may have replaced them
        for plugin in self._config.invocation_params.plugins or ():  # these are for the main process
            self._config.pluginmanager.unregister(plugin)
        self._config.pluginmanager.register(self)
        runner = self._config.stash[RUNNER_KEY]
        runner.explain_early = lambda test, explanation: self._connection.send(Hang(test, explanation))
        if sandbox := self._config.stash[SANDBOX_KEY]:
            sandbox.enter()  # a network of its own, so that the servers of different tests cannot talk to each other
        signal.pthread_sigmask(signal.SIG_UNBLOCK, STOP_SIGNALS)

    def _run_tests(self) -> None:
        while True:
            try:
                test = self._connection.recv()
            except EOFError:
                return
            self._config.hook.pytest_runtest_protocol(item=self._session.items[test], nextitem=None)
            self._connection.send(Finished())

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Send a report to the main process."""
        serialized = self._config.hook.pytest_report_to_serializable(config=self._config, report=report)
        self._connection.send(PhaseReport(serialized))
