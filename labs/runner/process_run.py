"""One run of a graded test in real processes: start the cluster, run the test, judge it, and stop the cluster."""

import asyncio
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from itertools import chain
from pathlib import Path
from typing import Final

from common.host import CallFailed, CallRefused
from common.snapshot import Snapshot
from labs import linearizability
from labs.catalogue.graded_item import GradedItem
from labs.cluster import Cluster, ForbiddenReply, NotInTime, ServerStopped, hang_report, log_warnings
from labs.cluster.final_state import query_final_state
from labs.cluster.grading import NoStart, in_episode, run_graded_test
from labs.cluster.verdicts import NotLinearizable, describe, judge, message_of, status_of
from labs.machine import machine_limits
from labs.processes.forkserver_client import NotConfined, PackageNotImported
from labs.processes.launcher import Launcher
from labs.processes.process_cluster import ProcessCluster, ServerSuspected
from labs.runner.failure_artifacts import line_of_test, log_tails
from labs.scoring.results import Failure, Status
from labs.simulation import task_errors
from labs.support import disk_space
from labs.support.soft_limits import Limit
from labs.support.text import truncate_middle

MIN_HANG_SECONDS: Final = 3.0
"""If a test fails within this many seconds, it does not count as hung, even if it failed by a timeout."""
MAX_TASK_ERRORS: Final = 10
"""At most this many errors of each server's tasks go into the description of a failure."""
BUSY_ADVICE: Final = "Try again when the machine is less busy."


class ProcessRun:
    """A test with its cluster. If the test does not pass, the reason is written into `failure`."""

    def __init__(
        self,
        item: GradedItem,
        cluster: ProcessCluster,
        launcher: Launcher,
        folder: Path,
        failure: Failure,
        shares_machine: bool = False,
    ) -> None:
        """`shares_machine` says whether other tests may be running, and may use up a limit of the machine."""
        self._shares_machine = shares_machine
        self._item = item
        self._cluster = cluster
        self._launcher = launcher
        self._folder = folder
        self._failure = failure
        self._load_monitor = launcher.watch(cluster)
        self._lacked_memory = False
        self._own_errors = deque[str](maxlen=MAX_TASK_ERRORS)
        """In the sandbox, the latest errors of the harness's own tasks that may show a limit of the machine."""
        self._is_disk_full = False
        self._file_limit: Limit | None = None
        """The limit for open files, if the harness was close to it when the test failed."""
        self.advice = BUSY_ADVICE
        """What the user can do if the test stays inconclusive."""
        self.has_hung = False
        """Whether the test failed after a long wait. A second run would then keep the user waiting, too."""

    async def run(self, limit: float) -> Status:
        """Run the test with this time limit in seconds, and return its status."""
        if not self._launcher.is_trusted:
            # Untrusted servers can make many of our tasks fail, and pytest would save each printed error in a file.
            asyncio.get_running_loop().set_exception_handler(self._note_task_error)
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
            if self._blames_limit(error) or status == "inconclusive":
                return "inconclusive"
            return self._failed(error) if status == "failed" else self._crashed(error)
        return "passed"

    def _note_task_error(self, _loop: object, context: dict[str, object]) -> None:
        """Remember, but do not print, the error of a task that nobody waits for."""
        error = context.get("exception")
        self._lacked_memory |= isinstance(error, MemoryError)
        if isinstance(error, RuntimeError | OSError) and not isinstance(error, ConnectionError):
            self._own_errors.append(repr(error))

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
        if self._lacked_memory:  # the task that ran out of memory may have been about to cause a fault
            raise MemoryError("the harness ran out of memory during this test")
        judge(cluster)

    async def _investigate(self, error: Exception) -> None:
        """Note what the servers have written and where they wait, while they still run."""
        cluster, failure = self._cluster, self._failure
        # Ask now, because closing the cluster frees its connections and the space of its logs.
        self._file_limit = machine_limits.nearly_used_up_files()
        self._is_disk_full = disk_space.is_full(self._folder)
        if self._is_disk_full:
            return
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

    def _blames_limit(self, error: Exception) -> bool:
        """Whether a limit of the machine is to blame, or may be. If so, write that into the failure."""
        failure = self._failure
        if self._load_monitor.has_run_out_of_memory:
            self.advice = machine_limits.memory_advice()
        elif isinstance(error, NotConfined):
            self.advice = "`lab doctor` checks the sandbox."
        if message := self._limit_to_blame(error):
            if failure.cause == "crash":  # a traceback through the harness would help nobody
                failure.message = f"{type(error).__name__}: {error}"
            failure.blame_limit(message)
            return True
        if not self._shares_machine or self._ignores_limits(error):
            return False
        limit = machine_limits.reached_together(self._errors_of_harness(error))
        if limit is None and machine_limits.has_few_processes_left(self._cluster.language):
            # A solution that leaks threads looks the same. A run without other tests will show the difference.
            limit = machine_limits.reached_together(self._output(error))
        if limit:
            self.advice = f"Unless the servers leak threads, {limit.message()}"
        return limit is not None

    def _errors_of_harness(self, error: Exception) -> list[str]:
        """Return the texts of the harness's own errors. An assertion is left out, because it may quote a server."""
        errors = [repr(each) for each in machine_limits.chain_of(error) if not isinstance(each, AssertionError)]
        return [*errors, *self._own_errors]

    def _limit_to_blame(self, error: Exception) -> str:
        """Return a message about the limit of the machine that has made the test fail, or ""."""
        cluster = self._cluster
        lacks_space = isinstance(error, OSError) and error.errno in disk_space.DISK_FULL_ERRNOS
        if self._is_disk_full or (lacks_space and (self._launcher.shares_disk or disk_space.is_full(self._folder))):
            return machine_limits.DISK_IS_FULL
        if self._ignores_limits(error):
            return ""
        limit = (
            machine_limits.reached_by_harness("\n".join(self._errors_of_harness(error)), cluster.language)
            or machine_limits.reached_by_servers(self._output(error), cluster.language, len(cluster.names))
            or self._file_limit
        )
        return limit.message() if limit and not self._has_wrong_answers() else ""

    def _ignores_limits(self, error: Exception) -> bool:
        """Whether no limit of the machine can excuse this error."""
        has_broken_rule = type(error) is ServerStopped and self._cluster.was_stopped
        return has_broken_rule or isinstance(error, NotLinearizable | ForbiddenReply)

    def _has_wrong_answers(self) -> bool:
        return not self._cluster.rules.check and linearizability.check(self._cluster.history).ok is False

    def _output(self, error: Exception) -> Iterator[str]:
        """Return the texts of all errors, and the logs, which are read only when they are needed."""
        return chain([machine_limits.text_of(error)], self._own_errors, map(self._cluster.log, self._cluster.names))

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
        """Return the status of a crash: "inconclusive" if a busy machine may have caused it."""
        is_excused = self._load_monitor.overload_reason() and not isinstance(error, MemoryError)
        return "inconclusive" if is_excused else "error"


def _always_counts(error: Exception) -> bool:
    """Whether a correct submission never fails like this, even on a busy machine."""
    if isinstance(error, ServerSuspected):
        return False
    return isinstance(error, NotLinearizable | ForbiddenReply | ServerStopped | PackageNotImported)


def _silence_task_errors() -> None:
    """Do not print the errors of tasks that nobody waits for. After the test, they no longer matter."""
    asyncio.get_running_loop().set_exception_handler(lambda *_: None)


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
