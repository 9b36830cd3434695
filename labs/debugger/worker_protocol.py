"""The messages between `lab debug` and the process that runs the test: lines of JSON.

Each `RunRequest` has one answer: a `RecordedRun`, a `RunSnapshot` or a `RequestFailed`, with its name in the field
`type`. A stopped run waits for the next order. If this order asks for a later moment of the same run, the stopped run
continues. Otherwise, a new run begins.
"""

from typing import NamedTuple

import msgspec

from common.snapshot import CodeLine
from labs.cluster.choices import Choice
from labs.cluster.outcome import Outcome
from labs.simulation.job import SimJob
from labs.traces.events import Event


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


class RecordedRun(msgspec.Struct, tag=True):
    """A complete run."""

    outcome: Outcome
    events: list[Event] = []


class RequestFailed(msgspec.Struct, tag=True):
    """The order could not be run."""

    why: str


class Field(NamedTuple):
    """A part of a server's state."""

    path: str
    """For example `replica.view`."""
    value: str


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
    fields: list[Field] = []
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


WorkerReply = RecordedRun | RunSnapshot | RequestFailed
