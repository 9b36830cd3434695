"""Run one test with one seed, and report how it ended."""

import gc
import traceback
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from pathlib import Path
from time import perf_counter
from typing import Any, Final, Literal

import msgspec

from common.host import CallFailed
from common.mistakes import is_mistake
from common.snapshot import failed_tasks
from labs.cluster import Cluster, NotInTime, Situation, stuck
from labs.cluster.grading import Inconclusive, play
from labs.course import Rules
from labs.course.tracebacks import own_traceback
from labs.simulation import guard, shared_state, task_errors
from labs.simulation.choices import Choice, Choices
from labs.simulation.digest import Digest
from labs.simulation.errors import Deadlock, ForgottenAwait, NotSimulated, Runaway, SimulationError, TimeLimit
from labs.simulation.event_loop import SimLoop
from labs.simulation.sim_cluster import SimCluster
from labs.support.garbage import no_collection
from labs.traces import saved_calls
from labs.traces.events import FILE, Header
from labs.traces.history import Operation
from labs.traces.recorder import Recorder

LIMIT: Final = 1000.0
"""The default limit for the virtual time of a run, in seconds."""
LINES_OF_LOG: Final = 200
"""An outcome contains at most this many lines from the end of each server's log."""

Test = Callable[[Any], Awaitable[None]]
"""A graded test: a coroutine function that takes a cluster."""


NOT_IMPORTED: Final = "could not be imported:\n"
"""If Python could not import a submission or a test, the message begins with this text."""


NOT_REPEATABLE: Final = (
    "the same seed led to a different run the second time, so this run cannot be replayed. Something in the servers is"
    " not decided by the seed. It may be the order of a set, an id(), or a variable that keeps its value between runs."
)
"""The error message if two runs with the same seed are different."""


class Outcome(msgspec.Struct, omit_defaults=True):
    """The result of one seed."""

    seed: int
    status: Literal["passed", "failed", "error", "inconclusive"]
    """`failed` means that the servers did something wrong, and `error` that they cannot be simulated."""
    message: str = ""
    """The failure, and the lines of the test and the servers that led to it."""
    virtual_seconds: float = 0.0
    """The virtual time when the test ended."""
    real_seconds: float = 0.0
    messages: int = 0
    """The number of requests and replies that were sent."""
    digest: str = ""
    """A checksum of the run. The same run has the same digest with every Python version and on every machine."""
    marks: dict[str, Situation] = {}
    """The situations that the test reported with `Cluster.sometimes`, and whether they happened."""
    choices: list[Choice] = []
    """All random choices, except those that had their simplest outcome. Only recorded on request."""
    operations: list[Operation] = []
    """The operations of all clients."""
    calls: str = ""
    """If the lab has its own check of histories, the requests of the test (`saved_calls`)."""
    stuck: str = ""
    """A report of what all servers were doing when a time limit was reached (labs/cluster/stuck.py)."""
    runaway: bool = False
    """Whether the run was stopped because some code kept running and never waited."""
    logs: dict[str, str] = {}
    """If the run failed, the end of each server's log. The entry `test` is the end of the test's own output."""
    output: list[tuple[float, str, str]] = []
    """The time, server and text of each line that the servers wrote. Only recorded on request."""
    episode: str = ""
    """The episode of a sweep that this run has played. Empty if its step did not arise."""
    episodes: list[str] = []
    """The episodes that a run of a sweep has learned. For a whole seed, only those that it has tried."""
    all_episodes: int = 0
    """For a whole seed of a sweep, the number of episodes in its order."""

    @property
    def is_wrong(self) -> bool:
        """Whether this seed proves a mistake, so that more seeds cannot make the test pass."""
        return self.status in ("failed", "error")


class Stage:
    """The event loop and the recorder of a run. A subclass can observe the run, or stop it before its end."""

    def __init__(self, loop: SimLoop, recorder: Recorder | None, instead: Sequence[Choice] = ()) -> None:
        self.loop = loop
        self.recorder = recorder
        self.instead = instead
        """Choices with a fixed outcome."""

    def enter(self, cluster: SimCluster) -> None:
        """Called just before the run begins."""


def run(
    test: Test,
    package: str,
    seed: int,
    limit: float = LIMIT,
    folder: Path | None = None,
    patience: float = 1.0,
    after: Sequence[Callable[[Cluster], None]] = (),
    note_choices: bool = False,
    schedule: Sequence[Choice] | None = None,
    header: Header | None = None,
    note_origins: bool = False,
    stage: Stage | None = None,
    note_output: bool = False,
    rules: Rules | None = None,
    digest: bool = True,
) -> Outcome:
    """Run `test` with this seed.

    If the test passes, each function in `after` checks the run, and raises an exception if it finds a mistake.

    The trace is saved in `folder`, if there is one, with this `header`. It does not yet contain the verdict. With a
    `schedule`, all choices that it does not contain have their simplest outcome. If a run ends because of a forgotten
    `await`, it is repeated with `note_origins`, to find the line.
    """
    started = perf_counter()
    checksum = Digest() if digest else None
    recorder = None
    if folder is not None:
        recorder = Recorder(header or Header(world="sim", package=package, seed=seed), folder / FILE)
    if stage is None:
        stage = Stage(SimLoop(limit), recorder)
    loop = stage.loop
    outcome = Outcome(seed, "passed")
    forgotten = False
    output: list[str] = []
    loop.on_error = _Errors(loop, output)
    # A collection would run `finally` blocks of killed processes, at unpredictable times.
    with no_collection(), guard.active(loop, output.append, note_origins):
        cluster = SimCluster(package, seed, loop, checksum, folder, patience, stage.recorder)
        cluster.rules = rules or cluster.rules
        if note_choices or schedule is not None:
            cluster.choices = cluster.network.choices = choices = Choices(schedule, loop.time, stage.instead)
            outcome.choices = choices.made
        stage.enter(cluster)
        before = shared_state.snapshot(package)
        try:
            loop.run_until_complete(_checked(test, cluster, outcome))
        except (Exception, SimulationError) as error:
            _judge(outcome, error)
            forgotten = isinstance(error, ForgottenAwait)
            outcome.runaway = isinstance(error, Runaway)
            if isinstance(error, Deadlock | TimeLimit | Runaway):
                outcome.virtual_seconds = loop.now
                outcome.choices = list(outcome.choices)  # a copy, because `_stuck` may add choices to the list
                cluster.stop_recording()
                outcome.stuck = _stuck(cluster, can_go_on=not outcome.runaway)
        changes = shared_state.changes(before, shared_state.snapshot(package))
        outcome.virtual_seconds = outcome.virtual_seconds or loop.now
        outcome.messages = cluster.network.messages
        outcome.operations = cluster.history.operations
        outcome.calls = saved_calls.as_text(package, cluster.history) if cluster.rules.check else ""
        outcome.marks = cluster.marks
        outcome.episodes = cluster.episodes
        outcome.episode = cluster.episode if cluster.episode_arose or outcome.status != "passed" else ""
        if checksum is not None:
            checksum.add(loop.now, outcome.status)
            outcome.digest = str(checksum)
        logs = {name: _last_lines(cluster.log(name)) for name in cluster.names}
        if outcome.status == "failed":
            outcome.stuck = _task_errors(loop) + outcome.stuck
        if note_output:
            outcome.output = cluster.output()
        loop.close()
    if recorder is not None:
        recorder.close()
    if forgotten and not note_origins:
        return run(
            test,
            package,
            seed,
            limit,
            folder,
            patience,
            after,
            note_choices,
            schedule,
            header,
            True,
            None,
            note_output,
            rules,
            digest,
        )
    if outcome.status == "passed":
        try:
            for look in after:
                look(cluster)
        except Exception as error:
            _judge(outcome, error)
    if changes and outcome.status != "error":
        outcome.status = "error"
        outcome.message = f"{_SHARED.format(', '.join(changes))}\n{outcome.message}"
    if outcome.status != "passed":
        outcome.logs = logs | {"test": _last_lines("".join(output))}
    outcome.real_seconds = perf_counter() - started
    return outcome


_SHARED: Final = (
    "changed during the run: {}\nIn a simulation all servers share the variables of modules and classes, but each real"
    " process has its own. Keep this state in an object that the role creates."
)


async def _checked(test: Test, cluster: SimCluster, outcome: Outcome) -> None:
    try:
        await play(test, cluster)
    except (NotInTime, CallFailed):
        outcome.virtual_seconds = cluster.now()
        cluster.stop_recording()
        outcome.stuck = await stuck.describe(cluster)
        raise
    cluster.check()


def _stuck(cluster: SimCluster, can_go_on: bool) -> str:
    """Report what all servers were doing when the run was stopped.

    If `can_go_on` is true, also ask them for their state.
    """
    now = cluster.now()
    found = {name: cluster.look_into(name) for name in cluster.names}
    told: dict[str, list[str]] = {}
    if can_go_on:
        with suppress(Exception, SimulationError):  # errors from here on are not the reason why the test failed
            told = cluster.afterwards(stuck.ask(cluster, found))
    return stuck.report(cluster, found, told, now, long=0.0)  # include short waits, too: none of them could have ended


def _task_errors(loop: SimLoop) -> str:
    """Describe an unnoticed exception of a task. Without garbage collection, the run's objects are all young."""
    failed = failed_tasks(gc.get_objects(0))
    return task_errors.describe(
        (task.owner.name, text) for task, text in failed if task.get_loop() is loop and getattr(task, "owner", None)
    )


def _judge(outcome: Outcome, error: BaseException) -> None:
    """Set the status and the message for an exception that ended the test."""
    if isinstance(error, SimulationError):
        outcome.status = "error" if isinstance(error, NotSimulated) else "failed"
        outcome.message = f"{type(error).__name__}: {error}"
    else:
        outcome.status = "inconclusive" if isinstance(error, Inconclusive) else "failed"
        outcome.message = own_traceback(error)


class _Errors:
    """Handles exceptions that were not caught."""

    def __init__(self, loop: SimLoop, output: list[str]) -> None:
        self._loop = loop
        self._output = output

    def __call__(self, owner: Any, context: dict[str, Any]) -> None:
        error = context.get("exception")
        if isinstance(error, SimulationError):
            return  # this error has ended the run, and is reported as its failure
        text = context["message"] + "\n" + ("".join(traceback.format_exception(error)) if error is not None else "")
        if owner is not None and is_mistake(context):
            owner.crash(error)
        elif owner is not None:
            owner.write(text)  # only log it, as asyncio does in a real process
        else:
            self._output.append(text)
            if error is not None and (is_mistake(context) or "task" in context):
                self._loop.halt(error)


def _last_lines(text: str) -> str:
    lines = text.splitlines(keepends=True)
    return "".join(lines[-LINES_OF_LOG:])
