"""One run of a graded test in real processes, from its cluster to its `Outcome`."""

import asyncio
from collections import deque
from collections.abc import Iterator
from contextlib import suppress
from functools import wraps
from itertools import chain
from pathlib import Path
from typing import Final, NamedTuple

from msgspec.structs import replace

from common.host import CallFailed, CallRefused
from common.snapshot import Snapshot
from labs import linearizability
from labs.catalogue.graded_item import GradedItem
from labs.cluster import Cluster, ForbiddenReply, NotInTime, ServerStopped, hang_report, log_warnings
from labs.cluster.failure_subjects import violates_safety
from labs.cluster.final_state import query_final_state
from labs.cluster.grading import GradedTest, NoStart
from labs.cluster.outcome import Outcome, ProcessDetails, outcome_of
from labs.cluster.verdicts import NotLinearizable, describe, run_check_judge
from labs.machine import blame, machine_limits
from labs.machine.interruptions import Interruptions
from labs.processes.forkserver_client import NotConfined, PackageNotImported
from labs.processes.launcher import Launcher
from labs.processes.process_cluster import ProcessCluster, ServerSuspected
from labs.runner.retries import excused
from labs.simulation import task_errors
from labs.support import disk_space
from labs.support.soft_limits import Limit
from labs.support.text import truncate_middle
from labs.traces import events

MIN_HANG_SECONDS: Final = 3.0
"""If a test fails within this many seconds, it does not count as hung, even if it failed by a timeout."""
MAX_TASK_ERRORS: Final = 10
"""At most this many errors of each server's tasks go into the description of a failure."""


class _Evidence(NamedTuple):
    """The fields of an `Outcome` that can be found out only while the servers still run."""

    logs: dict[str, str]
    stuck: str = ""
    has_hung: bool = False


class Circumstances(NamedTuple):
    """The facts about a run that are known before it starts. See `blame.FailedRun`."""

    is_graded: bool
    shares_machine: bool
    kills_before: int


class ProcessRun:
    """A test with its cluster."""

    def __init__(
        self, item: GradedItem, cluster: ProcessCluster, launcher: Launcher, folder: Path, circumstances: Circumstances
    ) -> None:
        self._circumstances = circumstances
        self._item = item
        self._cluster = cluster
        self._launcher = launcher
        self._folder = folder
        self._load_monitor = launcher.watch(cluster)
        self._interruptions = Interruptions()
        self._lacked_memory = False
        self._own_errors = deque[str](maxlen=MAX_TASK_ERRORS)
        """In the sandbox, the latest errors of the harness's own tasks that may show a limit of the machine."""
        self._is_disk_full = False
        self._file_limit: Limit | None = None
        """The limit for open files, if the harness was close to it when the test failed."""
        self._wrong_answer: linearizability.Verdict | None = None
        """A wrong answer that was found in the history, after the test had failed with another error."""

    async def run(self) -> Outcome:
        """Run the test, and stop its cluster."""
        with self._interruptions.noting_pauses():
            return await self._run()

    async def _run(self) -> Outcome:
        if not self._launcher.is_trusted:
            # Untrusted servers can make many of our tasks fail, and pytest would save each printed error in a file.
            asyncio.get_running_loop().set_exception_handler(self._note_task_error)
        evidence = _Evidence({})
        try:
            async with self._cluster:
                self._load_monitor.start()
                try:
                    await self._test()
                except asyncio.CancelledError:
                    _silence_task_errors()
                    raise
                except Exception as error:
                    self._stop_measuring()  # delays during the investigation must not count as a busy machine
                    _silence_task_errors()
                    evidence = await self._investigate(error)
                    raise
                finally:
                    self._stop_measuring()
        except Exception as error:
            return self._with_blame(self._outcome(error, evidence), error)
        return self._outcome(None, evidence)

    def _outcome(self, error: Exception | None, evidence: _Evidence) -> Outcome:
        outcome, original_paths = outcome_of(self._cluster, error), self._launcher.original_paths
        return replace(
            outcome,
            message=original_paths(outcome.message),
            folder=str(self._folder),
            real_seconds=self._cluster.now(),
            stuck=original_paths(evidence.stuck),
            answers=self._cluster.last_answers,
            logs={name: original_paths(log) for name, log in evidence.logs.items()},
            process=ProcessDetails(has_hung=evidence.has_hung),
        )

    def _note_task_error(self, _loop: object, context: dict[str, object]) -> None:
        """Remember, but do not print, the error of a task that nobody waits for."""
        error = context.get("exception")
        self._lacked_memory |= isinstance(error, MemoryError)
        if isinstance(error, RuntimeError | OSError) and not isinstance(error, ConnectionError):
            self._own_errors.append(repr(error))

    def _stop_measuring(self) -> None:
        self._load_monitor.stop()
        self._cluster.stop_recording()

    async def _test(self) -> None:
        await self._cluster.prepare()
        await run_check_judge(_with_time_limit(self._item), self._cluster)
        if self._lacked_memory:  # the task that ran out of memory may have been about to cause a fault
            raise MemoryError("the harness ran out of memory during this test")

    async def _investigate(self, error: Exception) -> _Evidence:
        """Find out what the servers have written and where they wait."""
        cluster = self._cluster
        # Ask now, because closing the cluster frees its connections and the space of its logs.
        self._file_limit = machine_limits.nearly_used_up_files()
        self._is_disk_full = disk_space.is_full(self._folder)
        if self._is_disk_full:
            return _Evidence({})
        subject = describe(error, cluster).subject
        logs = {name: cluster.log(name) for name in cluster.names}
        is_hang = isinstance(error, NotInTime | CallFailed)
        has_hung = is_hang and cluster.now() >= MIN_HANG_SECONDS
        stuck = await _stuck(cluster, self._folder) if is_hang else log_warnings.describe(logs.values())
        if self._launcher.is_trusted:
            if type(error) in (AssertionError, NoStart):
                with suppress(AssertionError):  # a later mistake must not hide this one
                    stuck += _task_errors(await hang_report.take_snapshots(cluster))
            await query_final_state(cluster, subject)
        shows_log = isinstance(error, ServerStopped)  # this error has the log of its server
        return _Evidence({} if shows_log else logs, stuck, has_hung)

    # --- is the machine to blame? ------------------------------------------------------------------------------------

    def _with_blame(self, outcome: Outcome, error: Exception) -> Outcome:
        """Take the verdict from a run that has not passed, if it has an excuse."""
        excuse = blame.excuse_for_run(self._facts(outcome, error))
        outcome = outcome.with_process(was_killed=any(map(blame.is_kill, self._cluster.exit_codes)))
        if isinstance(error, NotConfined):
            outcome = outcome.with_process(advice="`lab doctor` checks the sandbox.")
        if excuse and excuse.kind != "busy" and outcome.finding.cause == "crash":
            outcome = replace(outcome, message=f"{type(error).__name__}: {error}")  # a traceback would help nobody
        if (verdict := self._wrong_answer) is not None:
            finding = replace(describe(NotLinearizable(verdict), self._cluster), frames=outcome.finding.frames)
            message = f"{outcome.message}\n{verdict.explanation}" if outcome.status == "failed" else verdict.explanation
            outcome = replace(outcome, status="failed", message=message, finding=finding)
        if outcome.status == "failed" and (own_load := self._load_monitor.self_inflicted_reason()):
            outcome = replace(outcome, message=f"{outcome.message}\n{own_load}")
        return excused(outcome, excuse)

    def _facts(self, outcome: Outcome, error: Exception) -> blame.FailedRun:
        cluster = self._cluster
        lacks_space = isinstance(error, OSError) and error.errno in disk_space.DISK_FULL_ERRNOS
        is_shared_disk_full = lacks_space and (self._launcher.shares_disk or disk_space.is_full(self._folder))
        # An assertion is no error of the harness, and may quote a server.
        errors = [repr(each) for each in machine_limits.chain_of(error) if not isinstance(each, AssertionError)]
        return blame.FailedRun(
            has_wrong_answer=lambda: _is_wrong_answer(error) or self._finds_wrong_answer(),
            has_broken_rule=type(error) is ServerStopped and cluster.was_stopped,
            has_server_crashed=isinstance(error, ServerStopped) and not isinstance(error, ServerSuspected),
            may_be_load=outcome.status != "inconclusive" and not isinstance(error, PackageNotImported | MemoryError),
            is_graded=self._circumstances.is_graded,
            shares_machine=self._circumstances.shares_machine,
            language=cluster.language,
            servers=len(cluster.names),
            harness_errors=[*errors, *self._own_errors],
            output=lambda: self._output(error),
            is_disk_full=self._is_disk_full or is_shared_disk_full,
            file_limit=self._file_limit,
            interruptions=self._interruptions,
            has_lost_files=cluster.has_lost_folders or not (self._folder / events.FILE).exists(),
            fork_server_exit_codes=cluster.fork_server_exit_codes,
            exit_codes=cluster.exit_codes,
            kills_before=self._circumstances.kills_before,
            load=self._load_monitor,
        )

    def _finds_wrong_answer(self) -> bool:
        """Check whether the history so far is not linearizable.

        A lab's own check (`rules.check`) cannot be used: it may depend on times, or expect that the test has finished.
        """
        if not self._cluster.rules.check and (verdict := linearizability.check(self._cluster.history)).ok is False:
            self._wrong_answer = verdict
        return self._wrong_answer is not None

    def _output(self, error: Exception) -> Iterator[str]:
        """Return the texts of all errors, and the logs, which are read only when they are needed."""
        return chain([machine_limits.text_of(error)], self._own_errors, map(self._cluster.log, self._cluster.names))


def _with_time_limit(item: GradedItem) -> GradedTest:
    """Return a test that fails at its time limit. If a server has stopped by itself, that is reported as the cause."""

    @wraps(item.function)
    async def limited(cluster: Cluster) -> None:
        limit = item.grade.within * cluster.patience
        try:
            async with asyncio.timeout(limit) as timeout:
                await item.function(cluster)
        except TimeoutError as error:
            if not timeout.expired():
                raise
            cluster.check()
            raise NotInTime(f"the test had not finished after {limit:g} s, its time limit") from error
        except AssertionError, CallFailed, CallRefused:
            cluster.check()
            raise

    return limited


def _is_wrong_answer(error: Exception) -> bool:
    return isinstance(error, NotLinearizable | ForbiddenReply) or violates_safety(error)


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
