"""A run in progress: its folder, its sandbox and its `Runner`. `lab test` and plain pytest both have one."""

import os
import signal
import sys
import threading
from collections.abc import Generator, Sequence
from contextlib import closing, suppress
from dataclasses import replace
from itertools import chain
from types import FrameType, TracebackType
from typing import TYPE_CHECKING, Literal

from msgspec import structs

from labs.machine import available_resources, blame
from labs.processes import leftovers
from labs.runner.attempts import attempt_of
from labs.runner.kept_files import PassedFiles
from labs.runner.one_test import Runner
from labs.runner.options import TestOptions
from labs.runner.parametrization import Case
from labs.runner.retries import excused
from labs.runner.run_events import Listener, ignore
from labs.scoring.results import Attempt
from labs.support.run_folders import Run, RunLock

if TYPE_CHECKING:  # a student's `lab test` does not import the sandbox
    from labs.sandbox.policy import Sandbox


def sandbox_for(options: TestOptions, run: Run) -> Sandbox | None:
    """Return the sandbox that the options ask for, if any.

    Raises `BadUsage` if this machine cannot stop servers from changing their own results.
    """
    if not options.sandbox:
        return None
    from labs.sandbox.limits import Limits
    from labs.sandbox.policy import Sandbox

    return Sandbox.prepare(options.course, Limits.parse(options.limits or ""), run.folder, options.lends or ())


class ActiveRun:
    """Runs the cases of one command. From its creation on, SIGTERM ends this process in the same way as Ctrl-C."""

    def __init__(
        self, options: TestOptions, run: Run, sandbox: Sandbox | None, sim_workers: int = 1, prompt_on: str = ""
    ) -> None:
        """`sim_workers` processes share the seeds of a test. `prompt_on` is the terminal for `breakpoint()`."""
        self.options = replace(options, submission=options.submission and options.submission.absolute())
        self.run = run
        self.sandbox = sandbox
        self.notify: Listener = ignore
        """Gets the events of this process. A forked worker replaces it, to send them to the main process."""
        self._passed_files = PassedFiles()
        launcher = None
        if sandbox:
            from labs.sandbox.confined_launcher import ConfinedLauncher

            launcher = ConfinedLauncher(options.course, run.id, sandbox)
        self.runner = Runner(run.id, self.options, sim_workers, RunLock(run.folder), launcher)
        if prompt_on:
            self.runner.simulation.prompt_on(prompt_on)
        if options.coverage:
            self.runner.simulation.coverage = run.folder
        if threading.current_thread() is threading.main_thread():  # no other thread may handle signals
            signal.signal(signal.SIGTERM, _interrupt)

    def enter_sandbox(self) -> None:
        """Move this process into the sandbox, if there is one. The process must have no other thread yet."""
        if self.sandbox is None:
            return
        self.run.make_folder()
        self.sandbox.enter()
        self.sandbox.limit_own_memory()
        secret_paths = [self.options.submission.resolve()] if self.options.submission else []
        self.sandbox.close_files(*secret_paths)
        previous_hook = sys.excepthook

        def on_uncaught(kind: type[BaseException], error: BaseException, trace: TracebackType | None) -> None:
            self.crash_if_out_of_memory(error)
            previous_hook(kind, error, trace)

        sys.excepthook = on_uncaught

    def crash_if_out_of_memory(self, error: BaseException) -> None:
        """In the sandbox, end this process with SIGABRT after a `MemoryError` that no test has caught.

        There, servers can use up the harness's memory. `lab grade` recognises this signal as a crash, and then gives
        the test no second try.
        """
        if self.sandbox and isinstance(error, MemoryError):
            os.write(2, b"lab: the harness ran out of memory\n")
            os.abort()

    def share_time_for_seeds(self, tests: int, workers: int) -> None:
        """Divide the time for further seeds among this many tests, which run in this many processes."""
        tests_per_core = tests / min(workers, available_resources.cores())
        self.runner.simulation.more_seconds /= max(1, tests_per_core)

    def after_first_seeds(self, cases: Sequence[Case]) -> Generator[Case]:
        """Simulate the first seed of each case. Yield those that need no more seeds at once, and then all others."""
        self.run.make_folder()
        waiting = {case.folder: case for case in cases}
        tests = {case.folder: case.item for case in cases}
        with closing(self.runner.simulation.run_first_seeds(tests, self.options.seeds_from())) as finished:
            for folder in chain(finished, tests):
                if folder in waiting:
                    yield waiting.pop(folder)

    def attempt(self, case: Case) -> Attempt:
        """Run a case, and return its result."""
        self.run.make_folder()
        if self.sandbox:
            self.sandbox.note(self.run.folder)
        attempt = self.runner.run(case, self.notify)
        user_wants_the_files = self.options.record or not self.run.prunable
        if attempt.status == "passed" and not user_wants_the_files:
            with suppress(OSError):  # for example, the disk is full. The test has still passed
                self._passed_files.add(case.folder)
        return attempt

    def broken_attempt(self, case: Case, message: str, status: Literal["error", "inconclusive"] = "error") -> Attempt:
        """Return the result of a case for which `attempt` has not returned. `message` says why."""
        outcome = replace(case, folder=self.run.folder).without_run(status, message)  # its own files may be incomplete
        attempt = attempt_of(case, self.options, [excused(outcome, blame.excuse_for_error(message))])
        return structs.replace(attempt, runs=attempt.undecided, failed_seeds=[])  # no seed is known to fail

    def close(self) -> None:
        """Stop the fork servers and the simulation."""
        self.runner.close()

    def remove_leftovers(self) -> str:
        """After `close`, remove the processes and socket files that are left. If there were any, say how many."""
        if not (self.run.folder.exists() and "process" in self.options.worlds):
            return ""
        left = leftovers.kill_leftovers(self.run.id, self.run.folder)
        return "" if left == leftovers.Leftovers(0, 0) else left.sentence()


def _interrupt(number: int, frame: FrameType | None) -> None:
    signal.signal(number, signal.SIG_IGN)  # a second signal must not interrupt the cleanup
    raise KeyboardInterrupt("SIGTERM")
