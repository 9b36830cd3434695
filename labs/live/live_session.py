"""A session of `lab up`: the running cluster, and the commands so far. The terminal and the panel share one session."""

import asyncio
import contextlib
from collections import Counter
from collections.abc import Callable, Coroutine
from dataclasses import dataclass, field
from typing import Any, Final

from common.host import CallFailed, CallRefused
from common.wire import Request
from labs.cluster import Clerk, NotInTime, ServerStopped
from labs.cluster.background_tasks import Stream
from labs.cluster.disks import NO_DISK_FAULTS
from labs.linearizability.operation_text import describe
from labs.live.cluster_state import ClusterObservations, ClusterPicture, Observed, Observer, build_picture
from labs.live.layouts import INITIAL_CLERKS, Launch, Layout
from labs.live.leader_detection import LeaderDetector
from labs.processes.forkserver_client import ForkServerFailed, PackageNotImported
from labs.processes.process_cluster import ProcessCluster
from labs.repl.grammar import BadCommand
from labs.support.text import shown
from labs.traces.events import Event, LastAnswer
from labs.traces.history import Operation, OperationKind
from labs.traces.recorder import Recorder
from labs.traces.state_table_builder import TableFeed, fields_of

POLL_INTERVAL: Final = 0.25
"""Seconds between two updates of the state of all servers."""
POLL_TIMEOUT: Final = 0.5
"""Seconds to wait for a server to report its state. Like all time limits, this is multiplied by `--patience`."""
TABLE_COLUMNS: Final = 20
"""If the columns of the lab's state table are numbered, the panel shows this many of them."""
RESTART_DELAY: Final = 2.0
"""With `--data`, a server that has exited unexpectedly is restarted after this many seconds."""
FOREGROUND_TIMEOUT: Final = 1.0
"""Seconds that a command waits for an answer. After that, the operation continues in the background."""
COMMAND_ERRORS = (BadCommand, CallFailed, CallRefused, ServerStopped, NotInTime, ForkServerFailed, PackageNotImported)
"""The exceptions with which a command can fail. Their message is shown to the user."""


class UnexpectedAnswer(BadCommand):
    """The command was run, and has found a wrong answer."""


@dataclass(slots=True)
class ExecutedCommand:
    """A command that was run."""

    began: float
    """The time on the cluster's clock, in seconds. The same holds for `ended`."""
    line: str
    """The line as it was typed."""
    words: list[str]
    """The words of the line, with the full name of the command."""
    until: list[str] = field(default_factory=list)
    """The cluster's state when the command began, as the words of a command that waits for this state.

    An example is `until view pb-1 pb-2`. Saved scripts use it. Empty if the lab has no such command.
    """
    ended: float | None = None
    operation: Operation | None = None
    """The client operation that the command started, if any."""
    request: Request[Any] | None = None
    """The request that `send` sent."""
    answered: bool = False
    """Whether the operation or request was answered, during the command or later."""
    abandoned: bool = False
    """Whether the operation ended without an answer, for example because its clerk was killed."""
    awaited: bool = False
    """Whether the operation was answered before the command ended."""
    said: str = ""
    """The answer that was shown to the user, or the error message."""
    failed: bool = False
    """Whether the command failed."""

    @property
    def is_repeated(self) -> bool:
        """Whether saved scripts and tests repeat the command.

        Of the commands that failed, they repeat only `expect` and `until`, so that they fail at the same place.
        """
        return not self.failed or self.words[0] in ("expect", "until")


class LiveSession:
    """A running `lab up`. It updates the state of its servers regularly, once it has begun to watch them."""

    def __init__(self, cluster: ProcessCluster, shape: Layout, recorder: Recorder) -> None:
        """`recorder` must be the recorder of `cluster`, so that the session sees all messages."""
        self.cluster = cluster
        """The `Cluster` of real processes."""
        self.shape = shape
        """The `Layout` with which the session began."""
        # The commands so far, without those that only show something.
        self.entries: list[ExecutedCommand] = []
        self.hearers: list[Callable[[str], None]] = []
        """These functions are called with a text when something happens without a command, such as a late answer."""
        self.followers: list[Callable[[ExecutedCommand], None]] = []
        """These functions are called after every command, whether it came from the terminal, the panel or a script."""
        self.starts: dict[str, Launch] = {}
        """All servers and clerks, in the order in which they were started."""
        self.clerks: dict[str, Clerk] = {}
        self.pending: dict[str, Operation] = {}
        """For each busy clerk, the operation that it is working on."""
        self.streams: dict[str, Stream] = {}
        self.unanswered: dict[asyncio.Task[Any], str] = {}
        """The operations and requests that continue in the background, each with its description."""
        self.paused: set[str] = set()
        """The servers that the user has paused."""
        self.scripts = 0
        """How many scripts are running. There can be several, because a script can run another script."""
        self._observed: dict[str, Observed] = {}
        self._refused: set[tuple[str, str]] = set()
        """Pairs of a server and the name of a request that it has refused. `look` does not send it this one again."""
        self._leader_detectors = [LeaderDetector(peers) for peers in shape.peers]
        self._requests: Counter[tuple[str, str]] = Counter()
        """The number of requests on each link."""
        self.table = TableFeed(shape.table)
        recorder.subscribe(self.table.see)
        recorder.subscribe(self._count)
        self._watching: asyncio.Task[None] | None = None

    def say(self, text: str) -> None:
        """Show a text to the user, outside of the answer to a command."""
        for listener in self.hearers:
            listener(text)

    # --- start and end -----------------------------------------------------------------------------------------------

    async def start(self, start: Launch) -> None:
        """Start a server or a clerk."""
        await self.cluster.start(start.role, start.name, **start.arguments)
        self.starts[start.name] = start
        if start.role == "clerk" and self.shape.clerk is not None:
            self.clerks[start.name] = Clerk(self.cluster, start.name)
        self._observed[start.name] = Observed("running")

    def watch(self) -> None:
        """Update the state of all servers regularly, until the session is closed."""
        self._watching = self.cluster.spawn(self._watch())

    async def _watch(self) -> None:
        while True:
            await self.look()
            await self.cluster.sleep(POLL_INTERVAL)

    def close(self) -> None:
        """Stop all background tasks. The cluster itself stops the servers."""
        for stream in self.streams.values():
            stream.abandon()
        self.shape.observer.close()
        if self._watching is not None:
            self._watching.cancel()

    # --- looking -----------------------------------------------------------------------------------------------------

    async def look(self) -> None:
        """Ask all servers for their state."""
        exited = self.cluster.reap()  # a message about each such server, by its name
        for name, message in exited.items():
            self.say(message)
            if self.shape.keeps_data:
                self.cluster.spawn(self._restart(name))
        await asyncio.gather(*(self._poll_server(name, launch.role) for name, launch in self.starts.items()))
        self.shape.observer.update(self.cluster.now(), self._observed)
        # The state table remembers which cells have changed. A session does not need that, and it would pile up.
        self.table.take_changes(event=0)

    async def _restart(self, name: str) -> None:
        """Restart a server that has exited unexpectedly. If this fails, the next `look` tries again."""
        await self.cluster.sleep(RESTART_DELAY)
        if not self.cluster.running(name):
            with contextlib.suppress(*COMMAND_ERRORS):
                await self.cluster.restart(name)
                self.say(f"{name} was restarted")

    async def _poll_server(self, name: str, role: str) -> None:
        """Update the known state of one server or clerk."""
        disk = self.cluster.disks[name].faults.in_words() if name in self.cluster.disks else ""
        has_disk_faults = name in self.cluster.disks and self.cluster.disks[name].faults != NO_DISK_FAULTS
        if not self.cluster.running(name):
            self._observed[name] = Observed("dead", disk=disk, has_disk_faults=has_disk_faults)
            self._refused = {(server, method) for server, method in self._refused if server != name}
            return
        seen = self._observed[name]
        seen.disk, seen.has_disk_faults = disk, has_disk_faults
        seen.state = "paused" if name in self.paused else "running"
        if seen.state == "running":
            await self._ask_all(name, role, seen)

    async def _ask_all(self, name: str, role: str, seen: Observed) -> None:
        """Ask a server for its state: first with the requests of the lab's `Observer`, then for the state table."""
        observer_questions = self.shape.observer.questions(role)
        uses_table = type(self.shape.observer).questions is Observer.questions
        for question in observer_questions:
            await self._ask(name, seen, question, seen.answers)
        for question in self.table.questions(name):
            if observer_questions and seen.silent:
                break  # The server has just failed to answer.
            if question not in observer_questions:
                await self._ask(name, seen, question, seen.answers if uses_table else {})
            if seen.silent:
                break

    async def _ask(self, name: str, seen: Observed, question: Request[Any], answers: dict[str, Any]) -> None:
        """Send one request to a server. Store the answer in `answers`, and pass it to the state table."""
        method = type(question).__name__
        if (name, method) in self._refused:
            return
        try:
            answers[method] = await self.cluster.peek(name, question, POLL_TIMEOUT * self.cluster.patience)
            seen.silent = False
            self.table.see_answer(LastAnswer(name, fields_of(question), fields_of(answers[method])))
        except CallRefused:
            self._refused.add((name, method))
        except CallFailed, ServerStopped:
            seen.silent = True

    def _count(self, event: Event) -> None:
        """Count an event of the trace if it is a request, and look for leaders."""
        for detector in self._leader_detectors:
            detector.see(event)
        if event.kind == "request":
            self._requests[event.src, event.dst] += 1

    def observed(self, name: str) -> Observed:
        """Return the last known state of a server."""
        return self._observed[name]

    def picture(self) -> ClusterPicture:
        """Describe the current state of the cluster."""
        links = {}
        for src in self.starts:
            for dst in self.starts:
                if self.cluster.may_call(src, dst):
                    links[src, dst] = self.cluster.link(src, dst)
        leaders = [detector.leader for detector in self._leader_detectors if detector.leader]
        view = ClusterObservations(
            observer=self.shape.observer,
            now=self.cluster.now(),
            roles={name: launch.role for name, launch in self.starts.items()},
            observed=self._observed,
            links=links,
            held={(src, dst): self.cluster.held(src, dst) for src, dst in links},
            requests=self._requests,
            leaders=[leader for leader in leaders if self.cluster.running(leader)],
            operations=self.cluster.history.operations,
            holding_replies=[(src, dst) for src, dst in links if self.cluster.holds_replies(src, dst)],
            table=self.table.grid(TABLE_COLUMNS),
        )
        return build_picture(view)

    # --- used by commands --------------------------------------------------------------------------------------------

    def entry(self, line: str, words: list[str]) -> ExecutedCommand:
        """Add a command to `entries`, and return its entry."""
        entry = ExecutedCommand(self.cluster.now(), line, words, self.shape.observer.until())
        self.entries.append(entry)
        return entry

    @property
    def servers(self) -> list[str]:
        """All servers, without the clerks."""
        return [name for name, launch in self.starts.items() if not launch.is_clerk]

    async def clerk(self, name: str) -> Clerk:
        """Return the clerk with this name. Start it if it does not exist."""
        if self.shape.clerk is None:
            raise BadCommand(f"{self.shape.suite.name} has no clerks")
        if name in self.starts and name not in self.clerks:
            raise BadCommand(f"{name} is a server. Name a clerk, such as {INITIAL_CLERKS[0]}")
        if name not in self.clerks:
            await self.start(Launch("clerk", name, self.shape.clerk))
        return self.clerks[name]

    async def free_clerk(self, name: str) -> Clerk:
        """Return the clerk with this name if it is not busy. Raises `BadCommand` if it is."""
        ck = await self.clerk(name)
        if not self.cluster.running(name):
            raise BadCommand(f"{name} was killed. Restart it, or use another clerk (by {self.idle_clerk()})")
        if name in self.streams:
            raise BadCommand(f"{name} is busy with a stream. Stop it, or use another clerk (by {self.idle_clerk()})")
        operation = self.pending.get(name)
        if operation is not None:
            raise BadCommand(
                f"{name} still waits for {describe(operation)}, and a clerk does one thing at a time. Use another "
                f"(by {self.idle_clerk()})"
            )
        return ck

    def new_clerk(self) -> str:
        """Return the name that the next new clerk will have."""
        number = 1
        while f"ck-{number}" in self.starts:
            number += 1
        return f"ck-{number}"

    def idle_clerk(self) -> str:
        """Return the name of a clerk that can take an operation now. If there is none, that of the next new clerk."""
        busy = {*self.pending, *self.streams, *self.paused}
        for name in self.clerks:
            if name not in busy and self.cluster.running(name):
                return name
        return self.new_clerk()

    async def operate(
        self, entry: ExecutedCommand, clerk: str, kind: OperationKind, key: str, value: str | None
    ) -> str:
        """Let a clerk carry out an operation, and return the text for the user.

        After a second without an answer, the operation continues in the background.
        """
        ck = await self.free_clerk(clerk)
        text = await record(self, entry, ck, kind, key, value, _describe_answer)
        return (
            text or f"no answer yet. {clerk} keeps trying. You can continue with another clerk: by {self.idle_clerk()}"
        )

    async def answer(
        self, entry: ExecutedCommand, task: asyncio.Task[Any], what: str, text: Callable[[Any], str]
    ) -> str:
        """Wait for a task, and return its result, formatted by the function `text`.

        If the task is not done after `FOREGROUND_TIMEOUT` seconds, return "". The result is then shown when it comes,
        together with `what`, which describes the request.
        """

        def show_late_answer(_: object) -> None:
            del self.unanswered[task]
            try:
                if not task.cancelled():
                    self.say(f"{what}: {text(task.result())}")
                    entry.answered = True
            except COMMAND_ERRORS as error:
                entry.abandoned = True
                self.say(f"{what} will never be answered: {error}")

        await asyncio.wait([task], timeout=FOREGROUND_TIMEOUT * self.cluster.patience)
        if task.done():
            answer = text(task.result())
            entry.awaited = entry.answered = True
            return answer
        self.unanswered[task] = what
        task.add_done_callback(show_late_answer)
        return ""


async def record(
    session: LiveSession,
    entry: ExecutedCommand,
    ck: Clerk,
    kind: OperationKind,
    key: str,
    value: str | None,
    as_text: Callable[[Operation], str],
) -> str:
    """Let the clerk `ck` begin an operation, which it adds to the history, and wait briefly for the answer.

    Return the answer as formatted by `as_text`, or "" if there is no answer yet.
    """
    clerk = ck.name
    calls: dict[str, Callable[[], Coroutine[Any, Any, str | None]]] = {
        "get": lambda: ck.get(key),
        "put": lambda: ck.put(key, value or ""),
        "append": lambda: ck.append(key, value or ""),
    }
    history = session.cluster.history.operations
    first_new = len(history)
    task = session.cluster.spawn(calls[kind]())
    await asyncio.sleep(0)  # Let the task begin, so that it adds its operation to the history.
    operation = next(each for each in history[first_new:] if each.client == clerk)
    entry.operation = operation
    session.pending[clerk] = operation
    task.add_done_callback(lambda _: session.pending.pop(clerk, None))
    return await session.answer(entry, task, f"{clerk}: {_describe_request(operation)}", lambda _: as_text(operation))


def _describe_request(operation: Operation) -> str:
    if operation.value is None:
        return f"{operation.op} {operation.key}"
    return f"{operation.op} {operation.key} {shown(operation.value)}"


def _describe_answer(operation: Operation) -> str:
    assert operation.return_ is not None
    seconds = operation.return_ - operation.call
    took = f"{seconds * 1000:.1f} ms" if seconds < 1 else f"{seconds:.1f} s"
    return f"{shown(operation.result)}  ({took})" if operation.op == "get" else f"done  ({took})"
