"""Run one graded test in one world, and collect its result and, if it fails, its logs, trace and history."""

import asyncio
import inspect
import math
import re
import secrets
import shlex
import time
import traceback
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final, Literal

from common.host import CallFailed, CallRefused
from labs import linearizability
from labs.cluster import Cluster, ForbiddenReply, NotInTime, ServerStopped, Situation, stuck
from labs.cluster.grading import GradedTest, GradingInfo, Inconclusive
from labs.processes.busyness import Watch, wait_for_ports, wait_for_tcp_memory
from labs.processes.interruption import run
from labs.processes.process_cluster import ProcessCluster, ServerSuspected
from labs.processes.sandbox.plan import Sandbox, original_paths
from labs.processes.servers import Keepers, NotConfined, PackageNotImported
from labs.runner.options import TestOptions
from labs.scoring.confidence import MOST_RUNS, Decision, RunCounts, decide
from labs.scoring.results import REMARK, Failure, Status, worst
from labs.simulation.one_run import NOT_IMPORTED, NOT_REPEATABLE, Outcome
from labs.simulation.workers import MANY_SEEDS, SimWorker
from labs.support import space
from labs.support.paths import command, short, tests_of
from labs.support.runfolders import RunLock
from labs.support.submission import check_offered, commands, module_path
from labs.support.suites import Suite
from labs.support.usage import BadUsage
from labs.traces import events
from labs.traces.events import Event, Header, RunVerdict
from labs.traces.history import History, Operation
from labs.traces.recorder import Recorder

World = Literal["process", "sim"]

LOG_LINES: Final = 8
"""A failure shows this many of the last lines of each server's log."""
KEPT_HISTORIES: Final = 20
"""In the simulation, only the first 20 seeds of a test save the history of their clients.

Thousands of histories would fill the disk. To get the history of another seed, replay that seed.
"""
TRIES: Final = 3
"""After this many runs that failed on a busy machine, a test is inconclusive."""
PROOF: Final = 5
"""After a run that failed on a busy machine, a test must pass this many times in a row.

Take a solution that is right in 40 % of its runs. If one pass were enough, this solution would pass 78 % of its tests
on a busy machine. Because it needs five passes in a row, it passes only 41 %. A correct solution always passes.
"""
SEED_BITS: Final = 48
"""In the sandbox, each run gets a new seed of this length, unless the user has chosen one.

So servers cannot know a test's random numbers in advance, even if earlier servers have found a way to leave them data.
"""
PAUSE: Final = 3.0
"""Seconds to wait before a run that failed on a busy machine is repeated."""
LARGE_TRACE: Final = 1024**2
"""If a test passes in real processes, a trace with more bytes than this is deleted, unless the user asked for it."""
MOST_KEPT: Final = 512 * 1024**2
"""In the sandbox, a process keeps this many bytes of its tests' logs, traces and histories. It deletes further ones.

Each of these files has a limit, but all together could fill the disk. The reference solution needs about 120 MiB.
"""
RECORDED_AGAIN: Final = 5
"""How many failed tests a process runs again to record all messages. If more fail, the first few traces are enough."""
HARNESS_FAILED: Final = "The harness or the test itself failed, so this is no verdict on the solution."
PROGRESS_EVERY: Final = 0.2
"""Seconds between two updates of a progress file."""


@dataclass(frozen=True, slots=True)
class GradedItem:
    """A graded test, with all that is needed to run it in either world."""

    name: str
    """The function's name."""
    file: Path
    function: GradedTest
    grade: GradingInfo
    suite: Suite

    def is_own(self) -> bool:
        """Whether the test is in a file that the user has written, and not part of a suite."""
        return self.file not in tests_of(self.suite)


@dataclass(slots=True)
class WorldReport:
    """The result of a test in one world."""

    status: Status
    runs: int
    failed_seeds: list[int] = field(default_factory=list)
    failure: Failure | None = None
    undecided: int = 0
    """How many runs were inconclusive."""
    starved: int = 0
    """How many runs failed on a busy machine and were repeated."""
    decision: Decision = ""

    def add(self, run: "WorldReport") -> None:
        """Add the result of another run."""
        self.failure = next(each.failure for each in (self, run) if each.status == worst([self.status, run.status]))
        self.status = worst([self.status, run.status])
        self.runs += run.runs
        self.failed_seeds += run.failed_seeds
        self.undecided += run.undecided
        self.starved += run.starved


class NotLinearizable(AssertionError):
    """The clients got wrong answers. A slow machine cannot be the cause."""


def _always_counts(error: AssertionError) -> bool:
    """Whether a correct submission never fails like this, even on a busy machine."""
    if isinstance(error, ServerSuspected):
        return False
    return isinstance(error, NotLinearizable | ForbiddenReply | ServerStopped | PackageNotImported)


class SeedsLeft(KeyboardInterrupt):
    """The user stopped a test between two seeds. The text says how to run the other seeds."""


class Runner:
    """Runs the tests of one pytest process. They share the options, keepers (`Keepers`) and simulation workers."""

    def __init__(
        self,
        run: str,
        options: TestOptions,
        sim_workers: int = 1,
        turns: RunLock | None = None,
        sandbox: Sandbox | None = None,
    ) -> None:
        self.options = options
        self._recorded_again = 0
        self._room = math.inf if sandbox is None else MOST_KEPT
        """How many more bytes of files this runner may keep."""
        self._turns = turns
        self._shares_ports = sandbox is not None and not sandbox.has("network")
        """Whether other submissions use the same ports. An earlier one could have occupied all of them."""
        self._shares_disk = sandbox is None or sandbox.disk is None
        """Whether the folders of the servers are on a disk that other programs can fill."""
        self._keepers = Keepers(run, sandbox)
        self._simulation = SimWorker(sim_workers)

    def close(self) -> None:
        """Stop all processes that were started."""
        self._simulation.stop()
        self._keepers.close()

    def replay(self, item: GradedItem, world: World, seed: int) -> str:
        """Return the command that repeats a run."""
        file = shlex.quote(short(item.file))
        where = f"{file}::{item.name}" if item.is_own() else f"{item.suite.name} -k {item.name}"
        return f"{command()} test {where} --world {world} {self._again(seed, 'sandbox', 'limits')}"

    def _again(self, seed: int, *more: str) -> str:
        """Return the options with which a command repeats the run of this seed."""
        submission = self.options.submission and Path(short(self.options.submission))
        options = replace(self.options, seed=seed, submission=submission)
        return shlex.join(options.words("seed", "submission", "patience", *more))

    def run(self, item: GradedItem, world: World, seeds: Sequence[int], folder: Path) -> WorldReport:
        """Run the test in one world. The simulation runs it with each seed, real processes only with the first seed."""
        package = item.suite.package
        if self.options.submission is not None:
            try:
                check_offered(self.options.submission, package, world)
            except BadUsage as error:
                return WorldReport("error", 0, [], Failure(str(error), seeds[0], "", str(folder)))
        if world == "process":
            report = self._in_processes(item, seeds[0], folder)
        else:
            with self._turn():
                report = self._in_sim(item, seeds, folder)
        if report.failure is not None and report.status == "failed":
            report.failure.catches = item.grade.hint
        return report

    def _turn(self, alone: bool = False) -> AbstractContextManager[None]:
        return nullcontext() if self._turns is None else self._turns.taken(alone)

    # --- real processes ----------------------------------------------------------------------------------------------

    def _in_processes(self, item: GradedItem, seed: int, folder: Path) -> WorldReport:
        """Run the test once. With `--until-confident`, repeat it until it is clear whether it passes reliably."""
        report = self._conclusively(item, seed, folder)
        if not self.options.until_confident:
            return report
        with _noting(folder / "progress", MOST_RUNS) as progress:
            while report.status != "error" and not report.undecided:
                progress.note(len(report.failed_seeds))
                failed = len(report.failed_seeds)
                report.decision = decide(RunCounts(report.runs - failed, failed, starved=report.starved))
                if report.decision or report.runs == MOST_RUNS:
                    break
                report.add(self._conclusively(item, seed + report.runs, folder / str(report.runs + 1)))
        return report

    def _conclusively(self, item: GradedItem, seed: int, folder: Path) -> WorldReport:
        """Run the test once. If it fails on a busy machine, repeat it `PROOF` times, while no other test runs."""
        starved = tried = 0
        needed = 1
        while needed and starved < TRIES:
            if needed == PROOF:
                time.sleep(PAUSE)
                if self.options.sandbox:  # the closed connections of an earlier submission can hold this memory
                    wait_for_tcp_memory()
            with self._turn(alone=tried > 0):
                if self.options.sandbox and self.options.seed is None:
                    seed = secrets.randbits(SEED_BITS)
                place = folder / f"again-{tried}" if tried else folder
                failure = Failure("", seed, self.replay(item, "process", seed), str(place))
                if self._shares_ports and not wait_for_ports():
                    status: Status = "inconclusive"
                    failure.message = "the test was not started, because the machine had no free ports."
                else:
                    status = self._once(item, seed, place, failure, self.options.record is True)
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
        if status == "failed" and self.options.record is None and self._recorded_again < RECORDED_AGAIN:
            self._recorded_again += 1
            failure = self._recorded(item, seed, folder, failure)
        return WorldReport(status, 1, [seed], failure, starved=starved)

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
        """Run the test once. Its files count towards `MOST_KEPT`, even if its servers have made the harness fail."""
        try:
            return run(self._live(item, seed, folder, failure, tap_all))
        finally:
            self._keep_if_there_is_room(folder)

    async def _live(self, item: GradedItem, seed: int, folder: Path, failure: Failure, tap_all: bool) -> Status:
        """Run the test in a new cluster, and record it. If it does not pass, write the reason into `failure`."""
        package = item.suite.package
        program = commands(self.options.submission).get(package) if self.options.submission else None
        keeper = self._keepers.get(package, module_path(self.options.submission, package), program)
        header = header_of(item, "process", seed, failure.replay, complete=tap_all)
        recorder = Recorder(header, folder / events.FILE)
        recorder.flush()  # this creates the file: during the test, another submission could keep its folder locked
        cluster = ProcessCluster(package, keeper, seed, folder, self.options.patience, recorder, tap_all)
        try:
            status = await self._play(item, cluster, folder, failure)
            failure.tidy()
            failure.message, failure.stuck = original_paths(failure.message), original_paths(failure.stuck)
            failure.logs = {name: original_paths(log) for name, log in failure.logs.items()}
            recorder.add(verdict_of(status, cluster.recorded_until, failure, cluster.history))
        finally:
            recorder.close()
            if cluster.history:  # write it when `Watch` has ended: a slow disk does not mean that the machine was busy
                cluster.history.write(folder / "history.jsonl")
        if cluster.remark:
            (folder / REMARK).write_text(cluster.remark)
        if status == "passed" and not tap_all and (folder / events.FILE).stat().st_size > LARGE_TRACE:
            (folder / events.FILE).unlink()
        return status

    def _keep_if_there_is_room(self, folder: Path) -> None:
        """Count the files of a run. If they do not fit into `MOST_KEPT` any more, replace them by a note."""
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
        ignores_disk = self.options.sandbox and self._shares_disk
        has_own_network = self.options.sandbox and not self._shares_ports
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
                    failure.where = _where(item, list(_frames(error)))
                    if not isinstance(error, ServerStopped):  # this error already shows the log of its server
                        failure.logs = _tails({name: cluster.log(name) for name in cluster.names})
                    if isinstance(error, NotInTime | CallFailed):
                        failure.stuck = await _stuck(cluster, folder)
                    raise
                finally:
                    watch.stop()
                    cluster.stop_recording()
        except (Inconclusive, NotConfined) as error:
            failure.message = str(error)
            return "inconclusive"
        except AssertionError as error:
            failure.message = str(error) or "an assertion of the test does not hold"
            complaint = "" if _always_counts(error) else watch.complaint()
        except (CallFailed, CallRefused) as error:
            failure.message = f"{type(error).__name__}: {error}"
            complaint = watch.complaint()
        except Exception as error:
            failure.message = "".join([f"{HARNESS_FAILED}\n", *traceback.format_exception(error)])
            lacks_space = isinstance(error, OSError) and error.errno in space.FULL
            is_full = lacks_space and (self._shares_disk or space.is_full(folder))
            is_excused = is_full or (watch.complaint() and not isinstance(error, MemoryError))
            return "inconclusive" if is_excused else "error"
        else:
            return "passed"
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
                await item.function(cluster)
        except TimeoutError as error:
            if not timeout.expired():
                raise
            cluster.check()
            raise NotInTime(f"the test was not over after {limit:g} s, its time limit") from error
        except (AssertionError, CallFailed, CallRefused):
            cluster.check()  # if a server stopped by itself, report that instead, because it is the cause
            raise
        cluster.check()

    # --- the simulation ----------------------------------------------------------------------------------------------

    def _in_sim(self, item: GradedItem, seeds: Sequence[int], folder: Path) -> WorldReport:
        failed: list[Outcome] = []
        tried: set[int] = set()
        marks: dict[str, Situation] = {}
        with _noting(folder / "progress", len(seeds)) as progress, self._interruptible(item, seeds, tried, failed):
            for outcome in self._simulate(item, seeds):
                tried.add(outcome.seed)
                if outcome.status != "passed":
                    failed.append(outcome)
                if outcome.operations and outcome.seed in seeds[:KEPT_HISTORIES]:
                    _keep_history(outcome, folder / str(outcome.seed))
                for what, mark in outcome.marks.items():
                    mark.happened = mark.happened or (what in marks and marks[what].happened)
                    marks[what] = mark
                progress.note(len(failed))
                if outcome.runaway:  # the other seeds would also take seconds and fail the same way
                    break
        if not failed:
            never = [what for what, mark in marks.items() if not mark.happened and len(seeds) >= mark.seeds]
            if not never:
                return WorldReport("passed", len(seeds))
            replay = f"{self.replay(item, 'sim', seeds[0])} --seeds {len(seeds)}"
            message = _NEVER.format(len(seeds), "\n".join(f"- {what}" for what in never))
            return WorldReport("failed", len(seeds), [], Failure(message, seeds[0], replay, str(folder)))
        failed.sort(key=lambda outcome: outcome.seed)
        first = min(failed, key=lambda outcome: ("failed", "error", "inconclusive").index(outcome.status))
        replay = self.replay(item, "sim", first.seed)
        if NOT_REPEATABLE in first.message:  # only a second run with the same seed shows this
            replay += f" --seeds {MANY_SEEDS}"
        failure = failure_of(item, first, replay, str(folder / str(first.seed)))
        once_more = [first] if first.runaway else self._simulate(item, [first.seed], folder)
        for again in once_more:  # run again with a folder, to save all files
            keep(again, folder / str(first.seed), failure)
        if first.status == "failed" and not item.is_own():  # `lab debug` only finds tests of the suites
            failure.debug = f"{command()} debug {item.suite.name}::{item.name} {self._again(first.seed)}"
        wrong = [outcome.seed for outcome in failed if outcome.status != "inconclusive"]
        return WorldReport(first.status, len(tried), wrong, failure, undecided=len(failed) - len(wrong))

    @contextmanager
    def _interruptible(
        self, item: GradedItem, seeds: Sequence[int], tried: set[int], failed: list[Outcome]
    ) -> Iterator[None]:
        """If the user stops the test, and has chosen the number of seeds, raise `SeedsLeft`."""
        try:
            yield
        except KeyboardInterrupt:
            first = min(set(seeds) - tried, default=seeds[0])
            if self.options.seeds is None or first == seeds[0]:
                raise
            found = f"{len(failed)} failed, such as --seed {failed[0].seed}" if failed else "all passed"
            again = f"{self.replay(item, 'sim', first)} --seeds {seeds[-1] - first + 1}"
            raise SeedsLeft(f"Seeds {seeds[0]} to {first - 1}: {found}. To run the others: {again}") from None

    def _simulate(self, item: GradedItem, seeds: Sequence[int], folder: Path | None = None) -> Iterator[Outcome]:
        limit = item.grade.within * self.options.patience
        header = header_of(item, "sim", seeds[0], self.replay(item, "sim", seeds[0]))
        return self._simulation.run(
            item.file,
            item.name,
            item.suite.package,
            seeds,
            module_path(self.options.submission, item.suite.package),
            self.options.patience,
            limit,
            folder,
            histories=seeds[:KEPT_HISTORIES],
            header=header,
        )


_NEVER: Final = (
    "No seed failed, but the test did not test everything it should. In none of {} seeds did this happen:\n{}"
)


def failure_of(item: GradedItem, outcome: Outcome, replay: str, folder: str) -> Failure:
    """Describe a failed run of the simulation."""
    message, frames = parse_traceback(outcome.message)
    if outcome.message.startswith(NOT_IMPORTED):  # the message already names the line
        message, frames = outcome.message.strip(), []
    stopped = "\nTraceback (most recent call last):" in message  # then the server's own traceback is enough
    return Failure(
        message=message,
        seed=outcome.seed,
        replay=replay,
        folder=folder,
        where=_where(item, frames),
        logs={} if stopped else _tails(outcome.logs),
        stuck="" if outcome.runaway else stuck.summary(outcome.stuck),
    )


def _forget_tasks(lacked_memory: asyncio.Event | None = None) -> None:
    """Do not print the errors of tasks that nobody waits for. After the test, for example, they no longer matter.

    If such an error is a `MemoryError`, set the event.
    """

    def note(_: object, context: dict[str, object]) -> None:
        if lacked_memory is not None and isinstance(context.get("exception"), MemoryError):
            lacked_memory.set()

    asyncio.get_running_loop().set_exception_handler(note)


async def _stuck(cluster: Cluster, folder: Path) -> str:
    """Write to a file what every server is doing. Return the most useful lines."""
    said = await stuck.describe(cluster)
    (folder / stuck.FILE).write_text(said)
    return stuck.summary(said)


def header_of(item: GradedItem, world: World, seed: int, replay: str = "", complete: bool = True) -> Header:
    """Make the header of a trace."""
    return Header(
        world=world,
        package=item.suite.package,
        test=item.name,
        title=item.grade.title,
        suite=item.suite.name,
        seed=seed,
        replay=replay,
        catches=item.grade.hint,
        complete=complete,
    )


def verdict_of(status: Status, time: float, failure: Failure, operations: Iterable[Operation]) -> Event:
    """Make the last event of a trace. It contains the verdict."""
    verdict = RunVerdict(status)
    if status == "passed":
        return Event(time, "verdict", body=verdict)
    verdict.where, verdict.parting = failure.where, failure.parting
    if status == "failed":
        numbers = {operation.call: number for number, operation in enumerate(operations, 1)}
        found = linearizability.check(operations)
        if found.operations and found.explanation in failure.message:  # these operations made the test fail
            verdict.proof = [numbers[operation.call] for operation in found.operations]
    return Event(time, "verdict", body=verdict, text=failure.message)


def keep(outcome: Outcome, folder: Path, failure: Failure) -> None:
    """Save the logs and the history of a simulated run next to its trace, and add the verdict to the trace."""
    if (folder / events.FILE).exists():
        last = verdict_of(outcome.status, outcome.virtual_seconds, failure, outcome.operations)
        events.append(folder / events.FILE, last)
    logs = folder / "logs"
    logs.mkdir(parents=True, exist_ok=True)
    for name, log in outcome.logs.items():
        (logs / f"{name}.log").write_text(log)
    if outcome.stuck:
        (folder / stuck.FILE).write_text(outcome.stuck)
    _keep_history(outcome, folder)


def _keep_history(outcome: Outcome, folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    History(outcome.operations).write(folder / "history.jsonl")


class _Progress:
    """The progress file of a test. It has three numbers: the finished runs, all runs, and the failed runs."""

    def __init__(self, file: Path, total: int) -> None:
        self._file = file
        self._total = total
        self._done = 0
        self._noted = 0.0

    def note(self, failed: int) -> None:
        """Count one more run. `failed` is the number of failures so far."""
        self._done += 1
        if time.monotonic() - self._noted >= PROGRESS_EVERY:
            self._noted = time.monotonic()
            self._file.write_text(f"{self._done} {self._total} {failed}")


@contextmanager
def _noting(file: Path, total: int) -> Iterator[_Progress]:
    """Create a progress file, and delete it when the test is over."""
    file.parent.mkdir(parents=True, exist_ok=True)
    try:
        yield _Progress(file, total)
    finally:
        file.unlink(missing_ok=True)


def _judge(cluster: Cluster) -> None:
    """Raise an error unless the history of the clients is linearizable."""
    verdict = linearizability.check(cluster.history)
    if verdict.ok is None:
        raise Inconclusive(verdict.explanation)
    if not verdict.ok:
        raise NotLinearizable(verdict.explanation)


def _frames(error: BaseException | None) -> Iterator[traceback.FrameSummary]:
    """Yield the lines of an error's traceback, and of the errors that caused it."""
    while error is not None:
        yield from traceback.extract_tb(error.__traceback__)
        error = error.__cause__ or (None if error.__suppress_context__ else error.__context__)


def _where(item: GradedItem, frames: Iterable[traceback.FrameSummary]) -> str:
    """Return the last line of the test itself in the traceback, as `at file:line: text`. Empty if there is none."""
    lines, first = inspect.getsourcelines(item.function)
    here = [frame.lineno or 0 for frame in frames if frame.filename == str(item.file)]
    own = [line - first for line in here if first <= line < first + len(lines)]
    return f"at {item.file.name}:{own[-1] + first}: {lines[own[-1]].strip()}" if own else ""


_CHAIN: Final = re.compile(r"\n\n(?:The above exception was|During handling of the above).*:\n\n")
_TRACEBACK: Final = re.compile(r"Traceback \(most recent call last\):\n((?:  .*\n)+)")
_FRAME: Final = re.compile(r'  File "(.+)", line (\d+), in (.+)')
_AS_EXPECTED: Final = re.compile(r"^(?:AssertionError|labs\.cluster\.[\w.]+): ", re.MULTILINE)


def parse_traceback(text: str) -> tuple[str, list[traceback.FrameSummary]]:
    """Split a printed traceback into its message and its frames. Without a traceback, the whole text is the message."""
    last = _CHAIN.split(text)[-1]
    printed = _TRACEBACK.search(last)
    if printed is None:
        return text.strip(), []
    frames = [
        traceback.FrameSummary(file, int(line), function, lookup_line=False)
        for file, line, function in _FRAME.findall(printed[1])
    ]
    message = last[: printed.start()] + _AS_EXPECTED.sub("", last[printed.end() :], count=1)
    return message.strip(), frames


def _tail(lines: list[str]) -> str:
    left_out = len(lines) - LOG_LINES
    return "\n".join([f"… {left_out} lines before", *lines[-LOG_LINES:]] if left_out > 0 else lines)


_MARK: Final = re.compile(r"[\d. ]*---")
"""A line that the harness wrote into a log, for example when it started, paused or killed the server."""


def _tails(logs: Mapping[str, str]) -> dict[str, str]:
    """Return the last lines of each log. Leave out logs in which only the harness wrote."""
    return {
        name: _tail(log.splitlines())
        for name, log in logs.items()
        if any(line.strip() and not _MARK.match(line) for line in log.splitlines())
    }
