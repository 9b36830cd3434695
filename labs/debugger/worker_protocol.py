"""The messages between `lab debug` and the process that runs the test: lines of JSON.

Each `RunRequest` has one answer: a `RecordedRun`, a `RunSnapshot`, `FoundChanges` or a `RequestFailed`, with its name
in the field `type`. A search sends `SearchProgress` before its answer. A stopped run waits for the next order. If this
order asks for a later moment of the same run, the stopped run continues. Otherwise, a new run begins.
"""

from typing import NamedTuple

import msgspec

from common.snapshot import CodeLine
from labs.cluster.choices import Choice
from labs.cluster.outcome import Outcome
from labs.simulation.job import SimJob
from labs.traces.events import Event
from labs.traces.variables import Value


class VariableName(NamedTuple):
    """A variable that the user has named."""

    server: str
    """Empty for all servers."""
    path: str
    """The end of the variable's path, without quotes."""


class Search(msgspec.Struct):
    """An order to find the changes of a variable."""

    name: VariableName
    times: list[float]
    """The times of consecutive moments. Each moment after the first is compared with the one before it."""
    only_first: bool
    """Whether to stop at the first moment with a change."""


class RunRequest(msgspec.Struct):
    """An order to run a test, to its end or up to a moment."""

    job: SimJob
    """The test. Only the first of its seeds is used."""
    overrides: list[Choice] = []
    """Choices with fixed outcomes. All others come from the seed or the schedule."""
    stop: float | None = None
    """Stop and inspect the run after all events of this time. If this is None, record the run until its end."""
    outcome_only: bool = False
    """Whether to leave the events out of the recording."""
    search: Search | None = None
    """A search to do instead of the inspection. `stop` is the first of its times."""


class RecordedRun(msgspec.Struct, tag=True):
    """A complete run."""

    outcome: Outcome
    events: list[Event] = []


class RequestFailed(msgspec.Struct, tag=True):
    """The order could not be run."""

    why: str


class ChangeText(NamedTuple):
    """A change of a variable, as text. None means that the variable does not exist."""

    path: str
    """For example `pb-1.replica.view`."""
    old: str | None
    new: str | None


class SearchProgress(msgspec.Struct, tag=True):
    """A search is still running."""

    moments_seen: int


class FoundChanges(msgspec.Struct, tag=True):
    """The result of a search."""

    moments: dict[int, list[ChangeText]] = {}
    """The changes, by the index of their moment in `Search.times`."""
    exists: bool = False
    """Whether a server had such a variable at one of the moments."""
    is_partly_read: bool = False
    """Whether such a variable is too large to be read in full, at the last moment."""
    unreadable: str = ""
    """If no variables could be read at all, the reason."""


class TaskSnapshot(NamedTuple):
    """A task and its call stack. The task waits at the last of the `places`. Library code is left out."""

    name: str
    places: list[CodeLine]
    kind: str = "task"


class ServerSnapshot(msgspec.Struct):
    """The state of a server or clerk at one moment."""

    name: str
    role: str
    state: str
    """Either "running", "killed", or the faults of the process, such as "paused"."""
    variables: Value | None = None
    unreadable: str = ""
    """If there are no `variables`, the reason."""
    tasks: list[TaskSnapshot] = []
    calls: list[str] = []
    """The calls whose replies it is waiting for, in words."""
    log: list[str] = []
    """The last lines of its log."""


class MessageInFlight(msgspec.Struct):
    """A message that was sent and has not arrived yet."""

    id: int
    """The number of its call."""
    what: str
    """One of "request", "reply" and "notice". A notice tells the caller that no reply will come."""
    src: str
    """The sender. For a notice, which has no sender, this is the server that was called."""
    dst: str
    method: str
    sent: float = 0.0
    arrives: float | None = None
    """The time of arrival. None if it is not known."""
    choice: Choice | None = None
    """The choice that decides how long the message takes.

    None if the harness sent the message, or if the test holds the message back.
    """
    why: str = ""
    """The reason why the user cannot change the time of arrival, or why the message has to wait."""


class Timer(NamedTuple):
    """Something that will happen at a certain time."""

    when: float
    who: str
    what: str


class RunSnapshot(msgspec.Struct, tag=True):
    """The state of a stopped run."""

    time: float
    servers: list[ServerSnapshot]
    flights: list[MessageInFlight]
    timers: list[Timer]
    cuts: list[str]
    """The links that are cut or held, in words."""
    test: list[TaskSnapshot]
    """The tasks of the test itself. The first one runs the test function."""
    operations: list[str]
    """The operations of clients that are not answered yet, in words."""


WorkerReply = RecordedRun | RunSnapshot | FoundChanges | SearchProgress | RequestFailed
