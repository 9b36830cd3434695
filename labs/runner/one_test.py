"""Run one graded test in either world."""

from collections.abc import Callable, Sequence
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path

from labs.catalogue.course_overrides import course_tests
from labs.catalogue.graded_item import GradedItem, World
from labs.course.submission import check_runnable
from labs.machine import machine_limits
from labs.processes.launcher import Launcher
from labs.runner import repeat_commands
from labs.runner.attempts import WorldReport
from labs.runner.built_programs import ProgramCache
from labs.runner.in_processes import ProcessRunner
from labs.runner.in_simulation import SimRunner
from labs.runner.options import TestOptions
from labs.scoring.results import Failure
from labs.support.exit_status import BadUsage
from labs.support.run_folders import RunLock


class Runner:
    """Runs the tests of one pytest process.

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
        self.explain_early: Callable[[str, str], None] = lambda test, explanation: None
        """Called with the id and the explanation of an essential test that has hung, before it is repeated.

        The second run only decides about the points, so the user need not wait for it to read the explanation.
        """

    def close(self) -> None:
        """Stop all processes that were started."""
        self.simulation.close()
        self.processes.close()

    def run(self, item: GradedItem, world: World, seeds: Sequence[int], folder: Path) -> WorldReport:
        """Run the test in one world. The simulation tries the seeds until one fails. Real processes use the first."""
        failure = Failure("", seeds[0], repeat_commands.replay(item, self.options, world, seeds[0]), str(folder))
        limit = self._reached_limit  # the submission gets no grade, so its other tests would only waste time
        if not limit:
            try:
                report = self._run(item, world, seeds, folder)
            except Exception as error:
                if not (limit := machine_limits.explain(error)):
                    raise
                failure.message = str(error) or type(error).__name__
            else:
                if self.options.is_grading and report.failure and report.failure.cause == "machine limit":
                    self._reached_limit = report.failure.message.partition("\n")[0]
                return report
        failure.blame_limit(limit)
        return WorldReport("inconclusive", 1, [], failure, undecided=1)

    def _run(self, item: GradedItem, world: World, seeds: Sequence[int], folder: Path) -> WorldReport:
        package = item.suite.package
        if self.options.submission is not None:
            try:
                check_runnable(self.options.course, self.options.submission, package, world, self.options.sandbox)
            except BadUsage as error:
                machine_limits.raise_if_reached(error, "go")  # `go env` may have failed
                return WorldReport("error", 0, [], Failure(str(error), seeds[0], "", str(folder), cause="not loaded"))
        program = self.programs.get(package, world)
        if program.error:
            return program.not_built(item, self.options, world, seeds[0], folder)
        if world == "process":
            report = self.processes.run(item, seeds[0], folder)
        else:
            with nullcontext() if self._lock is None else self._lock.hold(alone=False):
                report = self.simulation.run(item, seeds, folder)
            _excuse_limit(report, program.language, folder)
        has_failed = report.failure and report.status == "failed" and report.failure.cause != "not loaded"
        if has_failed and course_tests(self.options.course).grade(item).essential:
            self._repeat(item, world, report, folder)
        failure = report.failure
        # If a server has reached `breakpoint()` but could not show a prompt, tell the user how to get one.
        if failure and failure.finding.server_error == "breakpoint":
            without_sandbox = replace(self.options, sandbox=False, limits=None, reference=None)
            failure.replay = repeat_commands.replay(item, without_sandbox, "sim", failure.seed)
            failure.message += f"\nFor a pdb prompt, simulate one test with one seed, in a terminal:\n{failure.replay}"
        return report

    def _repeat(self, item: GradedItem, world: World, report: WorldReport, folder: Path) -> None:
        """Repeat an essential test that has failed, with a new seed, and note the result in the report.

        A second failure limits the suite to half of its points. That is meant for a solution without replication, which
        fails every time. A subtle mistake rarely fails twice, and must not cost that much.
        """
        assert report.failure
        if world == "process" and self.processes.has_hung:
            heading = f"{item.grade.title}: this essential test hangs. It now runs once more, only for the points."
            self.explain_early(item.id, f"{heading}\n{report.failure.message}\n{report.failure.hang_report}")
        seed = report.failure.seed + report.runs
        runner = self.processes if world == "process" else self.simulation
        status = runner.repeat(item, seed, folder / "repeated")
        if status == "passed":
            report.repeat = "passed"
            if world == "process":
                report.failure.search = self.processes.search(item.for_episode(report.failure.episode), report.failure)
        elif status == "failed":
            report.repeat = "failed"
        else:
            report.repeat = "inconclusive"
            report.failure.message += "\nThis essential test was repeated, but the second run gave no verdict."


def _excuse_limit(report: WorldReport, language: str, folder: Path) -> None:
    """Make the report of a simulated test inconclusive if a limit of the machine has ended a process."""
    failure = report.failure
    if failure is None or (report.status != "error" and failure.finding.symptom != "stop"):
        return
    if limit := machine_limits.explain(failure.message, language, folder.parent):
        failure.blame_limit(limit)
        report.status, report.failed_seeds, report.undecided = "inconclusive", [], 1
