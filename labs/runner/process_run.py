"""One run of a graded test in real processes: start the cluster, run the test, judge it, and stop the cluster."""

import asyncio
from contextlib import suppress
from pathlib import Path
from typing import Final

from common.host import CallFailed, CallRefused
from common.snapshot import Snapshot
from labs import linearizability
from labs.cluster import Cluster, ForbiddenReply, NotInTime, ServerStopped, hang_report, log_warnings
from labs.cluster.final_state import query_final_state
from labs.cluster.grading import Inconclusive, NoStart, in_episode, run_graded_test
from labs.cluster.verdicts import NotLinearizable, describe, judge, message_of, status_of
from labs.processes.forkserver_client import PackageNotImported
from labs.processes.launcher import Launcher
from labs.processes.process_cluster import ProcessCluster, ServerSuspected
from labs.runner.failure_artifacts import line_of_test, log_tails
from labs.runner.graded_item import GradedItem
from labs.scoring.results import Failure, Status
from labs.simulation import task_errors
from labs.support import disk_space
from labs.support.text import truncate_middle

MIN_HANG_SECONDS: Final = 3.0
"""If a test fails within this many seconds, it does not count as hung, even if it failed by a timeout."""
MAX_TASK_ERRORS: Final = 10
"""At most this many errors of each server's tasks go into the description of a failure."""


class ProcessRun:
    """A test with its cluster. If the test does not pass, the reason is written into `failure`."""

    def __init__(
        self, item: GradedItem, cluster: ProcessCluster, launcher: Launcher, folder: Path, failure: Failure
    ) -> None:
        self._item = item
        self._cluster = cluster
        self._launcher = launcher
        self._folder = folder
        self._failure = failure
        self._load_monitor = launcher.watch(cluster)
        self._lacked_memory = asyncio.Event()
        self.has_hung = False
        """Whether the test failed after a long wait. A second run would then keep the user waiting, too."""

    async def run(self, limit: float) -> Status:
        """Run the test with this time limit in seconds, and return its status."""
        if not self._launcher.is_trusted:
            # Untrusted servers can make many of our tasks fail, and pytest would save each printed error in a file.
            _silence_task_errors(self._lacked_memory)
        try:
            async with self._cluster:
                self._load_monitor.start()
                try:
                    await self._test(limit)
                except asyncio.CancelledError:
                    _silence_task_errors()
                    raise
                except Exception as error:
                    self._stop_measuring()  # delays during the investigation must not count as a busy machine
                    _silence_task_errors()
                    await self._investigate(error)
                    raise
                finally:
                    self._stop_measuring()
        except Exception as error:
            status = status_of(error)
            self._failure.message = message_of(error, self._cluster)
            self._failure.finding = describe(error, self._cluster)
            self._failure.cause = self._failure.finding.cause
            if status == "inconclusive":
                return status
            return self._failed(error) if status == "failed" else self._crashed(error)
        return "passed"

    def _stop_measuring(self) -> None:
        self._load_monitor.stop()
        self._cluster.stop_recording()

    async def _test(self, limit: float) -> None:
        cluster = self._cluster
        await cluster.prepare()
        try:
            async with asyncio.timeout(limit) as timeout:
                await run_graded_test(in_episode(self._item.function, self._item.episode), cluster)
        except TimeoutError as error:
            if not timeout.expired():
                raise
            cluster.check()
            raise NotInTime(f"the test had not finished after {limit:g} s, its time limit") from error
        except (AssertionError, CallFailed, CallRefused):
            cluster.check()  # if a server stopped by itself, report that instead, because it is the cause
            raise
        cluster.check()
        await cluster.check_resources()
        cluster.stop_recording()
        await cluster.close()  # stop the servers, because the harness cannot watch them while `judge` runs
        if self._lacked_memory.is_set():  # the task that ran out of memory may have been about to cause a fault
            raise MemoryError("the harness ran out of memory during this test")
        judge(cluster)

    async def _investigate(self, error: Exception) -> None:
        """Note what the servers have written and where they wait, while they still run."""
        cluster, failure = self._cluster, self._failure
        if disk_space.is_full(self._folder):  # ask now, because closing the cluster frees the space of its logs
            raise Inconclusive("the disk with the run's folder is full. Free some space.") from error
        finding = describe(error, cluster)
        failure.where = line_of_test(self._item, finding.frames)
        logs = {name: cluster.log(name) for name in cluster.names}
        if not isinstance(error, ServerStopped):  # this error already shows the log of its server
            failure.logs = log_tails(logs)
        if isinstance(error, NotInTime | CallFailed):
            self.has_hung = cluster.now() >= MIN_HANG_SECONDS
            failure.hang_report = await _stuck(cluster, self._folder)
        else:
            notes = log_warnings.describe(logs.values())
            if type(error) in (AssertionError, NoStart) and self._launcher.is_trusted:
                with suppress(AssertionError):  # a later mistake must not hide this one
                    notes += _task_errors(await hang_report.take_snapshots(cluster))
            failure.hang_report = notes.rstrip()
        if self._launcher.is_trusted:
            await query_final_state(cluster, finding.subject)

    def _failed(self, error: Exception) -> Status:
        """Add the last details to the failure. Return "failed", or "inconclusive" if a busy machine may be to blame."""
        cluster, failure = self._cluster, self._failure
        complaint = "" if _always_counts(error) else self._load_monitor.overload_reason()
        # A busy machine is no excuse if the history is not linearizable, so check that now. A lab's own check of the
        # history (`rules.check`) cannot be used for this: it may depend on times, or expect that the test has finished.
        if complaint and not cluster.rules.check:
            verdict = linearizability.check(cluster.history)
            if verdict.ok is False:
                complaint = ""  # no delay explains a wrong answer
                failure.message += f"\n{verdict.explanation}"
                failure.finding = describe(NotLinearizable(verdict), cluster)
        if complaint and failure.cause == "not loaded":  # the import may only have been slow
            failure.cause = ""
        if blame := self._load_monitor.self_inflicted_reason():
            failure.message += f"\n{blame}"
        if complaint:
            failure.message = f"the machine was too busy for a verdict: {complaint}.\nThis happened: {failure.message}"
        return "inconclusive" if complaint else "failed"

    def _crashed(self, error: Exception) -> Status:
        """Return the status of a crash: "inconclusive" if a busy machine or a full disk may have caused it."""
        lacks_space = isinstance(error, OSError) and error.errno in disk_space.DISK_FULL_ERRNOS
        is_full = lacks_space and (self._launcher.shares_disk or disk_space.is_full(self._folder))
        is_excused = is_full or (self._load_monitor.overload_reason() and not isinstance(error, MemoryError))
        return "inconclusive" if is_excused else "error"


def _always_counts(error: Exception) -> bool:
    """Whether a correct submission never fails like this, even on a busy machine."""
    if isinstance(error, ServerSuspected):
        return False
    return isinstance(error, NotLinearizable | ForbiddenReply | ServerStopped | PackageNotImported)


def _silence_task_errors(lacked_memory: asyncio.Event | None = None) -> None:
    """Do not print the errors of tasks that nobody waits for. After the test, for example, they no longer matter.

    If such an error is a `MemoryError`, set `lacked_memory`.
    """

    def note(_: object, context: dict[str, object]) -> None:
        if lacked_memory is not None and isinstance(context.get("exception"), MemoryError):
            lacked_memory.set()

    asyncio.get_running_loop().set_exception_handler(note)


def _task_errors(snapshots: dict[str, Snapshot]) -> str:
    errors = []
    for server, snapshot in snapshots.items():
        errors += [(server, truncate_middle(text)) for text in snapshot.errors[:MAX_TASK_ERRORS]]
    return task_errors.describe(errors)


async def _stuck(cluster: Cluster, folder: Path) -> str:
    """Write to a file what every server is doing. Return the most useful lines."""
    now = cluster.now()
    snapshots = await hang_report.take_snapshots(cluster)
    text = _task_errors(snapshots)
    states = await hang_report.query_servers(cluster, snapshots)
    text += hang_report.report(cluster, snapshots, states, now)
    (folder / hang_report.FILE).write_text(text)
    return hang_report.summary(text)
