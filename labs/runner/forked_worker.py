"""A process that runs the cases which the dispatcher sends to it, one at a time.

It is forked from the main process of `lab test`, which has already collected the tests and built the submission. So it
starts in milliseconds, and shares most of its memory.
"""

import os
import signal
import traceback
from collections.abc import Callable, Iterable
from contextlib import suppress
from multiprocessing.connection import Connection, Pipe
from typing import Any, Final, NamedTuple, NoReturn

import psutil

from labs.machine import blame
from labs.processes import process_control
from labs.runner.active_run import ActiveRun
from labs.runner.run_events import RunEvent
from labs.support.exit_status import redirect_to_devnull

STOP_SIGNALS: Final = {signal.SIGINT, signal.SIGTERM}
EXIT_TIMEOUT: Final = 8.0
"""A worker has this many seconds to stop its servers. `lab grade` waits only a little longer for `lab test`."""


class PhaseReport(NamedTuple):
    """Pytest's report about one phase of the running test. The main process needs it for `--junit`."""

    serialized: dict[str, Any]


class Ended(NamedTuple):
    """The worker is gone."""

    reason: str
    has_crashed: bool
    """Whether the test's servers may have caused that. Otherwise, the test gets no verdict."""


Message = RunEvent | PhaseReport | Ended
Work = Callable[[str, Callable[[PhaseReport], None]], None]
"""Runs the case with this id, and sends its reports. The last event of its `ActiveRun` must be `Finished`."""


class Worker:
    """The main process's handle for a worker."""

    def __init__(self, run: ActiveRun, work: Work, others: Iterable[Worker]) -> None:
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
                _main(run, work, workers_end, parent)
            self._process = psutil.Process(pid)
        finally:
            workers_end.close()
            signal.pthread_sigmask(signal.SIG_SETMASK, signals_before)

    def start(self, case: str) -> None:
        """Run the case with this id."""
        with suppress(OSError):  # the worker has just died, which `receive` will report
            self.connection.send(case)

    def receive(self) -> Message:
        """Wait for the worker's next message."""
        try:
            message: Message = self.connection.recv()
        except EOFError, OSError:
            status = self.wait()
            was_killed = status < 0 and not blame.has_harness_crashed(status)
            how = process_control.describe_exit(status)
            advice = " Run the test again." if was_killed else ""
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


def _main(run: ActiveRun, work: Work, connection: Connection, parent: int) -> NoReturn:
    """Run cases until the connection is closed. Never return, because the callers belong to the main process."""
    try:
        try:
            _set_up(run, connection, parent)
            while case := _next_case(connection):
                work(case, connection.send)
        finally:
            for number in STOP_SIGNALS:  # Ctrl-C is followed by the main process's SIGTERM
                signal.signal(number, signal.SIG_IGN)
            run.close()
    except KeyboardInterrupt:
        connection.send(Ended("the process that ran this test was told to stop.", has_crashed=False))
    except Exception as error:  # in the sandbox, servers can use up the harness's memory
        connection.send(Ended(traceback.format_exc(), has_crashed=isinstance(error, MemoryError)))
    finally:
        os._exit(1)


def _set_up(run: ActiveRun, connection: Connection, parent: int) -> None:
    process_control.die_with_parent(parent)  # when this worker dies, its fork servers stop their servers
    redirect_to_devnull(0, 1, 2)
    run.notify = connection.send
    if run.sandbox:
        run.sandbox.enter()  # a network of its own, so that the servers of different tests cannot talk to each other
    signal.pthread_sigmask(signal.SIG_UNBLOCK, STOP_SIGNALS)


def _next_case(connection: Connection) -> str | None:
    try:
        return str(connection.recv())
    except EOFError:
        return None
