"""Run a graded test in real processes. Repeat it if a busy machine may have made it fail."""

import asyncio
import os
import shutil
import time
import traceback
from contextlib import AbstractContextManager, nullcontext, suppress
from dataclasses import replace
from pathlib import Path
from typing import Final

from common.host import CallFailed, CallRefused
from common.main import STAMP_OUTPUT
from common.snapshot import Snapshot
from labs import linearizability
from labs.cluster import Cluster, ForbiddenReply, NotInTime, ServerStopped, stuck
from labs.cluster.grading import Inconclusive, NoStart, in_episode, play
from labs.course.submission import SubmissionCommand, commands, module_path
from labs.processes.building import BuildFailed, NotBuilt, built
from labs.processes.busyness import Watch, wait_for_ports, wait_for_tcp_memory
from labs.processes.interruption import run
from labs.processes.launcher import Launcher
from labs.processes.process_cluster import ProcessCluster, ServerSuspected
from labs.processes.servers import NotConfined, PackageNotImported
from labs.runner import output
from labs.runner.failures import (
    frames_of,
    header_of,
    line_of_test,
    log_tails,
    verdict_of,
)
from labs.runner.graded_item import GradedItem, WorldReport
from labs.runner.options import TestOptions
from labs.runner.progress import noting
from labs.scoring.confidence import MOST_RUNS, RunCounts, decide
from labs.scoring.results import REMARK, Failure, Status
from labs.simulation import task_errors
from labs.support import space
from labs.support.paths import short
from labs.support.runfolders import RunLock
from labs.support.text import shortened
from labs.traces import events
from labs.traces.recorder import Recorder

TRIES: Final = 3
"""After this many runs that failed on a busy machine, a test is inconclusive."""
PROOF: Final = 5
"""After a run that failed on a busy machine, a test must pass this many times in a row.

Take a solution that is right in 40 % of its runs. If one pass were enough, this solution would pass 78 % of its tests
on a busy machine. Because it needs five passes in a row, it passes only 41 %. A correct solution always passes.
"""
TRIES_OF_AN_EPISODE: Final = 2
"""If the step of an episode does not come, the episode is tried again. Servers race, so a step can be missing."""
PAUSE: Final = 3.0
"""Seconds to wait before a run that failed on a busy machine is repeated."""
LARGE_TRACE: Final = 1024**2
"""If a test passes in real processes, a trace with more bytes than this is deleted, unless the user asked for it."""
RECORDED_AGAIN: Final = 5
"""How many failed tests a process runs again to record all messages. If more fail, the first few traces are enough."""
HARNESS_FAILED: Final = "The harness or the test itself failed, so this is no verdict on the solution."


class NotLinearizable(AssertionError):
    """The clients got wrong answers. A slow machine cannot be the cause."""


def _always_counts(error: AssertionError) -> bool:
    """Whether a correct submission never fails like this, even on a busy machine."""
    if isinstance(error, ServerSuspected):
        return False
    return isinstance(error, NotLinearizable | ForbiddenReply | ServerStopped | PackageNotImported)


class ProcessRunner:
    """Runs tests in real processes. They share their keepers (`Keepers`)."""

    def __init__(self, launcher: Launcher, options: TestOptions, turns: RunLock | None) -> None:
        self.options = options
        self._recorded_again = 0
        self._room = launcher.most_kept
        """How many more bytes of files this runner may keep."""
        self._turns = turns
        self._launcher = launcher
        self._programs: dict[str, SubmissionCommand | None] = {}
        """The command of each lab so far, or None if the lab is in Python."""
        self._not_built: NotBuilt | None = None
        self._learned: list[str] = []
        """The episodes that the latest run has learned."""
        self._arose = False
        """Whether the episode of the latest run has arisen."""
        if options.show_output:
            os.environ[STAMP_OUTPUT] = "1"

    def close(self) -> None:
        """Stop all processes that were started."""
        self._launcher.keepers.close()

    def _turn(self, alone: bool = False) -> AbstractContextManager[None]:
        return nullcontext() if self._turns is None else self._turns.taken(alone)

    def run(self, item: GradedItem, seed: int, folder: Path) -> WorldReport:
        """Run the test once. With `--until-confident`, repeat it until it is clear whether it passes reliably."""
        try:
            self._build(item.suite.package)
        except (BuildFailed, NotBuilt) as error:
            failure = Failure(str(error), seed, item.replay(self.options, "process", seed), str(folder))
            if isinstance(error, NotBuilt):
                return WorldReport("inconclusive", 1, [], failure, undecided=1)
            failure.cause = "not loaded"
            return WorldReport("failed", 1, [seed], failure)
        once = self._sweep if item.grade.episodes else self._conclusively
        report = once(item, seed, folder)
        if not self.options.until_confident:
            return report
        with noting(folder / "progress", MOST_RUNS) as progress:
            while report.status != "error" and not report.undecided:
                progress.note(len(report.failed_seeds))
                failed = len(report.failed_seeds)
                report.decision = decide(RunCounts(report.runs - failed, failed, starved=report.starved))
                if report.decision or report.runs == MOST_RUNS:
                    break
                report.add(once(item, seed + report.runs, folder / str(report.runs + 1)))
        return report

    def repeat(self, item: GradedItem, seed: int, folder: Path) -> Status:
        """Run a test once more after `run`, only for its verdict. Its files are deleted."""
        try:
            if item.grade.episodes:
                return self._sweep(item, seed, folder).status
            return self._conclusively(item, seed, folder, explains=False).status
        finally:
            shutil.rmtree(folder, ignore_errors=True)

    def _build(self, package: str) -> None:
        """Find the command of a lab, and build it if necessary. Raises `BuildFailed` and `NotBuilt`."""
        if self._not_built:
            raise self._not_built
        options, launcher = self.options, self._launcher
        if package not in self._programs:
            command = commands(options.course, options.submission).get(package) if options.submission else None
            try:
                self._programs[package] = command and built(
                    command, options.builds, options.race, launcher.execute_build, launcher.keepers.run
                )
            except NotBuilt as error:  # it may have taken long
                self._not_built = error
                raise

    def _sweep(self, item: GradedItem, seed: int, folder: Path) -> WorldReport:
        """Learn the steps of a sweep, and play its first episodes until one fails. Keep only the last run's files."""
        room, starved = self._room, 0

        def play(one: GradedItem) -> WorldReport:
            nonlocal starved
            for _ in range(TRIES_OF_AN_EPISODE if one.episode else 1):
                shutil.rmtree(folder, ignore_errors=True)
                self._room = room
                report = self._conclusively(one, seed, folder)
                starved += report.starved
                if report.status != "passed" or self._arose:
                    break
            return report

        report = play(item)
        if item.episode and report.status == "passed" and not self._arose:
            return WorldReport.not_arisen(item, self.options, "process", seed, folder)
        order, tried = self._learned, 0
        while report.status == "passed" and tried < min(len(order), item.grade.episodes):
            report = play(item.playing(order[tried]))
            tried += 1
        return replace(report, starved=starved, episodes=(tried, len(order)))

    def _conclusively(self, item: GradedItem, seed: int, folder: Path, explains: bool = True) -> WorldReport:
        """Run the test once. If it fails on a busy machine, repeat it `PROOF` times, while no other test runs.

        Unless `explains` is false, a failure may lead to one more run that records all messages.
        """
        starved = tried = 0
        needed = 1
        while needed and starved < TRIES:
            if needed == PROOF:
                time.sleep(PAUSE)
                if self.options.sandbox:  # the closed connections of an earlier submission can hold this memory
                    wait_for_tcp_memory()
            with self._turn(alone=tried > 0):
                place = folder / f"again-{tried}" if tried else folder
                failure = Failure("", seed, item.replay(self.options, "process", seed), str(place))
                if self._launcher.shares_ports and not wait_for_ports():
                    status: Status = "inconclusive"
                    failure.message = "the test was not started, because the machine had no free ports."
                else:
                    status = self._once(item, seed, place, failure, self._records_all(item))
            tried += 1
            if status == "passed":
                needed -= 1
            elif status == "inconclusive":
                starved, needed = starved + 1, PROOF
            else:
                break
        if status == "inconclusive":
            failure.message += f"\nThis happened in {TRIES} runs. Try again when the machine is less busy."
            return WorldReport(status, 1, [], failure, undecided=1, starved=starved - 1)
        if status == "passed":
            return WorldReport(status, 1, starved=starved)
        lacks_messages = explains and self.options.record is None and not self._records_all(item)
        if status == "failed" and lacks_messages and self._recorded_again < RECORDED_AGAIN:
            self._recorded_again += 1
            failure = self._recorded(item, seed, folder, failure)
        return WorldReport(status, 1, [seed], failure, starved=starved)

    def _records_all(self, item: GradedItem) -> bool:
        """Whether every link has a tap. A sweep needs them anyway."""
        return self.options.record is True or item.grade.episodes > 0

    def _recorded(self, item: GradedItem, seed: int, folder: Path, failure: Failure) -> Failure:
        """Run a failed test once more to record all its messages.

        If the new run fails in the same way, return its failure. Otherwise return the first failure, with a note.
        """
        again = Failure("", seed, failure.replay, str(folder / events.AGAIN))
        with self._turn():
            status = self._once(item, seed, folder / events.AGAIN, again, tap_all=True)
        if status == "failed" and (again.where or again.kind()) == (failure.where or failure.kind()):
            return again
        what = {"passed": "passed", "failed": "failed in another way"}.get(status, "gave no verdict")
        failure.again = (
            f"It ran once more to record all messages, and {what}. That run is in {short(folder / events.AGAIN)}"
        )
        return failure

    def _once(self, item: GradedItem, seed: int, folder: Path, failure: Failure, tap_all: bool) -> Status:
        """Run the test once. Its files count towards `most_kept`, even if its servers have made the harness fail."""
        try:
            return run(self._live(item, seed, folder, failure, tap_all))
        finally:
            self._keep_if_there_is_room(folder)

    async def _live(self, item: GradedItem, seed: int, folder: Path, failure: Failure, tap_all: bool) -> Status:
        """Run the test in a new cluster, and record it. If it does not pass, write the reason into `failure`."""
        package = item.suite.package
        program = self._programs[package]
        keeper = self._launcher.keepers.get(
            package, module_path(self.options.course, self.options.submission, package), program
        )
        header = header_of(item, "process", seed, failure.replay, complete=tap_all)
        recorder = Recorder(header, folder / events.FILE)
        recorder.flush()  # this creates the file: during the test, another submission could keep its folder locked
        cluster = self._launcher.cluster(package, keeper, seed, folder, self.options.patience, recorder, tap_all)
        cluster.rules = self.options.course.rules(package)
        try:
            status = await self._play(item, cluster, folder, failure)
            self._learned, self._arose = cluster.episodes, cluster.episode_arose
            failure.tidy()
            failure.message, failure.episode = item.with_episode(failure.message), item.episode
            original_paths = self._launcher.original_paths
            failure.message, failure.stuck = original_paths(failure.message), original_paths(failure.stuck)
            failure.logs = {name: original_paths(log) for name, log in failure.logs.items()}
            recorder.add(verdict_of(status, cluster.recorded_until, failure, cluster.history))
        finally:
            recorder.close()
            cluster.save_history()  # only when `Watch` has ended: a slow disk does not mean that the machine was busy
        if self.options.show_output:
            recorded = events.read(folder / events.FILE)[1]
            output.write(folder, seed, ((event.t, event.src, event.text) for event in recorded if event.kind == "log"))
        if cluster.remark:
            (folder / REMARK).write_text(cluster.remark)
        if status == "passed" and not tap_all and (folder / events.FILE).stat().st_size > LARGE_TRACE:
            (folder / events.FILE).unlink()
        return status

    def _keep_if_there_is_room(self, folder: Path) -> None:
        """Count the files of a run. If they do not fit into `most_kept` any more, replace them by a note."""
        files = [path for path in folder.rglob("*") if path.is_file()]
        size = sum(file.stat().st_size for file in files)
        if size <= self._room:
            self._room -= size
            return
        for file in files:
            file.unlink()
        (folder / "deleted.txt").write_text(
            "The files of this test were deleted, because earlier tests have left too many. Run this test alone.\n"
        )

    async def _play(self, item: GradedItem, cluster: ProcessCluster, folder: Path, failure: Failure) -> Status:
        """Start the cluster, run the test, judge the result, and stop the cluster."""
        ignores_disk = self.options.sandbox and self._launcher.shares_disk
        has_own_network = self.options.sandbox and not self._launcher.shares_ports
        watch = Watch(cluster.processors.seconds, lambda: cluster.traffic, ignores_disk, has_own_network)
        complaint = ""
        lacked_memory = asyncio.Event()
        if self.options.sandbox:  # pytest would keep all these errors in a file, and a server could cause very many
            _forget_tasks(lacked_memory)
        try:
            async with cluster:
                watch.start()
                try:
                    await cluster.prepare()
                    await self._bounded(item, cluster)
                    await cluster.check_resources()
                    cluster.stop_recording()
                    await cluster.close()  # nobody could watch the servers while the history is checked
                    if lacked_memory.is_set():  # a fault of the test may have been left out because of this
                        raise MemoryError("the harness ran out of memory during this test")
                    _judge(cluster)
                except asyncio.CancelledError:
                    _forget_tasks()
                    raise
                except Exception as error:
                    watch.stop()  # the servers could delay what follows
                    _forget_tasks()
                    cluster.stop_recording()
                    if space.is_full(folder):  # ask now, because closing the cluster frees the space of its logs
                        raise Inconclusive("the disk with the run's folder is full. Free some space.") from error
                    failure.where = line_of_test(item, list(frames_of(error)))
                    if not isinstance(error, ServerStopped):  # this error already shows the log of its server
                        failure.logs = log_tails({name: cluster.log(name) for name in cluster.names})
                    if isinstance(error, NotInTime | CallFailed):
                        failure.stuck = await _stuck(cluster, folder)
                    elif type(error) in (AssertionError, NoStart) and not self.options.sandbox:
                        with suppress(AssertionError):  # a later mistake must not hide this one
                            failure.stuck = _task_errors(await _snapshots(cluster)).rstrip()
                    raise
                finally:
                    watch.stop()
                    cluster.stop_recording()
        except (Inconclusive, NotConfined) as error:
            failure.message = str(error)
            return "inconclusive"
        except AssertionError as error:
            failure.message = str(error) or "an assertion of the test does not hold"
            failure.cause = "no start" if isinstance(error, NoStart) else ""
            complaint = "" if _always_counts(error) else watch.complaint()
        except (CallFailed, CallRefused) as error:
            failure.message = f"{type(error).__name__}: {error}"
            complaint = watch.complaint()
        except Exception as error:
            failure.message = "".join([f"{HARNESS_FAILED}\n", *traceback.format_exception(error)])
            lacks_space = isinstance(error, OSError) and error.errno in space.FULL
            is_full = lacks_space and (self._launcher.shares_disk or space.is_full(folder))
            is_excused = is_full or (watch.complaint() and not isinstance(error, MemoryError))
            return "inconclusive" if is_excused else "error"
        else:
            return "passed"
        # A lab's own check may depend on times, or expect a finished test. So it counts like any assertion of the test.
        if complaint and not cluster.rules.check and (verdict := linearizability.check(cluster.history)).ok is False:
            complaint = ""  # no delay explains a wrong answer
            failure.message += f"\n{verdict.explanation}"
        if cluster.not_loaded and not complaint:
            failure.cause = "not loaded"
        if blame := watch.blame():
            failure.message += f"\n{blame}"
        if complaint:
            failure.message = f"the machine was too busy for a verdict: {complaint}.\nThis happened: {failure.message}"
        return "inconclusive" if complaint else "failed"

    async def _bounded(self, item: GradedItem, cluster: Cluster) -> None:
        """Run the test with its time limit. Raises the errors of the test, and `NotInTime`."""
        limit = item.grade.within * self.options.patience
        try:
            async with asyncio.timeout(limit) as timeout:
                await play(in_episode(item.function, item.episode), cluster)
        except TimeoutError as error:
            if not timeout.expired():
                raise
            cluster.check()
            raise NotInTime(f"the test was not over after {limit:g} s, its time limit") from error
        except (AssertionError, CallFailed, CallRefused):
            cluster.check()  # if a server stopped by itself, report that instead, because it is the cause
            raise
        cluster.check()


def _forget_tasks(lacked_memory: asyncio.Event | None = None) -> None:
    """Do not print the errors of tasks that nobody waits for. After the test, for example, they no longer matter.

    If such an error is a `MemoryError`, set the event.
    """

    def note(_: object, context: dict[str, object]) -> None:
        if lacked_memory is not None and isinstance(context.get("exception"), MemoryError):
            lacked_memory.set()

    asyncio.get_running_loop().set_exception_handler(note)


async def _snapshots(cluster: Cluster) -> dict[str, Snapshot]:
    names = list(cluster.names)
    return dict(zip(names, await cluster.gather(*map(cluster.snapshot, names)), strict=True))


def _task_errors(found: dict[str, Snapshot]) -> str:
    return task_errors.describe((name, shortened(text)) for name in found for text in found[name].errors[:10])


async def _stuck(cluster: Cluster, folder: Path) -> str:
    """Write to a file what every server is doing. Return the most useful lines."""
    now, found = cluster.now(), await _snapshots(cluster)
    said = _task_errors(found) + stuck.report(cluster, found, await stuck.ask(cluster, found), now)
    (folder / stuck.FILE).write_text(said)
    return stuck.summary(said)


def _judge(cluster: Cluster) -> None:
    """Raise an error unless the history of the clients is linearizable, or passes the lab's own check."""
    if own_check := cluster.rules.check:
        own_check(cluster.history)
        return
    verdict = linearizability.check(cluster.history)
    if verdict.ok is None:
        raise Inconclusive(verdict.explanation)
    if not verdict.ok:
        raise NotLinearizable(verdict.explanation)
