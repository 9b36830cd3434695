"""Run one case of a graded test in its world, and return its `Attempt`."""

import time
from contextlib import nullcontext

from labs.catalogue.course_overrides import course_tests
from labs.cluster.outcome import Outcome
from labs.course.submission import check_runnable
from labs.machine import blame
from labs.processes.launcher import Launcher
from labs.runner import captured_output
from labs.runner.attempts import attempt_of, deciding
from labs.runner.built_programs import ProgramCache
from labs.runner.failures import failure_of
from labs.runner.in_processes import ProcessRunner
from labs.runner.in_simulation import SimRunner
from labs.runner.options import TestOptions
from labs.runner.parametrization import Case
from labs.runner.retries import excused
from labs.runner.run_events import Hung, Listener, Printed, ignore
from labs.scoring.results import Attempt, RepeatStatus
from labs.support.exit_status import BadUsage
from labs.support.run_folders import RunLock


class Runner:
    """Runs tests, one at a time.

    The tests share the options, the processes that start servers (`ForkServerPool`), and the workers of the simulation.
    """

    def __init__(
        self,
        run: str,
        options: TestOptions,
        sim_workers: int = 1,
        run_lock: RunLock | None = None,
        launcher: Launcher | None = None,
    ) -> None:
        self.options = options
        self._lock = run_lock
        launcher = launcher or Launcher(options.course, run, options.lends)
        self.programs = ProgramCache(launcher, options)
        self.processes = ProcessRunner(launcher, self.programs, options, run_lock)
        self.simulation = SimRunner(self.programs, options, sim_workers)
        self._reached_limit = ""
        """In grading, the message about a limit of the machine that a test has reached."""

    def close(self) -> None:
        """Stop all processes that were started."""
        self.simulation.close()
        self.processes.close()

    def run(self, case: Case, notify: Listener = ignore) -> Attempt:
        """Run a case, and return its result."""
        started = time.monotonic() - self.simulation.seconds_so_far(case)
        try:
            outcomes = self._outcomes(case, notify)
            repeat = self._repeat_if_essential(case, outcomes, notify)
        except Exception as error:
            if not (excuse := blame.excuse_for_error(error)):
                raise
            outcomes = [excused(case.without_run("error", str(error) or type(error).__name__), excuse)]
            return attempt_of(case, self.options, outcomes, time.monotonic() - started)
        shown = deciding(outcomes)
        if self.options.is_grading and shown.finding.cause == "machine limit":
            self._reached_limit = shown.message.partition("\n")[0]
        return attempt_of(case, self.options, outcomes, time.monotonic() - started, repeat)

    def _outcomes(self, case: Case, notify: Listener) -> list[Outcome]:
        """Return an outcome for each seed that counts."""
        if obstacle := self._obstacle(case):
            return [obstacle]
        if case.world == "process":
            outcomes = self.processes.run(case, notify)
        else:
            with nullcontext() if self._lock is None else self._lock.hold(alone=False):
                outcomes = self.simulation.run(case, notify)
        if self.options.show_output:
            notify(Printed(case.id, captured_output.save(case.folder, case.item.grade.title, deciding(outcomes))))
        return outcomes

    def _obstacle(self, case: Case) -> Outcome | None:
        """Return the outcome of a case that cannot run, or else None."""
        options, package = self.options, case.item.suite.package
        if self._reached_limit:  # the submission gets no grade, so its other tests would only waste time
            return case.without_run("inconclusive", self._reached_limit, "machine limit")
        if options.submission is not None:
            try:
                check_runnable(options.course, options.submission, package, case.world, options.sandbox)
            except BadUsage as error:
                excuse = blame.excuse_for_error(error, "go")  # `go env` may have failed
                return excused(case.without_run("error", str(error), "not loaded"), excuse)
        program = self.programs.get(package, case.world)
        return program.not_built(case) if program.error else None

    def _repeat_if_essential(self, case: Case, outcomes: list[Outcome], notify: Listener) -> RepeatStatus:
        """If the test is essential and has failed, repeat it with a new seed, and return the result.

        A second failure limits the suite to half of its points. That is meant for a solution without replication, which
        fails every time. A subtle mistake rarely fails twice, and must not cost that much.
        """
        item, failed = case.item, deciding(outcomes)
        is_essential = course_tests(self.options.course).grade(item).essential
        if not is_essential or failed.status != "failed" or failed.finding.cause == "not loaded":
            return ""
        if failed.process.has_hung:
            failure = failure_of(item, failed)
            heading = f"{item.grade.title}: this essential test hangs. It now runs once more, only for the points."
            notify(Hung(case.id, f"{heading}\n{failure.message}\n{failure.hang_report}"))
        runner = self.processes if case.world == "process" else self.simulation
        status = runner.repeat(case, failed.seed + len(outcomes)).status
        return "inconclusive" if status == "error" else status
