"""Run a graded test in real processes, as often as `retries` and its sweep demand."""

import gc
import os
import time
from collections.abc import Sequence
from contextlib import AbstractContextManager, nullcontext
from pathlib import Path
from typing import Final

from msgspec.structs import replace

from common import platforms
from common.main import STAMP_OUTPUT
from labs.catalogue.graded_item import GradedItem
from labs.cluster.outcome import Outcome, summed_up
from labs.cluster.sweep_episode_loop import count_episodes, run_episodes, run_sweep
from labs.course.submission import module_path
from labs.machine import blame
from labs.machine.load_monitor import wait_for_ports
from labs.machine.load_throttle import LoadThrottle
from labs.processes.launcher import Launcher
from labs.processes.shutdown_signals import run
from labs.runner import repeat_commands, retries
from labs.runner.attempts import unless_triggered
from labs.runner.built_programs import ProgramCache
from labs.runner.failure_artifacts import header_of, verdict_of
from labs.runner.kept_files import KeptFiles
from labs.runner.options import TestOptions
from labs.runner.parametrization import Case
from labs.runner.process_run import Circumstances, ProcessRun
from labs.runner.run_events import Listener, ProgressMeter
from labs.scoring.pass_rate import MAX_RUNS
from labs.support.run_folders import RunLock
from labs.traces import events
from labs.traces.recorder import Recorder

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
        self._is_graded = options.is_grading or options.sandbox
        self._recording_runs = 0
        """How many failed tests have run again to record all messages."""
        self._kept = KeptFiles()
        self._lock = lock
        self._launcher = launcher
        self._programs = programs
        if options.show_output:
            os.environ[STAMP_OUTPUT] = "1"

    def close(self) -> None:
        """Stop all processes that were started."""
        self._launcher.close()

    def run(self, case: Case, notify: Listener) -> list[Outcome]:
        """Run the test once. With `--until-confident`, repeat it until it is clear whether it passes reliably."""
        item, seed = case.item, case.seeds[0]
        outcomes = [self._explained(item, seed, case.folder)]
        gc.collect()  # the cluster may hold long messages, and is full of reference cycles
        platforms.return_freed_memory()
        progress = ProgressMeter(notify, case.id, MAX_RUNS)
        while self.options.until_confident and retries.needs_more_runs(outcomes):
            progress.note(outcomes)
            outcomes.append(self._explained(item, seed + len(outcomes), case.folder / str(len(outcomes) + 1)))
        return outcomes

    def repeat(self, case: Case, seed: int) -> Outcome:
        """Run a test once more after `run`, only for its verdict. Its files are deleted."""
        folder = case.folder / "repeated"
        try:
            return self._judged(case.item, seed, folder)
        finally:
            self._kept.delete(folder)

    def _explained(self, item: GradedItem, seed: int, folder: Path) -> Outcome:
        """Run a test with one seed. If it fails without hanging, it may run once more, to record all messages."""
        outcome = self._judged(item, seed, folder)
        if outcome.status == "failed" and self.options.record is None and not item.has_episodes:
            if outcome.process.has_hung:
                note = "To see all messages between the servers, add --trace to the replay command."
                outcome = outcome.with_process(rerun_note=note)
            elif self._recording_runs < MAX_RECORDING_RERUNS and not outcome.process.was_killed:
                self._recording_runs += 1
                with self._turn():
                    circumstances = Circumstances(self._is_graded, shares_machine=False, kills_before=0)
                    again = self._once(item, seed, folder / events.RERUN_FOLDER, True, circumstances)
                outcome = retries.after_recording(outcome, again)
        warning = self._programs.get(item.suite.package, "process").warning
        if warning and self.options.sandbox and outcome.status != "passed":
            return replace(outcome, message=f"{warning}\n{outcome.message}")
        return outcome

    def _judged(self, item: GradedItem, seed: int, folder: Path) -> Outcome:
        """Run a test with one seed until it has a verdict. A sweep keeps the files and output of its last run."""
        if not item.grade.episodes:
            return self._conclusively(item, seed, folder)
        runs: list[Outcome] = []

        def run_episode(name: str) -> Outcome:
            self._kept.delete(folder)
            runs.append(self._conclusively(item.for_episode(name), seed, folder))
            return runs[-1]

        if item.episode:
            run_episodes([item.episode], 1, run_episode, MAX_EPISODE_ATTEMPTS)
            outcome = replace(summed_up(runs, runs[-1]), tally=count_episodes(runs, known=1))
            return unless_triggered(item, [outcome])[0]
        first = run_episode("")
        if first.status != "passed":
            return first
        outcome = run_sweep(first, first.episodes, item.grade.episodes, run_episode, MAX_EPISODE_ATTEMPTS)
        return replace(outcome, output=runs[-1].output)

    def _conclusively(self, item: GradedItem, seed: int, folder: Path) -> Outcome:
        """Run the test once. If it fails with an excuse, try again."""
        tries = [self._try(item, seed, folder, earlier=[])]
        while (outcome := retries.conclusion(tries)) is None:
            if retries.is_starved(tries[-1]):
                time.sleep(RETRY_DELAY)
                self._launcher.recover()
            tries.append(self._try(item, seed, folder / f"again-{len(tries)}", earlier=tries))
        return outcome

    def _turn(self, alone: bool = False) -> AbstractContextManager[None]:
        """Return a context manager that waits until a test may run. With `alone`, no other test runs meanwhile."""
        return nullcontext() if self._lock is None else self._lock.hold(alone)

    def _try(self, item: GradedItem, seed: int, folder: Path, earlier: Sequence[Outcome]) -> Outcome:
        """Wait until the machine has room, and run the test once. `earlier` are the tries so far."""
        alone = retries.must_run_alone(earlier)
        with self._turn(alone):
            if self._launcher.shares_ports and not wait_for_ports():
                return _undecided(
                    item, seed, folder, "the test was not started, because the machine had no free ports."
                )
            LOAD_THROTTLE.wait()
            tap_all = self.options.record is True or item.has_episodes  # episodes need a tap on every link
            shares_machine = not alone or self.options.is_grading  # our lock does not stop other submissions
            kills = sum(each.process.was_killed for each in earlier)
            return self._once(item, seed, folder, tap_all, Circumstances(self._is_graded, shares_machine, kills))

    def _once(self, item: GradedItem, seed: int, folder: Path, tap_all: bool, circumstances: Circumstances) -> Outcome:
        """Run the test once. Its files count towards `Launcher.max_kept_bytes`, even after an exception."""
        try:
            return run(self._run_in_cluster(item, seed, folder, tap_all, circumstances))
        except Exception as error:
            if not (excuse := blame.excuse_for_error(error)):
                raise
            self._launcher.fork_servers.close()  # the test's servers may still run
            return retries.excused(_undecided(item, seed, folder, f"{type(error).__name__}: {error}"), excuse)
        finally:
            self._kept.keep_if_there_is_room(folder, self._launcher.max_kept_bytes)

    async def _run_in_cluster(
        self, item: GradedItem, seed: int, folder: Path, tap_all: bool, circumstances: Circumstances
    ) -> Outcome:
        """Run the test in a new cluster, and save its trace and its history."""
        options, package, trace = self.options, item.suite.package, folder / events.FILE
        program = self._programs.get(package, "process")
        folders = module_path(options.course, options.submission, package)
        fork_server = self._launcher.fork_servers.get(package, folders, program.command)
        self._launcher.fork_servers.close(besides=fork_server)  # the next tests are probably of this lab, too
        replay = repeat_commands.replay(item, options, "process", seed)
        recorder = Recorder(header_of(item, "process", seed, replay, tap_all, program.language), trace)
        # Create the trace's file now. During the test, another submission could keep the file's folder locked.
        recorder.flush()
        cluster = self._launcher.cluster(package, fork_server, seed, folder, options.patience, recorder, tap_all)
        cluster.rules = options.course.rules(package, program.parameters)
        cluster.language = program.language
        cluster.episode = item.episode
        try:
            outcome = await ProcessRun(item, cluster, self._launcher, folder, circumstances).run()
            if outcome.status == "inconclusive" and (cluster.not_loaded or outcome.finding.cause == "machine limit"):
                fork_server.reset()  # the machine may have kept it from starting properly
            recorder.add(verdict_of(item, outcome, cluster.recorded_until))
        finally:
            recorder.close()
            # The `LoadMonitor` has stopped by now, so a slow disk cannot make the machine seem busy.
            cluster.save_history()
        if not trace.exists():
            return outcome
        if options.show_output:
            _, recorded = events.read(trace)
            outcome = replace(
                outcome, output=[(each.t, each.src, each.text) for each in recorded if each.kind == "log"]
            )
        if outcome.status == "passed" and not tap_all and trace.stat().st_size > MAX_PASSED_TRACE_BYTES:
            trace.unlink()
        return outcome


def _undecided(item: GradedItem, seed: int, folder: Path, message: str) -> Outcome:
    return Outcome(seed, "inconclusive", message, world="process", folder=str(folder), episode=item.episode)
