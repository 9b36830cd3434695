"""Run a graded test in real processes. Repeat it if a busy machine may have made it fail."""

import gc
import mmap
import os
import shutil
import time
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace
from pathlib import Path
from typing import Final

from common import platforms
from common.main import STAMP_OUTPUT
from labs.catalogue.graded_item import GradedItem
from labs.cluster import sweep_episode_loop
from labs.course.submission import module_path
from labs.go.hint_translation import translate_hint
from labs.machine import machine_limits
from labs.machine.load_monitor import wait_for_ports
from labs.machine.load_throttle import LoadThrottle
from labs.processes.launcher import Launcher
from labs.processes.shutdown_signals import run
from labs.runner import captured_output, repeat_commands
from labs.runner.attempts import WorldReport
from labs.runner.built_programs import ProgramCache
from labs.runner.failure_artifacts import header_of, verdict_of
from labs.runner.options import TestOptions
from labs.runner.process_run import BUSY_ADVICE, ProcessRun
from labs.runner.progress_file import progress_file
from labs.scoring.pass_rate import MAX_RUNS, RunCounts, decide
from labs.scoring.results import REMARK_FILE, Failure, Status
from labs.scoring.server_errors import with_server_error
from labs.support.paths import display_path
from labs.support.run_folders import RunLock
from labs.traces import events
from labs.traces.recorder import Recorder

MAX_STARVED_RUNS: Final = 3
"""After this many runs that failed on a busy machine, a test is inconclusive."""
REQUIRED_PASSES: Final = 5
"""After a run that failed on a busy machine, a test must pass this many times in a row.

Take a solution that is right in 40 % of its runs. If one pass were enough, this solution would pass 78 % of its tests
on a busy machine. Because it needs five passes in a row, it passes only 41 %. A correct solution always passes.
"""
MAX_EPISODE_ATTEMPTS: Final = 2
"""An episode is tried at most this many times. The servers' timing varies, so it may not be triggered in every run."""
RETRY_DELAY: Final = 3.0
"""Seconds to wait before a run that failed on a busy machine is repeated."""
MAX_PASSED_TRACE_BYTES: Final = 1024**2
"""If a test passes in real processes, a trace with more bytes than this is deleted, unless the user asked for it."""
MAX_RECORDING_RERUNS: Final = 5
"""A process runs at most this many failed tests again to record all messages. The first few traces are enough."""
LOAD_THROTTLE: Final = LoadThrottle()
"""Delays runs while the machine is crowded. It is global, because `lab mistakes` makes a new runner for each job."""


class ProcessRunner:
    """Runs tests in real processes. The tests share the fork servers that start servers (see `ForkServerPool`)."""

    def __init__(self, launcher: Launcher, programs: ProgramCache, options: TestOptions, lock: RunLock | None) -> None:
        self.options = options
        self._recording_runs = 0
        """How many failed tests have run again to record all messages."""
        self._kept_bytes = 0
        """The size of the files that the tests of this process have left."""
        self._kept_by_all = memoryview(mmap.mmap(-1, 8)).cast("q")
        """One number: the same for all workers that are forked from this process. They share this memory."""
        self._lock = lock
        self._launcher = launcher
        self._programs = programs
        self._learned: list[str] = []
        """The names of the episodes that the latest run of a sweep has found."""
        self._triggered = False
        """Whether the episode of the latest run has been triggered."""
        self._advice = BUSY_ADVICE
        """What the user can do if the latest run was inconclusive."""
        self.has_hung = False
        """Whether the latest run has hung."""
        if options.show_output:
            os.environ[STAMP_OUTPUT] = "1"

    def close(self) -> None:
        """Stop all processes that were started."""
        self._launcher.close()

    def _turn(self, alone: bool = False) -> AbstractContextManager[None]:
        """Return a context manager that waits until a test may run. With `alone`, no other test runs meanwhile."""
        return nullcontext() if self._lock is None else self._lock.hold(alone)

    def run(self, item: GradedItem, seed: int, folder: Path) -> WorldReport:
        """Run the test once. With `--until-confident`, repeat it until it is clear whether it passes reliably."""
        program = self._programs.get(item.suite.package, "process")
        run_once = self._sweep if item.grade.episodes else self._conclusively
        report = run_once(item, seed, folder)
        gc.collect()  # the cluster may hold long messages, and is full of reference cycles
        platforms.return_freed_memory()
        if report.failure and program.warning and self.options.sandbox:
            report.failure.message = f"{program.warning}\n{report.failure.message}"
        if not self.options.until_confident:
            return report
        with progress_file(folder / "progress", MAX_RUNS) as progress:
            while report.status != "error" and not report.undecided:
                failed = len(report.failed_seeds)
                progress.note(failed)
                report.decision = decide(RunCounts(report.runs - failed, failed, starved=report.starved))
                if report.decision or report.runs == MAX_RUNS:
                    break
                report.add(run_once(item, seed + report.runs, folder / str(report.runs + 1)))
        return report

    def repeat(self, item: GradedItem, seed: int, folder: Path) -> Status:
        """Run a test once more after `run`, only for its verdict. Its files are deleted."""
        try:
            if item.grade.episodes:
                return self._sweep(item, seed, folder).status
            return self._conclusively(item, seed, folder, explains=False).status
        finally:
            shutil.rmtree(folder, ignore_errors=True)

    def _sweep(self, item: GradedItem, seed: int, folder: Path) -> WorldReport:
        """Run a sweep once to find its episodes, then run them until `grade.episodes` are triggered or one fails.

        Only the files of the last run are kept.
        """
        kept_before = self._kept_bytes
        starved = 0
        report = WorldReport("passed", 1)

        def run_episode(name: str) -> sweep_episode_loop.EpisodeRun:
            nonlocal report, starved
            shutil.rmtree(folder, ignore_errors=True)
            self._count_kept(kept_before - self._kept_bytes)
            report = self._conclusively(item.for_episode(name), seed, folder)
            starved += report.starved
            return sweep_episode_loop.EpisodeRun(report.status == "passed", self._triggered)

        if not item.episode and not run_episode("").passed:  # the run without an episode fills `_learned`
            return report
        order = [item.episode] if item.episode else self._learned
        tally = sweep_episode_loop.run_episodes(order, item.grade.episodes, run_episode, MAX_EPISODE_ATTEMPTS)
        if item.episode and report.status == "passed" and not tally.ran:
            return WorldReport.not_triggered(item, self.options, "process", seed, folder)
        return replace(report, starved=starved, tally=tally)

    def _conclusively(self, item: GradedItem, seed: int, folder: Path, explains: bool = True) -> WorldReport:
        """Run the test once, and repeat it `REQUIRED_PASSES` times in isolation if it fails on a busy machine.

        If a limit of the machine makes it fail, it is repeated only if other tests may have used up the resource.
        If `explains` is true, a test that failed without hanging may run once more, to record all messages.
        """
        starved = 0  # the number of runs that failed on a busy machine
        tried = 0  # the number of all runs so far
        passes_needed = 1
        while passes_needed and starved < MAX_STARVED_RUNS:
            if passes_needed == REQUIRED_PASSES:  # the previous run failed on a busy machine
                time.sleep(RETRY_DELAY)
                self._launcher.recover()
            with self._turn(alone=tried > 0):
                run_folder = folder / f"again-{tried}" if tried else folder
                failure = Failure(
                    "", seed, repeat_commands.replay(item, self.options, "process", seed), str(run_folder)
                )
                if self._launcher.shares_ports and not wait_for_ports():
                    status: Status = "inconclusive"
                    failure.message = "the test was not started, because the machine had no free ports."
                else:
                    LOAD_THROTTLE.wait()
                    shares_machine = tried == 0 or self.options.is_grading  # our lock does not stop other submissions
                    status = self._once(item, seed, run_folder, failure, self._records_all(item), shares_machine)
            tried += 1
            if failure.cause == "machine limit":
                if tried > 1 or not machine_limits.is_shared(failure.message):
                    return WorldReport(status, 1, [], failure, undecided=1, starved=starved)
            elif status == "passed":
                passes_needed -= 1
            elif status == "inconclusive":
                starved += 1
                passes_needed = REQUIRED_PASSES
            else:
                break
        if status == "inconclusive":
            failure.message += f"\nThis happened in {MAX_STARVED_RUNS} runs. {self._advice}"
            return WorldReport(status, 1, [], failure, undecided=1, starved=starved - 1)
        if status == "passed":
            return WorldReport(status, 1, starved=starved)
        failure.search = self.search(item, failure) if status == "failed" else ""
        lacks_messages = explains and self.options.record is None and not self._records_all(item)
        if status == "failed" and lacks_messages and self.has_hung:
            failure.rerun_note = "To see all messages between the servers, add --trace to the replay command."
        elif status == "failed" and lacks_messages and self._recording_runs < MAX_RECORDING_RERUNS:
            self._recording_runs += 1
            failure = self._recorded(item, seed, folder, failure)
        return WorldReport(status, 1, [seed], failure, starved=starved)

    def search(self, item: GradedItem, failure: Failure) -> str:
        """Return the command that looks for a seed with which the test fails, or "" if that would be of no use."""
        can_be_simulated = bool(self._programs.get(item.suite.package, "process").language)
        is_certain = failure.cause == "not loaded" or failure.finding.unwritten
        needs_threads = failure.finding.server_error == "data race"
        return (
            repeat_commands.search(item, self.options)
            if can_be_simulated and not is_certain and not needs_threads
            else ""
        )

    def _records_all(self, item: GradedItem) -> bool:
        """Whether a run records all messages, with a tap on every link. Episodes always need these taps."""
        return self.options.record is True or item.has_episodes

    def _recorded(self, item: GradedItem, seed: int, folder: Path, failure: Failure) -> Failure:
        """Run a failed test once more to record all its messages.

        If the new run fails in the same way, return its failure. Otherwise return the first failure, with a note.
        """
        again = Failure("", seed, failure.replay, str(folder / events.RERUN_FOLDER))
        with self._turn():
            status = self._once(item, seed, folder / events.RERUN_FOLDER, again, tap_all=True)
        if status == "failed" and again.signature == failure.signature:
            if self.options.repeat or self.options.until_confident:  # the other runs may pass
                again.search = failure.search
            return again
        outcome = {"passed": "passed", "failed": "failed in another way"}.get(status, "gave no verdict")
        place = display_path(folder / events.RERUN_FOLDER)
        failure.rerun_note = f"It ran once more to record all messages, and {outcome}. That run is in {place}"
        return failure

    def _once(
        self, item: GradedItem, seed: int, folder: Path, failure: Failure, tap_all: bool, shares_machine: bool = False
    ) -> Status:
        """Run the test once. Its files count towards `Launcher.max_kept_bytes`, even after an exception."""
        try:
            return run(self._run_in_cluster(item, seed, folder, failure, tap_all, shares_machine))
        except Exception as error:
            if not (limit := machine_limits.explain(error)):
                raise
            if failure.cause != "machine limit":
                failure.message = f"{type(error).__name__}: {error}"
                failure.blame_limit(limit)
            self._launcher.fork_servers.close()  # the test's servers may still run
            return "inconclusive"
        finally:
            self._keep_if_there_is_room(folder)

    async def _run_in_cluster(
        self, item: GradedItem, seed: int, folder: Path, failure: Failure, tap_all: bool, shares_machine: bool
    ) -> Status:
        """Run the test in a new cluster, and record it. If it does not pass, write the reason into `failure`."""
        package = item.suite.package
        program = self._programs.get(package, "process")
        fork_server = self._launcher.fork_servers.get(
            package, module_path(self.options.course, self.options.submission, package), program.command
        )
        self._launcher.fork_servers.close(besides=fork_server)  # the next tests are probably of this lab, too
        header = header_of(item, "process", seed, failure.replay, tap_all, program.language)
        recorder = Recorder(header, folder / events.FILE)
        # Create the trace's file now. During the test, another submission could keep the file's folder locked.
        recorder.flush()
        cluster = self._launcher.cluster(package, fork_server, seed, folder, self.options.patience, recorder, tap_all)
        cluster.rules = self.options.course.rules(package, program.parameters)
        cluster.language = program.language
        limit = item.grade.within * self.options.patience
        try:
            process_run = ProcessRun(item, cluster, self._launcher, folder, failure, shares_machine)
            status = await process_run.run(limit)
            if status == "inconclusive" and (cluster.not_loaded or failure.cause == "machine limit"):
                fork_server.reset()  # the machine may have kept it from starting properly
            self._advice = process_run.advice
            self.has_hung = process_run.has_hung
            self._learned = cluster.episodes
            self._triggered = cluster.episode_triggered
            failure.tidy()
            if item.is_generated:  # the run may have drawn its program
                item = replace(item, episode=cluster.episode)
                failure.replay = repeat_commands.replay(item, self.options, "process", seed)
            failure.message = item.with_episode(failure.message, self._triggered, cluster.played)
            failure.episode = item.episode
            if status == "failed":
                failure.catches = translate_hint(program.language, item.hint_for(failure.finding))
                failure.rules = item.rules_for(failure.finding)
            original_paths = self._launcher.original_paths
            failure.message = original_paths(failure.message)
            failure.finding = with_server_error(failure.finding, failure.message)
            failure.hang_report = original_paths(failure.hang_report)
            failure.logs = {name: original_paths(log) for name, log in failure.logs.items()}
            recorder.add(verdict_of(status, cluster.recorded_until, failure, cluster.last_answers))
        finally:
            recorder.close()
            # The `LoadMonitor` has stopped by now, so a slow disk cannot make the machine seem busy.
            cluster.save_history()
        if self.options.show_output:
            _, recorded = events.read(folder / events.FILE)
            captured_output.write(
                folder, seed, ((event.t, event.src, event.text) for event in recorded if event.kind == "log")
            )
        if cluster.remark:
            (folder / REMARK_FILE).write_text(cluster.remark)
        if status == "passed" and not tap_all and (folder / events.FILE).stat().st_size > MAX_PASSED_TRACE_BYTES:
            (folder / events.FILE).unlink()
        return status

    def _count_kept(self, size: int) -> None:
        self._kept_bytes += size
        self._kept_by_all[0] += size  # without a lock, a rare update is lost, which a rough limit can bear

    def _keep_if_there_is_room(self, folder: Path) -> None:
        """Keep the files of a run if they fit into `Launcher.max_kept_bytes`. Otherwise, replace them by a note."""
        files = [path for path in folder.rglob("*") if path.is_file()]
        size = sum(file.stat().st_size for file in files)
        if self._kept_by_all[0] + size <= self._launcher.max_kept_bytes:
            self._count_kept(size)
            return
        for file in files:
            file.unlink()
        (folder / "deleted.txt").write_text(
            "The files of this test were deleted, because earlier tests have left too many. Run this test alone.\n"
        )
